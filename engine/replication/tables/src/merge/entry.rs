//! A write, and the fragments in which it is sent.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The memory and wire size of an entry, besides its key and payload.
const OVERHEAD_BYTES: usize = 128;

/// One write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The random id of the process that accepted the write. It is never zero, and never reused after a restart.
    pub actor: u64,
    /// The write's number among those of its actor, starting at 1.
    pub sequence: u64,
    /// The name of the object that it changes.
    pub key: String,
    /// The service's encoding of the write.
    pub payload: Bytes,
}

impl Entry {
    /// Creates an entry.
    pub fn new(actor: u64, sequence: u64, key: String, payload: Bytes) -> Entry {
        Entry {
            actor,
            sequence,
            key,
            payload,
        }
    }

    /// Returns the entry's approximate size, in memory and on the wire.
    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.key.len() + self.payload.len()
    }

    /// Returns the part of the payload that begins at `start`, with at most `max_bytes`.
    pub fn fragment(&self, start: usize, max_bytes: usize) -> Fragment {
        let total = self.payload.len();
        let payload = self
            .payload
            .slice(start.min(total)..total.min(start.saturating_add(max_bytes)));
        Fragment {
            part: Entry {
                payload,
                ..self.clone()
            },
            start,
            total,
        }
    }
}

/// A part of an entry, in a command or a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Fragment {
    /// The entry, with only this part of its payload.
    pub part: Entry,
    /// The offset of the part in the payload.
    pub start: usize,
    /// The length of the whole payload.
    pub total: usize,
}

impl Fragment {
    /// Returns whether the part ends the payload.
    pub fn is_last(&self) -> bool {
        self.start + self.part.payload.len() == self.total
    }
}
