//! The errors of the service.

use std::{io, net::SocketAddrV4, path::PathBuf};

/// An error from starting the service.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// The port cannot be opened.
    #[error("cannot listen for Gnutella on {address}: {error}")]
    Listen {
        /// The address in `gnutella.listen`.
        address: SocketAddrV4,
        /// The host's error.
        error: io::Error,
    },
    /// The service's directory cannot be used.
    #[error("{}: {error}", path.display())]
    Disk {
        /// The file or directory.
        path: PathBuf,
        /// The host's error.
        error: io::Error,
    },
}

/// The reason why a request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The share, search or download does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request is not possible in the current state.
    #[error("{0}")]
    NotReady(String),
    /// A limit is reached.
    #[error("{0}")]
    Full(String),
    /// A disk operation failed.
    #[error("{0}")]
    Disk(String),
}
