//! Builds a node's configuration from etcd's flags, environment variables and configuration file, for `engine etcd`.

pub mod members;
mod settings;

pub use settings::EtcdSettings;

/// The certificate of `--auto-tls` in the data directory, where etcd has it too.
pub const AUTO_CERT: &str = "fixtures/client/cert.pem";
/// The private key of that certificate.
pub const AUTO_KEY: &str = "fixtures/client/key.pem";
/// The cluster key of `--peer-auto-tls` in the data directory.
pub const AUTO_CLUSTER_KEY: &str = "fixtures/peer/cluster.key";
