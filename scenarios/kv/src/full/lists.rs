//! The final phase of some runs: a member starts with an outdated member list, or with none.
//!
//! In some of these runs, all members have changed address and the list contains only this member, which must use the
//! addresses received from the cluster. In the rest, the member has also lost its disk, and must not bootstrap a second
//! cluster alongside the healthy one.

use super::force_new_cluster::{KEY, LOOKS, PhaseContext};
use holdfast_client::{
    Condition, Retry,
    wire::{Consistency, cluster::MemberRequest},
};
use holdfast_harness::cluster::PEER_PORT;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{net::SocketAddr, time::Duration};

/// The fraction of runs with this phase, among those with no other final phase.
const SHARE: f64 = 0.5;
/// The [`Domain::Workload`] RNG stream of this phase.
const ENTITY: u64 = (1 << 37) + 2;
/// The maximum time until a member's snapshot contains the addresses.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The member with the outdated list.
pub(super) struct OldList {
    member: u32,
    has_lost_disk: bool,
    /// Whether only one other member is running.
    has_single_peer: bool,
}

/// Decides randomly whether a member has an outdated list in this run, and which member.
pub(super) fn choose(context: &PhaseContext<'_>) -> Option<OldList> {
    let plan = context.shared.world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = rng.chance(SHARE) && plan.nodes > 2;
    is_so.then(|| OldList {
        member: rng.range(0, u64::from(plan.nodes)) as u32,
        has_lost_disk: rng.chance(0.5),
        has_single_peer: rng.chance(0.5),
    })
}

/// Starts the member with its outdated list and checks the client-visible behaviour.
pub(super) async fn go_on(context: &PhaseContext<'_>, old: OldList) {
    context.shared.look_away();
    if old.has_lost_disk {
        begin_beside(context, old.member, old.has_single_peer).await
    } else {
        find_others(context, old.member).await
    }
}

/// Starts the member with an empty disk and no member list, while all or only one of the others are running.
async fn begin_beside(context: &PhaseContext<'_>, member: u32, has_single_peer: bool) {
    let world = &context.shared.world;
    let host = context.host;
    let nodes = 0..context.endpoints.len() as u32;
    let others: Vec<u32> = nodes.filter(|node| *node != member).collect();
    let cluster = context.client(&others, Retry::For(context.bound()));
    if let Err(error) = cluster.put(KEY, "first", Condition::None).await {
        return context.fail(
            "liveness",
            format!("the cluster accepts no writes: {error}"),
            others[0],
        );
    }
    context.shared.set_members(member, Some(Vec::new()));
    if has_single_peer {
        // This leaves no leader that could contact the member.
        others[1..].iter().for_each(|node| world.kill(*node));
    }
    context.start_empty(member);
    let client = context.client(&[member], Retry::Never);
    for _ in 0..LOOKS {
        if client.put(KEY, "beside", Condition::None).await.is_ok() {
            let message = "a member that lost its disk accepted a write outside its cluster";
            return context.fail("linearizability", message.into(), member);
        }
        host.sleep(context.election_timeout / 2).await;
    }
    context.shared.set_members(member, None);
    if has_single_peer {
        others[1..].iter().for_each(|node| world.restart(*node));
    }
    // Its error advised restarting with the member list; no data has to be removed.
    world.kill(member);
    world.restart(member);
    if context.converges(&cluster).await {
        world.mark("began-nothing-beside");
    }
}

/// Changes all members' addresses, so that the member knows the new ones only from the cluster.
async fn find_others(context: &PhaseContext<'_>, member: u32) {
    let world = &context.shared.world;
    let host = context.host;
    let nodes: Vec<u32> = (0..context.endpoints.len() as u32).collect();
    let cluster = context.client(&nodes, Retry::For(2 * context.bound()));
    for node in &nodes {
        let request = MemberRequest {
            node: u64::from(*node) + 1,
            address: SocketAddr::new(World::ip(*node), PEER_PORT).to_string(),
            replaces: None,
        };
        if let Err(error) = cluster.add_member(&request).await {
            return context.fail(
                "liveness",
                format!("the member's new address was rejected: {error}"),
                *node,
            );
        }
    }
    let endpoint = &context.endpoints[member as usize];
    let moved = cluster
        .status(endpoint)
        .await
        .map_or(0, |status| status.last_index);
    let until = host.now().saturating_add(TIMEOUT);
    let has_snapshot = async || {
        let status = cluster.status(endpoint).await;
        status.is_ok_and(|status| moved > 0 && status.snapshot_index > moved)
    };
    while !has_snapshot().await {
        // Some configurations rarely take a snapshot.
        if host.now() >= until || cluster.put(KEY, "more", Condition::None).await.is_err() {
            return;
        }
    }
    world.kill(member);
    // Force a new term. The member's log then ends with entries of an earlier term, so it must respond before it can
    // apply anything.
    for node in nodes.iter().filter(|node| **node != member) {
        world.kill(*node);
        world.restart(*node);
    }
    if let Err(error) = cluster.put(KEY, "without it", Condition::None).await {
        return context.fail(
            "liveness",
            format!("the other members cannot make progress: {error}"),
            member,
        );
    }
    context.shared.set_members(member, Some(vec![member]));
    world.restart(member);
    let returned = context.client(&[member], Retry::For(TIMEOUT));
    if let Err(error) = returned.get(KEY, None, Consistency::Linearizable).await {
        let message = format!(
            "the member cannot reach the others although the cluster sent it their addresses: {error}"
        );
        return context.fail("liveness", message, member);
    }
    if context.converges(&cluster).await {
        world.mark("others-found-again");
    }
}
