//! The error with which storage, snapshots and the disk state machine stop a replica.

use crate::CorruptSnapshot;
use holdfast_log::{LogError, RegisterError};
use std::io;

/// A storage error. All variants are fatal: the node stops, without losing any acknowledged write.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A log operation failed.
    #[error(transparent)]
    Log(#[from] LogError),
    /// An operation on the hard state file failed.
    #[error("hard state: {0}")]
    Register(#[from] RegisterError),
    /// A disk operation failed.
    #[error("disk: {0}")]
    Disk(#[from] io::Error),
    /// A snapshot file is corrupt.
    #[error("{file}: {error}")]
    Snapshot {
        /// The file name.
        file: String,
        /// The underlying error.
        error: CorruptSnapshot,
    },
    /// The disk state machine failed.
    #[error("disk state machine: {0}")]
    DiskMachine(#[from] crate::DiskMachineError),
    /// The files are individually valid but inconsistent with each other.
    #[error("{0}")]
    Inconsistent(String),
    /// The cluster has continued without this data. It is [marked](crate::mark_unusable) as unusable, and the replica does not
    /// start with it.
    #[error("{0}")]
    Rejected(String),
}

impl StoreError {
    /// Returns whether files are corrupt or missing, so that reopening them would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            StoreError::Log(error) => error.is_corruption(),
            StoreError::Register(error) => error.is_corruption(),
            StoreError::Disk(error) => holdfast_host::is_corruption(error),
            StoreError::Snapshot { .. } | StoreError::Inconsistent(_) => true,
            StoreError::DiskMachine(_) | StoreError::Rejected(_) => false,
        }
    }
}
