//! The guarantees for leases across changes of leader and losses of quorum.

use super::book::Lease;
use holdfast_sim::full::World;
use std::{
    ops::Range,
    sync::{Mutex, MutexGuard, OnceLock},
    time::Duration,
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// The allowance for nodes that look at their leases only periodically.
const POLLING: Duration = Duration::from_millis(800);

/// Returns the highest speed of a node's clock, relative to true time.
pub fn max_clock_rate(world: &World) -> f64 {
    1.0 + f64::from(world.plan().drift_bound_ppm) / 1e6
}

/// A time with one leader, or with none. It includes the sample interval at both ends.
struct Period {
    leader: Option<u32>,
    time: Range<Duration>,
}

/// The leaders of a run. It stays empty if the cluster is not this scenario's.
#[derive(Default)]
pub struct Leadership {
    pub election_timeout: OnceLock<Duration>,
    periods: Mutex<Vec<Period>>,
}

impl Leadership {
    fn periods(&self) -> MutexGuard<'_, Vec<Period>> {
        self.periods.lock().expect("no panic under this lock")
    }

    /// Records the leaders, and never returns.
    pub async fn record(&self, world: &World) {
        let mut targeted_faults = 0;
        loop {
            let before = world.now();
            world.sleep(SAMPLE_INTERVAL).await;
            let leader = world.leader();
            let time = before..world.now();
            // These faults can end a leadership between two samples, and its followers then saw no long outage.
            let may_hide_leader = leader.is_none() && {
                let faults = world.counts().faults;
                let count = |kind| faults.get(kind).copied().unwrap_or(0);
                let total = count("ambush") + count("trigger");
                std::mem::replace(&mut targeted_faults, total) != total
            };

            let mut periods = self.periods();
            let mut last = periods.last_mut();
            if let Some(last) = &mut last {
                last.time.end = time.end;
            }
            if may_hide_leader || last.is_none_or(|last| last.leader != leader) {
                periods.push(Period { leader, time });
            }
        }
    }

    /// Returns the deadline of a lease that has started again after each long outage that began before it was due.
    pub fn deadline_after_outages(&self, lease: &Lease) -> Duration {
        let Some(&election_timeout) = self.election_timeout.get() else {
            return lease.promised;
        };
        // A follower takes up to two election timeouts to miss its leader, and two more still count as a quick change.
        // Likewise, the quorum may be back for that long before it has a leader.
        let margin = 4 * election_timeout + POLLING;
        let periods = self.periods();
        let outages = periods.iter().filter(|period| {
            let Range { start, end } = period.time;
            period.leader.is_none()
                && start + SAMPLE_INTERVAL < lease.promised
                && start + margin < end
        });
        let deadlines = outages.map(|outage| outage.time.end - margin + lease.ttl);
        deadlines.fold(lease.promised, Duration::max)
    }

    /// Returns the first time from `deadline` on at which a node has led for two election timeouts.
    pub fn earliest_expiry(&self, world: &World, deadline: Duration) -> Duration {
        let Some(election_timeout) = self.election_timeout.get() else {
            return deadline;
        };
        // The leader's clock may run fast.
        let grace = election_timeout.mul_f64(1.9 / max_clock_rate(world));
        let periods = self.periods();
        let expiry = periods.iter().find_map(|period| {
            let at = deadline.max(period.time.start + grace);
            (period.leader.is_some() && at <= period.time.end).then_some(at)
        });
        expiry.unwrap_or(deadline)
    }
}
