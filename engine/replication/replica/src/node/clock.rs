//! A wall clock that the other members bound, so that one wrong clock cannot change the cluster's time.
//!
//! Timestamps never decrease along a log, so a single one from the future would stop the cluster's time until then.

use holdfast_host::{Clock, Host, Moment, Sleep, UnixTime};
use holdfast_raft::NodeId;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The largest difference between a member's clock and the median of all that is tolerated.
pub const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(10);

/// The node's own wall clock if that is close to the median of the members' clocks, and otherwise that median.
///
/// A peer's clock is extrapolated from its last reading with the local monotonic clock. A step of the local wall clock is
/// therefore detected at once, and a peer that is down keeps its say.
pub struct ClusterClock {
    local: Arc<dyn Clock>,
    /// Each peer's wall clock minus the local monotonic clock, in wrapping nanoseconds.
    offsets: Mutex<BTreeMap<NodeId, u64>>,
    /// The timestamp of the first group's last applied command.
    last_command: AtomicU64,
}

impl ClusterClock {
    /// Returns a clock without readings of peers, and a host that uses it.
    pub fn attach(host: &Host) -> (Arc<ClusterClock>, Host) {
        let clock = Arc::new(ClusterClock::new(host.clock.clone()));
        let host = Host {
            clock: clock.clone(),
            ..host.clone()
        };
        (clock, host)
    }

    fn new(local: Arc<dyn Clock>) -> ClusterClock {
        ClusterClock {
            local,
            offsets: Mutex::default(),
            last_command: AtomicU64::new(0),
        }
    }

    /// Returns the members whose clocks are wrong, each with the seconds by which it is ahead. `own` is this node.
    pub fn wrong_clocks(&self, own: NodeId) -> BTreeMap<NodeId, i64> {
        let mut times = self.peer_times();
        times.insert(own, self.local_time());
        let median = self.median(times.values().copied().collect());

        times.retain(|_, time| !is_close(*time, median));
        let seconds_ahead = |time: u64| time.wrapping_sub(median).cast_signed() / 1_000_000_000;
        let readings = times.into_iter();
        readings
            .map(|(node, time)| (node, seconds_ahead(time)))
            .collect()
    }

    /// Returns the last command's timestamp if it is in the future.
    pub fn future_timestamp(&self) -> Option<UnixTime> {
        let last = self.last_command.load(Relaxed);
        let now = self.unix_time().as_nanos();
        // The leader may be ahead of the median, and this node behind it.
        let margin = 2 * MAX_CLOCK_OFFSET.as_nanos() as u64;
        (last > now.saturating_add(margin)).then_some(UnixTime::from_nanos(last))
    }

    /// Returns the uncorrected time. Members exchange only this, or their corrections would confirm each other.
    pub(crate) fn local_time(&self) -> u64 {
        self.local.unix_time().as_nanos()
    }

    /// Records the time that a peer has just reported.
    pub(crate) fn record(&self, peer: NodeId, time: u64) {
        let offset = time.wrapping_sub(self.now().as_nanos());
        self.offsets().insert(peer, offset);
    }

    pub(crate) fn has_reading(&self, peer: NodeId) -> bool {
        self.offsets().contains_key(&peer)
    }

    pub(crate) fn retain(&self, is_member: impl Fn(&NodeId) -> bool) {
        self.offsets().retain(|peer, _| is_member(peer));
    }

    pub(crate) fn record_last_command(&self, time: u64) {
        self.last_command.store(time, Relaxed);
    }

    fn offsets(&self) -> MutexGuard<'_, BTreeMap<NodeId, u64>> {
        self.offsets.lock().expect("no panic under this lock")
    }

    fn peer_times(&self) -> BTreeMap<NodeId, u64> {
        let now = self.now().as_nanos();
        let mut times = self.offsets().clone();
        for time in times.values_mut() {
            *time = time.wrapping_add(now);
        }
        times
    }

    /// Of two middle values, this takes the earlier, because only that error can be undone. The log breaks the tie if it
    /// proves just the earlier one wrong.
    fn median(&self, mut times: Vec<u64>) -> u64 {
        times.sort_unstable();
        let earlier = times[(times.len() - 1) / 2];
        let later = times[times.len() / 2];

        let last_command = self.last_command.load(Relaxed);
        let is_past = |time| time < last_command && !is_close(time, last_command);
        if is_past(earlier) && !is_past(later) {
            later
        } else {
            earlier
        }
    }
}

