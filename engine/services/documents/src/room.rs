//! A room: a document and the clients that edit it on this node.
//!
//! No client sees an update before it is on this node's disk. The room handles a batch of events, waits for the journal, and then
//! sends the batch's messages.

use crate::{
    DocumentsError, Rooms, SERVICE_NAME,
    access::Access,
    awareness::{Awareness, AwarenessGossip, ELSEWHERE},
    member::{Dialect, Member},
    protocol::{
        AUTH, AWARENESS, Close, HEARTBEAT, Parts, QUERY_AWARENESS, READ_ONLY, SAVE_STATUS, STEP_1,
        STEP_2, SYNC, SYNC_STATUS, message,
    },
    replica::{Rejection, Replica},
    store,
    sync_reply::{SyncReplies, broadcast},
};
use bytes::Bytes;
use holdfast_api::{Consistency, Problem, budget::Reservation};
use holdfast_crdt::{Extent, Malformed, Reader, StateVector};
use holdfast_host::{
    Execution, Host, Moment,
    race::{First, first},
};
use holdfast_planted::planted;
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::{mpsc, oneshot};

/// The delay before retrying a read of the tables.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Yjs clients disconnect after 30 s without a message.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// y-sweet's client disconnects after 3 s without a message, if it waits for an acknowledgement.
const WAITING_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a room or a read waits for the disk.
pub(crate) const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BATCH: usize = 256;
/// The memory for reading and decoding a document, per stored byte.
const LOAD_FACTOR: u64 = 3;
/// The time for which a room waits to learn whether a deleted document has been imported again.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) enum Event {
    /// A client connected. The sender is dropped if the room closes first.
    Join(u64, Member, oneshot::Sender<()>),
    Message(u64, Bytes),
    /// A client has presented a new token.
    Renew(u64, Access),
    Leave(u64),
    /// The tables have a new update, with this number.
    Stored(i64, Vec<u8>),
    /// The tables or the journal have changes that the room must read.
    Stale,
    /// An awareness update from another node or, if `None`, its request for ours.
    Awareness(Option<Vec<u8>>),
}

/// The recipients of a message.
#[derive(Clone, Copy)]
enum Recipients {
    One(u64),
    All,
}

/// The state of the document before an update.
struct PriorState {
    edits: (u64, u64),
    retries: u64,
    /// Its units, if updates are waiting that this one may unblock.
    known: Option<StateVector>,
}

impl From<Malformed> for Close {
    fn from(_: Malformed) -> Close {
        Close::MALFORMED
    }
}

impl From<Rejection> for Close {
    fn from(rejection: Rejection) -> Close {
        match rejection {
            Rejection::Invalid(DocumentsError::Deleted) => Close::DELETED,
            Rejection::Invalid(DocumentsError::TooLarge) => Close::TOO_LARGE,
            Rejection::Invalid(_) => Close::MALFORMED,
            Rejection::Unavailable(_) => Close::OVERLOADED,
        }
    }
}

pub(crate) struct Room {
    rooms: Rooms,
    host: Host,
    replica: Replica,
    members: BTreeMap<u64, Member>,
    awareness: Awareness,
    /// The messages of the current batch.
    outbox: Vec<(Recipients, Parts)>,
    replies: SyncReplies,
    /// The reason for which the room closes after the current batch.
    closing: Option<Close>,
    /// The document's size, as last reported to `rooms`.
    reported_size: usize,
}

impl Drop for Room {
    fn drop(&mut self) {
        self.rooms.resize(self.reported_size, 0);
    }
}

impl Room {
    pub fn new(rooms: Rooms, name: &str) -> Room {
        Room {
            host: rooms.backend().host.clone(),
            rooms,
            replica: Replica::new(name),
            members: BTreeMap::new(),
            awareness: Awareness::default(),
            outbox: Vec::new(),
            replies: SyncReplies::default(),
            closing: None,
            reported_size: 0,
        }
    }

