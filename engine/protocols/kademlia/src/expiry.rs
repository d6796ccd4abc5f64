use crate::Nanos;

/// One second, in nanoseconds.
pub(crate) const SECOND: Nanos = 1_000_000_000;

/// The interval between expiry sweeps, in nanoseconds. Each sweep removes all data that expired since the previous one.
/// Expired data is never returned in the meantime.
pub const SWEEP_INTERVAL: Nanos = 60 * SECOND;

/// Returns the time of the sweep that removes data expiring at `expires`.
pub(crate) fn sweep_time(expires: Nanos) -> Nanos {
    expires
        .checked_next_multiple_of(SWEEP_INTERVAL)
        .unwrap_or(Nanos::MAX)
}
