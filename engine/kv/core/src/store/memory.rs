//! The memtable: all changes of a small store, or the latest changes of a large one.

use super::{Change, Stored, version::Version};
use bytes::Bytes;
use imbl::{OrdMap, Vector};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// The index of one key's versions.
#[derive(Clone, Debug)]
pub(super) struct Index {
    /// The revision of the last change.
    pub modified: u64,
    /// The value that the last change stored; `None` for a deletion.
    pub stored: Option<Stored>,
    /// The revisions of earlier changes in this memtable, in ascending order.
    past: Vector<u64>,
}

impl Index {
    pub fn new(modified: u64, stored: Option<Stored>) -> Index {
        Index {
            modified,
            stored,
            past: Vector::new(),
        }
    }

    pub fn latest(&self) -> Version<'_> {
        Version::in_memory(self.modified, self.stored.as_ref())
    }

    pub fn push(&mut self, modified: u64, stored: Option<Stored>) {
        self.past.push_back(self.modified);
        self.modified = modified;
        self.stored = stored;
    }
}

/// Changes indexed by key and by revision. Clones use structural sharing.
#[derive(Clone, Debug, Default)]
pub(super) struct Memory {
    pub keys: OrdMap<Bytes, Index>,
    pub changes: OrdMap<u64, Arc<[Change]>>,
}

impl Memory {
    /// Returns the key's latest change in this memtable at or before `revision`.
    pub fn find(&self, key: &[u8], revision: u64) -> Option<Version<'_>> {
        self.version_at(key, self.keys.get(key)?, revision)
    }

    /// Like `find`, given the key's index.
    pub fn version_at<'a>(
        &'a self,
        key: &[u8],
        index: &'a Index,
        revision: u64,
    ) -> Option<Version<'a>> {
        if index.modified <= revision {
            return Some(index.latest());
        }
        let newer = match index.past.binary_search(&revision) {
            Ok(exact) => exact + 1,
            Err(position) => position,
        };
        let at = *index.past.get(newer.checked_sub(1)?)?;
        let changes = self.changes.get(&at).expect("an indexed version is kept");
        let change = changes.iter().find(|change| change.key == key);
        let stored = &change.expect("an indexed version is kept").stored;
        Some(Version::in_memory(at, stored.as_ref()))
    }

    /// Drops the versions superseded after `deletions.start` and up to `revision`, and the tombstones in `deletions`.
    /// Valid only if this memtable holds all of the store's changes.
    pub fn forget(&mut self, revision: u64, deletions: Range<u64>) {
        let mut gone: Vec<(u64, Bytes)> = Vec::new();
        for (at, changes) in self.changes.range(deletions.start..=revision) {
            for change in changes.iter() {
                let replaced = change.replaced.filter(|_| *at > deletions.start);
                let deleted =
                    Some(*at).filter(|at| change.stored.is_none() && deletions.contains(at));
                for old in replaced.map(|old| old.revision).into_iter().chain(deleted) {
                    let index = self.keys.get_mut(&change.key);
                    let index = index.expect("a kept change has an index");
                    let oldest = index.past.front().copied().unwrap_or(index.modified);
                    assert_eq!(
                        oldest, old,
                        "the changes and the index must refer to the same versions"
                    );
                    if index.past.pop_front().is_none() {
                        self.keys.remove(&change.key);
                    }
                    gone.push((old, change.key.clone()));
                }
            }
        }
        // Most revisions have a single change. The others are rebuilt once each.
        let mut in_part: BTreeMap<u64, BTreeSet<Bytes>> = BTreeMap::new();
        for (at, key) in gone {
            match self.changes.remove(&at) {
                Some(changes) if changes.len() > 1 => {
                    self.changes.insert(at, changes);
                    in_part.entry(at).or_default().insert(key);
                }
                _ => {}
            }
        }
        for (at, keys) in in_part {
            let changes = self.changes.remove(&at).expect("it was put back");
            let retained = changes.iter().filter(|change| !keys.contains(&change.key));
            let retained: Arc<[Change]> = retained.cloned().collect();
            if !retained.is_empty() {
                self.changes.insert(at, retained);
            }
        }
    }
}
