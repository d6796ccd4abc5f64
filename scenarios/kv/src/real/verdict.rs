//! Checks the history against the log as read by a watch, for linearizability, and against the nodes' contents.

use super::{
    super::http::{self, change, everything},
    Nodes, is_write, wait_for,
};
use holdfast_client::{
    Client, ClientConfig, RangeQuery, WatchItem,
    wire::{Consistency, RangeReply},
};
use holdfast_host::Host;
use holdfast_kv_fast_lane::check::kv::{self, Change, Found, Operation};
use holdfast_sim::check::Violation;
use std::collections::BTreeMap;

/// Checks the history and the nodes' final state after the clients have stopped.
///
/// # Errors
/// Returns the first violation.
pub async fn check(nodes: &Nodes, history: &[Operation]) -> Result<(), Violation> {
    let contents = contents(nodes).await?;
    let changes = changes(nodes, contents.revision).await?;
    check_history(history, &changes)?;
    let found: Vec<Found> = contents.kvs.iter().map(http::found).collect();
    let expected = outcome(&changes);
    if found != expected {
        let message = format!("the nodes hold {found:?}, but the log implies {expected:?}");
        return Err(Violation::new("equal-state", message));
    }
    Ok(())
}

/// Verifies that the check fails if an acknowledged write is removed from the log.
///
/// # Panics
/// Panics if the loss is not detected.
pub fn check_that_a_loss_shows(history: &[Operation], mut changes: Vec<Change>) {
    let revision = history.iter().rev().find_map(|operation| {
        let (_, response) = operation.returned.as_ref()?;
        is_write(response).then_some(response.revision)
    });
    let revision = revision.expect("writes were acknowledged");
    changes.retain(|change| change.revision != revision);
    let violation = check_history(history, &changes).expect_err("a write was lost");
    assert_eq!(violation.property, "witness");
}

/// Checks every response against the log and against the other responses.
///
/// # Errors
/// Fails if a response is inconsistent with either.
pub fn check_history(history: &[Operation], changes: &[Change]) -> Result<(), Violation> {
    kv::witness(history, changes)?;
    kv::linearizable(history)
}

/// Returns the nodes' local contents, which must be equal once all have the same applied index.
async fn contents(nodes: &Nodes) -> Result<RangeReply, Violation> {
    let statuses = wait_for(
        &nodes.host,
        "all nodes to reach the same applied index",
        async || {
            let all = nodes.digests().await?;
            let is_level = |s: &&holdfast_client::wire::StatusReply| {
                s.applied == all[0].applied && s.applied == s.last_index
            };
            (all.iter().filter(is_level).count() == all.len()).then_some(all)
        },
    );
    for pair in statuses.await?.windows(2) {
        if pair[0].digest.is_none() || pair[0].digest != pair[1].digest {
            return Err(Violation::new("equal-state", format!("{pair:?}")));
        }
    }
    let mut contents: Option<RangeReply> = None;
    for endpoint in &nodes.endpoints {
        let client = client(&nodes.host, std::slice::from_ref(endpoint));
        let query = RangeQuery {
            keys: everything(),
            consistency: Consistency::Stale,
            ..RangeQuery::default()
        };
        let reply = client.range(&query).await;
        let reply = reply.map_err(|error| Violation::new("liveness", error.to_string()))?;
        let others = contents.get_or_insert_with(|| reply.clone());
        if reply != *others {
            let message = format!("{endpoint} holds {reply:?}, but other nodes hold {others:?}");
            return Err(Violation::new("equal-state", message));
        }
    }
    Ok(contents.expect("there are nodes"))
}

/// Reads all changes up to `revision` through a watch.
///
/// # Errors
/// Fails if the watch ends early.
pub async fn changes(nodes: &Nodes, revision: u64) -> Result<Vec<Change>, Violation> {
    let client = client(&nodes.host, &nodes.endpoints);
    let mut watch = client.watch(everything(), Some(1));
    let mut changes = Vec::new();
    while watch.next_revision().is_none_or(|next| next <= revision) {
        let item = watch.next().await;
        match item.map_err(|error| Violation::new("watch", error.to_string()))? {
            WatchItem::Events { revision, events } => {
                changes.extend(events.iter().map(|event| change(revision, event)));
            }
            WatchItem::Progress { .. } => {}
        }
    }
    Ok(changes)
}

/// Returns the state that results from `changes`, sorted by key.
fn outcome(changes: &[Change]) -> Vec<Found> {
    let mut entries = BTreeMap::new();
    for change in changes {
        match change.value {
            None => entries.remove(&change.key),
            Some(value) => entries.insert(
                change.key,
                Found {
                    key: change.key,
                    value,
                    modified: change.revision,
                },
            ),
        };
    }
    entries.into_values().collect()
}

fn client(host: &Host, endpoints: &[String]) -> Client {
    Client::new(host, ClientConfig::new(endpoints.to_vec()))
}
