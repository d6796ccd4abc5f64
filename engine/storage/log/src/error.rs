use crate::RegisterError;
use std::{fmt, io, path::Path};

/// An error from a log operation.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// An I/O error. During a write, it also poisons the log.
    #[error("{operation} {path}: {source}")]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The path of the file or directory.
        path: String,
        /// The underlying error.
        source: io::Error,
    },
    /// An earlier write or sync failed. Its data may or may not be durable, even if a later sync succeeds, so the log
    /// rejects all operations until it is reopened.
    #[error("an earlier write or sync of this log failed; it must be reopened")]
    Poisoned,
    /// The log has been closed.
    #[error("the log is closed")]
    Closed,
    /// A payload exceeds [`Options::max_record_bytes`](crate::Options::max_record_bytes). It is either being appended
    /// or was stored under a larger limit.
    #[error("record {position} has a payload of {length} bytes; the limit is {limit}")]
    RecordTooLarge {
        /// The position that the record has or would have.
        position: u64,
        /// The payload size in bytes.
        length: u64,
        /// The limit, in bytes.
        limit: u32,
    },
    /// The write buffer is full and must be flushed. No data is lost, and the log remains usable.
    #[error("the write buffer is full ({limit} bytes); flush first")]
    BufferFull {
        /// [`WRITE_BUFFER_BYTES`](crate::WRITE_BUFFER_BYTES).
        limit: usize,
    },
    /// The position is outside the log.
    #[error(
        "position {position} is outside the log, which spans {first} (inclusive) to {next} (exclusive)"
    )]
    OutOfRange {
        /// The requested position.
        position: u64,
        /// The first position in the log.
        first: u64,
        /// The position after the last record.
        next: u64,
    },
    /// Durable records are corrupt. Nothing was changed on disk.
    #[error("records {first} to {last} are corrupt: {reason} at byte {offset} of {segment}")]
    Corrupt {
        /// The segment's file name.
        segment: String,
        /// The first corrupt record.
        first: u64,
        /// The last affected record: the one before the next readable record, or the last one known to have been
        /// durable.
        last: u64,
        /// The byte offset in the file.
        offset: u64,
        /// The kind of corruption.
        reason: CorruptionReason,
    },
    /// A durable segment is missing or truncated. Nothing was changed on disk.
    #[error("records {first} to {last} are missing: no segment contains them")]
    MissingSegment {
        /// The first missing record.
        first: u64,
        /// The last record known to be missing.
        last: u64,
    },
    /// A file belongs to another log.
    #[error("{file} belongs to another log (identity {found:#018x}, expected {expected:#018x})")]
    WrongIdentity {
        /// The file name.
        file: String,
        /// The identity stored in the file.
        found: u64,
        /// The expected identity.
        expected: u64,
    },
    /// A file was written by a newer version of this program.
    #[error("{file} has format version {version}, which this program does not support")]
    FutureVersion {
        /// The file name.
        file: String,
        /// The file's format version.
        version: u32,
    },
    /// An error from the manifest, the register that records the bounds of the log.
    #[error("log manifest: {0}")]
    Manifest(#[from] RegisterError),
    /// The manifest has a valid checksum but invalid contents, or is missing although segments exist.
    #[error("log manifest: {0}")]
    Inconsistent(&'static str),
}

impl LogError {
    /// Returns whether the log's files are corrupt or incomplete, so that reopening them would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            LogError::Io { source, .. } => holdfast_host::is_corruption(source),
            LogError::Manifest(error) => error.is_corruption(),
            LogError::Corrupt { .. }
            | LogError::MissingSegment { .. }
            | LogError::WrongIdentity { .. }
            | LogError::Inconsistent(_) => true,
            _ => false,
        }
    }
}

/// The kind of corruption found in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CorruptionReason {
    /// The segment's header does not match its checksum.
    SegmentHeader,
    /// The segment header is intact, but its first position differs from the file name.
    Misnamed,
    /// The file ends inside a record, or where a record is expected.
    Short,
    /// Zeros were found where a record is expected.
    Zeros,
    /// A record's header does not match its checksum.
    Header,
    /// An intact record of this log has the wrong position.
    Misplaced,
    /// An intact record or segment does not continue the checksum chain of the preceding record.
    Chain,
    /// A payload does not match its checksum.
    Payload,
    /// A torn tail. It is an error only with `torn-tail-is-fatal`.
    TornTail,
}

impl fmt::Display for CorruptionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CorruptionReason::SegmentHeader => "unreadable segment header",
            CorruptionReason::Misnamed => "segment header does not match the file name",
            CorruptionReason::Short => "unexpected end of file",
            CorruptionReason::Zeros => "zeros instead of a record",
            CorruptionReason::Header => "unreadable record header",
            CorruptionReason::Misplaced => "record with the wrong position",
            CorruptionReason::Chain => "broken checksum chain",
            CorruptionReason::Payload => "payload checksum mismatch",
            CorruptionReason::TornTail => "torn tail",
        })
    }
}

/// Adds the operation and path to an I/O error.
pub(crate) fn io_error<'a>(
    operation: &'static str,
    path: &'a Path,
) -> impl FnOnce(io::Error) -> LogError + use<'a> {
    move |source| LogError::Io {
        operation,
        path: path.display().to_string(),
        source,
    }
}
