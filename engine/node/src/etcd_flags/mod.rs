//! Makes a node's configuration of etcd's flags, variables and configuration file, for `engine etcd`. Errors are messages
//! that name the flag, the variable or the line.

mod file;
mod flags;
mod help;
pub mod members;
mod settings;
mod table;
#[cfg(test)]
mod tests;
mod urls;

pub use flags::{Asked, Flags};
pub use help::{help, version};
pub use settings::Settings;
