//! Requests to a running replica: proposals, reads, its status, and changes of the group.

use super::{ReplicaHandle, Request, try_send};
use crate::{
    Captured, Consistency, DiskHandle, DiskMachineError, Gossip, GroupCommand, GroupRefusal,
    Outcome, RequestError, Session, State, StateMachine, Status, disk_task::CallWork,
};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_raft::{Index, NodeId};
use std::{net::SocketAddr, path::PathBuf, sync::atomic::Ordering};
use tokio::sync::{oneshot, watch};

impl<S: StateMachine> ReplicaHandle<S> {
    /// Where this replica listens for its peers.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// The host through which it reaches its peers.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The way to tell the other members something that no log keeps.
    pub fn gossip(&self) -> Gossip {
        self.gossip.clone()
    }

    /// Replicates a command and waits for its outcome: its index in the log, and what became of it. With a session
    /// it may be retried safely, also through another replica.
    pub async fn propose(
        &self,
        session: Option<Session>,
        payload: Bytes,
    ) -> Result<(Index, Outcome), RequestError> {
        let (reply, outcome) = oneshot::channel();
        self.request(Request::Propose {
            session,
            payload,
            reply,
        })?;
        outcome.await.unwrap_or(Err(RequestError::Stopped))
    }

    /// The state machine as `consistency` promises it: a cheap clone, to be read at leisure.
    pub async fn read(&self, consistency: Consistency) -> Result<S, RequestError> {
        let (reply, state) = oneshot::channel();
        self.request(Request::Read { consistency, reply })?;
        state.await.unwrap_or(Err(RequestError::Stopped))
    }

    /// Takes the state in memory and that of the disk machine as of one entry, for a backup. A machine that has to copy its data
    /// writes them to `spare`, which must not exist. Without a disk machine this ends with [`RequestError::Stopped`].
    pub async fn capture(
        &self,
        consistency: Consistency,
        spare: PathBuf,
    ) -> Result<Result<Captured<S>, DiskMachineError>, RequestError> {
        let (reply, captured) = oneshot::channel();
        let capture = move |state: &State<S>| -> CallWork {
            let state = state.clone();
            Box::new(move |access| {
                let _ = reply.send(access.map(|access| Captured::new(state, access, &spare)));
            })
        };
        self.request(Request::Capture {
            consistency,
            capture: Box::new(capture),
        })?;
        captured.await.unwrap_or(Err(RequestError::Stopped))
    }

    /// A look at the replica.
    pub async fn status(&self) -> Result<Status, RequestError> {
        let (status, _) = self.ask_status(false).await?;
        Ok(status)
    }

    /// A look that includes the digest of the whole state; takes time in proportion to the state, during which the
    /// replica goes on.
    pub async fn status_with_digest(&self) -> Result<Status, RequestError> {
        let _one_at_a_time = self.digesting.lock().await;
        let (mut status, state) = self.ask_status(true).await?;
        if let Some(state) = state {
            status.digest = Some(self.host.blocking(move |_| state.digest()).await);
        }
        Ok(status)
    }

    /// A look at the replica, and the state as it was then, if that is wanted: not the driver digests it.
    async fn ask_status(
        &self,
        with_state: bool,
    ) -> Result<(Status, Option<State<S>>), RequestError> {
        let (reply, status) = oneshot::channel();
        self.request(Request::Status { with_state, reply })?;
        status.await.map_err(|_| RequestError::Stopped)
    }

    /// Reaches the machine on the disk. Where there is none, what is asked of it ends with
    /// [`RequestError::Stopped`].
    pub fn disk(&self) -> DiskHandle {
        self.disk.clone()
    }

    /// Asks the leader to hand its office to `to`; whether that happens is seen in [`status`](Self::status).
    pub fn transfer_leader(&self, to: NodeId) -> Result<(), RequestError> {
        self.request(Request::Transfer { to })
    }

    /// Has the group become another one: the outer error says that this may not have been heard of, the inner one why it
    /// will not happen. What is accepted happens step by step afterwards, whoever leads: see [`status`](Self::status).
    pub async fn change_group(
        &self,
        command: GroupCommand,
    ) -> Result<Result<(), GroupRefusal>, RequestError> {
        let (reply, outcome) = oneshot::channel();
        self.request(Request::Group { command, reply })?;
        match outcome.await.unwrap_or(Err(RequestError::Stopped))? {
            (_, Outcome::Applied(outcome)) => {
                Ok(postcard::from_bytes(&outcome).expect("an outcome decodes"))
            }
            (_, other) => unreachable!("a group has no sessions: {other:?}"),
        }
    }

    /// The last applied index, as it rises.
    pub fn applied(&self) -> watch::Receiver<Index> {
        self.applied.clone()
    }

    /// Why the replica had to stop, once it had to: storage failed. Nothing acknowledged is lost by that.
    pub fn failed(&self) -> watch::Receiver<Option<String>> {
        self.failed.clone()
    }

    /// Returns true if the replica has failed only because it has to start again.
    pub fn starts_again(&self) -> bool {
        self.starts_again.load(Ordering::Relaxed)
    }

    /// Hands leadership over if it leads, syncs, closes the log and stops.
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
