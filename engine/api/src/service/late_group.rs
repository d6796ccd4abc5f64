//! Raft groups that are created on first write, so that their services cost nothing until they are used.

use crate::{
    operation::backend::{Backend, CommandResult, unread},
    protocol::{
        consistency::Consistency,
        problem::{Problem, ProblemKind},
    },
    service::disk_group::DiskGroup,
};
use bytes::Bytes;
use holdfast_host::{BoxFuture, Execution, Host};
use holdfast_replica::{DiskAccess, DiskHandle, Rejection, RequestError};
use holdfast_tables::{CallError, Caller, Reader, SqlError, TableService, Tables, TablesHandle};
use std::{any::Any, sync::Arc, time::Duration};
use tokio::sync::watch;

/// The retry count and interval for a request that was definitely not applied.
const RETRIES: (u32, Duration) = (30, Duration::from_millis(100));

/// Creates a Raft group in the cluster on first use.
pub trait GroupCreator: Send + Sync {
    /// Returns whether the group exists.
    fn is_founded(&self) -> BoxFuture<'_, Result<bool, Problem>>;

    /// Creates the group if it does not exist.
    fn found(&self) -> BoxFuture<'_, Result<(), Problem>>;
}

/// A handle to a Raft group that may not exist yet. Clones refer to the same group.
#[derive(Clone)]
pub struct LateGroup {
    /// The local replica, once it exists.
    pub group: DiskGroup,
    /// Creates the group.
    pub creator: Arc<dyn GroupCreator>,
}

impl LateGroup {
    /// Fails if the local replica is unusable.
    pub fn check(&self) -> Result<(), Problem> {
        let unavailable = |error| Err(Problem::new(ProblemKind::Unavailable, error));
        self.group.error().map_or(Ok(()), unavailable)
    }

    /// Runs `call` on the state machine, blocking commands meanwhile. Returns `None` if the group does not exist.
    pub async fn call<T: Send + 'static>(
        &self,
        host: &Host,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Clone + Send + 'static,
    ) -> Result<Option<T>, Problem> {
        self.call_as(host, Execution::Blocking, consistency, call)
            .await
    }

    /// Like [`call`](Self::call), but may run inline if `execution` allows it.
    pub async fn call_as<T: Send + 'static>(
        &self,
        host: &Host,
        execution: Execution,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Clone + Send + 'static,
    ) -> Result<Option<T>, Problem> {
        if !self.creator.is_founded().await? {
            return Ok(None);
        }
        let replica = match self.group.begun() {
            Some(replica) if consistency == Consistency::Stale => replica,
            _ => self.group.replica(host).await.map_err(unread)?,
        };
        let attempt = move || {
            let replica: DiskHandle = replica.clone();
            let call = call.clone();
            async move { replica.call_as(execution, consistency.into(), call).await }
        };
        with_retries(host, attempt).await.map(Some).map_err(unread)
    }

    /// Runs `call` on this node's replica, if it is running. This needs no quorum and never waits for the group to start.
    pub async fn peek<T: Send + 'static>(
        &self,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        self.group
            .begun()?
            .call(Consistency::Stale.into(), call)
            .await
            .ok()
    }

    /// Reads the tables of a table-backed group. Returns the default value if the group does not exist yet.
    pub async fn read_tables<T: Default + Send + 'static>(
        &self,
        backend: &Backend,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        self.check()?;
        let call = move |access: DiskAccess<'_>| {
            let machine: &mut dyn Any = access.machine;
            let tables = machine.downcast_mut::<Tables>();
            tables.expect("the group's state machine is `Tables`").read(
                access.disk,
                access.now,
                read,
            )
        };
        let found = self
            .call(&backend.host, consistency, call)
            .await?
            .transpose();
        let found = found.map_err(|error| backend.not_applied(CallError::Database(error)))?;
        Ok(found.unwrap_or_default())
    }

    /// Replicates a command of one of the group's services. Creates the group if necessary.
    pub async fn propose_to<V: TableService>(
        &self,
        backend: &Backend,
        caller: Option<Caller>,
        command: &V::Command,
    ) -> Result<CommandResult<V>, Problem> {
        self.check()?;
        backend.begin_proposal()?;
        self.creator.found().await?;
        let replica = self.group.replica(&backend.host).await.map_err(unread)?;
        let tables = TablesHandle::new(replica, watch::channel(0).1);
        let proposed = tables.propose::<V>(caller, command).await;
        proposed.map_err(|error| backend.not_applied(error))
    }

    /// Replicates a command and returns its outcome. Creates the group if necessary.
    pub async fn propose(&self, backend: &Backend, payload: Bytes) -> Result<Bytes, Problem> {
        backend.begin_proposal()?;
        self.creator.found().await?;
        let replica = self.group.replica(&backend.host).await.map_err(unread)?;
        let proposed = with_retries(&backend.host, || replica.propose(payload.clone())).await;
        Ok(proposed.map_err(|error| backend.not_proposed(error))?.1)
    }
}

/// Retries for the duration of an election, because third-party clients retry either without backoff or not at all.
async fn with_retries<T, F: Future<Output = Result<T, RequestError>>>(
    host: &Host,
    mut attempt: impl FnMut() -> F,
) -> Result<T, RequestError> {
    for _ in 0..RETRIES.0 {
        match attempt().await {
            Err(RequestError::Rejected(
                Rejection::NoLeader | Rejection::LeaderChanged | Rejection::Overloaded,
            )) => {}
            result => return result,
        }
        host.sleep(RETRIES.1).await;
    }
    attempt().await
}
