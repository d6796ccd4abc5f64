//! Key versions as returned by lookups, with values either in memory or in a file.

use super::{Change, Stored, VERSION_BYTES};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The attributes of a put, without the value itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Facts {
    pub create_revision: u64,
    pub version: u64,
    pub lease: i64,
    pub value_bytes: usize,
}

impl Stored {
    pub(super) fn facts(&self) -> Facts {
        Facts {
            create_revision: self.create_revision,
            version: self.version,
            lease: self.lease,
            value_bytes: self.value.len(),
        }
    }
}

/// One change of a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version<'a> {
    pub modified: u64,
    /// `None` for a deletion.
    pub facts: Option<Facts>,
    /// `None` if the value is in a file.
    pub value: Option<&'a Bytes>,
}

impl<'a> Version<'a> {
    pub fn in_memory(modified: u64, stored: Option<&'a Stored>) -> Self {
        Version {
            modified,
            facts: stored.map(Stored::facts),
            value: stored.map(|stored| &stored.value),
        }
    }

    /// Combines the version with its key. Returns `None` for a deletion.
    pub fn of(self, key: Cow<'a, Bytes>) -> Option<Pair<'a>> {
        Some(Pair {
            key,
            modified: self.modified,
            facts: self.facts?,
            value: self.value,
        })
    }
}

/// A key that exists at some revision. [`Kv::value_of`](super::Kv::value_of) reads its value.
#[derive(Clone, Debug)]
pub(super) struct Pair<'a> {
    pub key: Cow<'a, Bytes>,
    pub modified: u64,
    pub facts: Facts,
    pub value: Option<&'a Bytes>,
}

impl Pair<'_> {
    /// Returns the size of the key and value.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.facts.value_bytes
    }
}

/// The put that a change superseded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Replaced {
    pub revision: u64,
    pub value_bytes: usize,
}

/// The part of a change that compaction needs to account for discarded versions without key lookups.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Mark {
    pub key_bytes: usize,
    pub is_deletion: bool,
    pub replaced: Option<Replaced>,
}

/// Returns the charged size of a version whose key and value total `bytes`.
pub(super) fn weight(bytes: usize) -> u64 {
    bytes as u64 + VERSION_BYTES
}

impl Change {
    pub(super) fn mark(&self) -> Mark {
        Mark {
            key_bytes: self.key.len(),
            is_deletion: self.stored.is_none(),
            replaced: self.replaced,
        }
    }

    /// Returns the size of the key and value.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.stored.as_ref().map_or(0, |stored| stored.value.len())
    }
}
