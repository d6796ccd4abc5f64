//! The log's configuration.

/// Storage options for a [`Log`](crate::Log).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The segment size limit in bytes. A record that would exceed it starts a new segment.
    pub segment_bytes: u64,
    /// The maximum payload size in bytes. It also bounds the memory used for reading.
    pub max_record_bytes: u32,
    /// An ID that is mixed into every checksum, so that files from another cluster, node or log never validate.
    pub identity: u64,
}
