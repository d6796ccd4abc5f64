//! Parses etcd's flags, variables and configuration file for `engine etcd`; `README.md` is its manual. Errors are messages that name
//! the flag, the variable or the line. The hidden modules serve the node, which makes its configuration of them.

#[doc(hidden)]
pub mod file;
pub mod flags;
mod help;
#[doc(hidden)]
pub mod table;
#[doc(hidden)]
pub mod urls;

pub use flags::{Asked, Flags};
pub use help::{help, version};
