//! Upper bounds for leases during faults: a quick change of leader does not reset them, and a new leader expires them in time.
//!
//! A lease may start again or be late on a node that has stalled, restarted or lacked a quorum. Each node therefore records
//! such disturbances, and the bounds apply between them.

use super::{
    client::Client,
    leadership::{Leadership, max_clock_rate},
    leases::{grant, miss, time_to_live},
};
use holdfast_etcd::{Call, messages::LeaseId};
use holdfast_harness::events::injections;
use holdfast_host::Host;
use holdfast_runtime::Node;
use holdfast_sim::{full::World, plan::Action};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// A node looks at its leases only periodically, so it may overestimate a time without a leader by this much.
const POLLING: Duration = Duration::from_millis(450);
/// The time for which a disturbance can still affect leases, and the same for a trigger, which may delay a task.
const AFTERMATH: Duration = Duration::from_millis(1_500);
const TRIGGER_AFTERMATH: Duration = Duration::from_secs(5);
/// The timeout of a probe. A leader that needs longer for a write and a read is not required to be punctual.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);
/// The time for a punctual leader to notice that a lease is due, and to commit its expiry.
const EXPIRY_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default)]
struct NodeState {
    sampled_at: Duration,
    /// Until then, the node's leases may start again.
    disturbed_until: Duration,
    /// Until then, a trigger may delay the node's tasks.
    delayed_until: Duration,
    /// The term in which the node leads, and its start.
    leadership: Option<(u64, Duration)>,
}

/// The disturbances of each node.
#[derive(Default)]
pub struct Disturbances(Mutex<BTreeMap<u32, NodeState>>);

impl Disturbances {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, NodeState>> {
        self.0.lock().expect("no panic under this lock")
    }

    /// Samples a node until the faults end. It runs in the node's process, and so stalls with it.
    pub async fn record(&self, world: &World, host: &Host, node: u32, running: &Node) {
        // Two election timeouts on the fastest clock.
        let grace = grace_period(world).div_f64(max_clock_rate(world));
        let standing = running.tables().standing();
        let mut state = NodeState::default();
        let mut leader_seen_at = None;
        let mut triggers = 0;
        while world.now() < world.horizon() && running.replica().status().await.is_ok() {
            let now = world.now();
            let standing = *standing.borrow();
            let same_term = state.leadership.filter(|(term, _)| *term == standing.term);
            state.leadership = standing
                .leads
                .then(|| same_term.unwrap_or((standing.term, now)));

            let had_outage = leader_seen_at.is_none_or(|at| now + POLLING > at + grace);
            // A leader that expires leases may fail to reach its quorum, which counts as an outage.
            let is_expiring = (state.leadership)
                .is_some_and(|(_, since)| now + 3 * SAMPLE_INTERVAL > since + grace);
            if had_outage || is_expiring {
                state.disturbed_until = now + AFTERMATH;
            }
            let count = injections(world);
            if std::mem::replace(&mut triggers, count) != count {
                state.delayed_until = now + TRIGGER_AFTERMATH;
            }

            leader_seen_at = standing.leader.map(|_| now).or(leader_seen_at);
            state.sampled_at = now;
            self.lock().insert(node, state);
            host.sleep(SAMPLE_INTERVAL).await;
        }
    }
}

fn grace_period(world: &World) -> Duration {
    let leadership = world.shared::<Leadership>();
    2 * leadership
        .election_timeout
        .get()
        .copied()
        .unwrap_or_default()
}

/// Returns the state of a node, if it is current and the node's tasks have been punctual from `since` on.
fn punctual_state(world: &World, node: u32, since: Duration) -> Option<NodeState> {
    let state = *world.shared::<Disturbances>().lock().get(&node)?;
    let is_current = world.now() < state.sampled_at + 2 * SAMPLE_INTERVAL;
    (is_current && state.delayed_until <= since).then_some(state)
}

/// In each step, follows the remaining time of a lease on all nodes until it expires.
pub async fn follow(mut client: Client) {
    let events = client.world.events();
    if (events.iter()).any(|event| matches!(event.action, Action::SlowTasks { .. })) {
        return;
    }
    let mut steps = client.world.steps(1..300);
    while client.next_step(&mut steps).await {
        let ttl = client.between(4, 8);
        if let Some((id, _)) = grant(&mut client, ttl).await {
            follow_lease(&mut client, id, ttl).await;
        }
    }
}

async fn follow_lease(client: &mut Client, id: i64, ttl: i64) -> Option<()> {
    let world = client.world.clone();
    let host = client.host.clone();
    // Each node's last report, with the time of its request.
    let mut reports = BTreeMap::new();
    while client.is_busy() {
        client.pause(250).await;
        let node = match world.leader() {
            Some(leader) if client.rng.chance(0.5) => leader,
            _ => client.any_node(),
        };
        let sent = world.now();
        let probe = host.timeout(PROBE_TIMEOUT, time_to_live(client, node, id));
        let Ok(Some(remaining)) = probe.await else {
            client.hang_up(node);
            continue;
        };
        if remaining < 0 {
            miss(client, id);
            break;
        }

        if let Some((since, before)) = reports.insert(node, (sent, remaining))
            && let Some(state) = punctual_state(&world, node, since)
            && state.disturbed_until <= since
        {
            client.check(remaining <= before, "lease-after-transfer", || {
                let node = node + 1;
                format!("expected lease {id} to have at most {before} s left on node-{node}, which had no outage, got {remaining} s")
            })?;
            if state.leadership.is_some() && before < ttl - 1 {
                world.mark("lease-outlived-transfer");
            }
        }
        if remaining == 0 {
            await_expiry(client, node, id).await;
        }
    }
    Some(())
}

/// Checks that a leader expires a lease with less than a second left in time, as long as it commits other writes quickly.
async fn await_expiry(client: &mut Client, node: u32, id: i64) -> Option<()> {
    let world = client.world.clone();
    let host = client.host.clone();
    let began = world.now();
    let leadership = || punctual_state(&world, node, began)?.leadership;
    let (term, since) = leadership()?;
    let due = (began + Duration::from_secs(1)).max(since + grace_period(&world));

    loop {
        let sent = world.now();
        let probe = async {
            // A renewal goes through the log, even for an unknown lease.
            let unknown = LeaseId { id: -1 };
            let renewal = client.call(node, Call::LEASE_KEEP_ALIVE, &unknown);
            renewal.await.ok()?;
            time_to_live(client, node, id).await
        };
        let remaining = host.timeout(PROBE_TIMEOUT, probe).await.ok()??;
        (remaining == 0 && leadership()? == (term, since)).then_some(())?;
        client.check(sent < due + EXPIRY_TIME, "lease-overdue", || {
            let node = node + 1;
            format!("expected node-{node}, the leader since {since:.3?}, to expire lease {id} at {due:.3?}, got the lease at {sent:.3?}")
        })?;
        world.sleep(PROBE_TIMEOUT / 2).await;
    }
}
