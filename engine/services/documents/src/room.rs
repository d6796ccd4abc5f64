//! Rooms: the clients that edit a document on the same node.

use crate::{
    Change, Command, Documents, DocumentsError, Mutant,
    awareness::{Awareness, ELSEWHERE, Told},
    command::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES},
    load::{DECODED, Wanted},
    service::{self, News},
};
use bytes::Bytes;
use holdfast_api::{Backend, Consistency, Problem, RequestContext, Socket, budget::admit_write};
use holdfast_crdt::{ApplyError, Document, Reader, StateVector, authors, put_buffer, put_number};
use holdfast_host::race::{First, first};
use holdfast_replica::Gossip;
use holdfast_tables::CallError;
use rand_chacha::rand_core::RngCore;
use std::{
    collections::BTreeMap,
    mem,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    mpsc,
};

/// The maximum number of messages, and of bytes, queued for a slow client. A client that exceeds either is
/// disconnected, and catches up when it reconnects.
const QUEUE: usize = 1024;
const MAX_QUEUED: usize = 32 << 20;
/// The capacity of a room's event queue, shared by all its clients.
const WAITING: usize = 256;
/// Yjs clients disconnect after 30 s without a message.
const HEARTBEAT: Duration = Duration::from_secs(10);
/// The delay before retrying updates that could not be stored.
const AGAIN: Duration = Duration::from_millis(500);
/// The maximum bytes of updates stored by one command, unless it holds a single update.
const MAX_BATCH: usize = 1 << 20;
/// The node takes a new author ID beyond this clock value, so that no change overflows the clock's 32 bits.
const MAX_CLOCK: u32 = u32::MAX / 2;
/// Close frames after which a Yjs client does not reconnect.
const DAMAGED: Farewell = (4400, "invalid document update");
const DELETED: Farewell = (
    4404,
    "the document was deleted: start again with a new local copy",
);
const FULL: Farewell = (
    4413,
    "too large: the limit is 32 MiB per document and 7 MiB per update (all offline edits form one update)",
);
/// A close frame after which the client reconnects immediately.
const AGAIN_PLEASE: Farewell = (1012, "the document is being reopened");

