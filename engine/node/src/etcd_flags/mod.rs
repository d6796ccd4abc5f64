//! Builds a node's configuration from etcd's flags, environment variables and configuration file, for `engine etcd`.
//! Errors are messages that name the flag, variable or line.

pub mod members;
mod settings;

pub use crate::compat::etcd_flags_aliases::*;
pub use crate::compat::etcd_settings::*;
pub use holdfast_etcd_flags::{Flags, Invocation, help, version};
pub use settings::EtcdSettings;

/// The certificate of `--auto-tls` in the data directory, where etcd has it too.
#[doc(hidden)]
pub const AUTO_CERT: &str = "fixtures/client/cert.pem";
/// The private key of that certificate.
#[doc(hidden)]
pub const AUTO_KEY: &str = "fixtures/client/key.pem";
/// The cluster key of `--peer-auto-tls` in the data directory.
#[doc(hidden)]
pub const AUTO_CLUSTER_KEY: &str = "fixtures/peer/cluster.key";