    pub async fn run(mut self, mut events: mpsc::Receiver<Event>) {
        match self.load().await {
            Ok(true) => {}
            Ok(false) => return reject_clients(events).await,
            // Joining clients retry.
            Err(_) => return self.host.sleep(RETRY_DELAY).await,
        }
        self.gossip(None);

        let mut progress = self.rooms.journal().progress();
        let mut beat_at = self.host.now();
        let mut batch = Vec::new();
        loop {
            let is_waiting = self.members.values().any(Member::is_waiting);
            let interval = if is_waiting {
                WAITING_HEARTBEAT_INTERVAL
            } else {
                HEARTBEAT_INTERVAL
            };
            let advanced = async {
                if !is_waiting || progress.changed().await.is_err() {
                    std::future::pending().await
                }
            };
            let timeout = interval.saturating_sub(self.host.now().since(beat_at));
            let woken = first(
                self.host.sleep(timeout),
                first(events.recv_many(&mut batch, MAX_BATCH), advanced),
            );
            if let First::One(()) = woken.await {
                beat_at = self.beat();
            }

            for event in batch.drain(..) {
                if self.closing.is_none() {
                    self.handle(event).await;
                }
            }
            let size = self.replica.document.size();
            self.rooms
                .resize(std::mem::replace(&mut self.reported_size, size), size);
            self.flush().await;
            if let Some(close) = self.closing {
                return self.members.values().for_each(|member| member.close(close));
            }
            let mut reached = *progress.borrow_and_update();
            if planted!("saved-before-commit") {
                reached.committed = reached.stored;
            }
            self.members
                .values_mut()
                .for_each(|member| member.acknowledge(reached));
            if self.members.is_empty() && events.is_empty() {
                return;
            }
        }
    }

    /// Loads the document. Returns false if the node has no memory for it.
    async fn load(&mut self) -> Result<bool, Problem> {
        let rooms = self.rooms.clone();
        let name = self.replica.name.clone();
        let backend = rooms.backend();
        let size = backend.read_tables_as(Execution::Inline, Consistency::Stale, move |reader| {
            store::size(reader, &name)
        });
        let size = size.await?;
        let memory = Reservation::new(&self.host, SERVICE_NAME);
        if !self.try_resize(size)
            || memory
                .grow(&self.host, size as u64 * LOAD_FACTOR)
                .await
                .is_err()
        {
            return Ok(false);
        }
        let loaded = self.replica.catch_up(backend, Some(rooms.journal()));
        loaded.await.map(|()| true)
    }

    fn try_resize(&mut self, size: usize) -> bool {
        let fits = self.rooms.try_resize(self.reported_size, size);
        if fits {
            self.reported_size = size;
        }
        fits
    }

    fn send(&mut self, to: Recipients, message: Bytes) {
        self.outbox.push((to, message.into()));
    }

    /// Requests the edits that a client has and the room lacks.
    fn request_sync(&mut self, id: u64) {
        let known = self.replica.document.state_vector().encode();
        self.send(Recipients::One(id), message(&[SYNC, STEP_1], &known));
    }

    /// Returns the journal position that covers all updates in the room.
    fn position(&self) -> u64 {
        self.rooms
            .journal()
            .last_pending(&self.replica.name)
            .map_or(0, |ticket| ticket.position)
    }

    /// Sends the batch's messages once its updates are durable.
    async fn flush(&mut self) {
        if self.replica.has_diverged {
            self.closing.get_or_insert(Close::REOPENING);
        }
        if self.outbox.is_empty() || self.closing.is_some() {
            return;
        }
        let stored = self.rooms.journal().stored(self.position());
        if !planted!("shown-before-stored")
            && self.host.timeout(SYNC_TIMEOUT, stored).await.is_err()
        {
            self.closing = Some(Close::OVERLOADED);
            return;
        }

        for (to, message) in self.outbox.drain(..) {
            match to {
                Recipients::One(id) => self
                    .members
                    .get(&id)
                    .into_iter()
                    .for_each(|member| member.send(message.clone())),
                Recipients::All => self
                    .members
                    .values()
                    .for_each(|member| member.send(message.clone())),
            }
        }
    }

