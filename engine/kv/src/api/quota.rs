//! Enforces the store's limits: compacts old versions, and rejects puts that exceed the quota.

use crate::{KvSection, Retention, retention::STEP_CHANGES};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind, backend::unread};
use holdfast_host::{BoxFuture, Host};
use holdfast_kv_core::{Kv, KvCommand, Put, Step};
use holdfast_replica::{
    Consistency, ReplicaHandle, RequestError,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_units::format_bytes;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The check intervals for a busy store and for an idle one.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const QUIET_PAUSE: Duration = Duration::from_secs(1);
/// Within this many bytes of the quota, each put checks the store's current size.
const NEAR_BYTES: u64 = 64 << 20;

/// Enforces the limits of one node's store. Clones share the limits.
#[derive(Clone)]
pub struct Keeper {
    host: Host,
    replica: ReplicaHandle<Kv>,
    bounds: Arc<Mutex<KvSection>>,
    /// The size of the current keys at the last check.
    seen: Arc<AtomicU64>,
    /// The number of revisions and old versions that a compaction would have scanned at the last check.
    uncompacted: Arc<AtomicU64>,
}

struct Compaction<'a> {
    keeper: &'a Keeper,
    retention: Retention,
}

impl Task for Compaction<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            if self.keeper.compact_if_due(&mut self.retention).await? {
                Ok(Next::Now)
            } else {
                Ok(Next::Idle)
            }
        })
    }
}

impl Keeper {
    /// Creates a keeper. Compaction starts with [run](Keeper::run).
    pub fn new(host: &Host, replica: ReplicaHandle<Kv>, bounds: KvSection) -> Keeper {
        Keeper {
            host: host.clone(),
            replica,
            bounds: Arc::new(Mutex::new(bounds)),
            seen: Arc::default(),
            uncompacted: Arc::default(),
        }
    }

    /// Returns the current limits.
    pub fn bounds(&self) -> KvSection {
        *self.bounds.lock().expect("no panic under this lock")
    }

    /// Sets the limits.
    pub fn set_bounds(&self, bounds: KvSection) {
        *self.bounds.lock().expect("no panic under this lock") = bounds;
    }

    /// Monitors the store, and compacts it while this node is the leader. Runs until the replica stops.
    pub fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut task = Compaction {
                keeper: self,
                retention: Retention::default(),
            };
            Schedule::on_every_node("kv-compaction", QUIET_PAUSE)
                .woken_by(self.replica.applied(), BUSY_PAUSE)
                .backoff(BUSY_PAUSE, QUIET_PAUSE)
                .run(&self.host, &self.replica.disk(), &mut task)
                .await;
        })
    }

    /// Checks the store and compacts it if due. Returns whether it compacted.
    async fn compact_if_due(&self, retention: &mut Retention) -> Result<bool, RequestError> {
        let store = self.replica.read(Consistency::Stale).await?;
        self.seen.store(store.size().bytes, Ordering::Relaxed);
        let uncompacted = store.revision() - store.compact_revision() + store.size().old_versions;
        self.uncompacted.store(uncompacted, Ordering::Relaxed);
        let now = Duration::from_nanos(self.host.now().as_nanos());
        let due = retention.due(&self.bounds(), &store, now);
        // Holding a snapshot forces every write to copy the data that it shares.
        drop(store);
        let leads = self.replica.disk().standing().borrow().leads;
        let Some(revision) = due.filter(|_| leads) else {
            return Ok(false);
        };
        let command = KvCommand::Compact { revision }.encode();
        self.replica.propose(None, command).await?;
        tracing::debug!(revision, "compacted");
        Ok(true)
    }

    /// Compacts a long history in steps until `revision` is near, since a compaction blocks all other commands.
    pub(super) async fn approach(&self, revision: u64) -> Result<(), RequestError> {
        if self.uncompacted.load(Ordering::Relaxed) <= STEP_CHANGES as u64 {
            return Ok(());
        }
        loop {
            let store = self.replica.read(Consistency::Stale).await?;
            let step = store.revision_freeing(u64::MAX, 0, STEP_CHANGES);
            // Once the metadata is in use, a compaction only advances the compaction revision.
            if store.metadata.is_used || step >= revision || revision > store.revision() {
                return Ok(());
            }
            drop(store);
            let command = KvCommand::Compact { revision: step }.encode();
            self.replica.propose(None, command).await?;
        }
    }

    /// Rejects a command that may add a key or grow a value while the store is full.
    pub(super) async fn admit(&self, command: &KvCommand) -> Result<(), Problem> {
        let bytes = puts_of(command)
            .map(|put| put.key.len() + put.value.len())
            .sum();
        self.admit_to_disk(bytes).await?;
        if !self.is_near_quota() {
            return Ok(());
        }
        let puts: Vec<_> = puts_of(command)
            .map(|put| (&put.key, put.value.len()))
            .collect();
        // Boxed, because every put would otherwise move its large future.
        Box::pin(self.admit_puts(&puts)).await
    }

    /// Rejects puts of this total size if the disk has reached its reserve.
    pub(crate) async fn admit_to_disk(&self, bytes: usize) -> Result<(), Problem> {
        if bytes == 0 {
            return Ok(());
        }
        holdfast_api::budget::admit_write(self.replica.host(), "kv", bytes as u64).await
    }

    /// Whether puts must be checked with [`admit_puts`](Keeper::admit_puts).
    pub(crate) fn is_near_quota(&self) -> bool {
        let quota = self.bounds().quota_bytes;
        quota > 0 && self.seen.load(Ordering::Relaxed) + NEAR_BYTES >= quota
    }

    /// Rejects puts, given as keys and new value lengths, that would grow a full store.
    pub(crate) async fn admit_puts(&self, puts: &[(&Bytes, usize)]) -> Result<(), Problem> {
        let quota = self.bounds().quota_bytes;
        if puts.is_empty() {
            return Ok(());
        }
        // An acknowledged deletion must free space immediately, even on a lagging node.
        for consistency in [Consistency::Stale, Consistency::Linearizable] {
            let store = self.replica.read(consistency).await.map_err(unread)?;
            let grows = |(key, len): &(&Bytes, usize)| {
                store.get(key).is_none_or(|old| old.value.len() < *len)
            };
            if store.size().bytes < quota || !puts.iter().any(grows) {
                return Ok(());
            }
        }
        let detail = format!("{}. This request changed nothing", full(quota));
        Err(Problem::new(ProblemKind::QuotaReached, detail).with("limit", quota))
    }
}

/// Returns the puts of a command, from both branches.
fn puts_of(command: &KvCommand) -> impl Iterator<Item = &Put> {
    let (single, txn) = match command {
        KvCommand::Put(put) => (Some(put), None),
        KvCommand::Txn(txn) => (None, Some(txn)),
        KvCommand::Delete(_) | KvCommand::Compact { .. } => (None, None),
    };
    let steps = txn
        .into_iter()
        .flat_map(|txn| txn.success.iter().chain(&txn.failure));
    single
        .into_iter()
        .chain(steps.filter_map(|step| match step {
            Step::Put(put) => Some(put),
            Step::Delete(_) | Step::Range(_) => None,
        }))
}

/// Returns the error message for a full store, including the remedy.
pub fn full(quota: u64) -> String {
    format!(
        "the key-value store has reached its quota of {} and cannot grow. Delete keys, or raise kv.quota_bytes on all \
         nodes (SIGHUP reloads it)",
        format_bytes(quota)
    )
}
