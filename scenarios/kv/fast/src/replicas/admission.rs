//! Checks that a replica rejects a request only for a reason that holds, and accepts none beyond its limits.
//!
//! Clients retry after a rejection, so they would not notice a needless one.

use super::{node::Running, workload::Workload};
use holdfast_raft::Role;
use holdfast_replica::{ENVELOPE_BYTES, Rejection};
use holdfast_sim::check::Violation;

/// The kind of a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Command { bytes: usize },
    LinearizableRead,
    StaleRead,
}

/// Checks the immediate result of a request that found `pending` others waiting.
pub(super) fn check<W: Workload>(
    running: &Running<W>,
    request: Request,
    pending: usize,
    result: Result<(), Rejection>,
) -> Result<(), Violation> {
    let raft = running.replica.raft();
    let settings = running.replica.settings();
    let is_leader = raft.role() == Role::Leader;

    let is_justified = match (request, result) {
        (Request::Command { bytes }, _) if bytes > settings.max_command_bytes => {
            result == Err(Rejection::TooLarge)
        }
        _ if pending >= settings.max_pending => result == Err(Rejection::Overloaded),
        (Request::StaleRead, _) => result.is_ok(),
        (_, Err(rejection)) if raft.leader().is_none() => rejection == Rejection::NoLeader,
        (_, Ok(())) => true,
        // Only a leader has a queue of reads, and only it can be transferring leadership.
        (Request::LinearizableRead, Err(Rejection::Overloaded))
        | (Request::Command { .. }, Err(Rejection::NoLeader)) => is_leader,
        (Request::Command { bytes }, Err(Rejection::Overloaded)) => {
            let entries = raft.entries(raft.applied() + 1, raft.last_index());
            let unapplied: usize = entries.map(|entry| entry.payload.len()).sum();
            let total = (unapplied + bytes + ENVELOPE_BYTES) as u64;
            is_leader && unapplied > 0 && total > settings.raft.max_uncommitted_bytes
        }
        (_, Err(_)) => false,
    };
    if is_justified {
        return Ok(());
    }
    let id = raft.id();
    let role = raft.role();
    let message = format!(
        "node {id} responds to {request:?} with {result:?} as {role:?}, with {pending} requests pending"
    );
    Err(Violation::new("admission", message).at(id as u32 - 1))
}