    async fn handle(&mut self, event: Event) {
        match event {
            Event::Join(id, member, joined) => {
                if joined.send(()).is_ok() {
                    self.members.insert(id, member);
                    self.request_sync(id);
                    self.send_awareness(Recipients::One(id), self.awareness.all());
                }
            }
            Event::Message(id, bytes) => {
                if self.members.contains_key(&id)
                    && let Err(close) = self.handle_message(id, &bytes).await
                {
                    self.members[&id].close(close);
                    self.leave(id);
                }
                if self.replica.has_diverged {
                    self.closing = Some(Close::REOPENING);
                }
            }
            Event::Renew(id, access) => {
                let Some(member) = self.members.get_mut(&id) else {
                    return;
                };
                member.access = access;
                if member.access.may_write && std::mem::take(&mut member.has_rejected_edits) {
                    self.request_sync(id);
                }
            }
            Event::Leave(id) => self.leave(id),
            Event::Stored(number, update) if number > self.replica.number => {
                self.replica.number = number;
                self.replica.is_stored = true;
                self.apply(&update);
            }
            Event::Stored(..) => {}
            Event::Stale => self.refresh().await,
            Event::Awareness(None) => {
                if let Some(near) = self.awareness.near() {
                    self.gossip(Some(near));
                }
            }
            Event::Awareness(Some(states)) => {
                let changes = self.awareness.take_in(&states, self.host.now(), ELSEWHERE);
                self.send_awareness(Recipients::All, changes.unwrap_or(None));
            }
        }
    }

    async fn refresh(&mut self) {
        let was_stored = self.replica.is_stored;
        match self
            .replica
            .fetch(self.rooms.backend(), Some(self.rooms.journal()))
            .await
        {
            Ok(fetched) if !fetched.was_deleted => {
                fetched.updates.iter().for_each(|update| self.apply(update))
            }
            Ok(_) if was_stored => self.closing = Some(Close::DELETED),
            // The deleted document may not be the one that this room's clients have started.
            _ => self.closing = Some(Close::REOPENING),
        }
    }

    async fn handle_message(&mut self, id: u64, bytes: &[u8]) -> Result<(), Close> {
        let mut reader = Reader(bytes);
        match reader.number()? {
            SYNC => match (reader.number()?, reader.buffer()?) {
                (STEP_1, known) => self.handle_sync(id, StateVector::decode(known)?).await?,
                (step, update) => {
                    self.handle_update(id, update).await?;
                    let position = self.position();
                    let document = &self.replica.document;
                    let member = self.members.get_mut(&id).expect("the sender is a member");
                    member.end_sync_if(position, |known| {
                        let local = (step != STEP_2).then(|| document.state_vector());
                        local.is_none_or(|local| {
                            known
                                .0
                                .iter()
                                .all(|(client, clock)| local.get(*client) >= *clock)
                        })
                    });
                }
            },
            AWARENESS => {
                if let Some(changes) =
                    self.awareness
                        .take_in(reader.buffer()?, self.host.now(), id)?
                {
                    self.send_awareness(Recipients::All, Some(changes.clone()));
                    if !planted!("awareness-not-forwarded") {
                        self.gossip(Some(changes));
                    }
                }
            }
            QUERY_AWARENESS => self.send_awareness(Recipients::One(id), self.awareness.all()),
            SAVE_STATUS if self.members[&id].has_rejected_edits => {
                self.send(Recipients::One(id), HEARTBEAT);
            }
            SAVE_STATUS => {
                let position = self.position();
                let echo = message(&[SAVE_STATUS], reader.buffer()?);
                self.member(id).await_storage(position, echo)?;
            }
            // Ignore other message types.
            _ => {}
        }
        Ok(())
    }

    fn member(&mut self, id: u64) -> &mut Member {
        self.members.get_mut(&id).expect("the sender is a member")
    }

    /// Rejects a client whose copy has these units if it belongs to a deleted generation.
    async fn check_generation(&mut self, units: &StateVector) -> Result<(), Close> {
        if !self.replica.is_deleted_copy(units) {
            return Ok(());
        }
        // The rejection is final, and another node may just have acknowledged an import. An empty room delays nobody.
        if !self.replica.exists() && self.rooms.journal().has_leader() {
            let current = (self.rooms.backend()).read_tables(Consistency::Linearizable, |_| Ok(()));
            if let Ok(Ok(())) = self.host.timeout(IMPORT_TIMEOUT, current).await {
                self.refresh().await;
            }
        }
        if self.closing.is_none() && self.replica.is_deleted_copy(units) {
            return Err(Close::DELETED);
        }
        self.closing.map_or(Ok(()), Err)
    }

    /// Responds to a client's first sync step.
    async fn handle_sync(&mut self, id: u64, known: StateVector) -> Result<(), Close> {
        if !planted!("copy-not-checked") {
            self.check_generation(&known).await?;
        }
        let messages = (self.replies).messages(&self.host, &self.replica.document, &known)?;
        self.outbox.extend(
            messages
                .into_iter()
                .map(|message| (Recipients::One(id), message)),
        );

        // Hocuspocus' `forceSync` counts the document as unsaved until it has responded to a request of ours.
        let member = &self.members[&id];
        if member.dialect == Dialect::Hocuspocus && member.has_requested_sync {
            self.request_sync(id);
        }
        self.member(id).begin_sync(known);
        Ok(())
    }

