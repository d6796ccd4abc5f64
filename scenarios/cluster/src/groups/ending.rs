//! The final phase of some runs: the cluster's membership changes, and all groups must follow.

use super::{ATTEMPT, NAMES, drills::DrillContext};
use holdfast_client::{Client, ClientConfig, Condition, Retry, wire::cluster::MemberRequest};
use holdfast_cluster::recover::recover_alone;
use holdfast_harness::cluster::{PEER_PORT, endpoints, name};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{path::Path, time::Duration};

/// The fraction of runs with this phase, and the fraction of those that lose a majority.
const SHARE: f64 = 0.5;
const LOST: f64 = 0.5;
/// The [`Domain::Workload`] entity of this phase's RNG stream.
const ENTITY: u64 = 1 << 37;
/// The timeout for a membership change.
const CHANGING: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Changes the cluster's membership in some runs.
pub(super) async fn change_members(drills: &DrillContext<'_>) {
    let world = drills.world;
    let host = drills.host;
    let plan = world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    if !rng.chance(SHARE) || plan.nodes < 3 {
        return;
    }
    let chosen = rng.range(0, u64::from(plan.nodes)) as u32;
    let others: Vec<u32> = (0..plan.nodes).filter(|node| *node != chosen).collect();
    let changed = if rng.chance(LOST) {
        recover(world, host, chosen, &others).await
    } else {
        replace(drills, chosen, &others).await
    };
    if let Err(message) = changed {
        world.fail("liveness", message, Some(chosen));
    }
}

/// Checks that a node that was filled without any fault has removed the parts in which its snapshots arrived.
fn check_no_parts(world: &World, node: u32) {
    let mut files = world.disk(node, |disk| disk.files()).into_iter();
    if let Some((path, _)) = files.find(|(path, _)| path.ends_with(".part")) {
        let message = format!("/{path} is left over from a snapshot transfer");
        world.fail("bounded", message, Some(node));
    }
}

/// Removes one member, and adds it back with an empty disk.
async fn replace(drills: &DrillContext<'_>, chosen: u32, others: &[u32]) -> Result<(), String> {
    let world = drills.world;
    let host = drills.host;
    let client = client(host, others);
    let removed = client.remove_member(u64::from(chosen) + 1).await;
    removed.map_err(|error| format!("cannot remove a member: {error}"))?;
    settle(world, host, &client).await?;
    let outside = drills.expect_outside(chosen).await;
    outside.map_err(|violation| violation.message)?;
    start_empty(world, chosen);
    add(&client, chosen).await?;
    settle(world, host, &client).await?;
    check_no_parts(world, chosen);
    world.mark("members-followed");
    Ok(())
}

/// Permanently loses all but one member, and replaces them with new ones.
async fn recover(world: &World, host: &Host, chosen: u32, others: &[u32]) -> Result<(), String> {
    (0..world.plan().nodes).for_each(|node| world.kill(node));
    let seed = world.plan().seed | 1;
    let recovered = world.disk(chosen, |disk| {
        recover_alone(disk, Path::new("/data"), seed, false)
    });
    recovered.map_err(|error| format!("single-node recovery failed: {error}"))?;
    world.restart(chosen);
    let client = client(host, &[chosen]);
    let served = client.put(b"alone", "served", Condition::None).await;
    served.map_err(|error| format!("the node does not serve requests after recovery: {error}"))?;
    for node in others {
        start_empty(world, *node);
        add(&client, *node).await?;
    }
    settle(world, host, &client).await?;
    others.iter().for_each(|node| check_no_parts(world, *node));
    world.mark("went-on-alone");
    Ok(())
}

pub(super) fn client(host: &Host, nodes: &[u32]) -> Client {
    let all = endpoints(nodes.iter().max().map_or(0, |last| last + 1));
    let mut config = ClientConfig::new(
        nodes
            .iter()
            .map(|node| all[*node as usize].clone())
            .collect(),
    );
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    config.retry = Retry::For(CHANGING);
    Client::new(host, config)
}

pub(super) fn start_empty(world: &World, node: u32) {
    world.kill(node);
    world.disk(node, |disk| disk.replace());
    world.restart(node);
}

pub(super) async fn add(client: &Client, node: u32) -> Result<(), String> {
    let request = MemberRequest {
        node: u64::from(node) + 1,
        address: format!("{}:{PEER_PORT}", name(node)),
        replaces: None,
    };
    let added = client.add_member(&request).await;
    added
        .map(drop)
        .map_err(|error| format!("cannot add a member: {error}"))
}

/// Waits until all groups have completed the change, as `engine cluster` does.
async fn settle(world: &World, host: &Host, client: &Client) -> Result<(), String> {
    let deadline = world.now() + CHANGING;
    let mut last = "no leader".to_owned();
    while world.now() < deadline {
        for endpoint in client.endpoints() {
            let Ok(status) = client.status(endpoint).await else {
                continue;
            };
            let Ok(reply) = client.cluster(endpoint).await else {
                continue;
            };
            let leads = reply.leader == Some(reply.node);
            if leads && !reply.changing && status.groups.len() == NAMES.len() {
                return Ok(());
            }
            if leads {
                last = format!("{reply:?}, {:?}", status.groups);
            }
        }
        host.sleep(POLL_INTERVAL).await;
    }
    Err(format!("the membership change has not finished: {last}"))
}
