//! The last part of some runs: a member starts with an old list of the members, or with none.
//!
//! In some of them all members have moved, and the list names the member alone: it must find the others by what the cluster has
//! told it. In the others the member has lost its disk, too, and may not begin a cluster beside the one that works.

use super::alone::{KEY, LOOKS, Scene};
use crate::cluster::PEER_PORT;
use holdfast_node::{
    client::{Condition, Retry},
    wire::{Consistency, cluster::MemberRequest},
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use std::{net::SocketAddr, time::Duration};

/// The share of runs with this part, among those that have no other.
const SHARE: f64 = 0.5;
/// The entity of [`Domain::Workload`] that draws it.
const ENTITY: u64 = (1 << 37) + 2;
/// The longest time until a member's snapshot has the addresses.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The member whose list is old.
pub(super) struct OldList {
    member: u32,
    has_lost_disk: bool,
    /// True if only one other member runs.
    is_alone: bool,
}

/// Draws whether a member has an old list in this run, and which.
pub(super) fn choose(scene: &Scene<'_>) -> Option<OldList> {
    let plan = scene.stage.world.plan();
    let mut draws = Draws::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = draws.chance(SHARE) && plan.nodes > 2;
    is_so.then(|| OldList {
        member: draws.range(0, u64::from(plan.nodes)) as u32,
        has_lost_disk: draws.chance(0.5),
        is_alone: draws.chance(0.5),
    })
}

/// Starts the member with its old list, and checks what clients see.
pub(super) async fn go_on(scene: &Scene<'_>, old: OldList) {
    scene.stage.look_away();
    match old.has_lost_disk {
        true => begin_beside(scene, old.member, old.is_alone).await,
        false => find_others(scene, old.member).await,
    }
}

/// The member starts with an empty disk and without a list, while the others work, or one of them runs.
async fn begin_beside(scene: &Scene<'_>, member: u32, is_alone: bool) {
    let (world, host) = (&scene.stage.world, scene.host);
    let nodes = 0..scene.endpoints.len() as u32;
    let others: Vec<u32> = nodes.filter(|node| *node != member).collect();
    let cluster = scene.client(&others, Retry::For(scene.bound()));
    if let Err(error) = cluster.put(KEY, "first", Condition::None).await {
        return scene.fail(
            "liveness",
            format!("the cluster accepts no writes: {error}"),
            others[0],
        );
    }
    scene.stage.tell_members(member, Some(Vec::new()));
    if is_alone {
        // Then nobody leads who could call it.
        others[1..].iter().for_each(|node| world.kill(*node));
    }
    scene.start_empty(member);
    let beside = scene.client(&[member], Retry::Never);
    for _ in 0..LOOKS {
        if beside.put(KEY, "beside", Condition::None).await.is_ok() {
            let message = "a member that lost its disk accepted a write outside its cluster";
            return scene.fail("linearizability", message.into(), member);
        }
        host.sleep(scene.election_timeout / 2).await;
    }
    scene.stage.tell_members(member, None);
    if is_alone {
        others[1..].iter().for_each(|node| world.restart(*node));
    }
    // It was told to start again with the list, and has nothing to remove.
    world.kill(member);
    world.restart(member);
    if scene.converges(&cluster).await {
        world.mark("began-nothing-beside");
    }
}

/// All members have moved, and only the cluster has told the member where the others are.
async fn find_others(scene: &Scene<'_>, member: u32) {
    let (world, host) = (&scene.stage.world, scene.host);
    let nodes: Vec<u32> = (0..scene.endpoints.len() as u32).collect();
    let cluster = scene.client(&nodes, Retry::For(2 * scene.bound()));
    for node in &nodes {
        let request = MemberRequest {
            node: u64::from(*node) + 1,
            address: SocketAddr::new(World::ip(*node), PEER_PORT).to_string(),
            replaces: None,
        };
        if let Err(error) = cluster.add_member(&request).await {
            return scene.fail(
                "liveness",
                format!("the member's new address was rejected: {error}"),
                *node,
            );
        }
    }
    let endpoint = &scene.endpoints[member as usize];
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
        // Some clusters take one seldom.
        if host.now() >= until || cluster.put(KEY, "more", Condition::None).await.is_err() {
            return;
        }
    }
    world.kill(member);
    // Then its log ends with entries of an earlier term, and it has to answer before it can apply anything.
    for node in nodes.iter().filter(|node| **node != member) {
        world.kill(*node);
        world.restart(*node);
    }
    if let Err(error) = cluster.put(KEY, "without it", Condition::None).await {
        return scene.fail(
            "liveness",
            format!("the other members cannot make progress: {error}"),
            member,
        );
    }
    scene.stage.tell_members(member, Some(vec![member]));
    world.restart(member);
    let returned = scene.client(&[member], Retry::For(TIMEOUT));
    if let Err(error) = returned.get(KEY, None, Consistency::Linearizable).await {
        let message = format!(
            "the member cannot reach the others although the cluster sent it their addresses: {error}"
        );
        return scene.fail("liveness", message, member);
    }
    if scene.converges(&cluster).await {
        world.mark("others-found-again");
    }
}
