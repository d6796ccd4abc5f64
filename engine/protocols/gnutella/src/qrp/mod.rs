//! The Query Routing Protocol (QRP): tables of the keywords that a servent may match, and the messages that carry them.

mod patch;
mod table;

pub use patch::{Receiver, TableError, Width, patch, reset};
pub use table::{MAX_BITS, MIN_BITS, Table};
