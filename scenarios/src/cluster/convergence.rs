//! The check that ends every cluster scenario: all members catch up in all groups, and have the same data.

use super::operator::{Operator, describe};
use holdfast_node::{client::ClientError, http::ProblemKind, wire::StatusReply};
use holdfast_sim::check::Violation;
use std::{collections::BTreeMap, time::Duration};

/// The name of the first group in messages.
pub(super) const MAIN_GROUP: &str = "main";
/// The number of attempts to find the cluster idle, so that its digests can be compared.
const COMPARISONS: u32 = 4;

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
    let mut before = operator
        .retry("see all members catch up", caught_up)
        .await?;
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
