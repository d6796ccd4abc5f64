//! The last part of some runs: `engine cluster recover` at one node.
//!
//! If the others are lost, they start twice: first with their old data, which no client may be served, then with empty
//! disks, which the cluster must fill. If the recovery is a mistake, the others still work and must go on, whatever
//! happens at the recovered node.

use super::{ATTEMPT, SETTLING, Stage, judge};
use crate::cluster::{PEER_PORT, name};
use holdfast_host::Host;
use holdfast_node::{
    client::{Client, ClientConfig, Condition, Retry},
    recover_alone,
    wire::{Consistency, Value, cluster::MemberRequest},
};
use holdfast_sim::draw::{Domain, Draws};
use std::{path::Path, time::Duration};

/// The share of runs with this part.
const SHARE: f64 = 0.25;
/// The share of those in which the recovery is a mistake.
const MISTAKES: f64 = 0.4;
/// The entity of [`Domain::Workload`] that draws it.
const ENTITY: u64 = 1 << 36;
/// The number of times that the nodes with old data are asked.
pub(super) const LOOKS: u32 = 20;
/// The number of election timeouts that a recovered node waits before it takes part.
const WAITING: u32 = 5;
/// The longest time that a start takes on a slow disk.
const STARTING: Duration = Duration::from_secs(5);
/// The longest time that it takes to fill the other nodes over a slow network.
const FILLING: Duration = Duration::from_secs(60);
/// The time that a run has for this part.
const LAST_PART: Duration = Duration::from_secs(60);
pub(super) const KEY: &[u8] = b"after the recovery";

/// The recovery in a run.
pub(super) struct Recovery {
    /// The node that is recovered.
    survivor: u32,
    /// Whether the other nodes have time to find each other before they are added.
    is_late: bool,
    /// Whether the other nodes still work.
    is_mistake: bool,
    /// True if the recovered node stops for a while after the others have heard that they were left behind.
    is_away: bool,
}

/// Draws whether there is a recovery in this run, and which.
pub(super) fn choose(stage: &Stage) -> Option<Recovery> {
    let plan = stage.world.plan();
    let mut draws = Draws::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = draws.chance(SHARE) && plan.nodes > 1;
    is_so.then(|| Recovery {
        survivor: draws.range(0, u64::from(plan.nodes)) as u32,
        is_late: draws.chance(0.5),
        is_mistake: draws.chance(MISTAKES) && plan.nodes > 2,
        is_away: draws.chance(0.5),
    })
}

/// The run, its client's host and the addresses of its nodes.
pub(super) struct Scene<'a> {
    pub stage: &'a Stage,
    pub host: &'a Host,
    pub endpoints: &'a [String],
    pub election_timeout: Duration,
}

impl Scene<'_> {
    /// The longest time after which a recovered node serves.
    pub(super) fn bound(&self) -> Duration {
        STARTING + self.election_timeout * (SETTLING + WAITING)
    }

    pub(super) fn client(&self, nodes: &[u32], retry: Retry) -> Client {
        let endpoints = nodes.iter().map(|n| self.endpoints[*n as usize].clone());
        let mut config = ClientConfig::new(endpoints.collect());
        (config.retry, config.connect_timeout, config.attempt_timeout) = (retry, ATTEMPT, ATTEMPT);
        Client::new(self.host, config)
    }

    pub(super) fn fail(&self, invariant: &str, message: String, node: u32) {
        self.stage.world.fail(invariant, message, Some(node));
    }

    /// Recovers a node that does not run. Returns whether that worked.
    fn recover(&self, node: u32) -> bool {
        let world = &self.stage.world;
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
        let world = &self.stage.world;
        world.kill(node);
        world.disk(node, |disk| disk.replace());
        world.restart(node);
    }

    /// Whether all nodes have the same data in the end.
    pub(super) async fn converges(&self, client: &Client) -> bool {
        self.host.sleep(self.bound()).await;
        judge::convergence(self.stage, self.host, client, self.endpoints, FILLING)
            .await
            .is_some_and(|statuses| statuses.iter().all(|status| status.applied > 0))
    }
}

/// Recovers one node and checks what clients see.
pub(super) async fn go_on(scene: &Scene<'_>, recovery: Recovery) {
    let others: Vec<u32> = (0..scene.endpoints.len() as u32)
        .filter(|node| *node != recovery.survivor)
        .collect();
    scene.stage.look_away();
    match recovery.is_mistake {
        true => by_mistake(scene, recovery.survivor, &others).await,
        false => alone(scene, &recovery, &others).await,
    }
}

