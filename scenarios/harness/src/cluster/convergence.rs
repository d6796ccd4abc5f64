//! The check that ends every cluster scenario: all members catch up in all groups, and have the same data.

use super::{
    PEER_PORT, name,
    operator::{Operator, describe},
    process::SCRUB_INTERVAL,
};
use holdfast_api::ProblemKind;
use holdfast_client::{
    Client, ClientError,
    wire::{Alarm, StatusReply, cluster::ClusterMember},
};
use holdfast_sim::{
    check::Violation,
    full::World,
    plan::{Action, Event},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The name of the first group in messages.
pub(super) const MAIN_GROUP: &str = "main";
/// The number of attempts to find the cluster idle, so that its digests can be compared.
const COMPARISONS: u32 = 4;
/// The number of handles that an idle node may have for one file, and for all removed files.
const MAX_HANDLES: usize = 2;

/// A log index for each group.
pub(super) type Indexes = BTreeMap<String, u64>;

/// Returns the highest commit index that any of the nodes reports for each group.
pub(super) fn commit_indexes(statuses: &[StatusReply]) -> Indexes {
    let mut highest = Indexes::new();
    for status in statuses {
        let groups = status
            .groups
            .iter()
            .map(|group| (group.name.as_str(), group.commit));
        for (group, commit) in groups.chain([(MAIN_GROUP, status.commit)]) {
            let index = highest.entry(group.to_owned()).or_default();
            *index = commit.max(*index);
        }
    }
    highest
}

pub(super) async fn check(operator: &Operator) -> Result<(), Violation> {
    let client = operator.client(operator.nodes());
    let statuses = || async {
        let mut statuses = Vec::new();
        for endpoint in client.endpoints() {
            statuses.push(client.status_with_digest(endpoint).await?);
        }
        Ok::<_, ClientError>(statuses)
    };
    let first = operator.retry("read the status of all nodes", || async {
        match statuses().await {
            // The workload has created etcd users, which locks out clients without a password.
            Err(error) if error.problem_kind() == Some(ProblemKind::Unauthenticated) => Ok(None),
            result => result.map(Some).map_err(describe),
        }
    });
    let Some(first) = first.await? else {
        return Ok(());
    };

    let committed = commit_indexes(&first);
    let caught_up = || async {
        let statuses = statuses().await.map_err(describe)?;
        let has_caught_up = |status| has_caught_up(status, &committed, statuses.len());
        statuses.iter().try_for_each(has_caught_up)?;
        Ok(statuses)
    };
    await_repairs(operator).await?;
    let mut before = operator
        .retry("see all members catch up", caught_up)
        .await?;
    let health = || check_health(&client);
    operator.retry("see a healthy status", health).await?;
    let knowledge = || check_mutual_knowledge(operator, &client);
    operator
        .retry("see the members know each other", knowledge)
        .await?;
    // Search keeps the removed segments of recent versions open, for paging.
    let allows_removed = commit_indexes(&before).contains_key("search");
    let check_node = |node| check_open_files(&operator.world, node, allows_removed);
    let files = || async { operator.nodes().try_for_each(check_node) };
    operator.retry("see unused files closed", files).await?;

    compare_groups(operator, &client).await?;

    for _ in 0..COMPARISONS {
        operator.host.sleep(Duration::from_millis(100)).await;
        let now = operator
            .retry("see all members catch up", caught_up)
            .await?;
        // The digest of the tables is taken a moment after the index.
        if before
            .iter()
            .chain(&now)
            .all(|status| status.applied == now[0].applied)
        {
            return compare(&before);
        }
        before = now;
    }
    Ok(())
}

/// Gives the scrub time to find all corruption, and waits until no node reports any.
async fn await_repairs(operator: &Operator) -> Result<(), Violation> {
    let corrupts = |event: &Event| matches!(event.action, Action::Corrupt { .. });
    if operator.world.events().iter().any(corrupts) {
        operator.host.sleep(2 * SCRUB_INTERVAL).await;
    }
    let client = operator.client(operator.nodes());
    let is_about_data =
        |alarm: &&Alarm| ["corrupt", "diverged", "lost-writes"].contains(&alarm.name.as_str());
    operator
        .retry("see all data repaired", || async {
            for endpoint in client.endpoints() {
                let status = client.status(endpoint).await.map_err(describe)?;
                if let Some(alarm) = status.alarms.iter().find(is_about_data) {
                    return Err(format!("node-{} reports {alarm:?}", status.node));
                }
            }
            Ok(())
        })
        .await
}

/// Checks that the state machines that have applied the same commands have the same digest.
async fn compare_groups(operator: &Operator, client: &Client) -> Result<(), Violation> {
    let mut first = BTreeMap::new();
    for (node, endpoint) in (0..).zip(client.endpoints()) {
        let status = || async {
            client
                .node_status_with_digest(endpoint)
                .await
                .map_err(describe)
        };
        for (part, reply) in operator.retry("read the digests", status).await?.digests {
            let key = (part.clone(), reply.index);
            let (other, expected) = first.entry(key).or_insert((node, reply.digest.clone()));
            if *expected != reply.digest {
                let index = reply.index;
                let digest = reply.digest;
                let other = name(*other);
                let message = format!(
                    "at entry {index}, the digest of `{part}` is {digest}, but {expected} on {other}"
                );
                return Err(Violation::new("equal-state", message).at(node));
            }
        }
    }
    Ok(())
}

/// Checks for leaked file handles, which end up as duplicates.
fn check_open_files(world: &World, node: u32, allows_removed: bool) -> Result<(), String> {
    let mut paths = world.disk(node, |disk| disk.open_files());
    paths.retain(|path| !(allows_removed && path.is_empty()));
    paths.sort_unstable();
    match paths
        .chunk_by(|a, b| a == b)
        .find(|same| same.len() > MAX_HANDLES)
    {
        Some(same) if same[0].is_empty() => Err(format!(
            "{} has {} removed files open",
            name(node),
            same.len()
        )),
        Some(same) => Err(format!(
            "{} has {} open {} times",
            name(node),
            same[0],
            same.len()
        )),
        None => Ok(()),
    }
}

/// Checks that the members' reports of each other and of their background tasks describe a healthy cluster.
async fn check_health(client: &Client) -> Result<(), String> {
    let nodes = client.endpoints().len();
    // The number of nodes that have each task, and of those on which it is not on standby.
    let mut tasks: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    let mut leaders = 0;
    for endpoint in client.endpoints() {
        for task in client.node_status(endpoint).await.map_err(describe)?.tasks {
            let (present, active) = tasks.entry(task.name).or_default();
            *present += 1;
            *active += usize::from(task.state != "standby");
        }

        let reply = client.cluster(endpoint).await.map_err(describe)?;
        let is_leader = reply.leader == Some(reply.node);
        leaders += usize::from(is_leader);
        let is_healthy = |member: &ClusterMember| {
            let is_followed = is_leader && member.node != reply.node;
            member.role == "voter"
                && member.address.ends_with(&format!(":{PEER_PORT}"))
                && member.is_responsive == is_followed.then_some(true)
                && member.behind.is_some() == is_followed
        };
        let is_settled = !reply.changing && reply.waiting.is_none() && reply.leader.is_some();
        if !is_settled || !reply.members.iter().all(is_healthy) {
            return Err(format!("{reply:?}"));
        }
    }

    // A task runs on all nodes, or only on its group's leader.
    let is_misplaced =
        |(present, active): (usize, usize)| present == nodes && ![1, nodes].contains(&active);
    if tasks.is_empty() {
        return Err("no node reports a background task".to_owned());
    }
    if leaders != 1 {
        return Err(format!("{leaders} nodes are leaders"));
    }
    match tasks.iter().find(|(_, counts)| is_misplaced(**counts)) {
        Some((name, (_, active))) => {
            Err(format!("task `{name}` runs on {active} of {nodes} nodes"))
        }
        None => Ok(()),
    }
}

/// Checks what the members exchange outside the log: their reports, and the id of their history.
async fn check_mutual_knowledge(operator: &Operator, client: &Client) -> Result<(), String> {
    let overview = client.overview(&client.endpoints()[0]).await;
    let overview = overview.map_err(describe)?;
    if let Some(member) = overview
        .members
        .iter()
        .find(|member| member.health.is_none())
    {
        return Err(format!("the overview has no report of {member:?}"));
    }

    let peers = operator.nodes().len() - 1;
    let mut histories = BTreeSet::new();
    for node in operator.nodes() {
        let replica = (operator.cluster).replica(node, operator.world.incarnation(node));
        let replica = replica.ok_or_else(|| format!("{} is not running", name(node)))?;
        histories.insert(replica.disk().history_id());
    }
    if histories.len() > 1 || peers > 0 && histories.contains(&None) {
        return Err(format!("the members have the history ids {histories:?}"));
    }
    Ok(())
}

fn has_caught_up(status: &StatusReply, committed: &Indexes, members: usize) -> Result<(), String> {
    let node = status.node;
    if status.members.len() != members {
        return Err(format!(
            "node-{node} has the members {:?}",
            status.members.keys()
        ));
    }
    if let Some(group) = status.groups.iter().find(|group| group.fault.is_some()) {
        return Err(format!("node-{node} reports {group:?}"));
    }
    for (name, commit) in committed {
        let group = status.groups.iter().find(|group| group.name == *name);
        let applied = match name.as_str() {
            MAIN_GROUP => status.applied,
            _ => group.map_or(0, |group| group.applied),
        };
        if applied < *commit {
            return Err(format!(
                "node-{node} has applied {applied} of {commit} entries of group `{name}`"
            ));
        }
    }
    Ok(())
}

fn compare(statuses: &[StatusReply]) -> Result<(), Violation> {
    let digests = |status: &StatusReply| (status.digest.clone(), status.tables_digest.clone());
    let expected = digests(&statuses[0]);
    let Some(other) = statuses.iter().find(|status| digests(status) != expected) else {
        return Ok(());
    };
    let message = format!(
        "at entry {}, the digests of keys and tables are {:?}, but {expected:?} on node-1",
        other.applied,
        digests(other)
    );
    Err(Violation::new("equal-state", message).at(other.node as u32 - 1))
}