/// A WebSocket close code and reason.
type Farewell = (u16, &'static str);

const SYNC: u64 = 0;
const AWARENESS: u64 = 1;
const AUTH: u64 = 2;
const QUERY_AWARENESS: u64 = 3;
const STEP_1: u64 = 0;
const STEP_2: u64 = 1;
const UPDATE: u64 = 2;

/// The documents being edited on this node.
#[derive(Clone)]
pub struct Rooms(Arc<Shared>);

struct Shared {
    backend: Arc<Backend>,
    gossip: Gossip,
    open: Mutex<Open>,
    connections: AtomicU64,
    /// The author ID for changes made through the API. No other writer uses it.
    author: AtomicU64,
    /// Per-document locks that serialize changes made through the API.
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    mutant: OnceLock<Mutant>,
}

#[derive(Default)]
struct Open {
    rooms: BTreeMap<String, mpsc::Sender<Event>>,
    /// Whether the task that forwards stored updates to rooms is running.
    is_fed: bool,
}

/// An event in a room.
enum Event {
    /// A client connected.
    Join(u64, Person),
    /// A client's message, and whether the client has write access.
    Said(u64, Bytes, bool),
    /// A client disconnected.
    Leave(u64),
    /// The result of a command that stores updates.
    Stored(Result<(), DocumentsError>),
    /// The stored document changed.
    News(News),
    /// An awareness update or query from another node.
    Told(Told),
}

/// The sending side of a client's connection.
struct Person {
    sender: mpsc::Sender<Sent>,
    /// The bytes queued for the client.
    queued: Arc<AtomicUsize>,
}

/// A message to a client.
enum Sent {
    Message(Bytes),
    Farewell(Farewell),
}

impl Rooms {
    /// Creates this node's set of rooms, with none open.
    pub fn new(backend: Arc<Backend>, gossip: Gossip) -> Rooms {
        Rooms(Arc::new(Shared {
            gossip,
            author: AtomicU64::new(new_author(&backend)),
            turns: Mutex::default(),
            backend,
            open: Mutex::default(),
            connections: AtomicU64::new(0),
            mutant: OnceLock::new(),
        }))
    }

    /// Plants a bug.
    pub fn plant(&self, mutant: Option<Mutant>) {
        if let Some(mutant) = mutant {
            self.0.mutant.get_or_init(|| mutant);
        }
    }

    /// Returns a document's room, opening it if necessary.
    fn enter(&self, name: &str) -> mpsc::Sender<Event> {
        let mut open = self.0.open.lock().expect("no panic under this lock");
        if let Some(room) = open.rooms.get(name).filter(|room| !room.is_closed()) {
            return room.clone();
        }
        let (sender, events) = mpsc::channel(WAITING);
        open.rooms.insert(name.to_owned(), sender.clone());
        let room = Room::run(self.clone(), name.to_owned(), sender.clone(), events);
        let host = &self.0.backend.host;
        host.spawn("document", room);
        if !mem::replace(&mut open.is_fed, true) {
            let (rooms, heard) = (self.clone(), self.0.gossip.listen());
            host.spawn("documents", async move {
                first(rooms.clone().feed(), rooms.listen(heard)).await;
            });
        }
        sender
    }

    /// Forwards stored updates to the rooms until none is open.
    async fn feed(self) {
        let backend = &self.0.backend;
        let mut changed = backend.tables.changed();
        let mut known = None;
        let mutant = self.0.mutant.get().copied();
        loop {
            changed.mark_unchanged();
            let after = known;
            let names = self.names();
            let read = backend.read_tables(Consistency::Stale, move |reader| match after {
                // Start by sending whole documents, since a room may have loaded its document earlier.
                None => service::begin(reader, &names),
                Some(after) => service::news(reader, after, mutant),
            });
            let Ok((news, end)) = read.await else {
                backend.host.sleep(AGAIN).await;
                continue;
            };
            let is_all = known == Some(end);
            known = Some(end);
            for (name, news) in news {
                let room = self.room(&name);
                if let Some(room) = room {
                    // A closing room needs no updates.
                    let _ = room.send(Event::News(news)).await;
                }
            }
            {
                let mut open = self.0.open.lock().expect("no panic under this lock");
                open.rooms.retain(|_, room| !room.is_closed());
                if open.rooms.is_empty() {
                    open.is_fed = false;
                    return;
                }
            }
            if is_all && changed.changed().await.is_err() {
                return;
            }
        }
    }

    /// Forwards awareness gossip from other nodes to the rooms.
    async fn listen(&self, mut heard: broadcast::Receiver<Bytes>) {
        loop {
            match heard.recv().await {
                Ok(gossip) => {
                    let told = Told::read(&gossip);
                    let room = told.as_ref().and_then(|told| self.room(&told.document));
                    if let (Some(told), Some(room)) = (told, room) {
                        // A closing room needs no updates.
                        let _ = room.send(Event::Told(told)).await;
                    }
                }
                // Clients resend their awareness state.
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    fn names(&self) -> Vec<String> {
        let open = self.0.open.lock().expect("no panic under this lock");
        open.rooms.keys().cloned().collect()
    }

    fn room(&self, name: &str) -> Option<mpsc::Sender<Event>> {
        let open = self.0.open.lock().expect("no panic under this lock");
        open.rooms.get(name).cloned()
    }

    /// Applies changes made through the API. Returns whether an earlier request with the same `Idempotency-Key` already
    /// applied them.
    pub(crate) async fn change(
        &self,
        asked: &RequestContext<'_>,
        name: &str,
        changes: &[Change],
    ) -> Result<bool, Problem> {
        let turn = {
            let mut turns = self.0.turns.lock().expect("no panic under this lock");
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            turns.entry(name.to_owned()).or_default().clone()
        };
        let _turn = turn.lock().await;
        loop {
            let wanted = Wanted {
                name: name.to_owned(),
                version: None,
                consistency: Consistency::Linearizable,
            };
            let mut document = wanted.load(asked, DECODED).await?.unwrap_or_default();
            let mut author = self.0.author.load(Ordering::Relaxed);
            if document.state_vector().get(author) > MAX_CLOCK {
                author = new_author(&self.0.backend);
                self.0.author.store(author, Ordering::Relaxed);
            }
            let size = document.size();
            let mut edit = document.edit(author);
            for (place, change) in changes.iter().enumerate() {
                change
                    .make(&mut edit)
                    .map_err(|error| Problem::bad_request(format!("changes[{place}]: {error}")))?;
            }
            let Some(update) = edit.finish() else {
                return Ok(false);
            };
            // A pure deletion frees space, so it is always allowed.
            let inserts = authors(&update).is_ok_and(|authors| !authors.is_empty());
            if inserts && size + update.len() > MAX_DOCUMENT_BYTES {
                return Err(crate::api::to_problem(DocumentsError::TooLarge));
            }
            let command = Command::Append {
                name: name.to_owned(),
                updates: vec![update],
            };
            let mut proposal = Proposal {
                rooms: &self.0,
                is_applied: false,
            };
            let carried = asked.propose::<Documents>(&command).await?;
            proposal.is_applied = carried.outcome.is_ok();
            match carried.outcome {
                Ok(_) => return Ok(carried.replayed),
                // The previous author ID had written to the deleted document; retry with the new one.
                Err(DocumentsError::Deleted) => {}
                Err(error) => return Err(crate::api::to_problem(error)),
            }
        }
    }

    /// Serves a Yjs client (`y-websocket`) until it disconnects.
    pub(crate) async fn talk(self, name: String, may_write: bool, mut socket: Socket) {
        let connection = self.0.connections.fetch_add(1, Ordering::Relaxed);
        let queued = Arc::new(AtomicUsize::new(0));
        let (room, mut sent) = loop {
            let (sender, mut sent) = mpsc::channel(QUEUE);
            let room = self.enter(&name);
            let person = Person {
                sender,
                queued: queued.clone(),
            };
            if room.send(Event::Join(connection, person)).await.is_ok()
                && let Some(first) = sent.recv().await
            {
                // The loop below detects a disconnect.
                let _ = Self::pass_on(&mut socket, first, &queued).await;
                break (room, sent);
            }
            // The room was closing.
        };
        loop {
            let done = match first(sent.recv(), socket.next()).await {
                First::One(Some(one)) => Self::pass_on(&mut socket, one, &queued).await,
                First::Other(Some(message)) => {
                    let said = Event::Said(connection, message, may_write);
                    room.send(said).await.map_err(|_| ())
                }
                First::One(None) | First::Other(None) => Err(()),
            };
            if done.is_err() {
                break;
            }
        }
        // A closed room has already dropped the client.
        let _ = room.send(Event::Leave(connection)).await;
    }

    async fn pass_on(socket: &mut Socket, sent: Sent, queued: &AtomicUsize) -> Result<(), ()> {
        match sent {
            Sent::Message(message) => {
                queued.fetch_sub(message.len(), Ordering::Relaxed);
                socket.send(message).await.map_err(|_| ())
            }
            Sent::Farewell((code, reason)) => {
                socket.close(code, reason).await;
                Err(())
            }
        }
    }
}

/// A change in flight. Unless it is known to be applied, the node takes a new author ID: the command may be applied
/// later, even after its request was cancelled, and another change with the same clock values would be ignored.
struct Proposal<'a> {
    rooms: &'a Shared,
    is_applied: bool,
}

impl Drop for Proposal<'_> {
    fn drop(&mut self) {
        if !self.is_applied {
            let next = new_author(&self.rooms.backend);
            self.rooms.author.store(next, Ordering::Relaxed);
        }
    }
}

/// A document and its connected clients.
struct Room {
    name: String,
    rooms: Rooms,
    events: mpsc::Sender<Event>,
    document: Document,
    /// The authors of deleted documents with this name.
    dead: StateVector,
    people: BTreeMap<u64, Person>,
    awareness: Awareness,
    /// Updates that are not stored yet.
    unsaved: Vec<Vec<u8>>,
    /// Updates that are being stored.
    saving: Vec<Vec<u8>>,
    /// Whether this copy has diverged from the stored document. Clients then join a new room.
    is_over: bool,
}

impl Room {
    async fn run(
        rooms: Rooms,
        name: String,
        events: mpsc::Sender<Event>,
        mut coming: mpsc::Receiver<Event>,
    ) {
        let backend = rooms.0.backend.clone();
        let own = name.clone();
        let read = backend.read_tables(Consistency::Stale, move |reader| {
            Ok((
                service::read_encoded(reader, &own)?,
                service::grave(reader, &own)?,
            ))
        });
        let Ok((document, dead)) = read.await else {
            // Joining clients retry.
            return backend.host.sleep(AGAIN).await;
        };
        let mut room = Room {
            name,
            rooms,
            events,
            document: document.map(service::Encoded::decode).unwrap_or_default(),
            dead,
            people: BTreeMap::new(),
            awareness: Awareness::default(),
            unsaved: Vec::new(),
            saving: Vec::new(),
            is_over: false,
        };
        room.gossip(None);
        let mut beat = backend.host.now().saturating_add(HEARTBEAT);
        loop {
            let left = beat.since(backend.host.now());
            match backend.host.timeout(left, coming.recv()).await {
                Ok(Some(event)) => room.take(event),
                Ok(None) => return,
                Err(_) => {
                    beat = backend.host.now().saturating_add(HEARTBEAT);
                    room.beat();
                }
            }
            room.save();
            let is_idle = room.people.is_empty() && room.saving.is_empty();
            if room.is_over || is_idle && coming.is_empty() {
                return;
            }
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Join(connection, person) => {
                self.people.insert(connection, person);
                let known = self.document.state_vector().encode();
                self.tell(connection, message(&[SYNC, STEP_1], Some(&known)));
                if let Some(all) = self.awareness.all() {
                    self.tell(connection, message(&[AWARENESS], Some(&all)));
                }
            }
            Event::Said(connection, said, may_write) => {
                if let Err(farewell) = self.hear(connection, &said, may_write) {
                    self.dismiss(connection, farewell);
                }
            }
            Event::Leave(connection) => self.leave(connection),
            Event::Stored(stored) => self.stored(stored),
            Event::Told(Told { people: None, .. }) => {
                if let Some(near) = self.awareness.near() {
                    self.gossip(Some(near));
                }
            }
            Event::Told(Told {
                people: Some(people),
                ..
            }) => {
                let now = self.rooms.0.backend.host.now();
                if let Ok(Some(news)) = self.awareness.take_in(&people, now, ELSEWHERE) {
                    self.tell_all(&message(&[AWARENESS], Some(&news)));
                }
            }
            Event::News(News::Update(update) | News::Whole(update)) => {
                // The update was validated before it was stored.
                let _ = self.take_in(&update);
            }
            Event::News(News::Deleted) => {
                let document = mem::take(&mut self.document);
                self.dead.0.extend(document.state_vector().0);
                self.unsaved.clear();
                for connection in self.people.keys().copied().collect::<Vec<_>>() {
                    self.dismiss(connection, DELETED);
                }
            }
        }
    }

    /// Handles a client's message.
    fn hear(&mut self, connection: u64, said: &[u8], may_write: bool) -> Result<(), Farewell> {
        let mut reader = Reader(said);
        let kind = reader.number().map_err(|_| DAMAGED)?;
        match kind {
            SYNC => {
                let step = reader.number().map_err(|_| DAMAGED)?;
                let body = reader.buffer().map_err(|_| DAMAGED)?;
                if step == STEP_1 {
                    let known = StateVector::decode(body).map_err(|_| DAMAGED)?;
                    let update = self.document.encode(&known);
                    self.tell(connection, message(&[SYNC, STEP_2], Some(&update)));
                } else if may_write {
                    self.update(body)?;
                } else if body != [0, 0] {
                    let why = "the API key has read-only access to this document";
                    self.tell(connection, message(&[AUTH, 0], Some(why.as_bytes())));
                }
            }
            AWARENESS => {
                let now = self.rooms.0.backend.host.now();
                let said = reader.buffer().map_err(|_| DAMAGED)?;
                let news = self.awareness.take_in(said, now, connection);
                if let Some(news) = news.map_err(|_| DAMAGED)? {
                    self.tell_all(&message(&[AWARENESS], Some(&news)));
                    self.gossip(Some(news));
                }
            }
            QUERY_AWARENESS => {
                if let Some(all) = self.awareness.all() {
                    self.tell(connection, message(&[AWARENESS], Some(&all)));
                }
            }
            // Ignore other message types.
            _ => {}
        }
        Ok(())
    }

    /// Applies a client's update and queues it for storage.
    fn update(&mut self, update: &[u8]) -> Result<(), Farewell> {
        let authors = authors(update).map_err(|_| DAMAGED)?;
        if authors
            .iter()
            .any(|author| self.dead.0.contains_key(author))
        {
            return Err(DELETED);
        }
        let size = self.document.size() + update.len();
        if update.len() > MAX_UPDATE_BYTES || !authors.is_empty() && size > MAX_DOCUMENT_BYTES {
            return Err(FULL);
        }
        self.take_in(update).map_err(|_| FULL)?;
        if update != [0, 0] {
            self.unsaved.push(update.to_vec());
        }
        Ok(())
    }

    /// Applies an update and broadcasts the resulting changes.
    fn take_in(&mut self, update: &[u8]) -> Result<(), ApplyError> {
        // The update may unblock pending updates, which have not been broadcast yet.
        let before = self
            .document
            .waiting()
            .next()
            .map(|_| self.document.state_vector());
        let edits = self.document.edits();
        self.document.apply(update)?;
        if self.document.edits() != edits {
            let told = before.map(|before| self.document.encode(&before));
            let told = told.as_deref().unwrap_or(update);
            self.tell_all(&message(&[SYNC, UPDATE], Some(told)));
        }
        Ok(())
    }

    fn tell(&mut self, connection: u64, message: Bytes) {
        let Some(person) = self.people.get(&connection) else {
            return;
        };
        let bytes = message.len();
        let queued = person.queued.fetch_add(bytes, Ordering::Relaxed);
        if queued > MAX_QUEUED || person.sender.try_send(Sent::Message(message)).is_err() {
            // Drop a slow client; it will reconnect.
            self.leave(connection);
        }
    }

    fn tell_all(&mut self, message: &Bytes) {
        for connection in self.people.keys().copied().collect::<Vec<_>>() {
            self.tell(connection, message.clone());
        }
    }

    fn dismiss(&mut self, connection: u64, farewell: Farewell) {
        if let Some(person) = self.people.get(&connection) {
            // If the queue is full, the client only sees the connection close.
            let _ = person.sender.try_send(Sent::Farewell(farewell));
        }
        self.leave(connection);
    }

    fn leave(&mut self, connection: u64) {
        if self.people.remove(&connection).is_some() {
            let now = self.rooms.0.backend.host.now();
            if let Some(gone) = self.awareness.leave(now, Some(connection)) {
                self.tell_all(&message(&[AWARENESS], Some(&gone)));
                self.gossip(Some(gone));
            }
        }
    }

    /// Sends an awareness update to other nodes or, given `None`, requests their states.
    fn gossip(&self, people: Option<Vec<u8>>) {
        let told = Told {
            document: self.name.clone(),
            people,
        };
        self.rooms.0.gossip.tell(&told.write());
    }

    fn beat(&mut self) {
        let now = self.rooms.0.backend.host.now();
        let gone = self.awareness.leave(now, None);
        let gone = gone.unwrap_or_else(|| vec![0]);
        self.tell_all(&message(&[AWARENESS], Some(&gone)));
    }

    /// Stores unsaved updates, unless a save is in flight.
    fn save(&mut self) {
        if !self.saving.is_empty() || self.unsaved.is_empty() {
            return;
        }
        let mut bytes = 0;
        let fits = self.unsaved.iter().take_while(|update| {
            bytes += update.len();
            bytes <= MAX_BATCH
        });
        let count = fits.count().max(1);
        self.saving = self.unsaved.drain(..count).collect();
        let command = Command::Append {
            name: self.name.clone(),
            updates: self.saving.clone(),
        };
        let (backend, events) = (self.rooms.0.backend.clone(), self.events.clone());
        let (document, size) = (
            self.name.clone(),
            self.saving.iter().map(Vec::len).sum::<usize>(),
        );
        self.rooms
            .0
            .backend
            .host
            .spawn("document-save", async move {
                // The edits stay in the room until there is space for them.
                while admit_write(&backend.host, "documents", size as u64).await.is_err() {
                    backend.host.sleep(AGAIN).await;
                }
                let stored = loop {
                    match backend.tables.propose::<Documents>(None, &command).await {
                        Ok(proposed) => break proposed.outcome.map(drop),
                        // Storing an update is idempotent.
                        Err(error) => {
                            if !matches!(error, CallError::Request(_) | CallError::NotUpgraded) {
                                tracing::warn!(%document, %error, "document edits are not stored yet");
                            }
                            backend.host.sleep(AGAIN).await;
                        }
                    }
                };
                // The room stays open until it receives this.
                let _ = events.send(Event::Stored(stored)).await;
            });
    }

    fn stored(&mut self, stored: Result<(), DocumentsError>) {
        self.saving.clear();
        let Err(rejection) = stored else { return };
        tracing::warn!(document = %self.name, %rejection, "document edits were rejected");
        // All clients reconnect, and one that resends the rejected update then gets the specific error.
        self.is_over = true;
        for connection in self.people.keys().copied().collect::<Vec<_>>() {
            self.dismiss(connection, AGAIN_PLEASE);
        }
    }
}

/// Encodes a y-websocket message: type numbers, then an optional length-prefixed body.
fn message(kind: &[u64], body: Option<&[u8]>) -> Bytes {
    let mut out = Vec::new();
    for number in kind {
        put_number(&mut out, *number);
    }
    if let Some(body) = body {
        put_buffer(&mut out, body);
    }
    out.into()
}

/// Generates a new random author ID.
fn new_author(backend: &Backend) -> u64 {
    backend.host.rng("document").next_u64() >> 11
}
