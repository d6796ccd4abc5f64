use crate::{
    Reader, ServiceWatches, SqlError, TableService, Tables,
    apply::remembered,
    call::{Batch, Call, Caller, Reply, ServiceCall},
    service::encode,
};
use bytes::Bytes;
use holdfast_host::{BoxFuture, Execution};
use holdfast_raft::Index;
use holdfast_replica::{
    Consistency, DATA_VERSION, DiskHandle, OLDEST_PEER_VERSION, RequestError, Standing,
};
use holdfast_sqlite::Error;
use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};
use tokio::sync::watch;

/// A read whose result type is erased.
type ErasedRead = Box<dyn FnOnce(Reader<'_>) -> Result<Box<dyn Any + Send>, SqlError> + Send>;

/// An error from a command or a read.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// See [`RequestError`]. A command may have been applied, unless the error states that it was not.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The idempotency key was already used for a different request. The command had no effect.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// A member may be running a version without this service. The command had no effect.
    #[error(
        "not all members are known to run a version that has this service: upgrade every member and start each at least once"
    )]
    NotUpgraded,
    /// The replicas run a version that does not recognize the command. The command had no effect.
    #[error("the replicas do not recognize the command")]
    Unknown,
    /// An SQL statement failed, which indicates a bug in the service. The command had no effect.
    #[error("a statement failed: {0}")]
    Statement(String),
    /// The database failed.
    #[error(transparent)]
    Database(#[from] Error),
}

/// The result of a command that its service applied or rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed<T> {
    /// The command's log index.
    pub index: Index,
    /// Whether this is the stored outcome of an earlier request with the same idempotency key.
    pub replayed: bool,
    /// The service's response.
    pub outcome: T,
}

/// A handle for proposing service commands and reading a replica's tables. Clones refer to the same tables.
#[derive(Clone)]
pub struct TablesHandle {
    disk: DiskHandle,
    changed: watch::Receiver<Index>,
    watches: ServiceWatches,
    query_version: Option<AskVersion>,
    /// The highest data version that all members are known to support.
    version: Arc<AtomicU32>,
}

/// A callback that queries all members for their data versions and returns the lowest.
pub type AskVersion = Arc<dyn Fn() -> BoxFuture<'static, u32> + Send + Sync>;

impl TablesHandle {
    /// Creates a handle to the tables of the replica behind `disk`. `changed` is the result of calling
    /// [`Tables::changed`] before the tables were passed to the replica.
    pub fn new(disk: DiskHandle, changed: watch::Receiver<Index>) -> Self {
        TablesHandle {
            disk,
            changed,
            watches: ServiceWatches::default(),
            query_version: None,
            version: Arc::default(),
        }
    }

    /// Sets the callback that checks the members' versions before the first command that needs a newer data version.
    /// Without it, this node is assumed to be the only member.
    #[must_use]
    pub fn asking(mut self, query_version: AskVersion) -> Self {
        self.query_version = Some(query_version);
        self
    }

    /// Sets the result of [`Tables::watches`]. Without it, [`changed_for`](Self::changed_for) reports every commit.
    #[must_use]
    pub fn with_watches(mut self, watches: ServiceWatches) -> Self {
        self.watches = watches;
        self
    }

    /// Returns the replica that holds the tables.
    pub fn replica(&self) -> &DiskHandle {
        &self.disk
    }

    /// Checks that all members support a data version. They always support [`OLDEST_PEER_VERSION`]. Once a command has
    /// required a version, it is recorded in the tables.
    ///
    /// # Errors
    /// Returns [`CallError::NotUpgraded`] while any member may be older.
    pub async fn require(&self, version: u32) -> Result<(), CallError> {
        let Some(query_version) = &self.query_version else {
            return Ok(());
        };
        if version <= OLDEST_PEER_VERSION.max(self.version.load(Ordering::Relaxed)) {
            return Ok(());
        }
        let mut known = self.required_version().await?;
        if known < version {
            known = query_version().await;
        }
        self.version.fetch_max(known, Ordering::Relaxed);
        if known >= version {
            Ok(())
        } else {
            Err(CallError::NotUpgraded)
        }
    }

    /// Records that all members have this program's data version, so that no feature needs to query them later, and
    /// commands are applied by the rules of that version.
    ///
    /// # Errors
    /// Fails like [`require`](Self::require), or if there is no quorum.
    pub async fn record_version(&self) -> Result<(), CallError> {
        self.require(DATA_VERSION).await?;
        if self.required_version().await? < DATA_VERSION {
            self.call(&Call::RecordVersion(DATA_VERSION)).await?;
        }
        Ok(())
    }

    /// Returns the highest data version that a command applied on this replica has required, or 0.
    pub async fn required_version(&self) -> Result<u32, CallError> {
        self.read(Consistency::Stale, |reader| reader.version())
            .await
    }

