//! The queued responses of one watch stream. Each event is encoded once, and all streams share its bytes.

use bytes::{BufMut, Bytes, BytesMut};
use holdfast_etcd::{Message, messages::*};
use holdfast_http::grpc::put_prefix;

/// A watcher's responses are coalesced up to this size.
const JOINED_BYTES: usize = 64 << 10;
/// Events of at least this size are sent without copying.
const SHARED_BYTES: usize = 4 << 10;
/// The bytes charged per response in addition to its events.
const ANSWER_BYTES: usize = 64;

/// Encodes an event as one element of a `WatchResponse`.
pub fn encoded(event: Event) -> Bytes {
    let holder = WatchResponse {
        events: vec![event],
        ..WatchResponse::default()
    };
    holder.encode_to_vec().into()
}

/// A response, with its encoded events stored separately.
#[derive(Debug)]
struct Answer {
    head: WatchResponse,
    revision: u64,
    events: Vec<Bytes>,
    bytes: usize,
}

#[derive(Debug, Default)]
pub struct Outbox {
    answers: Vec<Answer>,
    bytes: usize,
}

impl Outbox {
    /// Returns the total size of the queued responses.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Queues a response without events.
    pub fn tell(&mut self, head: WatchResponse, revision: u64) {
        self.bytes += ANSWER_BYTES;
        self.answers.push(Answer {
            head,
            revision,
            events: Vec::new(),
            bytes: 0,
        });
    }

    /// Queues a watcher's events for one revision. They stay in one response unless they are split into fragments of
    /// about `fragment` bytes.
    pub fn add(
        &mut self,
        (watch_id, revision): (i64, u64),
        events: impl Iterator<Item = Bytes>,
        fragment: usize,
    ) {
        let head = || WatchResponse {
            watch_id,
            ..WatchResponse::default()
        };
        let joins = self.answers.last().is_some_and(|last| {
            last.head.watch_id == watch_id && (1..JOINED_BYTES).contains(&last.bytes)
        });
        if !joins {
            self.tell(head(), revision);
        }
        for event in events {
            let last = self.answers.last_mut().expect("one was added");
            last.revision = revision;
            if last.bytes > 0 && last.bytes + event.len() >= fragment {
                last.head.fragment = true;
                self.tell(head(), revision);
            }
            let last = self.answers.last_mut().expect("one was added");
            last.bytes += event.len();
            self.bytes += event.len();
            last.events.push(event);
        }
    }

    /// Closes the last response, so that later events are not coalesced into it.
    pub fn seal(&mut self) {
        if let Some(last) = self.answers.last_mut() {
            last.bytes = 0;
        }
    }

    /// Encodes all responses as chunks of a gRPC stream.
    pub fn into_pieces(self, mut header: ResponseHeader) -> Vec<Bytes> {
        let mut pieces = Vec::new();
        let mut piece = BytesMut::with_capacity(self.bytes.min(JOINED_BYTES));
        for mut answer in self.answers {
            header.revision = answer.revision as i64;
            answer.head.header = Some(header.clone());
            let events: usize = answer.events.iter().map(Bytes::len).sum();
            put_prefix(answer.head.encoded_len() + events, &mut piece);
            answer.head.encode_raw(&mut piece);
            for event in answer.events {
                if event.len() < SHARED_BYTES {
                    piece.put(event);
                } else {
                    pieces.extend([piece.split().freeze(), event]);
                }
            }
        }
        pieces.push(piece.freeze());
        pieces.retain(|piece| !piece.is_empty());
        pieces
    }
}
