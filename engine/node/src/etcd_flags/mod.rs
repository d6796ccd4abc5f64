//! Builds a node's configuration from etcd's flags, environment variables and configuration file, for `engine etcd`.
//! Errors are messages that name the flag, variable or line.

pub mod members;
mod settings;

pub use crate::compat::etcd_settings::*;
pub use holdfast_etcd_flags::{Asked, Flags, help, version};
pub use settings::EtcdSettings;
