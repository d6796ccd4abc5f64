//! The queued responses of one watch stream. Each event is encoded once, and all streams share its bytes.

use bytes::{BufMut, Bytes, BytesMut};
use holdfast_etcd::{Message, messages::*};
use holdfast_http::grpc::put_prefix;

/// A watcher's responses are coalesced up to this size.
const JOINED_BYTES: usize = 64 << 10;
/// Events of at least this size are sent without copying.
const SHARED_BYTES: usize = 4 << 10;
/// The bytes charged per response in addition to its events.
const RESPONSE_BYTES: usize = 64;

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
struct QueuedResponse {
    head: WatchResponse,
    revision: u64,
    events: Vec<Bytes>,
    bytes: usize,
}

/// The queued responses of one watch stream.
#[derive(Debug, Default)]
pub struct Outbox {
    responses: Vec<QueuedResponse>,
    bytes: usize,
}

impl Outbox {
    /// Returns the total size of the queued responses.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Queues a response without events.
    pub fn push_response(&mut self, head: WatchResponse, revision: u64) {
        self.bytes += RESPONSE_BYTES;
        self.responses.push(QueuedResponse {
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
        let joins = self.responses.last().is_some_and(|last| {
            last.head.watch_id == watch_id && (1..JOINED_BYTES).contains(&last.bytes)
        });
        if !joins {
            self.push_response(head(), revision);
        }
        for event in events {
            let last = self.responses.last_mut().expect("one was added");
            last.revision = revision;
            if last.bytes > 0 && last.bytes + event.len() >= fragment {
                last.head.fragment = true;
                self.push_response(head(), revision);
            }
            let last = self.responses.last_mut().expect("one was added");
            last.bytes += event.len();
            self.bytes += event.len();
            last.events.push(event);
        }
    }

    /// Closes the last response, so that later events are not coalesced into it.
    pub fn seal(&mut self) {
        if let Some(last) = self.responses.last_mut() {
            last.bytes = 0;
        }
    }

    /// Encodes all responses as chunks of a gRPC stream.
    pub fn into_chunks(self, mut header: ResponseHeader) -> Vec<Bytes> {
        let mut chunks = Vec::new();
        let mut chunk = BytesMut::with_capacity(self.bytes.min(JOINED_BYTES));
        for mut response in self.responses {
            header.revision = response.revision as i64;
            response.head.header = Some(header.clone());
            let events: usize = response.events.iter().map(Bytes::len).sum();
            put_prefix(response.head.encoded_len() + events, &mut chunk);
            response.head.encode_raw(&mut chunk);
            for event in response.events {
                if event.len() < SHARED_BYTES {
                    chunk.put(event);
                } else {
                    chunks.extend([chunk.split().freeze(), event]);
                }
            }
        }
        chunks.push(chunk.freeze());
        chunks.retain(|chunk| !chunk.is_empty());
        chunks
    }
}
