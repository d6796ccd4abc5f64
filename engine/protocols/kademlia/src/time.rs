//! Monotonic time and its units.

/// Nanoseconds on a node's monotonic clock, from an arbitrary origin. Do not use the Unix epoch: the routing table
/// stores times only up to 2^60 nanoseconds, or 36 years.
pub type Nanos = u64;

pub(crate) const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000 * MILLISECOND;
pub(crate) const MINUTE: Nanos = 60 * SECOND;
