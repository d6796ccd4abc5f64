//! The final phase of some runs: `engine cluster recover` on one node.
//!
//! If the other nodes are lost, they start twice: first with their old data, which must not be served to clients, then
//! with empty disks, which the cluster must rebuild. If the recovery is a mistake, the other nodes are healthy and must
//! stay available, regardless of the recovered node.

use super::{ATTEMPT, SETTLING, SharedState, check};
use holdfast_client::{
    Client, ClientConfig, Condition, Retry,
    wire::{Consistency, Value, cluster::MemberRequest},
};
use holdfast_cluster::recover::recover_alone;
use holdfast_harness::cluster::{PEER_PORT, name};
use holdfast_host::Host;
use holdfast_sim::draw::{Domain, SeededRng};
use std::{path::Path, time::Duration};

/// The fraction of runs with this phase.
const SHARE: f64 = 0.25;
/// The fraction of those runs in which the recovery is a mistake.
const MISTAKES: f64 = 0.4;
/// The [`Domain::Workload`] RNG stream of this phase.
const ENTITY: u64 = 1 << 36;
/// The number of times that the nodes with old data are queried.
pub(super) const LOOKS: u32 = 20;
/// The number of election timeouts that a recovered node waits before it participates.
const WAITING: u32 = 5;
/// The maximum startup time on a slow disk.
const STARTING: Duration = Duration::from_secs(5);
/// The maximum time to rebuild the other nodes over a slow network.
const FILLING: Duration = Duration::from_secs(60);
/// The time budget of this phase.
const LAST_PART: Duration = Duration::from_secs(60);
pub(super) const KEY: &[u8] = b"after the recovery";

/// The parameters of a run's recovery.
pub(super) struct Recovery {
    /// The node that is recovered.
    survivor: u32,
    /// Whether the other nodes have time to connect to each other before they are added.
    is_late: bool,
    /// Whether the other nodes are still healthy.
    is_mistake: bool,
    /// Whether the recovered node stops temporarily after the others have learned that the recovery excluded them.
    is_away: bool,
}

/// Decides randomly whether this run has a recovery, and with which parameters.
pub(super) fn choose(shared: &SharedState) -> Option<Recovery> {
    let plan = shared.world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = rng.chance(SHARE) && plan.nodes > 1;
    is_so.then(|| Recovery {
        survivor: rng.range(0, u64::from(plan.nodes)) as u32,
        is_late: rng.chance(0.5),
        is_mistake: rng.chance(MISTAKES) && plan.nodes > 2,
        is_away: rng.chance(0.5),
    })
}

/// The context of a final phase: the run, the client host and the node addresses.
pub(super) struct PhaseContext<'a> {
    pub shared: &'a SharedState,
    pub host: &'a Host,
    pub endpoints: &'a [String],
    pub election_timeout: Duration,
}

impl PhaseContext<'_> {
    /// Returns the maximum time until a recovered node serves requests.
    pub(super) fn bound(&self) -> Duration {
        STARTING + self.election_timeout * (SETTLING + WAITING)
    }

    pub(super) fn client(&self, nodes: &[u32], retry: Retry) -> Client {
        let endpoints = nodes.iter().map(|n| self.endpoints[*n as usize].clone());
        let mut config = ClientConfig::new(endpoints.collect());
        config.retry = retry;
        config.connect_timeout = ATTEMPT;
        config.attempt_timeout = ATTEMPT;
        Client::new(self.host, config)
    }

    pub(super) fn fail(&self, invariant: &str, message: String, node: u32) {
        self.shared.world.fail(invariant, message, Some(node));
    }

    /// Recovers a stopped node. Returns whether it succeeded.
    fn recover(&self, node: u32) -> bool {
        let world = &self.shared.world;
        let seed = world.plan().seed | 1;
        let recovered = world.disk(node, |disk| {
            recover_alone(disk, Path::new("/data"), seed, false)
        });
        if let Err(error) = &recovered {
            self.fail(
                "recovery",
                format!("single-node recovery failed: {error}"),
                node,
            );
        }
        recovered.is_ok()
    }

    /// Starts a node with an empty disk.
    pub(super) fn start_empty(&self, node: u32) {
        let world = &self.shared.world;
        world.kill(node);
        world.disk(node, |disk| disk.replace());
        world.restart(node);
    }

    /// Returns whether all nodes eventually have the same data.
    pub(super) async fn converges(&self, client: &Client) -> bool {
        self.host.sleep(self.bound()).await;
        check::convergence(self.shared, self.host, client, self.endpoints, FILLING)
            .await
            .is_some_and(|statuses| statuses.iter().all(|status| status.applied > 0))
    }
}

/// Recovers one node and checks the client-visible behaviour.
pub(super) async fn go_on(context: &PhaseContext<'_>, recovery: Recovery) {
    let others: Vec<u32> = (0..context.endpoints.len() as u32)
        .filter(|node| *node != recovery.survivor)
        .collect();
    context.shared.look_away();
    if recovery.is_mistake {
        by_mistake(context, recovery.survivor, &others).await
    } else {
        recover_survivor(context, &recovery, &others).await
    }
}

