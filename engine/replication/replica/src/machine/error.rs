//! The error of a snapshot that cannot be decoded.

/// A snapshot that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("snapshot is corrupt: {0}")]
pub struct CorruptSnapshot(pub String);
