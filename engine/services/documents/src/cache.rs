//! The documents that requests have used recently, so that the cost of a request does not grow with a document's history.

use crate::replica::Replica;
use holdfast_host::{Host, Moment};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::OwnedMutexGuard;

/// The maximum size of the cache. It may take a sixteenth of the node's memory.
const MAX_BYTES: usize = 256 << 20;
const MAX_DOCUMENTS: usize = 128;
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The memory of a document, per byte of its encoded size.
pub(crate) const MEMORY_FACTOR: usize = 2;

/// The state of a document that a request needs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum View {
    /// Only committed updates. An edit of this view depends on nothing that one lost disk could take away.
    Committed,
    /// Also the updates in this node's journal.
    Local,
}

pub(crate) struct Cache {
    host: Host,
    max_bytes: AtomicUsize,
    slots: Mutex<BTreeMap<(String, View), Slot>>,
}

struct Slot {
    copy: Arc<tokio::sync::Mutex<Option<Cached>>>,
    used_at: Moment,
}

impl Slot {
    /// Returns `None` if the slot is empty or leased.
    fn document_size(&self) -> Option<usize> {
        Some(self.copy.try_lock().ok()?.as_ref()?.replica.document.size())
    }
}

pub(crate) struct Cached {
    pub replica: Replica,
    /// The author id for edits of the local view, once there has been one.
    pub author: Option<u64>,
}

/// Exclusive access to a document's slot. An edit takes the document out, and puts it back only if it succeeds.
pub(crate) struct Lease<'a> {
    cache: &'a Cache,
    guard: Option<OwnedMutexGuard<Option<Cached>>>,
}

impl Cache {
    pub fn new(host: &Host) -> Cache {
        Cache {
            host: host.clone(),
            max_bytes: MAX_BYTES.into(),
            slots: Mutex::default(),
        }
    }

    pub fn fit(&self, memory_bytes: u64) {
        self.max_bytes
            .fetch_min((memory_bytes / 16) as usize, Ordering::Relaxed);
    }

    fn slots(&self) -> MutexGuard<'_, BTreeMap<(String, View), Slot>> {
        self.slots.lock().expect("no panic under this lock")
    }

    /// Returns whether a document is cached or leased.
    pub fn contains(&self, name: &str, view: View) -> bool {
        self.slots().contains_key(&(name.to_owned(), view))
    }

    pub async fn lease(&self, name: &str, view: View) -> Lease<'_> {
        let used_at = self.host.now();
        let copy = {
            let mut slots = self.slots();
            let slot = slots
                .entry((name.to_owned(), view))
                .or_insert_with(|| Slot {
                    copy: Arc::default(),
                    used_at,
                });
            slot.used_at = used_at;
            slot.copy.clone()
        };
        Lease {
            cache: self,
            guard: Some(copy.lock_owned().await),
        }
    }

    /// Estimates the memory of the documents that no request is using.
    pub fn bytes(&self) -> usize {
        let slots = self.slots();
        slots
            .values()
            .filter_map(Slot::document_size)
            .sum::<usize>()
            * MEMORY_FACTOR
    }

    /// Drops the documents that are idle, and the least recently used ones beyond the limits.
    pub fn evict(&self) {
        let now = self.host.now();
        let mut slots = self.slots();
        let mut unused = Vec::from_iter(
            slots
                .iter()
                .filter(|(_, slot)| Arc::strong_count(&slot.copy) == 1),
        );
        unused.sort_by_key(|(_, slot)| std::cmp::Reverse(slot.used_at));

        let mut free_bytes = self.max_bytes.load(Ordering::Relaxed);
        let mut evicted = Vec::new();
        for (rank, (key, slot)) in unused.into_iter().enumerate() {
            let size = slot.document_size();
            let is_recent = rank < MAX_DOCUMENTS && now.since(slot.used_at) < IDLE_TIMEOUT;
            match size.and_then(|size| free_bytes.checked_sub(size * MEMORY_FACTOR)) {
                Some(rest) if is_recent => free_bytes = rest,
                _ => evicted.push(key.clone()),
            }
        }

        // Freeing a large document takes a while, so it happens without the lock.
        let _evicted = Vec::from_iter(evicted.iter().map(|key| slots.remove(key)));
        drop(slots);
    }
}

impl std::ops::Deref for Lease<'_> {
    type Target = Option<Cached>;

    fn deref(&self) -> &Option<Cached> {
        self.guard.as_ref().expect("it is held until the drop")
    }
}

impl std::ops::DerefMut for Lease<'_> {
    fn deref_mut(&mut self) -> &mut Option<Cached> {
        self.guard.as_mut().expect("it is held until the drop")
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.guard = None;
        self.cache.evict();
    }
}
