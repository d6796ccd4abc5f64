//! A service's journal on one node.

use crate::{Merge, Pending, message::Status, queue::Queue, store::Store};
use bytes::Bytes;
use holdfast_api::{Backend, Consistency, Problem, ProblemKind, budget::Budgets};
use holdfast_host::Moment;
use holdfast_replica::{Cluster, Gossip, Standing};
use holdfast_tables::merge::Entry;
use holdfast_units::format_bytes;
use rand_chacha::rand_core::Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::watch;

/// The time for which a request waits for its quorum.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of the pending writes. They are also in memory, of which they may take an eighth.
pub(crate) const MAX_BYTES: usize = 256 << 20;
/// The same while the disk has reached its reserve.
const MAX_BYTES_ON_FULL_DISK: usize = 1 << 20;

/// The writes that a node has accepted for one service, or received from its peers, and that are not committed yet. Clones refer to
/// the same journal.
#[derive(Clone)]
pub struct Journal(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub backend: Arc<Backend>,
    pub gossip: Gossip,
    pub service: &'static str,
    pub actor: u64,
    queue: Mutex<Queue>,
    pub progress: watch::Sender<Progress>,
    /// The last position of an entry that was not appended on this node.
    received: watch::Sender<u64>,
    pub activation: watch::Sender<Activation>,
    /// Whether a request waits for the latest writes, so that they should not be batched any longer.
    pub is_urgent: watch::Sender<bool>,
    /// The latest status of each peer.
    pub peers: watch::Sender<BTreeMap<u64, Status>>,
    /// The id of the last request for the peers' status.
    pub last_query: AtomicU64,
    /// `None` before the start and after the shutdown. It is locked only on blocking threads.
    pub store: Mutex<Option<Store>>,
    pub health: Mutex<Health>,
    pub settings: OnceLock<Settings>,
}

pub(crate) struct Settings {
    pub members: watch::Receiver<Arc<Cluster>>,
    pub max_bytes: usize,
}

/// The state behind a journal's alarms.
#[derive(Default)]
pub(crate) struct Health {
    pub corruption: Option<String>,
    pub disk_error: Option<String>,
    /// The committed position at the last check that found pending writes, and since when it has been the same.
    pub stalled: Option<(u64, Moment)>,
}

/// Positions in a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last entry.
    pub last: u64,
    /// All entries up to this one are on this node's disk, or committed.
    pub stored: u64,
    /// All entries up to this one are committed.
    pub committed: u64,
}

/// Identifies a write in this node's journal.
#[derive(Clone, Copy, Debug)]
pub struct Ticket {
    /// Its position.
    pub position: u64,
    /// Its [actor](Entry::actor).
    pub actor: u64,
    /// Its [sequence number](Entry::sequence).
    pub sequence: u64,
}

/// The progress towards the service's first merge command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activation {
    /// The service has not been used yet.
    Unused,
    Requested,
    Active,
}

impl Journal {
    /// Creates a journal. It neither stores nor commits anything before it is [started](Journal::start).
    pub fn new<M: Merge>(backend: Arc<Backend>, gossip: Gossip) -> Journal {
        let mut rng = backend.host.rng("journal");
        Journal(Arc::new(Shared {
            actor: rng.next_u64().max(1),
            // A reply to an earlier process must not match.
            last_query: AtomicU64::new(rng.next_u64() >> 1),
            backend,
            gossip,
            service: M::SERVICE,
            queue: Mutex::default(),
            progress: watch::Sender::default(),
            received: watch::Sender::default(),
            activation: watch::Sender::new(Activation::Unused),
            is_urgent: watch::Sender::default(),
            peers: watch::Sender::default(),
            store: Mutex::default(),
            health: Mutex::default(),
            settings: OnceLock::new(),
        }))
    }

    /// Checks that a write of this size would fit now.
    ///
    /// # Errors
    /// `overloaded` if the journal is full.
    pub fn admit(&self, bytes: usize) -> Result<(), Problem> {
        self.check_room(&self.queue(), bytes)
    }

