//! The final phase of some runs: a running member is removed by mistake and added again. It must become a voter again.

use super::force_new_cluster::{KEY, PhaseContext};
use holdfast_client::{Condition, Retry, wire::cluster::MemberRequest};
use holdfast_harness::cluster::{PEER_PORT, name};
use holdfast_sim::draw::{Domain, SeededRng};
use std::time::Duration;

/// The fraction of runs with this phase, among those with no other final phase.
const SHARE: f64 = 0.25;
/// The [`Domain::Workload`] RNG stream of this phase.
const ENTITY: u64 = (1 << 37) + 1;
/// The maximum time until the member is a voter again.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Decides randomly whether a member is removed and added again in this run, and which member.
pub(super) fn choose(context: &PhaseContext<'_>) -> Option<u32> {
    let plan = context.shared.world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    let is_so = rng.chance(SHARE) && plan.nodes > 2;
    is_so.then(|| rng.range(0, u64::from(plan.nodes)) as u32)
}

/// Removes a member, adds it again, and waits until it is a voter.
pub(super) async fn go_on(context: &PhaseContext<'_>, member: u32) {
    let world = &context.shared.world;
    let host = context.host;
    context.shared.look_away();
    let others: Vec<u32> = (0..context.endpoints.len() as u32)
        .filter(|node| *node != member)
        .collect();
    let cluster = context.client(&others, Retry::For(context.bound()));
    let node = u64::from(member) + 1;
    if let Err(error) = cluster.remove_member(node).await {
        return context.fail(
            "liveness",
            format!("cannot remove the member: {error}"),
            member,
        );
    }
    let is_done = async |expected: Option<&str>| {
        let until = host.now().saturating_add(TIMEOUT);
        while host.now() < until {
            for endpoint in cluster.endpoints() {
                let Ok(reply) = cluster.cluster(endpoint).await else {
                    continue;
                };
                let role = reply.members.iter().find(|entry| entry.node == node);
                let role = role.map(|entry| entry.role.to_string());
                if reply.leader == Some(reply.node)
                    && !reply.changing
                    && role.as_deref() == expected
                {
                    return true;
                }
            }
            host.sleep(context.election_timeout).await;
        }
        false
    };
    if !is_done(None).await {
        return context.fail(
            "liveness",
            "the node is still a member after its removal".into(),
            member,
        );
    }
    let request = MemberRequest {
        node,
        address: format!("{}:{PEER_PORT}", name(member)),
        replaces: None,
    };
    if let Err(error) = cluster.add_member(&request).await {
        return context.fail(
            "liveness",
            format!("cannot add the member again: {error}"),
            member,
        );
    }
    if !is_done(Some("voter")).await {
        return context.fail(
            "liveness",
            "the member is not a voter after being added again".into(),
            member,
        );
    }
    if let Err(error) = cluster.put(KEY, "with all members", Condition::None).await {
        return context.fail(
            "liveness",
            format!("the cluster accepts no writes: {error}"),
            member,
        );
    }
    if context.converges(&cluster).await {
        world.mark("member-taken-back");
    }
}