/// Tests a recovery in which the other nodes are lost. They start with their old data, then with empty disks.
async fn recover_survivor(context: &PhaseContext<'_>, recovery: &Recovery, others: &[u32]) {
    let world = &context.shared.world;
    let host = context.host;
    let survivor = recovery.survivor;
    for node in 0..context.endpoints.len() as u32 {
        world.kill(node);
    }
    if !context.recover(survivor) {
        return;
    }
    world.restart(survivor);
    let client = context.client(&[survivor], Retry::For(context.bound()));
    if let Err(error) = client.put(KEY, "first", Condition::None).await {
        let message = format!("the node does not serve requests after recovery: {error}");
        return context.fail("liveness", message, survivor);
    }
    if recovery.is_late {
        others.iter().for_each(|node| world.restart(*node));
        host.sleep(context.bound()).await;
    }
    for node in others {
        if !recovery.is_late {
            world.restart(*node);
        }
        let request = MemberRequest {
            node: u64::from(*node) + 1,
            address: format!("{}:{PEER_PORT}", name(*node)),
            replaces: None,
        };
        if let Err(error) = client.add_member(&request).await {
            let message = format!("cannot add a member after recovery: {error}");
            return context.fail("liveness", message, survivor);
        }
    }
    for attempt in 0..LOOKS {
        let value = format!("value {attempt}");
        if let Err(error) = client.put(KEY, value.clone(), Condition::None).await {
            let message = format!("the node accepts no writes after recovery: {error}");
            return context.fail("liveness", message, survivor);
        }
        for node in others {
            let other = context.client(&[*node], Retry::Never);
            let Ok(read) = other.get(KEY, None, Consistency::Linearizable).await else {
                continue;
            };
            let read = read.and_then(|reply| reply.pair.value);
            if read != Some(Value::from(value.clone())) {
                let message =
                    format!("a read returned {read:?}, but the recovered node accepted {value:?}");
                return context.fail("linearizability", message, *node);
            }
        }
        host.sleep(context.election_timeout / 4).await;
    }
    let end = world.horizon() + Duration::from_nanos(world.plan().liveness_ns) + LAST_PART;
    let has_time = world.now() + 3 * context.bound() < end;
    // The others have had time to learn of their exclusion only if they are added late.
    if recovery.is_late
        && recovery.is_away
        && has_time
        && !stay_away(context, survivor, others).await
    {
        return;
    }
    others.iter().for_each(|node| context.start_empty(*node));
    if context.converges(&client).await {
        world.mark("went-on-alone");
    }
}

/// Stops the recovered node temporarily. Returns whether the other nodes, which have old data, correctly reject writes.
async fn stay_away(context: &PhaseContext<'_>, survivor: u32, others: &[u32]) -> bool {
    let world = &context.shared.world;
    world.kill(survivor);
    others.iter().for_each(|node| world.kill(*node));
    others.iter().for_each(|node| world.restart(*node));
    context.host.sleep(context.bound()).await;
    let client = context.client(others, Retry::Never);
    let written = client.put(KEY, "left behind", Condition::None).await;
    if written.is_ok() {
        let message =
            "members excluded by the recovery accepted a write while the recovered node was down";
        context.fail("linearizability", message.into(), others[0]);
        return false;
    }
    world.restart(survivor);
    true
}

/// Tests a mistaken recovery. The other nodes must stay available, even after they all restart, and the recovered node
/// must not serve requests.
async fn by_mistake(context: &PhaseContext<'_>, survivor: u32, others: &[u32]) {
    let world = &context.shared.world;
    let host = context.host;
    let cluster = context.client(others, Retry::For(context.bound()));
    world.kill(survivor);
    if !context.recover(survivor) {
        return;
    }
    if let Err(error) = cluster.put(KEY, "first", Condition::None).await {
        let message = format!("two of three members cannot make progress: {error}");
        return context.fail("liveness", message, others[0]);
    }
    world.restart(survivor);
    for attempt in 0..LOOKS {
        if attempt == LOOKS / 2 {
            others.iter().for_each(|node| world.kill(*node));
            others.iter().for_each(|node| world.restart(*node));
        }
        let value = format!("value {attempt}");
        if let Err(error) = cluster.put(KEY, value, Condition::None).await {
            let message = format!("a mistaken recovery stopped the cluster: {error}");
            return context.fail("liveness", message, survivor);
        }
        let mistaken = context.client(&[survivor], Retry::Never);
        if let Ok(read) = mistaken.get(KEY, None, Consistency::Linearizable).await {
            let message = format!(
                "a mistakenly recovered node serves requests alongside the cluster: {read:?}"
            );
            return context.fail("linearizability", message, survivor);
        }
        host.sleep(context.election_timeout / 2).await;
    }
    context.start_empty(survivor);
    if context.converges(&cluster).await {
        world.mark("recovery-refused");
    }
}