    /// Appends a write. It is not durable yet.
    ///
    /// # Errors
    /// `overloaded` if the journal is full.
    pub fn append(&self, key: &str, payload: Bytes) -> Result<Ticket, Problem> {
        let actor = self.0.actor;
        self.activate();
        self.change(|queue| {
            // The number is chosen and used under one lock, and a rejected write consumes none. Peers take a gap in an
            // actor's sequence to mean that the missing writes are committed.
            let sequence = queue.last_sequence(actor) + 1;
            let entry = Entry::new(actor, sequence, key.to_owned(), payload);
            self.check_room(queue, entry.payload.len())?;
            queue.push(entry);
            Ok(Ticket {
                position: queue.last_position(),
                actor,
                sequence,
            })
        })
    }

    /// Returns the pending writes to `key` after a position. Call it before reading the tables, which have every write that has left
    /// the journal.
    pub fn pending(&self, key: &str, after: u64) -> Vec<Pending> {
        self.queue().of_key(key, after).cloned().collect()
    }

    /// Returns the last pending write to `key`.
    pub fn last_pending(&self, key: &str) -> Option<Ticket> {
        let queue = self.queue();
        let Pending {
            entry, position, ..
        } = queue.of_key(key, 0).next_back()?;
        Some(Ticket {
            position: *position,
            actor: entry.actor,
            sequence: entry.sequence,
        })
    }

    /// Returns the keys of the pending writes after a position that other processes have accepted, and the last position.
    pub fn received_after(&self, position: u64) -> (BTreeSet<String>, u64) {
        let queue = self.queue();
        let received = queue
            .after(position)
            .filter(|pending| pending.entry.actor != self.0.actor);
        (
            received.map(|pending| pending.entry.key.clone()).collect(),
            queue.last_position(),
        )
    }

    /// Returns a watch that changes when a write of another process arrives.
    pub fn arrivals(&self) -> watch::Receiver<u64> {
        self.0.received.subscribe()
    }

