//! The open rooms of a node, and the task that feeds them with the edits of other nodes.

use crate::{
    SERVICE_NAME,
    apply::new_author,
    awareness::AwarenessGossip,
    cache::{Cache, MEMORY_FACTOR},
    commit::EditQueues,
    journal::JournalWrites,
    room::{Event, RETRY_DELAY, Room},
    store::{self, DocumentChange},
};
use bytes::Bytes;
use holdfast_api::{
    Backend, Consistency, Listeners, Parts,
    lifecycle::{HealthCheck, Lifecycle},
};
use holdfast_host::{
    BoxFuture,
    race::{both, first},
};
use holdfast_journal::Journal;
use holdfast_planted::planted;
use holdfast_replica::Gossip;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    mpsc,
};

/// The capacity of a room's event queue, shared by all its clients.
const MAX_EVENTS: usize = 256;
/// The maximum number of sockets that have not opened a document yet.
const MAX_UNAUTHENTICATED: usize = 256;
/// The open documents may take this fraction of the node's memory.
const MEMORY_SHARE: u64 = 4;
/// A document that needs at most this fraction of that share is always served. `limits.watches` bounds their number.
const SMALL_SHARE: usize = 4096;

/// The documents being edited on this node.
#[derive(Clone)]
pub struct Rooms(Arc<Shared>);

struct Shared {
    backend: Arc<Backend>,
    gossip: Gossip,
    journal: Journal,
    cache: Cache,
    edits: EditQueues,
    open: Mutex<Open>,
    /// The total encoded size of the open documents.
    open_size: AtomicUsize,
    max_open_size: AtomicUsize,
    last_member: AtomicU64,
    unauthenticated: Listeners,
    /// The seed of the author ids for edits that go through the log. No other writer uses them.
    author: AtomicU64,
    /// The key that signs tokens, once it has been read.
    secret: OnceLock<Vec<u8>>,
}

#[derive(Default)]
struct Open {
    rooms: BTreeMap<String, mpsc::Sender<Event>>,
    /// Whether the task that forwards updates to rooms is running.
    is_fed: bool,
}

impl Rooms {
    /// Creates this node's set of rooms, with none open.
    pub fn new(backend: Arc<Backend>, gossip: Gossip) -> Rooms {
        Rooms(Arc::new(Shared {
            journal: Journal::new::<JournalWrites>(backend.clone(), gossip.clone()),
            cache: Cache::new(&backend.host),
            edits: EditQueues::default(),
            author: AtomicU64::new(new_author(&backend.host)),
            gossip,
            backend,
            open: Mutex::default(),
            open_size: AtomicUsize::new(0),
            max_open_size: AtomicUsize::new(usize::MAX),
            last_member: AtomicU64::new(0),
            unauthenticated: Listeners::new(MAX_UNAUTHENTICATED),
            secret: OnceLock::new(),
        }))
    }

    /// Limits the rooms and the cache to their shares of the node's memory.
    pub(crate) fn fit(&self, memory_bytes: u64) {
        self.0.cache.fit(memory_bytes);
        let size = (memory_bytes / MEMORY_SHARE) as usize / MEMORY_FACTOR;
        self.0.max_open_size.store(size, Ordering::Relaxed);
    }

    pub(crate) fn of(parts: &Parts) -> &Rooms {
        parts.get().expect("the service has begun")
    }

    pub(crate) fn backend(&self) -> &Backend {
        &self.0.backend
    }

    pub(crate) fn gossip(&self) -> &Gossip {
        &self.0.gossip
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.0.journal
    }

    pub(crate) fn cache(&self) -> &Cache {
        &self.0.cache
    }

    pub(crate) fn edits(&self) -> &EditQueues {
        &self.0.edits
    }

    pub(crate) fn author(&self) -> &AtomicU64 {
        &self.0.author
    }

    pub(crate) fn secret(&self) -> &OnceLock<Vec<u8>> {
        &self.0.secret
    }

    pub(crate) fn unauthenticated(&self) -> &Listeners {
        &self.0.unauthenticated
    }

    pub(crate) fn new_member_id(&self) -> u64 {
        self.0.last_member.fetch_add(1, Ordering::Relaxed)
    }

    /// Notes that the encoded size of an open document has changed.
    pub(crate) fn resize(&self, from: usize, to: usize) {
        self.0
            .open_size
            .fetch_add(to.wrapping_sub(from), Ordering::Relaxed);
    }

    /// Like [`resize`](Self::resize), but fails if the open documents would exceed their share of the memory. The only open
    /// document may, so that every document can be opened.
    pub(crate) fn try_resize(&self, from: usize, to: usize) -> bool {
        let limit = self.0.max_open_size.load(Ordering::Relaxed);
        let resize = |total: usize| {
            let others = total - from;
            let fits = to <= from.max(limit / SMALL_SHARE) || others == 0 || others + to <= limit;
            fits.then_some(others + to)
        };
        (self.0.open_size)
            .try_update(Ordering::Relaxed, Ordering::Relaxed, resize)
            .is_ok()
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.0.open.lock().expect("no panic under this lock")
    }