/// The others are lost: they start with their old data, then with empty disks.
async fn alone(scene: &Scene<'_>, recovery: &Recovery, others: &[u32]) {
    let (world, host, survivor) = (&scene.stage.world, scene.host, recovery.survivor);
    for node in 0..scene.endpoints.len() as u32 {
        world.kill(node);
    }
    if !scene.recover(survivor) {
        return;
    }
    world.restart(survivor);
    let alone = scene.client(&[survivor], Retry::For(scene.bound()));
    if let Err(error) = alone.put(KEY, "first", Condition::None).await {
        let message = format!("the node does not serve requests after recovery: {error}");
        return scene.fail("liveness", message, survivor);
    }
    if recovery.is_late {
        others.iter().for_each(|node| world.restart(*node));
        host.sleep(scene.bound()).await;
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
        if let Err(error) = alone.add_member(&request).await {
            let message = format!("cannot add a member after recovery: {error}");
            return scene.fail("liveness", message, survivor);
        }
    }
    for look in 0..LOOKS {
        let value = format!("value {look}");
        if let Err(error) = alone.put(KEY, value.clone(), Condition::None).await {
            let message = format!("the node accepts no writes after recovery: {error}");
            return scene.fail("liveness", message, survivor);
        }
        for node in others {
            let other = scene.client(&[*node], Retry::Never);
            let Ok(read) = other.get(KEY, None, Consistency::Linearizable).await else {
                continue;
            };
            let read = read.and_then(|reply| reply.pair.value);
            if read != Some(Value::from(value.clone())) {
                let message =
                    format!("a read returned {read:?}, but the recovered node accepted {value:?}");
                return scene.fail("linearizability", message, *node);
            }
        }
        host.sleep(scene.election_timeout / 4).await;
    }
    let end = world.horizon() + Duration::from_nanos(world.plan().liveness_ns) + LAST_PART;
    let has_time = world.now() + 3 * scene.bound() < end;
    // Only then they have had the time to hear that they were left behind.
    if recovery.is_late && recovery.is_away && has_time && !stay_away(scene, survivor, others).await
    {
        return;
    }
    others.iter().for_each(|node| scene.start_empty(*node));
    if scene.converges(&alone).await {
        world.mark("went-on-alone");
    }
}

/// The recovered node is away for a while. The others have their old data, and must not go on with them. Returns whether that is so.
async fn stay_away(scene: &Scene<'_>, survivor: u32, others: &[u32]) -> bool {
    let world = &scene.stage.world;
    world.kill(survivor);
    others.iter().for_each(|node| world.kill(*node));
    others.iter().for_each(|node| world.restart(*node));
    scene.host.sleep(scene.bound()).await;
    let client = scene.client(others, Retry::Never);
    let written = client.put(KEY, "left behind", Condition::None).await;
    if written.is_ok() {
        let message =
            "members excluded by the recovery accepted a write while the recovered node was down";
        scene.fail("linearizability", message.into(), others[0]);
        return false;
    }
    world.restart(survivor);
    true
}

/// The others still work. They go on, also after all of them have started again, and the recovered node serves nobody.
async fn by_mistake(scene: &Scene<'_>, survivor: u32, others: &[u32]) {
    let (world, host) = (&scene.stage.world, scene.host);
    let cluster = scene.client(others, Retry::For(scene.bound()));
    world.kill(survivor);
    if !scene.recover(survivor) {
        return;
    }
    if let Err(error) = cluster.put(KEY, "first", Condition::None).await {
        let message = format!("two of three members cannot make progress: {error}");
        return scene.fail("liveness", message, others[0]);
    }
    world.restart(survivor);
    for look in 0..LOOKS {
        if look == LOOKS / 2 {
            others.iter().for_each(|node| world.kill(*node));
            others.iter().for_each(|node| world.restart(*node));
        }
        let value = format!("value {look}");
        if let Err(error) = cluster.put(KEY, value, Condition::None).await {
            let message = format!("a mistaken recovery stopped the cluster: {error}");
            return scene.fail("liveness", message, survivor);
        }
        let mistaken = scene.client(&[survivor], Retry::Never);
        if let Ok(read) = mistaken.get(KEY, None, Consistency::Linearizable).await {
            let message = format!(
                "a mistakenly recovered node serves requests alongside the cluster: {read:?}"
            );
            return scene.fail("linearizability", message, survivor);
        }
        host.sleep(scene.election_timeout / 2).await;
    }
    scene.start_empty(survivor);
    if scene.converges(&cluster).await {
        world.mark("recovery-refused");
    }
}
