//! Query routing: tables that tell which words a servent may have, and the messages that carry them.

mod patch;
mod table;

pub use patch::{Receiver, TableError, Width, patch, reset};
pub use table::{MAX_BITS, MIN_BITS, Table};