    /// Returns a document's room, opening it if necessary.
    pub(crate) fn enter(&self, name: &str) -> mpsc::Sender<Event> {
        let mut open = self.open();
        if let Some(room) = open.rooms.get(name).filter(|room| !room.is_closed()) {
            return room.clone();
        }

        let (sender, events) = mpsc::channel(MAX_EVENTS);
        open.rooms.insert(name.to_owned(), sender.clone());
        let host = &self.0.backend.host;
        self.0.journal.activate();
        host.spawn("document", Room::new(self.clone(), name).run(events));
        if !std::mem::replace(&mut open.is_fed, true) {
            let rooms = self.clone();
            let gossip = self.0.gossip.listen();
            let position = self.0.journal.progress().borrow().last;
            host.spawn("documents", async move {
                let from_peers = both(
                    rooms.forward_awareness(gossip),
                    rooms.forward_journal(position),
                );
                first(rooms.forward_tables(), from_peers).await;
            });
        }
        sender
    }

    /// Sends an event to a document's room, if it is open.
    pub(crate) async fn notify(&self, name: &str, event: Event) {
        let room = self.open().rooms.get(name).cloned();
        if let Some(room) = room {
            // A room that opens after this one has closed reads the document itself.
            let _ = room.send(event).await;
        }
    }

    /// Forwards stored updates to the rooms until none is open.
    async fn forward_tables(&self) {
        let backend = &self.0.backend;
        let mut changed = backend.tables.changed_for(SERVICE_NAME);
        let mut position = None;
        loop {
            changed.mark_unchanged();
            let read = backend.read_tables(Consistency::Stale, move |reader| match position {
                None => Ok((Vec::new(), (Vec::new(), store::last(reader)?), true)),
                Some(after) => {
                    let changes = store::changes_after(reader, after)?;
                    let is_all = changes.0.is_empty() || changes.1 == store::last(reader)?;
                    Ok((store::dropped_after(reader, after)?, changes, is_all))
                }
            });
            let Ok((mut stale, (changes, end), is_all)) = read.await else {
                backend.host.sleep(RETRY_DELAY).await;
                continue;
            };

            if position.replace(end).is_none() {
                // A room may have read its document before this task's first read.
                stale = self.open().rooms.keys().cloned().collect();
            } else if planted!("merged-not-told") {
                stale.clear();
            }
            for (name, changes) in stale
                .into_iter()
                .map(|name| (name, DocumentChange::Stale))
                .chain(changes)
            {
                let event = match changes {
                    DocumentChange::Update(number, update) => Event::Stored(number, update),
                    DocumentChange::Stale => Event::Stale,
                };
                self.notify(&name, event).await;
            }
            if self.stop_feeding_if_idle() || is_all && changed.changed().await.is_err() {
                return;
            }
        }
    }

    fn stop_feeding_if_idle(&self) -> bool {
        let mut open = self.open();
        open.rooms.retain(|_, room| !room.is_closed());
        open.is_fed = !open.rooms.is_empty();
        !open.is_fed
    }

    /// Notifies the rooms of updates that arrive in the journal from other nodes.
    async fn forward_journal(&self, mut position: u64) {
        let mut arrivals = self.0.journal.arrivals();
        loop {
            let names;
            (names, position) = self.0.journal.received_after(position);
            for name in names {
                self.notify(&name, Event::Stale).await;
            }
            arrivals
                .changed()
                .await
                .expect("the sender is in the journal");
        }
    }

    /// Forwards awareness gossip from other nodes to the rooms.
    async fn forward_awareness(&self, mut gossip: broadcast::Receiver<Bytes>) {
        loop {
            match gossip
                .recv()
                .await
                .map(|message| AwarenessGossip::read(&message))
            {
                Ok(Some(message)) => {
                    self.notify(&message.document, Event::Awareness(message.states))
                        .await
                }
                // Clients resend their awareness state.
                Ok(None) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }
}

impl Lifecycle for Rooms {
    fn name(&self) -> &'static str {
        SERVICE_NAME
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        self.0.cache.evict();
        if let Some(page) = check.metrics() {
            let help = "Documents that clients have open on this node.";
            page.gauge(
                "holdfast_documents_open",
                help,
                self.open().rooms.len() as f64,
            );
        }
        Box::pin(std::future::ready(()))
    }

    fn memory_bytes(&self) -> u64 {
        let open_bytes = self.0.open_size.load(Ordering::Relaxed) * MEMORY_FACTOR;
        (open_bytes + self.0.cache.bytes()) as u64
    }

    /// Lets the rooms pass their last updates to the journal. Their clients have been disconnected.
    fn drain(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        let rooms = Vec::from_iter(self.open().rooms.values().cloned());
        let closed = async move {
            for room in rooms {
                room.closed().await;
            }
        };
        // Clients keep the edits that were not reported as saved.
        Box::pin(async move {
            self.0
                .backend
                .host
                .timeout(timeout, closed)
                .await
                .unwrap_or(())
        })
    }
}
