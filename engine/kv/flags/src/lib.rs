//! Parses etcd's flags, environment variables and configuration file for `engine etcd`; `README.md` is its manual.
//! Errors are messages that name the flag, variable or line. The hidden modules are for the node, which builds its
//! configuration from them.

mod compat;
mod error;
#[doc(hidden)]
pub mod file;
pub mod flags;
mod help;
#[doc(hidden)]
pub mod table;
#[doc(hidden)]
pub mod urls;

pub use compat::*;
#[doc(hidden)]
pub use error::FlagError;
pub use flags::{Flags, Invocation};
pub use help::{help, version};
