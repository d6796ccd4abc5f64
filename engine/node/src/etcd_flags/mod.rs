//! Makes a node's configuration of etcd's flags, variables and configuration file, for `engine etcd`. Errors are messages
//! that name the flag, the variable or the line.

pub mod members;
mod settings;
#[cfg(test)]
mod tests;

pub use holdfast_etcd_flags::{Asked, Flags, help, version};
pub use settings::Settings;
