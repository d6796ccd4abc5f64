use std::io;

/// An error from reading or writing segments.
#[derive(Debug, thiserror::Error)]
pub enum SegmentsError {
    /// An I/O error.
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// A file is corrupt. A segment can be restored from another member's copy.
    #[error("the file {file} is corrupt: {reason}")]
    Corrupt {
        /// The file.
        file: String,
        /// A description of the corruption.
        reason: &'static str,
    },
    /// A commit references a segment that does not exist.
    #[error("segment {0} not found")]
    Unknown(String),
    /// An earlier write or sync failed, so the durable state is unknown until the store is reopened.
    #[error("an earlier commit failed: the store must be reopened")]
    Failed,
}

impl SegmentsError {
    /// Returns whether a file is corrupt, so that reopening the store would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            SegmentsError::Disk(error) => holdfast_host::is_corruption(error),
            SegmentsError::Corrupt { .. } => true,
            SegmentsError::Unknown(_) | SegmentsError::Failed => false,
        }
    }
}
