//! Cached replica state that every request needs, readable without messaging the replica's task.

use super::locked;
use crate::etcd::users::Users;
use holdfast_kv_core::Kv;
use holdfast_replica::{Observer, Output, Replica};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicU64, Ordering},
};
use tokio::sync::watch;

/// An [`Observer`] of the store's replica. It is never staler than a response from that replica.
pub struct Pulse {
    applied: AtomicU64,
    revision: AtomicU64,
    term: AtomicU64,
    /// The leader's ID, or 0 if there is none.
    leader: AtomicU64,
    is_used: AtomicBool,
    is_locked: Arc<AtomicBool>,
    users: Mutex<Arc<Users>>,
    /// Changes when there may be background work.
    pending_work: watch::Sender<PendingWork>,
    /// The next observer, to which all callbacks are forwarded.
    next: Option<Arc<dyn Observer<Kv>>>,
}

/// Whether the metadata is in use, the last lease stamp, and the last compaction revision.
type PendingWork = (bool, u64, Option<u64>);

impl Pulse {
    /// Creates an observer that forwards all callbacks to `next`.
    pub fn new(next: Option<Arc<dyn Observer<Kv>>>) -> Arc<Pulse> {
        Arc::new(Pulse {
            applied: AtomicU64::new(u64::MAX),
            revision: AtomicU64::new(1),
            term: AtomicU64::new(0),
            leader: AtomicU64::new(0),
            is_used: AtomicBool::new(false),
            is_locked: Arc::default(),
            users: Mutex::default(),
            pending_work: watch::Sender::default(),
            next,
        })
    }

    /// Returns the flag that is set while etcd authentication is enabled.
    pub fn lock(&self) -> Arc<AtomicBool> {
        self.is_locked.clone()
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    pub(super) fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    pub(super) fn leader(&self) -> Option<u64> {
        Some(self.leader.load(Ordering::Relaxed)).filter(|leader| *leader != 0)
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    pub(super) fn is_locked(&self) -> bool {
        self.is_locked.load(Ordering::Relaxed)
    }

    pub(super) fn users(&self) -> Arc<Users> {
        locked(&self.users).clone()
    }

    pub(super) fn pending_work(&self) -> watch::Receiver<PendingWork> {
        self.pending_work.subscribe()
    }

    fn note(&self, replica: &Replica<Kv>) {
        let raft = replica.raft();
        let state = replica.state();
        for (known, now) in [
            (&self.term, raft.term()),
            (&self.leader, raft.leader().unwrap_or(0)),
        ] {
            // Store only on change, since other threads read these constantly.
            if known.load(Ordering::Relaxed) != now {
                known.store(now, Ordering::Relaxed);
            }
        }
        if self.applied.load(Ordering::Relaxed) == state.applied() {
            return;
        }
        self.applied.store(state.applied(), Ordering::Relaxed);
        let store = state.machine();
        let metadata = &state.machine().metadata;
        if metadata.is_used {
            *locked(&self.users) = metadata.users.clone();
            self.is_locked
                .store(metadata.users.is_on, Ordering::Relaxed);
            self.is_used.store(true, Ordering::Relaxed);
            let pending_work = (true, metadata.leases.last_stamp(), metadata.floor);
            (self.pending_work)
                .send_if_modified(|known| std::mem::replace(known, pending_work) != pending_work);
        }
        self.revision.store(store.revision(), Ordering::Release);
    }
}

impl Observer<Kv> for Pulse {
    fn started(&self, replica: &Replica<Kv>, repaired: bool) {
        self.note(replica);
        if let Some(next) = &self.next {
            next.started(replica, repaired);
        }
    }

    fn output(&self, replica: &Replica<Kv>, output: &Output<Kv>) {
        self.note(replica);
        if let Some(next) = &self.next {
            next.output(replica, output);
        }
    }

    fn settled(&self, replica: &Replica<Kv>) {
        self.note(replica);
        if let Some(next) = &self.next {
            next.settled(replica);
        }
    }
}
