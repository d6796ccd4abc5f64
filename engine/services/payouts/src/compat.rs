//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `WorkerFailures`")]
pub use crate::worker::WorkerFailures as Troubles;