    /// Applies a client's update and appends it to the journal.
    async fn handle_update(&mut self, id: u64, update: &[u8]) -> Result<(), Close> {
        let extent = Extent::of(update)?;
        self.check_generation(&extent.units).await?;

        let member = &self.members[&id];
        let dialect = member.dialect;
        if !member.access.may_write && !self.replica.document.contains(update)? {
            let denial = match dialect {
                Dialect::Basic => message(
                    &[AUTH, READ_ONLY],
                    b"the token or API key has read-only access to this document",
                ),
                Dialect::Hocuspocus => Bytes::from_static(&[SYNC_STATUS as u8, 0]),
            };
            self.send(Recipients::One(id), denial);
            self.member(id).has_rejected_edits = true;
            return Ok(());
        }

        if self.replica.check(&self.rooms, update, &extent)? {
            if extent.inserts && !self.try_resize(self.replica.document.size() + update.len()) {
                return Err(Close::OVERLOADED);
            }
            let before = self.before_apply();
            let user = &self.members[&id].access.user;
            self.replica
                .accept(self.rooms.journal(), update, user.as_deref())?;
            self.after_apply(before, update);
        }
        if dialect == Dialect::Hocuspocus {
            let position = self.position();
            self.member(id)
                .await_storage(position, Bytes::from_static(&[SYNC_STATUS as u8, 1]))?;
        }
        Ok(())
    }

    /// Applies an update from the tables or the journal.
    fn apply(&mut self, update: &[u8]) {
        let before = self.before_apply();
        // It fails only if too many updates wait for dependencies. The next room gets it again.
        let _ = self.replica.document.apply(update);
        self.after_apply(before, update);
    }

    fn before_apply(&self) -> PriorState {
        let document = &self.replica.document;
        PriorState {
            edits: document.edits(),
            retries: document.retries(),
            known: document.waiting().next().map(|_| document.state_vector()),
        }
    }

    /// Broadcasts what an update changed. Its sender gets it too, as from other Yjs servers.
    fn after_apply(&mut self, before: PriorState, update: &[u8]) {
        let document = &self.replica.document;
        if document.edits() == before.edits {
            return;
        }
        // This encoding has all deletions of the document, so it is used only if waiting updates took effect too.
        let known = before
            .known
            .filter(|_| document.retries() != before.retries);
        let unblocked = known.map(|known| document.encode(&known));
        let message = broadcast(&self.host, unblocked.as_deref().unwrap_or(update));
        self.send(Recipients::All, message);
    }

    fn send_awareness(&mut self, to: Recipients, states: Option<Vec<u8>>) {
        if let Some(states) = states {
            self.send(to, message(&[AWARENESS], &states));
        }
    }

    fn leave(&mut self, id: u64) {
        if self.members.remove(&id).is_some()
            && let Some(gone) = self.awareness.leave(self.host.now(), Some(id))
        {
            self.send_awareness(Recipients::All, Some(gone.clone()));
            self.gossip(Some(gone));
        }
    }

    /// Sends an awareness update to other nodes or, given `None`, requests their states.
    fn gossip(&self, states: Option<Vec<u8>>) {
        let message = AwarenessGossip {
            document: self.replica.name.clone(),
            states,
        };
        if planted!("awareness-journaled") {
            let _ = (self.rooms.journal()).append(&message.document, message.write());
        }
        self.rooms.gossip().broadcast(&message.write());
    }

    /// Expires silent clients, and keeps the connections alive. Returns the time.
    fn beat(&mut self) -> Moment {
        let now = self.host.now();
        let gone = if planted!("silent-clients-remain") {
            None
        } else {
            self.awareness.leave(now, None)
        };
        let message = gone.map_or(HEARTBEAT, |gone| message(&[AWARENESS], &gone));
        self.send(Recipients::All, message);
        now
    }
}

/// Disconnects the clients that wait for a room which cannot open.
async fn reject_clients(mut events: mpsc::Receiver<Event>) {
    events.close();
    while let Some(event) = events.recv().await {
        if let Event::Join(_, member, joined) = event
            && joined.send(()).is_ok()
        {
            member.close(Close::OVERLOADED);
        }
    }
}
