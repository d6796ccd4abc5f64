use super::PoolSettings;
use crate::call::LeaseView;
use holdfast_host::{Moment, UnixTime};
use holdfast_planted::planted;
use std::time::Duration;

/// A lease held by this worker. The holder measures it on its own monotonic clock, starting before its request. A
/// contender starts measuring later and waits 25% longer, so clocks may drift and need not be synchronized.
pub(super) struct ActiveLease {
    pub epoch: u64,
    since: Moment,
    length: Duration,
}

impl ActiveLease {
    pub fn new(epoch: u64, requested_at: Moment, length: Duration) -> Self {
        ActiveLease {
            epoch,
            since: requested_at,
            length,
        }
    }

    pub fn renewed(&mut self, requested_at: Moment) {
        self.since = self.since.max(requested_at);
    }

    pub fn until(&self) -> Moment {
        self.since.saturating_add(self.length)
    }

    pub fn holds(&self, now: Moment) -> bool {
        now < self.until()
    }

    pub fn renew_at(&self) -> Moment {
        self.since.saturating_add(self.length / 3)
    }
}

/// Tracks a lease that another worker may hold.
#[derive(Default)]
pub(super) struct LeaseObserver {
    seen: Option<(LeaseView, Moment, UnixTime)>,
}

impl LeaseObserver {
    /// Records the current state of the lease.
    pub fn observe(&mut self, now: Moment, wall: UnixTime, lease: LeaseView) {
        if self.seen.is_none_or(|(seen, ..)| seen != lease) {
            self.seen = Some((lease, now, wall));
        }
    }

    /// Returns whether the lease is free or has certainly expired.
    pub fn may_take(&self, now: (Moment, UnixTime), settings: &PoolSettings) -> bool {
        let Some((lease, since, wall)) = self.seen else {
            return false;
        };
        if planted!("lease-by-wall-clock") {
            let elapsed = now.1.as_nanos().saturating_sub(wall.as_nanos());
            return lease.holder == 0 || elapsed >= expiry_timeout(settings).as_nanos() as u64;
        }
        lease.holder == 0 || now.0 >= since.saturating_add(expiry_timeout(settings))
    }

    /// Returns the delay before the next check.
    pub fn next_check_delay(&self, now: Moment, settings: &PoolSettings) -> Duration {
        let timeout = expiry_timeout(settings);
        self.seen.map_or(timeout, |(_, since, _)| {
            let left = since.saturating_add(timeout).since(now);
            if left.is_zero() { timeout } else { left }
        })
    }
}

fn expiry_timeout(settings: &PoolSettings) -> Duration {
    settings.lease + settings.lease / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_expires_for_its_holder_before_another_node_may_acquire_it() {
        let settings = PoolSettings::default();
        let second = Duration::from_secs(1);
        let start = Moment::from_nanos(1_000_000_000_000);
        let mut lease = ActiveLease::new(1, start, settings.lease);
        let mut observer = LeaseObserver::default();
        let mut view = LeaseView {
            holder: 7,
            epoch: 1,
            renewals: 0,
        };
        let wall = UnixTime::from_nanos(0);
        // Seen as soon as it is there.
        observer.observe(start, wall, view);
        let renewed = start.saturating_add(second);
        lease.renewed(renewed);
        view.renewals = 1;
        observer.observe(renewed, wall, view);
        for tenths in 0..60 {
            let now = renewed.saturating_add(second / 10 * tenths);
            observer.observe(now, wall, view);
            let may = observer.may_take((now, wall), &settings);
            assert!(!(lease.holds(now) && may), "both at {tenths}");
        }
        let late = renewed.saturating_add(settings.lease * 2);
        assert!(observer.may_take((late, wall), &settings));
    }

    #[test]
    fn wall_clock_jump_does_not_expire_a_lease() {
        let may_take = |bug| {
            let _bug = holdfast_planted::select(bug);
            let settings = PoolSettings::default();
            let mut observer = LeaseObserver::default();
            let view = LeaseView {
                holder: 7,
                epoch: 1,
                renewals: 0,
            };
            let now = Moment::from_nanos(5);
            observer.observe(now, UnixTime::from_nanos(0), view);
            let set = UnixTime::from_nanos(3_600_000_000_000);
            observer.may_take((now, set), &settings)
        };
        assert!(!may_take(None));
        assert!(may_take(Some("lease-by-wall-clock")), "planted");
    }

    #[test]
    fn released_lease_can_be_acquired_immediately() {
        let mut observer = LeaseObserver::default();
        let now = (Moment::from_nanos(5), UnixTime::from_nanos(5));
        assert!(!observer.may_take(now, &PoolSettings::default()));
        observer.observe(now.0, now.1, LeaseView::default());
        assert!(observer.may_take(now, &PoolSettings::default()));
    }
}
