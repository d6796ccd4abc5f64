//! Requests to a running replica: proposals, reads, status and membership changes.

use super::{
    ReplicaHandle, Request,
    disk_handle::CallWork,
    request::{after_read, propose, try_send},
};
use crate::{
    Captured, Consistency, DiskHandle, DiskMachineError, Gossip, GroupCommand, MembershipError,
    Outcome, PendingCapture, RequestError, Session, State, StateMachine, Status,
    state::control::Control,
};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_raft::{Index, NodeId};
use std::{net::SocketAddr, path::PathBuf, sync::atomic::Ordering, time::Duration};
use tokio::sync::{oneshot, watch};

impl<S: StateMachine> ReplicaHandle<S> {
    /// Returns the address on which this replica listens for peers.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Returns the host that the replica runs on.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Returns a handle for sending unlogged messages to the other members.
    pub fn gossip(&self) -> Gossip {
        self.gossip.clone()
    }

    /// Replicates a command and returns its log index and outcome. With a session, the command can be retried safely,
    /// even through another replica.
    pub async fn propose(
        &self,
        session: Option<Session>,
        payload: Bytes,
    ) -> Result<(Index, Outcome), RequestError> {
        let request = |reply| Request::Propose {
            session,
            payload,
            reply,
        };
        self.disk.node.unpaused(&self.host).await;
        propose(&self.host, &self.requests, request).await
    }

    /// Returns a cheap clone of the state machine that satisfies `consistency`. The caller can keep it as long as
    /// needed.
    pub async fn read(&self, consistency: Consistency) -> Result<S, RequestError> {
        let (reply, state) = oneshot::channel();
        self.request(Request::Read { consistency, reply })?;
        let state = state.await.unwrap_or(Err(RequestError::Stopped))?;
        after_read(&self.host, consistency).await?;
        Ok(state)
    }

    /// Captures the in-memory state and the disk state machine at the same index, for a backup. A state machine that
    /// must copy its data writes it to `spare`, which must not exist. Fails with [`RequestError::Stopped`] if there is
    /// no disk state machine.
    pub async fn capture(
        &self,
        consistency: Consistency,
        spare: PathBuf,
    ) -> Result<Result<Captured<S>, DiskMachineError>, RequestError> {
        let pending = self.capture_at(consistency, None, spare).await?;
        pending.expect("any index is accepted").finish().await
    }

    /// Like [`capture`](Self::capture), but returns as soon as the index is fixed. Returns `None`, without copying
    /// anything, if `index` is set and the state that satisfies `consistency` is at another.
    pub async fn capture_at(
        &self,
        consistency: Consistency,
        index: Option<Index>,
        spare: PathBuf,
    ) -> Result<Option<PendingCapture<S>>, RequestError> {
        let (reply, pending) = oneshot::channel();
        let capture = move |state: &State<S>| -> CallWork {
            if index.is_some_and(|index| index != state.applied()) {
                let _ = reply.send(None);
                return Box::new(|_| {});
            }
            let (finished, captured) = oneshot::channel();
            let _ = reply.send(Some(PendingCapture(captured)));
            let state = state.clone();
            Box::new(move |access| {
                let _ = finished.send(access.map(|access| Captured::new(state, access, &spare)));
            })
        };
        self.request(Request::Capture {
            consistency,
            capture: Box::new(capture),
        })?;
        pending.await.map_err(|_| RequestError::Stopped)
    }

    /// Makes every member delay its clients' commands, in all groups, for at most `duration`. Zero ends the delay.
    pub async fn pause_proposals(&self, duration: Duration) -> Result<(), RequestError> {
        let millis = duration.as_millis().try_into().unwrap_or(u32::MAX);
        self.control(Control::Pause { millis }).await
    }

    pub(crate) async fn control(&self, control: Control) -> Result<(), RequestError> {
        let request = |reply| Request::Control { control, reply };
        propose(&self.host, &self.requests, request).await.map(drop)
    }

    /// Returns the replica's status.
    pub async fn status(&self) -> Result<Status, RequestError> {
        let (status, _) = self.request_status(false).await?;
        Ok(status)
    }

    /// Returns the status with a digest of the whole state. This takes time proportional to the size of the state, but
    /// does not block the replica.
    pub async fn status_with_digest(&self) -> Result<Status, RequestError> {
        let _one_at_a_time = self.digesting.lock().await;
        let (mut status, state) = self.request_status(true).await?;
        if let Some(state) = state {
            status.digest = Some(self.host.blocking(move |_| state.digest()).await);
        }
        Ok(status)
    }

    /// Returns the status and, if `with_state` is set, a clone of the state, so that the digest is computed outside the
    /// driver.
    async fn request_status(
        &self,
        with_state: bool,
    ) -> Result<(Status, Option<State<S>>), RequestError> {
        let (reply, status) = oneshot::channel();
        // Unlike a client's request, this waits for room in the queue.
        let sent = self.requests.send(Request::Status { with_state, reply });
        sent.await.map_err(|_| RequestError::Stopped)?;
        status.await.map_err(|_| RequestError::Stopped)
    }

    /// Returns a handle to the disk state machine. If there is none, its requests fail with [`RequestError::Stopped`].
    pub fn disk(&self) -> DiskHandle {
        self.disk.clone()
    }

    /// Requests a leadership transfer to `to`. Check [`status`](Self::status) for the result.
    pub fn transfer_leader(&self, to: NodeId) -> Result<(), RequestError> {
        self.request(Request::Transfer { to })
    }

    /// Requests a membership change. The outer error means that the request may not have been committed; the inner
    /// error means that it was rejected. An accepted change is performed in steps, even across leader changes; see
    /// [`status`](Self::status).
    pub async fn change_group(
        &self,
        command: GroupCommand,
    ) -> Result<Result<(), MembershipError>, RequestError> {
        let request = |reply| Request::Group { command, reply };
        match propose(&self.host, &self.requests, request).await? {
            (_, Outcome::Applied(outcome)) => {
                Ok(postcard::from_bytes(&outcome).expect("an outcome decodes"))
            }
            (_, other) => unreachable!("membership commands have no session: {other:?}"),
        }
    }

    /// Returns a watch on the last applied index.
    pub fn applied(&self) -> watch::Receiver<Index> {
        self.applied.clone()
    }

    /// Returns a watch on the fatal storage error that stopped the replica, if any. No acknowledged write is lost by
    /// such a stop.
    pub fn failed(&self) -> watch::Receiver<Option<String>> {
        self.failed.clone()
    }

    /// Returns true if the replica has failed only because it needs a restart.
    pub fn starts_again(&self) -> bool {
        self.starts_again.load(Ordering::Relaxed)
    }

    /// Transfers leadership if this replica is the leader, then syncs and closes the log and stops.
    pub async fn shutdown(&self) {
        let (reply, stopped) = oneshot::channel();
        if self
            .requests
            .send(Request::Shutdown { reply })
            .await
            .is_ok()
        {
            let _ = stopped.await;
        }
    }

    fn request(&self, request: Request<S>) -> Result<(), RequestError> {
        try_send(&self.requests, request)
    }
}
