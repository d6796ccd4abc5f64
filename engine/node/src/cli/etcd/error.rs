//! The errors of `engine etcd` before its node starts.

use holdfast_api::ConfigError;
use holdfast_kv_cli::flags::FlagError;
use holdfast_node::etcd_flags::members::ProbeError;
use std::{ffi::OsString, io, path::PathBuf};

/// The reason that `engine etcd` cannot start a node or reload its configuration.
#[derive(Debug, thiserror::Error)]
pub(super) enum LaunchError {
    #[error("{} is not valid UTF-8", .0.display())]
    NotUtf8(OsString),
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{message}{}", .advice.as_ref().map(|advice| format!(". {advice}")).unwrap_or_default())]
    DataDir {
        message: String,
        advice: Option<String>,
    },
    #[error(
        "{} is a native etcd data directory, which Holdfast cannot read. Nothing was changed. To migrate the keys, \
         start this member with another --data-dir and other ports while etcd runs, and run \
         `engine kv migrate ETCD_URL --endpoint HOST:PORT`",
        .0.display()
    )]
    NativeDataDir(PathBuf),
    /// The cluster to join is unreachable, or has another token.
    #[error(transparent)]
    Join(ProbeError),
    #[error("{}: {source}", .path.display())]
    Write { path: PathBuf, source: io::Error },
}
