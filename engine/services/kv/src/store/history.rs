//! Counts the size of the store, and compacts its history.

use super::{Change, Kv, Stored};
use crate::{EtcdMutant, KvError, Mutant};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The overhead in bytes that each version counts beside its key and value.
pub const VERSION_BYTES: u64 = 256;

/// The size of a store. Each version counts its key, its value and [`VERSION_BYTES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The weight of the keys as they are now.
    pub bytes: u64,
    /// The number of earlier versions and deletions that are kept.
    pub old_versions: u64,
    /// Their weight.
    pub old_bytes: u64,
}

fn weight(key: &Bytes, stored: Option<&Stored>) -> u64 {
    let value = stored.map_or(0, |stored| stored.value.len());
    (key.len() + value) as u64 + VERSION_BYTES
}

impl Kv {
    /// Returns the size of the keys and of their history.
    pub fn size(&self) -> Size {
        Size {
            bytes: self.live_bytes,
            old_versions: self.versions - self.live,
            old_bytes: self.version_bytes - self.live_bytes,
        }
    }

    /// Raises the revision by `revisions` and forgets all history. Whoever goes on from an earlier revision is told that it
    /// is compacted.
    pub fn skip(&mut self, revisions: u64) {
        if revisions > 0 {
            self.revision += revisions;
            self.compact(self.revision).expect("it is a new revision");
        }
    }

    /// The first revision whose compaction forgets at least `versions` old versions and everything before `least`. Stops short
    /// after about `changes` changes, which a compaction has to look at.
    pub(crate) fn revision_freeing(&self, versions: u64, least: u64, changes: usize) -> u64 {
        let (mut freed, mut seen) = (0, 0);
        for (at, all) in self.changes_from(self.compact_revision) {
            if at > self.compact_revision {
                let replaces =
                    |change: &&Change| change.stored.as_ref().is_none_or(|s| s.version > 1);
                freed += all.iter().filter(replaces).count() as u64;
                if freed >= versions && at >= least || seen >= changes {
                    return at;
                }
            }
            // A deletion stays until its own revision is gone.
            freed += all.iter().filter(|change| change.stored.is_none()).count() as u64;
            seen += all.len();
        }
        self.revision
    }

    /// Counts a change that takes the place of `old`, and moves the key to its new lease.
    pub(super) fn count(&mut self, change: &Change, old: Option<&Stored>) {
        let [from, to] = [old, change.stored.as_ref()].map(|one| one.map_or(0, |one| one.lease));
        self.annex.leases.move_key(&change.key, from, to);
        let bytes = weight(&change.key, change.stored.as_ref());
        self.versions += 1;
        self.version_bytes += bytes;
        if change.stored.is_some() {
            self.live += 1;
            self.live_bytes += bytes;
        }
        if old.is_some() {
            self.live -= 1;
            self.live_bytes -= weight(&change.key, old);
        }
    }

    /// Forgets what was before a revision. The work follows the changes since the last compaction, not the number of keys.
    pub(super) fn compact(&mut self, revision: u64) -> Result<(), KvError> {
        if revision > self.revision {
            return Err(KvError::Future {
                asked: revision,
                revision: self.revision,
            });
        }
        if revision <= self.compact_revision {
            return Err(KvError::Compacted {
                asked: revision,
                compact_revision: self.compact_revision,
            });
        }
        let before = std::mem::replace(&mut self.compact_revision, revision);
        let end =
            match self.has(Mutant::TombstoneCompacted) || self.plants(EtcdMutant::TombstoneSwept) {
                true => revision + 1,
                false => revision,
            };
        // Versions that outlived the last compaction, and whose keys have changed since.
        let mut replaced: BTreeMap<u64, BTreeSet<Bytes>> = BTreeMap::new();
        for (_, changes) in self.changes.range(before..=revision) {
            for change in changes.iter() {
                let index = self.keys.get(&change.key);
                let oldest = index.and_then(|index| index.past.front());
                if let Some(at) = oldest.filter(|at| **at < before) {
                    replaced.entry(*at).or_default().insert(change.key.clone());
                }
            }
        }
        for (at, keys) in replaced {
            self.sift(at, |key| keys.contains(key));
        }
        let recent: Vec<u64> = self.changes.range(before..end).map(|(at, _)| *at).collect();
        for at in recent {
            self.sift(at, |_| true);
        }
        Ok(())
    }

    /// Drops the changes of a revision that nobody can read any more. Looks only at keys that `may_go`.
    fn sift(&mut self, at: u64, may_go: impl Fn(&Bytes) -> bool) {
        let changes = self
            .changes
            .get(&at)
            .expect("an indexed version is kept")
            .clone();
        let mut kept = Vec::new();
        for change in changes.iter() {
            if !may_go(&change.key) || self.outlives(change, at) {
                kept.push(change);
            } else {
                self.versions -= 1;
                self.version_bytes -= weight(&change.key, change.stored.as_ref());
            }
        }
        if kept.is_empty() {
            self.changes.remove(&at);
        } else if kept.len() < changes.len() {
            self.changes.insert(at, kept.into_iter().cloned().collect());
        }
    }

    /// Whether a change of revision `at`, below the compaction's, is still what a readable revision shows. If not, it
    /// is dropped from its key's index; changes come here in ascending order.
    fn outlives(&mut self, change: &Change, at: u64) -> bool {
        let index = self.keys.get_mut(&change.key);
        let index = index.expect("a kept change has an index");
        let oldest = index.past.front().copied().unwrap_or(index.modified);
        assert_eq!(oldest, at, "changes and index name the same versions");
        let next = match index.past.len() {
            0 => None,
            1 => Some(index.modified),
            _ => index.past.get(1).copied(),
        };
        let is_superseded = next.is_some_and(|next| next <= self.compact_revision);
        if !is_superseded && change.stored.is_some() {
            return true;
        }
        if next.is_none() {
            self.keys.remove(&change.key);
        } else {
            index.past.pop_front();
        }
        false
    }
}