    /// Returns a watch on the journal's positions.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.0.progress.subscribe()
    }

    /// Waits until all entries up to `position` are on this node's disk, or committed.
    pub async fn stored(&self, position: u64) {
        self.wait_for(|progress| progress.stored >= position).await;
    }

    /// Waits until all entries up to `position` are committed, and applied to this node's tables.
    pub async fn committed(&self, position: u64) {
        self.wait_for(|progress| progress.committed >= position)
            .await;
    }

    /// Starts to record in the tables that the service has a journal, which needs a quorum once. Call it whenever the service
    /// is used, so that this happens before a partition.
    pub fn activate(&self) {
        self.0.activation.send_if_modified(|activation| {
            let is_first = *activation == Activation::Unused;
            if is_first {
                *activation = Activation::Requested;
            }
            is_first
        });
    }

    /// Activates the journal, and returns whether the tables have [recorded](holdfast_tables::merge::is_active) that. If there
    /// is a leader, it waits for the record.
    pub async fn is_active(&self) -> bool {
        self.activate();
        let mut activation = self.0.activation.subscribe();
        if *activation.borrow() != Activation::Active && self.has_leader() {
            let active = activation.wait_for(|activation| *activation == Activation::Active);
            // After a timeout it is still inactive.
            let _ = self.0.backend.host.timeout(TIMEOUT, active).await;
        }
        *activation.borrow() == Activation::Active
    }

    /// Like [`is_active`](Self::is_active), for a request that needs the record.
    ///
    /// # Errors
    /// `unavailable` if the service has not had a quorum since its first use.
    pub async fn require_active(&self) -> Result<(), Problem> {
        if self.is_active().await {
            return Ok(());
        }
        let detail = "the first use of this service needs a quorum: try again";
        Err(Problem::new(ProblemKind::Unavailable, detail))
    }

    /// Returns whether this node knows a leader.
    pub fn has_leader(&self) -> bool {
        self.role_status().leader.is_some()
    }

    pub(crate) fn role_status(&self) -> Standing {
        *self.0.backend.tables.standing().borrow()
    }

    pub(crate) fn members(&self) -> usize {
        self.0
            .settings
            .get()
            .map_or(0, |settings| settings.members.borrow().members.len())
    }

    pub(crate) fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.0.queue)
    }

    pub(crate) fn positions(&self) -> Progress {
        *self.0.progress.borrow()
    }

    pub(crate) async fn wait_for(&self, is_reached: impl FnMut(&Progress) -> bool) -> Progress {
        *self
            .progress()
            .wait_for(is_reached)
            .await
            .expect("the sender is in `self`")
    }

    /// Changes the queue, and publishes its new positions.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Queue) -> T) -> T {
        let mut queue = self.queue();
        let result = change(&mut queue);
        let last = queue.last_position();
        let committed = queue.committed_position();
        // The queue is still locked, so concurrent changes publish their positions in order.
        self.0.progress.send_if_modified(|progress| {
            // A committed entry leaves the queue and may never be written here, but `stored` must not wait for it.
            let stored = progress.stored.max(committed);
            let new = Progress {
                last,
                stored,
                committed,
            };
            debug_assert!(
                stored <= last && committed >= progress.committed && last >= progress.last,
                "positions stay in order and never decrease: {progress:?} -> {new:?}"
            );
            std::mem::replace(progress, new) != new
        });
        result
    }

    /// Adds entries from a peer or from the disk.
    pub(crate) fn receive(&self, entries: Vec<Entry>) {
        if !entries.is_empty() {
            self.activate();
            self.change(|queue| entries.into_iter().for_each(|entry| queue.push(entry)));
            self.0.received.send_replace(self.positions().last);
        }
    }

    fn check_room(&self, queue: &Queue, bytes: usize) -> Result<(), Problem> {
        let fits = if Budgets::of(&self.0.backend.host).disk.is_full() {
            queue.bytes() + bytes <= MAX_BYTES_ON_FULL_DISK
        } else {
            let max_bytes = self
                .0
                .settings
                .get()
                .map_or(MAX_BYTES, |settings| settings.max_bytes);
            // An empty journal takes a write of any size, or one above the limit could never be accepted.
            queue.len() == 0 || queue.bytes() + bytes <= max_bytes
        };
        if fits {
            return Ok(());
        }
        let detail = format!(
            "this node holds {} of writes that the cluster has not committed: restore its quorum, or free disk space",
            format_bytes(queue.bytes() as u64)
        );
        Err(Problem::new(ProblemKind::Overloaded, detail))
    }

    /// Drops the entries that this node's tables reflect, and learns how far they reflect `actors`. Returns the number of writes that
    /// they have merged.
    pub(crate) async fn refresh(&self, mut actors: Vec<u64>) -> Result<u64, Problem> {
        let service = self.0.service;
        actors.extend(self.queue().actors());
        let read = self
            .0
            .backend
            // A stale read needs no leader, and is safe: it can only understate what is committed.
            .read_tables(Consistency::Stale, move |reader| {
                let merged = actors.into_iter().map(|actor| {
                    Ok((
                        actor,
                        holdfast_tables::merge::merged(reader, service, actor)?,
                    ))
                });
                let merged: Result<Vec<_>, holdfast_tables::SqlError> = merged.collect();
                Ok((merged?, holdfast_tables::merge::total(reader, service)?))
            });

        let (merged, total) = read.await?;
        self.change(|queue| {
            merged
                .into_iter()
                .for_each(|(actor, sequence)| queue.commit(actor, sequence))
        });
        Ok(total)
    }

    /// Sleeps for `interval` so that writes accumulate, unless a request is waiting for them.
    pub(crate) async fn batch_for(&self, interval: Duration) {
        let mut is_urgent = self.0.is_urgent.subscribe();
        // Both outcomes end the wait.
        let _ = self
            .0
            .backend
            .host
            .timeout(interval, is_urgent.wait_for(|is_urgent| *is_urgent))
            .await;
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}
