//! The guarantees for leases across changes of leader and losses of quorum.

use super::{book::Lease, client::Client};
use holdfast_etcd::{Call, messages::*};
use holdfast_sim::full::World;
use std::{
    ops::Range,
    sync::{Mutex, MutexGuard, OnceLock},
    time::Duration,
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// The allowance for nodes that look at their leases only periodically.
const POLLING: Duration = Duration::from_millis(800);
/// The TTL of the lease in the drill, and its age at each transfer, in seconds.
const DRILL_TTL: i64 = 60;
const DRILL_AGE: i64 = 4;
/// The number of transfers in a row that must reset the lease. On a lossy network, a single one may be an outage.
const DRILL_TRANSFERS: u32 = 3;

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
    pub fn earliest_expiry(&self, deadline: Duration) -> Duration {
        let Some(election_timeout) = self.election_timeout.get() else {
            return deadline;
        };
        // The leader's clock may run fast.
        let grace = election_timeout.mul_f64(1.9);
        let periods = self.periods();
        let expiry = periods.iter().find_map(|period| {
            let at = deadline.max(period.time.start + grace);
            (period.leader.is_some() && at <= period.time.end).then_some(at)
        });
        expiry.unwrap_or(deadline)
    }
}

/// Checks that a quick change of leader does not reset a lease. Returns `None` if the drill was inconclusive.
pub async fn drill(mut client: Client) -> Option<()> {
    let world = client.world.clone();
    let nodes = world.plan().nodes;
    let election_timeout = *world.shared::<Leadership>().election_timeout.get()?;
    let request = LeaseGrantRequest {
        ttl: DRILL_TTL,
        id: 0,
    };
    let id = client
        .try_any(Call::LEASE_GRANT, &request, &[])
        .await
        .ok()?
        .id;

    let mut remaining = DRILL_TTL;
    for _ in 0..DRILL_TRANSFERS {
        world.sleep(Duration::from_secs(DRILL_AGE as u64)).await;
        let leader = world.leader()?;
        let successor = (leader + 1) % nodes;
        let request = MoveLeaderRequest {
            target_id: u64::from(successor) + 1,
        };
        client.channel(leader).await.ok()?;
        let transfer = client.call_within(election_timeout, leader, Call::MOVE_LEADER, &request);
        transfer.await.ok()?;

        world.sleep(POLLING).await;
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let response = client
            .call(successor, Call::LEASE_TIME_TO_LIVE, &request)
            .await;
        remaining = response.ok()?.ttl;
        if remaining <= DRILL_TTL - DRILL_AGE {
            world.mark("lease-outlived-transfer");
            return Some(());
        }
    }
    client.check(false, "lease-after-transfer", || {
        format!("expected lease {id} to have at most {} s left after a leadership transfer, got {remaining} s", DRILL_TTL - DRILL_AGE)
    })
}
