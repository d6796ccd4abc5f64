use serde::{Deserialize, Serialize};
use std::{fmt, future::Future, pin::Pin, time::Duration};

/// A reading of a host's monotonic clock: nanoseconds since a host-specific origin.
///
/// Readings of different hosts, and of one host before and after a restart, must not be compared.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Moment(u64);

impl Moment {
    /// The clock's origin.
    pub const ORIGIN: Moment = Moment(0);

    /// Returns the moment `nanos` nanoseconds after the origin.
    pub const fn from_nanos(nanos: u64) -> Self {
        Moment(nanos)
    }

    /// Returns the nanoseconds since the origin.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Adds `duration`, saturating at the maximum (584 years).
    pub fn saturating_add(self, duration: Duration) -> Self {
        Moment(
            self.0
                .saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)),
        )
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: Moment) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// A reading of the wall clock: nanoseconds since 1970-01-01T00:00:00Z, leap seconds not counted.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct UnixTime(u64);

impl UnixTime {
    /// Creates a time from nanoseconds since the epoch.
    pub const fn from_nanos(nanos: u64) -> Self {
        UnixTime(nanos)
    }

    /// Returns the nanoseconds since the epoch.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }
}

/// The future returned by [`Clock::sleep_until`]. It is `Sync` because hyper's timers require it.
pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

/// A host's monotonic and wall clocks. They may disagree with each other and drift from those of other hosts.
pub trait Clock: Send + Sync + 'static {
    /// Reads the monotonic clock, which never goes backwards and is near its origin at process start.
    fn now(&self) -> Moment;

    /// Reads the wall clock, which may be stepped in either direction at any time.
    fn unix_time(&self) -> UnixTime;

    /// Returns a future that completes at the first poll at or after `deadline` on the monotonic clock, or immediately
    /// if that has passed. It stays ready if it is polled again. Dropping it cancels the timer.
    fn sleep_until(&self, deadline: Moment) -> Sleep;
}

/// The error returned when [`Host::timeout`](crate::Host::timeout) expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("timed out")
    }
}

impl std::error::Error for Elapsed {}
