//! The handle through which a service proposes commands to its disk state machine, and reads it.

use super::request::{after_read, propose, try_send};
use crate::{
    Consistency, DiskAccess, RequestError, Standing, node::NodeState, tasks::registry::Registry,
};
use bytes::Bytes;
use holdfast_host::{Execution, Host, contained, resume_panic};
use holdfast_raft::Index;
use std::sync::{Arc, atomic::Ordering};
use tokio::sync::{mpsc, oneshot, watch};

/// A callback that receives either access to the disk state machine or the error that prevented it.
pub(crate) type CallWork = Box<dyn FnOnce(Result<DiskAccess<'_>, RequestError>) + Send + 'static>;

/// A request to the driver from a client of the disk state machine.
pub(crate) enum DiskRequest {
    Propose {
        payload: Bytes,
        reply: oneshot::Sender<Result<(Index, crate::Outcome), RequestError>>,
    },
    Call {
        consistency: Consistency,
        execution: Execution,
        work: CallWork,
    },
}

/// A handle to the [`DiskMachine`](crate::DiskMachine) of a running replica. Clones refer to the same state machine.
#[derive(Clone)]
pub struct DiskHandle {
    pub(crate) host: Host,
    pub(crate) requests: mpsc::Sender<DiskRequest>,
    pub(crate) standing: watch::Receiver<Standing>,
    /// Whether a panic in a call resumes in the caller instead of in the state machine's task.
    pub(crate) contains_panics: bool,
    pub(crate) tasks: Registry,
    pub(crate) node: Arc<NodeState>,
}

impl DiskHandle {
    /// Replicates a command, waits until the local state machine has applied it, and returns its log index and result.
    /// If no result is received, the command may still have been applied, so the state machine must detect retries.
    pub async fn propose(&self, payload: Bytes) -> Result<(Index, Bytes), RequestError> {
        let request = |reply| DiskRequest::Propose { payload, reply };
        self.node.unpaused(&self.host).await;
        match propose(&self.host, &self.requests, request).await? {
            (index, crate::Outcome::Applied(outcome)) => Ok((index, outcome)),
            (_, other) => unreachable!("only the in-memory state machine returns {other:?}"),
        }
    }

    /// Runs `call` with exclusive access to the state machine, once its state satisfies `consistency`.
    pub async fn call<T: Send + 'static>(
        &self,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        self.call_as(Execution::Blocking, consistency, call).await
    }

    /// Like [`call`](Self::call), but may run inline if `execution` allows it.
    pub async fn call_as<T: Send + 'static>(
        &self,
        execution: Execution,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let (reply, response) = oneshot::channel();
        let contains_panics = self.contains_panics;
        let work: CallWork = Box::new(move |access| {
            let run = || access.map(call);
            let _ = reply.send(if contains_panics {
                contained(run)
            } else {
                Ok(run())
            });
        });
        let request = DiskRequest::Call {
            consistency,
            execution,
            work,
        };
        try_send(&self.requests, request)?;
        let result = response.await.map_err(|_| RequestError::Stopped)?;
        let result = result.unwrap_or_else(|panic| resume_panic(panic))?;
        after_read(&self.host, consistency).await?;
        Ok(result)
    }

    /// Returns a watch on this replica's role status.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    /// Returns an id that changes when a restore or a recovery may have discarded writes. It is `None` until all members
    /// have met, and in a single-member cluster until that has an additional group.
    pub fn history_id(&self) -> Option<u64> {
        let data_id = self.standing.borrow().data_id;
        (data_id != 0).then(|| data_id ^ self.node.recovery.load(Ordering::Relaxed))
    }

    /// Returns whether the data has been through a recovery.
    pub fn is_recovered(&self) -> bool {
        self.node.recovery.load(Ordering::Relaxed) != 0
    }

    /// Returns whether this node knows that it is not, or no longer, a member of the cluster.
    pub fn is_outside(&self) -> bool {
        *self.node.is_outside.borrow()
    }

    /// Returns a watch on [`is_outside`](Self::is_outside).
    pub fn outside(&self) -> watch::Receiver<bool> {
        self.node.is_outside.subscribe()
    }
}
