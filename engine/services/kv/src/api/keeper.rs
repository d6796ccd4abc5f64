//! Keeps the store within its bounds: compacts old versions, and refuses puts beyond the quota.

use crate::{Kv, KvCommand, KvSection, Put, Retention, Step, retention::STEP_CHANGES};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind, backend::unread, units::format_bytes};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::{
    Consistency, ReplicaHandle, RequestError,
    tasks::{Next, Schedule, Task, TaskResult},
};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The pause between two looks at a store that changes, and at one that does not.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const QUIET_PAUSE: Duration = Duration::from_secs(1);
/// Within so many bytes of the quota, each put looks at the store itself.
const NEAR_BYTES: u64 = 64 << 20;

/// Keeps the store of one node within its bounds. Clones share them.
#[derive(Clone)]
pub struct Keeper {
    host: Host,
    replica: ReplicaHandle<Kv>,
    bounds: Arc<Mutex<KvSection>>,
    /// The weight of the keys at the last look.
    seen: Arc<AtomicU64>,
    /// The revisions and old versions that a compaction would have had to look at then.
    uncompacted: Arc<AtomicU64>,
}

struct Compaction<'a> {
    keeper: &'a Keeper,
    retention: Retention,
}

impl Task for Compaction<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            if self.keeper.look(&mut self.retention).await? {
                Ok(Next::Now)
            } else {
                Ok(Next::Idle)
            }
        })
    }
}

impl Keeper {
    /// A keeper that does not [run](Keeper::run) yet.
    pub fn new(host: &Host, replica: ReplicaHandle<Kv>, bounds: KvSection) -> Keeper {
        Keeper {
            host: host.clone(),
            replica,
            bounds: Arc::new(Mutex::new(bounds)),
            seen: Arc::default(),
            uncompacted: Arc::default(),
        }
    }

    /// The bounds that hold.
    pub fn bounds(&self) -> KvSection {
        *self.bounds.lock().expect("no panic under this lock")
    }

    /// Changes the bounds.
    pub fn set_bounds(&self, bounds: KvSection) {
        *self.bounds.lock().expect("no panic under this lock") = bounds;
    }

    /// Watches the store, and compacts it while this node leads. Ends with the replica.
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

    /// Returns true if it has compacted.
    async fn look(&self, retention: &mut Retention) -> Result<bool, RequestError> {
        let store = self.replica.read(Consistency::Stale).await?;
        self.seen.store(store.size().bytes, Ordering::Relaxed);
        let uncompacted = store.revision() - store.compact_revision() + store.size().old_versions;
        self.uncompacted.store(uncompacted, Ordering::Relaxed);
        let now = Duration::from_nanos(self.host.now().as_nanos());
        let due = retention.due(&self.bounds(), &store, now);
        // A state that is held makes every change copy what it shares.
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

    /// Compacts a long history in steps until `revision` is near, since all other commands wait for a compaction.
    pub(super) async fn approach(&self, revision: u64) -> Result<(), RequestError> {
        if self.uncompacted.load(Ordering::Relaxed) <= STEP_CHANGES as u64 {
            return Ok(());
        }
        loop {
            let store = self.replica.read(Consistency::Stale).await?;
            let step = store.revision_freeing(u64::MAX, 0, STEP_CHANGES);
            // Once the metadata is in use, a compaction only raises the floor.
            if store.metadata.is_used || step >= revision || revision > store.revision() {
                return Ok(());
            }
            drop(store);
            let command = KvCommand::Compact { revision: step }.encode();
            self.replica.propose(None, command).await?;
        }
    }

    /// Refuses a command that may add a key or make a value longer while the store is full.
    pub(super) async fn admit(&self, command: &KvCommand) -> Result<(), Problem> {
        if !self.is_near_quota() {
            return Ok(());
        }
        let puts = puts_of(command).into_iter();
        let puts: Vec<_> = puts.map(|put| (&put.key, put.value.len())).collect();
        self.admit_puts(&puts).await
    }

    /// Whether puts have to ask [`admit_puts`](Keeper::admit_puts).
    pub(crate) fn is_near_quota(&self) -> bool {
        let quota = self.bounds().quota_bytes;
        quota > 0 && self.seen.load(Ordering::Relaxed) + NEAR_BYTES >= quota
    }

    /// The same for keys and the lengths of their new values.
    pub(crate) async fn admit_puts(&self, puts: &[(&Bytes, usize)]) -> Result<(), Problem> {
        let quota = self.bounds().quota_bytes;
        if puts.is_empty() {
            return Ok(());
        }
        // A deletion that was acknowledged makes room at once, also at a node that is behind.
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

/// The puts of a command, in either branch.
fn puts_of(command: &KvCommand) -> Vec<&Put> {
    match command {
        KvCommand::Put(put) => vec![put],
        KvCommand::Txn(txn) => {
            let steps = txn.success.iter().chain(&txn.failure);
            let puts = steps.filter_map(|step| match step {
                Step::Put(put) => Some(put),
                Step::Delete(_) | Step::Range(_) => None,
            });
            puts.collect()
        }
        KvCommand::Delete(_) | KvCommand::Compact { .. } => Vec::new(),
    }
}

/// Says that the store is full, and what helps.
pub fn full(quota: u64) -> String {
    format!(
        "the key-value store has reached its quota of {} and cannot grow. Delete keys, or raise kv.quota_bytes on all \
         nodes (SIGHUP reloads it)",
        format_bytes(quota)
    )
}
