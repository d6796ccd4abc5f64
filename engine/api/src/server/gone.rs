//! The error that event streams and WebSockets share.

/// The error for a client that disconnected or stopped reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client disconnected")]
pub struct Gone;
