//! Batching of proposals from local clients.

use super::{Driver, Waiter, disk_handle::DiskRequest};
use crate::{Outcome, Rejection, RequestError, StateMachine, Target};
use bytes::Bytes;
use holdfast_host::Moment;
use holdfast_raft::Index;
use tokio::sync::oneshot;

/// Payload bytes at which a new batch is started. A batch is forwarded to the leader as one frame, and frames are
/// limited to [`MAX_BODY_BYTES`](crate::transport::wire::MAX_BODY_BYTES).
const PROPOSAL_BYTES: usize = 4 << 20;

/// A command's target, payload and reply channel.
pub(super) type Proposed = (
    Target,
    Bytes,
    oneshot::Sender<Result<(Index, Outcome), RequestError>>,
);

impl<S: StateMachine> Driver<S> {
    pub(super) fn propose(&mut self, proposals: Vec<Proposed>) {
        let mut batch = Vec::with_capacity(proposals.len());
        let mut bytes = 0;
        for proposal in proposals {
            bytes += proposal.1.len();
            batch.push(proposal);
            if bytes >= PROPOSAL_BYTES {
                self.propose_batch(std::mem::take(&mut batch));
                bytes = 0;
            }
        }
        if !batch.is_empty() {
            self.propose_batch(batch);
        }
    }

    fn propose_batch(&mut self, proposals: Vec<Proposed>) {
        let wall = self.host.unix_time().as_nanos();
        let now = self.now();
        let (commands, replies): (Vec<_>, Vec<_>) = proposals
            .into_iter()
            .map(|(target, payload, reply)| ((target, payload), reply))
            .unzip();
        let results = self.replica.propose(now, wall, commands);
        for (result, reply) in results.into_iter().zip(replies) {
            match result {
                Ok(request) => {
                    let waiter = Waiter::Command(reply, Moment::from_nanos(now));
                    self.waiters.insert(request.number, waiter);
                }
                Err(rejection) => {
                    self.log_failed_proposal(rejection);
                    let _ = reply.send(Err(self.refine_rejection(rejection).into()));
                }
            }
        }
    }

    pub(super) fn log_failed_proposal(&self, reason: Rejection) {
        tracing::debug!(group = self.name(), ?reason, "proposal failed");
    }

    pub(super) fn handle_disk_request(
        &mut self,
        now: u64,
        request: DiskRequest,
        proposals: &mut Vec<Proposed>,
    ) {
        // Without a disk state machine, dropping the request makes it fail for the caller.
        if self.disk_task.is_some() {
            match request {
                DiskRequest::Propose { payload, reply } => {
                    // A committed command cannot be rejected, so backpressure must act before the proposal.
                    if self.replica.is_disk_behind() {
                        let _ = reply.send(Err(Rejection::Overloaded.into()));
                    } else if !reply.is_closed() {
                        proposals.push((Target::Disk, payload, reply));
                    }
                }
                DiskRequest::Call {
                    consistency,
                    execution,
                    work,
                } => match self.replica.read(now, consistency) {
                    Ok(request) => {
                        self.waiters
                            .insert(request.number, Waiter::Call(execution, work));
                    }
                    Err(rejection) => work(Err(self.refine_rejection(rejection).into())),
                },
            }
        }
        self.drain_outputs();
    }

    /// Replaces "no leader" with the actual reason if this replica is no longer a member.
    pub(super) fn refine_rejection(&self, rejection: Rejection) -> Rejection {
        match rejection {
            Rejection::NoLeader if self.is_outside() => Rejection::NotMember,
            other => other,
        }
    }
}
