//! The handle through which sessions access the tables of their node.

use crate::{Tables, activity::Activities, error::error_of};
use holdfast_api::{Backend, Consistency, LateGroup, Problem, Scope, budget::admit_write};
use holdfast_columnar::{Catalog, Command, Done, Sizes, Store};
use holdfast_host::{BoxFuture, Disk, Execution, Host};
use holdfast_planted::planted;
use holdfast_replica::DiskAccess;
use holdfast_segments::SegmentsError;
use holdfast_sql::{Budget, ErrorKind, Field, Result, Value};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    any::Any,
    ops::Deref,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Semaphore, mpsc};

/// The maximum number of concurrent jobs. Others wait.
const JOBS: usize = 16;
/// The number of permits in `busy`, which exceeds any possible number of sessions.
const SHARES: u32 = 1 << 24;

/// The settings of the column store on a node.
#[derive(Clone, Debug)]
pub struct ColumnsOptions {
    /// The directory of the tables.
    pub directory: PathBuf,
    /// The scratch directory for incoming data.
    pub scratch: PathBuf,
    /// The size limits for files and buffers.
    pub sizes: Sizes,
    /// The memory that all queries share.
    pub query_bytes: usize,
    /// The maximum number of bytes that one statement may receive or write.
    pub upload_bytes: u64,
    /// The maximum size of a log command.
    pub command_bytes: usize,
}

/// A page of rows of an [`OwnTable`].
pub type Page = BoxFuture<'static, std::result::Result<Vec<Vec<Value>>, Problem>>;

/// Another service's data, exposed as a table in the `holdfast` schema. A query loads all of it into memory.
pub struct OwnTable {
    /// Its name.
    pub name: &'static str,
    /// The scope that a reader needs.
    pub scope: Scope,
    /// Its columns.
    pub fields: Vec<Field>,
    /// Reads the page that follows the given row. An empty page marks the end.
    pub page: Box<dyn Fn(Option<Vec<Value>>) -> Page + Send + Sync>,
}

/// A cleanup task that cannot run inside `drop`.
#[derive(Debug)]
pub(crate) enum BackgroundTask {
    Remove(PathBuf),
    Abandon(Vec<u128>),
}

/// A handle to the column store of a node. Clones share the same store.
#[derive(Clone)]
pub struct Columns(Arc<Shared>);

/// See [`Columns`].
pub struct Shared {
    pub(crate) backend: Arc<Backend>,
    pub(crate) group: LateGroup,
    pub(crate) options: ColumnsOptions,
    pub(crate) own: Vec<OwnTable>,
    pub(crate) budget: Budget,
    pub(crate) jobs: Arc<Semaphore>,
    /// The threads that help the jobs of queries.
    pub(crate) workers: Arc<Semaphore>,
    pub(crate) activities: Activities,
    /// Held while sequences are committed, so that the statements of one node do not conflict with each other.
    pub(crate) sequence_turn: Semaphore,
    /// Held while files are merged.
    pub(crate) merging: Semaphore,
    /// Each PostgreSQL session holds a permit while it is in a statement or a transaction.
    pub(crate) busy: Semaphore,
    pub(crate) is_closing: AtomicBool,
    pub(crate) background_tasks: mpsc::UnboundedSender<BackgroundTask>,
    pub(crate) task_receiver: Mutex<Option<mpsc::UnboundedReceiver<BackgroundTask>>>,
    rng: Mutex<StdRng>,
}

impl Deref for Columns {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

fn tables_of(machine: &mut dyn Any) -> &mut Tables {
    machine.downcast_mut().expect("the group keeps tables")
}

fn catalog_of(access: DiskAccess<'_>) -> Catalog {
    tables_of(access.machine).store.catalog().clone()
}

impl Columns {
    /// Creates the column store of a node. Its Raft group starts once it has been bootstrapped.
    pub fn new(
        backend: Arc<Backend>,
        group: LateGroup,
        options: ColumnsOptions,
        own: Vec<OwnTable>,
    ) -> Columns {
        let (background_tasks, open) = mpsc::unbounded_channel();
        let rng = Mutex::new(StdRng::from_rng(&mut backend.host.rng("columns")));
        let budget = Budget::new(options.query_bytes);
        let jobs = Arc::new(Semaphore::new(JOBS));
        let merging = Semaphore::new(1);
        Columns(Arc::new(Shared {
            workers: Arc::new(Semaphore::new(backend.host.parallelism())),
            activities: Activities::default(),
            sequence_turn: Semaphore::new(1),
            backend,
            group,
            options,
            own,
            budget,
            jobs,
            merging,
            busy: Semaphore::new(SHARES as usize),
            is_closing: AtomicBool::default(),
            background_tasks,
            task_receiver: Mutex::new(Some(open)),
            rng,
        }))
    }

