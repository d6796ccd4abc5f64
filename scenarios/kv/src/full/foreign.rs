//! The final phase of some runs: one member restarts with an old data directory. The others must continue without it.
//!
//! In some of these runs, the cluster was bootstrapped again in between. The directory then belongs to another cluster
//! with the same name and members, and has the longer log. In the rest, the member had lost its disk and was rebuilt.

use super::force_new_cluster::{KEY, LOOKS, PhaseContext};
use holdfast_client::{
    Condition, Retry,
    wire::{Consistency, Value},
};
use holdfast_sim::draw::{Domain, SeededRng};

/// The fraction of runs with this phase, among those with no other final phase.
const SHARE: f64 = 0.25;
/// The [`Domain::Workload`] RNG stream of this phase.
const ENTITY: u64 = 1 << 37;

/// The member that gets an old data directory.
pub(super) struct Return {
    member: u32,
    /// Whether the cluster was bootstrapped again.
    is_foreign: bool,
}

/// Decides randomly whether a member gets an old data directory in this run, and which member.
pub(super) fn choose(context: &PhaseContext<'_>) -> Option<Return> {
    let plan = context.shared.world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = rng.chance(SHARE) && plan.nodes > 2;
    let member = is_so.then(|| rng.range(0, u64::from(plan.nodes)) as u32);
    let is_foreign = plan.nodes != 3 || rng.chance(0.5);
    member.map(|member| Return { member, is_foreign })
}

/// Restores a member's old data directory and checks the client-visible behaviour.
pub(super) async fn go_on(context: &PhaseContext<'_>, Return { member, is_foreign }: Return) {
    if is_foreign {
        begin_anew(context, member).await
    } else {
        lose_disk(context, member).await
    }
}

/// Replaces a member's disk and lets it be rebuilt. Then reattaches the old disk while the running members need this
/// member for a quorum.
async fn lose_disk(context: &PhaseContext<'_>, member: u32) {
    let world = &context.shared.world;
    let host = context.host;
    context.shared.look_away();
    let others: Vec<u32> = (0..3).filter(|node| *node != member).collect();
    let cluster = context.client(&[0, 1, 2], Retry::For(2 * context.bound()));
    world.kill(member);
    let old = world.disk(member, |disk| disk.clone());
    context.start_empty(member);
    if !context.converges(&cluster).await {
        return;
    }
    // This write is acknowledged only by one other member and the new disk.
    world.kill(others[0]);
    if let Err(error) = cluster.put(KEY, "acknowledged", Condition::None).await {
        let message = format!("a rebuilt member does not count towards the quorum: {error}");
        return context.fail("liveness", message, member);
    }
    world.kill(others[1]);
    world.kill(member);
    world.disk(member, |disk| *disk = old);
    world.restart(member);
    world.restart(others[0]);
    host.sleep(context.bound()).await;
    world.restart(others[1]);
    let read = cluster.get(KEY, None, Consistency::Linearizable).await;
    let read = read.map(|read| read.and_then(|reply| reply.pair.value));
    if !matches!(&read, Ok(Some(read)) if *read == Value::from("acknowledged")) {
        let message = format!(
            "a read returned {read:?} instead of the value acknowledged before an old disk was restored"
        );
        return context.fail("linearizability", message, member);
    }
    context.start_empty(member);
    if context.converges(&cluster).await {
        world.mark("old-disk-refused");
    }
}

/// Bootstraps a new cluster, then restores the old data directory of `member`.
async fn begin_anew(context: &PhaseContext<'_>, member: u32) {
    let world = &context.shared.world;
    let host = context.host;
    context.shared.look_away();
    let nodes: Vec<u32> = (0..context.endpoints.len() as u32).collect();
    nodes.iter().for_each(|node| world.kill(*node));
    let old = world.disk(member, |disk| disk.clone());
    for node in &nodes {
        world.disk(*node, |disk| disk.replace());
    }
    nodes.iter().for_each(|node| world.restart(*node));
    let others: Vec<u32> = nodes.into_iter().filter(|node| *node != member).collect();
    let cluster = context.client(&others, Retry::For(context.bound()));
    if let Err(error) = cluster.put(KEY, "first", Condition::None).await {
        let message = format!("a new cluster accepts no writes: {error}");
        return context.fail("liveness", message, others[0]);
    }
    // Wait for the new cluster id to reach all members.
    host.sleep(context.election_timeout).await;
    world.kill(member);
    world.disk(member, |disk| *disk = old);
    world.restart(member);
    for attempt in 0..LOOKS {
        if attempt == LOOKS / 2 {
            // Restart all nodes, so that there is no leader when they reconnect.
            (0..context.endpoints.len() as u32).for_each(|node| world.kill(node));
            (0..context.endpoints.len() as u32).for_each(|node| world.restart(node));
        }
        let value = format!("value {attempt}");
        if let Err(error) = cluster.put(KEY, value.clone(), Condition::None).await {
            let message =
                format!("a data directory from another cluster stopped this cluster: {error}");
            return context.fail("liveness", message, member);
        }
        let outsider = context.client(&[member], Retry::Never);
        if let Ok(read) = outsider.get(KEY, None, Consistency::Linearizable).await {
            let message = format!("a node with another cluster's data serves requests: {read:?}");
            return context.fail("linearizability", message, member);
        }
        let read = cluster.get(KEY, None, Consistency::Linearizable).await;
        let read = read.map(|read| read.and_then(|reply| reply.pair.value));
        if !matches!(&read, Ok(Some(read)) if *read == Value::from(value.clone())) {
            let message = format!("a read returned {read:?}, but {value:?} was acknowledged");
            return context.fail("linearizability", message, others[0]);
        }
        host.sleep(context.election_timeout / 2).await;
    }
    context.start_empty(member);
    if context.converges(&cluster).await {
        world.mark("foreign-data-refused");
    }
}
