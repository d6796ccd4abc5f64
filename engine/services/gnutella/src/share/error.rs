//! The reasons why a path or a blob is not shared.

use crate::download::FINISHED;
use holdfast_gnutella::MAX_FILES;
use std::io;

/// The reason why a share is rejected as a whole.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShareError {
    #[error("the path must not contain `..`")]
    ParentComponent,
    #[error("it is a symbolic link or a special file; share a directory or a regular file")]
    SpecialFile,
    #[error("hidden files are never shared")]
    Hidden,
    #[error("a node's data directory is never shared, except for its `gnutella/{FINISHED}`")]
    DataDirectory,
    #[error("{0:?} is not a plain file name of at most 200 bytes")]
    BlobName(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The reason why a walk skips a path.
#[derive(Debug, thiserror::Error)]
pub(super) enum WalkError {
    #[error("its name is not valid UTF-8")]
    NotUtf8,
    #[error("its name contains control characters")]
    ControlCharacters,
    #[error("it is a symbolic link or a special file")]
    SpecialFile,
    #[error("it is a node's data directory")]
    DataDirectory,
    #[error("a node shares at most {MAX_FILES} files")]
    FileLimit,
    #[error("it contains too many files")]
    DirectoryTooLarge,
    #[error(transparent)]
    Io(#[from] io::Error),
}
