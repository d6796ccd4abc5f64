//! A client in a room: its outgoing queue, and the acknowledgements that it waits for.

use crate::{
    access::Access,
    protocol::{Close, Parts},
};
use bytes::Bytes;
use holdfast_crdt::StateVector;
use holdfast_journal::Progress;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::mpsc;

/// The maximum size of a socket's queue. A client that exceeds it is disconnected, and catches up when it reconnects.
const MAX_QUEUED_BYTES: usize = 48 << 20;
/// The size that a queued message counts for, besides its bytes. It limits their number.
const MESSAGE_OVERHEAD: usize = 8 << 10;
const MAX_ACKNOWLEDGEMENTS: usize = 1 << 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// `y-websocket` and y-sweet.
    Basic,
    Hocuspocus,
}

/// The nodes that must have stored an edit before it is reported as saved.
#[derive(Clone, Copy)]
pub(crate) enum Durability {
    ThisNode,
    Majority,
}

pub(crate) enum Outgoing {
    Message(Parts),
    /// The room has dropped the member with this id.
    Close(u64, Close),
}

/// The sending side of a socket's queue, which all its members share.
#[derive(Clone)]
pub(crate) struct Queue {
    sender: mpsc::UnboundedSender<Outgoing>,
    bytes: Arc<AtomicUsize>,
}

impl Queue {
    pub fn new() -> (Queue, mpsc::UnboundedReceiver<Outgoing>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (
            Queue {
                sender,
                bytes: Arc::default(),
            },
            receiver,
        )
    }

    /// Queues a message. Once one does not fit, no later one is queued.
    pub fn push(&self, message: Parts) {
        if self.has_overflowed() {
            return;
        }
        self.bytes
            .fetch_add(queued_bytes(&message), Ordering::Relaxed);
        // A socket that has closed leaves its rooms.
        let _ = self.sender.send(Outgoing::Message(message));
    }

    /// Accounts for a message that has left the queue. Returns false if messages may have been dropped.
    pub fn pop(&self, message: &Parts) -> bool {
        let release = |bytes| (bytes <= MAX_QUEUED_BYTES).then(|| bytes - queued_bytes(message));
        self.bytes
            .try_update(Ordering::Relaxed, Ordering::Relaxed, release)
            .is_ok()
    }

    fn has_overflowed(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > MAX_QUEUED_BYTES
    }
}

fn queued_bytes(message: &Parts) -> usize {
    message.head.len() + message.body.len() + MESSAGE_OVERHEAD
}

pub(crate) struct Member {
    id: u64,
    queue: Queue,
    /// The bytes before each message.
    prefix: Bytes,
    pub dialect: Dialect,
    pub access: Access,
    durability: Durability,
    /// Whether the client has edits that it was not allowed to make. It is then never notified that all is saved.
    pub has_rejected_edits: bool,
    /// The client's state vector, from its first sync step until it has sent the edits that it made offline.
    unsent: Option<StateVector>,
    has_synced: bool,
    /// Whether the client has sent its first sync step.
    pub has_requested_sync: bool,
    /// Messages to send once the journal has reached their positions.
    acknowledgements: VecDeque<(u64, Bytes)>,
}

impl Member {
    pub fn new(
        id: u64,
        queue: Queue,
        prefix: Bytes,
        access: Access,
        durability: Durability,
    ) -> Member {
        Member {
            id,
            queue,
            dialect: if prefix.is_empty() {
                Dialect::Basic
            } else {
                Dialect::Hocuspocus
            },
            prefix,
            access,
            durability,
            has_rejected_edits: false,
            unsent: None,
            has_synced: false,
            has_requested_sync: false,
            acknowledgements: VecDeque::new(),
        }
    }

    pub fn send(&self, mut message: Parts) {
        message.head = if message.head.is_empty() {
            self.prefix.clone()
        } else {
            [&self.prefix[..], &message.head].concat().into()
        };
        self.queue.push(message);
    }

    pub fn close(&self, close: Close) {
        // A socket that has closed needs no close frame.
        let _ = self.queue.sender.send(Outgoing::Close(self.id, close));
    }

    /// Holds back acknowledgements until [`end_sync_if`](Member::end_sync_if). y-sweet's client asks whether its edits are saved
    /// before it has sent those that it made offline. Hocuspocus' client counts that upload itself.
    pub fn begin_sync(&mut self, known: StateVector) {
        self.has_requested_sync = true;
        if self.dialect == Dialect::Basic && !self.has_synced {
            self.unsent = Some(known);
        }
    }

    /// Ends the initial sync if the room has all that the client announced. `position` covers it.
    pub fn end_sync_if(&mut self, position: u64, is_complete: impl FnOnce(&StateVector) -> bool) {
        if self.unsent.as_ref().is_none_or(is_complete) {
            self.has_synced = true;
            if self.unsent.take().is_some() {
                self.acknowledgements
                    .iter_mut()
                    .for_each(|(awaited, _)| *awaited = position);
            }
        }
        if self.has_rejected_edits && self.dialect == Dialect::Basic {
            self.acknowledgements.clear();
        }
    }

    /// Sends `message` once the journal's entries up to `position` are as durable as the client wants.
    pub fn await_storage(&mut self, position: u64, message: Bytes) -> Result<(), Close> {
        if self.acknowledgements.len() == MAX_ACKNOWLEDGEMENTS || message.len() > 64 {
            return Err(Close::OVERLOADED);
        }
        self.acknowledgements.push_back((position, message));
        Ok(())
    }

    pub fn is_waiting(&self) -> bool {
        !self.acknowledgements.is_empty()
    }

    pub fn acknowledge(&mut self, progress: Progress) {
        let reached = match self.durability {
            Durability::ThisNode => progress.stored,
            Durability::Majority => progress.committed,
        };
        while self.unsent.is_none()
            && let Some((_, message)) = self
                .acknowledgements
                .pop_front_if(|(position, _)| *position <= reached)
        {
            self.send(message.into());
        }
    }
}
