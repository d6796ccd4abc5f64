use holdfast_api::{ConfigError, launch::LaunchError};
use holdfast_cluster::{
    bootstrap::JoinError, credentials::CredentialError, data_dir::DataDirError,
};
use holdfast_replica::StartError;
use holdfast_tables::DatabaseError;
use std::{io, net::SocketAddr};

/// The reason a node failed to start. The data directory is unchanged, and no listener is open.
#[derive(Debug, thiserror::Error)]
pub enum LaunchFailure {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Credential(#[from] CredentialError),
    /// The client address cannot be bound.
    #[error("cannot listen for clients on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        error: io::Error,
    },
    /// The data directory or a replica cannot be opened, or the node may not join its cluster.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The services' tables cannot be used.
    #[error("{path}: {error}")]
    Tables {
        /// The path of the tables.
        path: String,
        /// The database error.
        error: DatabaseError,
    },
    /// A service failed to start.
    #[error(transparent)]
    Service(#[from] LaunchError),
}

impl From<DataDirError> for LaunchFailure {
    fn from(error: DataDirError) -> Self {
        LaunchFailure::Join(error.into())
    }
}

impl From<StartError> for LaunchFailure {
    fn from(error: StartError) -> Self {
        LaunchFailure::Join(error.into())
    }
}

impl LaunchFailure {
    /// Returns whether the first group's files or the identity file are corrupt or missing.
    pub(crate) fn is_corruption(&self) -> bool {
        let is_corrupt = |error: &DataDirError| {
            matches!(
                error,
                DataDirError::Corrupt { .. } | DataDirError::PartLost { .. }
            )
        };
        match self {
            LaunchFailure::Join(JoinError::DataDir(error)) => is_corrupt(error),
            LaunchFailure::Join(JoinError::Replica(StartError::Store { error, .. })) => {
                error.is_corruption()
            }
            LaunchFailure::Tables { error, .. } => error.is_corruption(),
            LaunchFailure::Service(LaunchError::Service(error)) => {
                error.downcast_ref().is_some_and(is_corrupt)
            }
            _ => false,
        }
    }
}
