//! Parses etcd's flags, environment variables and configuration file for `engine etcd`. The node builds its
//! configuration from them. This crate's `README.md` is the manual.

mod error;
pub mod file;
mod help;
mod parse;
pub mod table;
pub mod urls;

pub use error::FlagError;
pub use help::{help, version};
pub use parse::{Flags, Invocation, duration};