impl Clock for ClusterClock {
    fn now(&self) -> Moment {
        self.local.now()
    }

    fn unix_time(&self) -> UnixTime {
        let own = self.local_time();
        let now = self.now().as_nanos();
        let agrees = |offset: &u64| is_close(offset.wrapping_add(now), own);
        if self.offsets().values().all(agrees) {
            return UnixTime::from_nanos(own);
        }

        let median = self.median(self.peer_times().into_values().chain([own]).collect());
        UnixTime::from_nanos(if is_close(own, median) { own } else { median })
    }

    fn sleep_until(&self, deadline: Moment) -> Sleep {
        self.local.sleep_until(deadline)
    }
}

fn is_close(left: u64, other: u64) -> bool {
    Duration::from_nanos(left.abs_diff(other)) <= MAX_CLOCK_OFFSET
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const TRUE_TIME: i64 = 1_800_000_000 * SECOND;
    const DAY: i64 = 86_400;

    /// A stopped clock, with its error in seconds.
    struct Stopped(i64);

    impl Clock for Stopped {
        fn now(&self) -> Moment {
            Moment::from_nanos(5)
        }

        fn unix_time(&self) -> UnixTime {
            UnixTime::from_nanos(time(self.0))
        }

        fn sleep_until(&self, _: Moment) -> Sleep {
            Box::pin(std::future::pending())
        }
    }

    fn time(error: i64) -> u64 {
        (TRUE_TIME + error * SECOND).cast_unsigned()
    }

    /// Returns the clock of node 1, given the errors of nodes 1, 2, and so on.
    fn clock(errors: &[i64]) -> ClusterClock {
        let clock = ClusterClock::new(Arc::new(Stopped(errors[0])));
        for (peer, error) in (2..).zip(&errors[1..]) {
            clock.record(peer, time(*error));
        }
        clock
    }

    #[test]
    fn minority_of_skewed_clocks_does_not_change_cluster_time() {
        let cases: [(&[i64], i64, &[NodeId]); 8] = [
            (&[DAY], DAY, &[]),
            (&[9, 0, -9], 9, &[]),
            (&[11, 0, 0], 0, &[1]),
            (&[-DAY, 0, 1], 0, &[1]),
            (&[0, 400 * DAY, 1], 0, &[2]),
            (&[0, -DAY, 1, 2], 0, &[2]),
            (&[DAY, DAY, 0, 0, 0], 0, &[1, 2]),
            (&[DAY, 0], 0, &[1]),
        ];
        for (errors, expected, skewed) in cases {
            let clock = clock(errors);
            assert_eq!(clock.unix_time().as_nanos(), time(expected), "{errors:?}");
            assert_eq!(Vec::from_iter(clock.wrong_clocks(1).into_keys()), skewed);
        }
    }

    #[test]
    fn last_log_timestamp_breaks_a_tie_between_two_clocks() {
        let clock = clock(&[0, -DAY]);
        clock.record_last_command(time(-60));
        assert_eq!(clock.unix_time().as_nanos(), time(0));
        assert_eq!(clock.wrong_clocks(1), BTreeMap::from([(2, -DAY)]));
        assert_eq!(clock.future_timestamp(), None);
    }

    #[test]
    fn a_timestamp_from_the_future_is_reported_and_not_followed() {
        let clock = clock(&[0, 0, 2 * DAY]);
        clock.record_last_command(time(DAY));
        assert_eq!(clock.unix_time().as_nanos(), time(0));
        assert_eq!(
            clock.future_timestamp(),
            Some(UnixTime::from_nanos(time(DAY)))
        );
    }
}