    /// Replicates a service's command and waits until this replica has applied it. If `caller` is set, the command is
    /// recorded in the audit log.
    pub async fn propose<V: TableService>(
        &self,
        caller: Option<Caller>,
        command: &V::Command,
    ) -> Result<Proposed<Result<V::Outcome, V::Rejection>>, CallError> {
        self.require(V::SINCE).await?;
        let call = Call::Service(ServiceCall::new::<V>(caller, command));
        let (index, reply) = self.call(&call).await?;
        let decoded = |bytes: &Bytes| postcard::from_bytes(bytes).ok();
        let (replayed, outcome) = match &reply {
            Reply::Done(bytes) => (false, decoded(bytes).map(Ok)),
            Reply::Replayed(bytes) => (true, decoded(bytes).map(Ok)),
            Reply::Rejected(bytes) => (false, postcard::from_bytes(bytes).ok().map(Err)),
            _ => (false, None),
        };
        let outcome = match (outcome, reply) {
            (Some(outcome), _) => outcome,
            (None, Reply::KeyReused) => return Err(CallError::KeyReused),
            (None, Reply::Failed(error)) => return Err(CallError::Statement(error)),
            (None, _) => return Err(CallError::Unknown),
        };
        Ok(Proposed {
            index,
            replayed,
            outcome,
        })
    }

    /// Replicates a batch and waits until this replica has applied it. Returns false if it had no effect; proposing its
    /// commands one by one then gives the reason.
    pub async fn propose_batch(&self, Batch(calls, version): Batch) -> Result<bool, CallError> {
        if calls.is_empty() {
            return Ok(true);
        }
        self.require(version).await?;
        let (_, reply) = self.call(&Call::Batch(calls)).await?;
        Ok(matches!(reply, Reply::Done(_)))
    }

    /// Returns the stored outcome of an earlier request with the caller's idempotency key, if there is one.
    pub async fn stored_outcome<V: TableService>(
        &self,
        caller: Caller,
    ) -> Result<Option<V::Outcome>, CallError> {
        if caller.idempotency.is_none() {
            return Ok(None);
        }
        let read = move |reader: Reader<'_>| remembered(reader, &caller);
        match self.read(Consistency::Linearizable, read).await? {
            Some(Reply::Replayed(bytes)) => postcard::from_bytes(&bytes)
                .map(Some)
                .map_err(|_| CallError::Unknown),
            Some(_) => Err(CallError::KeyReused),
            None => Ok(None),
        }
    }

    /// Retries a dead letter. Returns whether a dead letter with this id existed.
    pub async fn revive(&self, id: i64, caller: Option<Caller>) -> Result<bool, CallError> {
        match self.call(&Call::Revive { id, caller }).await?.1 {
            Reply::Done(bytes) => Ok(postcard::from_bytes(&bytes).unwrap_or(false)),
            Reply::Failed(error) => Err(CallError::Statement(error)),
            _ => Err(CallError::Unknown),
        }
    }

    pub(crate) async fn call(&self, call: &Call) -> Result<(Index, Reply), CallError> {
        let (index, reply) = self.disk.propose(encode(call).into()).await?;
        let reply = postcard::from_bytes(&reply).map_err(|_| CallError::Unknown)?;
        if reply == Reply::Deferred {
            return Err(RequestError::Stopped.into());
        }
        Ok((index, reply))
    }

    /// Reads the tables once they satisfy `consistency`. No commands are applied during the read, so it must be
    /// bounded: read a page, not a whole table.
    pub async fn read<T: Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, CallError> {
        self.read_as(Execution::Blocking, consistency, read).await
    }

    /// Like [`read`](Self::read), but may run inline if `execution` allows it.
    pub async fn read_as<T: Send + 'static>(
        &self,
        execution: Execution,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, CallError> {
        let read: ErasedRead = Box::new(move |reader| Ok(Box::new(read(reader)?)));
        let value = self.read_erased(execution, consistency, read).await?;
        Ok(*value.downcast().expect("the read returned this type"))
    }

    /// The part of a read that does not depend on its type. Services have hundreds of reads, and each would otherwise compile
    /// its own copy of the channel and the futures.
    fn read_erased(
        &self,
        execution: Execution,
        consistency: Consistency,
        read: ErasedRead,
    ) -> BoxFuture<'_, Result<Box<dyn Any + Send>, CallError>> {
        Box::pin(async move {
            // This future is dropped when the client disconnects or its deadline passes, and the read is then skipped.
            let waiting = Arc::new(());
            let waiter = Arc::downgrade(&waiting);
            let response = self.disk.call_as(execution, consistency, move |access| {
                let has_waiter = waiter.strong_count() > 0;
                has_waiter.then(|| tables_of(access.machine).read(access.disk, access.now, read))
            });
            Ok(response.await?.expect("the caller is waiting")?)
        })
    }

    /// Runs `call` with direct access to the tables.
    pub async fn with_tables<T: Send + 'static>(
        &self,
        consistency: Consistency,
        call: impl FnOnce(&mut Tables, &mut dyn holdfast_host::Disk, holdfast_host::UnixTime) -> T
        + Send
        + 'static,
    ) -> Result<T, RequestError> {
        self.disk
            .call(consistency, move |access| {
                call(tables_of(access.machine), access.disk, access.now)
            })
            .await
    }

    /// Returns a watch on the index of the last command applied to the local tables.
    pub fn changed(&self) -> watch::Receiver<Index> {
        self.changed.clone()
    }

    /// Like [`changed`](Self::changed), but only for the commands of a service and of those
    /// [coupled](crate::Services::coupled) with it.
    pub fn changed_for(&self, service: &str) -> watch::Receiver<Index> {
        self.watches.get(service).unwrap_or_else(|| self.changed())
    }

    /// Returns a watch on this replica's role status.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.disk.standing()
    }
}

fn tables_of(machine: &mut dyn Any) -> &mut Tables {
    let tables = machine.downcast_mut();
    tables.expect("the replica's disk machine is its tables")
}