    /// Stops PostgreSQL clients from starting new transactions, and waits for those in flight.
    pub fn drain(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        self.is_closing.store(true, Ordering::Relaxed);
        Box::pin(async move {
            if self
                .host()
                .timeout(timeout, self.busy.acquire_many(SHARES))
                .await
                .is_err()
            {
                tracing::warn!("aborting SQL transactions that did not finish before the timeout");
            }
        })
    }

    pub(crate) fn host(&self) -> &Host {
        &self.backend.host
    }

    /// Returns the wall-clock time, in microseconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        (self.host().unix_time().as_nanos() / 1000) as i64
    }

    /// Returns the id of the cluster's history. A restore or a recovery changes it, and may then reuse versions and row ids.
    pub(crate) fn data_id(&self) -> String {
        let id = self.backend.tables.replica().history_id();
        format!("{:016x}", id.unwrap_or(0))
    }

    pub(crate) fn draw(&self) -> u128 {
        self.rng.lock().expect("no panic under this lock").random()
    }

    /// Waits for a random time that doubles with each attempt.
    pub(crate) async fn back_off(&self, attempt: u32) {
        self.host()
            .sleep(Duration::from_micros(
                self.draw() as u64 % (1000 << attempt.min(8)),
            ))
            .await;
    }

    /// Runs `work` on the store between two commands. Returns `None` if the cluster has never had a table.
    pub(crate) async fn with_store<T: Send + 'static>(
        &self,
        consistency: Consistency,
        work: impl FnOnce(&mut Store, &mut dyn Disk) -> std::result::Result<T, SegmentsError>
        + Send
        + 'static,
    ) -> Result<Option<T>> {
        self.group.check().map_err(error_of)?;
        // A rejected call has not run and is retried, so the closure must survive it.
        let work = Arc::new(Mutex::new(Some(work)));
        let done = self.group.call(self.host(), consistency, move |access| {
            let work = work.lock().expect("no panic under this lock").take();
            tables_of(access.machine).work(access.disk, work.expect("it runs once"))
        });
        done.await
            .map_err(error_of)?
            .transpose()
            .map_err(|error| ErrorKind::Storage.because(error.0))
    }

    /// Returns the tables of this node's replica, if it is running.
    pub(crate) async fn local_catalog(&self) -> Option<Catalog> {
        self.group.peek(catalog_of).await
    }

    /// Returns a snapshot of the tables. Unless the read is stale, it includes every previously acknowledged
    /// transaction.
    pub(crate) async fn snapshot(&self, consistency: Consistency) -> Result<Catalog> {
        let consistency = if planted!("stale-table") {
            Consistency::Stale
        } else {
            consistency
        };
        self.group.check().map_err(error_of)?;
        let catalog = self
            .group
            .call_as(self.host(), Execution::Inline, consistency, catalog_of);
        Ok(catalog.await.map_err(error_of)?.unwrap_or_default())
    }

    pub(crate) async fn propose(&self, command: &Command) -> Result<Done> {
        self.group.check().map_err(error_of)?;
        let outcome = self
            .group
            .propose(
                &self.backend,
                postcard::to_vec(command).expect("commands encode").into(),
            )
            .await;
        postcard::from_bytes(&outcome.map_err(error_of)?).expect("this node has encoded it")
    }

    /// Rejects a write of about this size if the disk or the store's quota is full.
    pub(crate) async fn admit_write(&self, bytes: usize) -> Result<()> {
        let admitted = admit_write(self.host(), "columns", bytes as u64).await;
        admitted.map_err(error_of)
    }
}
