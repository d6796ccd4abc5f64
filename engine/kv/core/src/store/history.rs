//! Size accounting and history compaction.

use super::{
    Change, Kv,
    version::{Facts, weight},
};
use crate::KvError;
use holdfast_planted::planted;
use std::ops::ControlFlow;

/// The bytes charged per version in addition to its key and value.
pub const VERSION_BYTES: u64 = 256;

/// The size of a store. Each version is charged for its key, its value and [`VERSION_BYTES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The total size of the current keys.
    pub bytes: u64,
    /// The number of retained old versions and tombstones.
    pub old_versions: u64,
    /// The total size of old versions and tombstones.
    pub old_bytes: u64,
}

impl Kv {
    /// Returns the size of the keys and of their history.
    pub fn size(&self) -> Size {
        Size {
            bytes: self.counts.live_bytes,
            old_versions: self.counts.versions - self.counts.live,
            old_bytes: self.counts.version_bytes - self.counts.live_bytes,
        }
    }

    /// Advances the revision by `revisions` and compacts all history. Clients that resume from an earlier revision get
    /// a compaction error.
    pub fn skip(&mut self, revisions: u64) {
        if revisions > 0 {
            self.revision += revisions;
            self.compact(self.revision).expect("it is a new revision");
        }
    }

    /// Returns the first revision whose compaction discards at least `versions` old versions and all history before
    /// `min_revision`. Stops early after about `changes` changes, since the compaction must scan them.
    pub fn revision_freeing(&self, versions: u64, min_revision: u64, changes: usize) -> u64 {
        let mut freed = 0;
        let mut seen = 0;
        let mut found = self.revision;
        self.visit_marks(self.compact_revision, |at, marks| {
            if at > self.compact_revision {
                freed += marks.iter().filter(|mark| mark.replaced.is_some()).count() as u64;
                if freed >= versions && at >= min_revision || seen >= changes {
                    found = at;
                    return ControlFlow::Break(());
                }
            }
            // A tombstone remains until its own revision is compacted.
            freed += marks.iter().filter(|mark| mark.is_deletion).count() as u64;
            seen += marks.len();
            ControlFlow::Continue(())
        });
        found
    }

    /// Counts the changes after a revision, and stops at about `limit`.
    pub fn changes_after(&self, revision: u64, limit: u64) -> u64 {
        let mut count = 0;
        self.visit_marks(self.compact_revision.max(revision + 1), |_, marks| {
            count += marks.len() as u64;
            if count < limit {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        count
    }

    /// Accounts for a change that replaces `old`, and moves the key to its new lease.
    pub(super) fn count(&mut self, change: &Change, old: Option<Facts>) {
        let from = old.map_or(0, |old| old.lease);
        let to = change.stored.as_ref().map_or(0, |new| new.lease);
        self.metadata.leases.move_key(&change.key, from, to);
        let bytes = weight(change.bytes());
        self.counts.versions += 1;
        self.counts.version_bytes += bytes;
        self.fresh_bytes += bytes;
        if change.stored.is_some() {
            self.counts.live += 1;
            self.counts.live_bytes += bytes;
        }
        if let Some(old) = old {
            self.counts.live -= 1;
            self.counts.live_bytes -= weight(change.key.len() + old.value_bytes);
        }
    }

    /// Compacts history up to a revision. The cost is proportional to the changes since the last compaction, not the
    /// number of keys. A file-backed store only counts the discarded versions, and omits them from files that it writes
    /// later.
    pub(super) fn compact(&mut self, revision: u64) -> Result<(), KvError> {
        if revision > self.revision {
            return Err(KvError::Future {
                requested: revision,
                revision: self.revision,
            });
        }
        if revision <= self.compact_revision {
            return Err(KvError::Compacted {
                requested: revision,
                compact_revision: self.compact_revision,
            });
        }
        let before = self.compact_revision;
        let mut versions = 0;
        let mut bytes = 0;
        let mut older = self.older.clone();
        let mut forget = |at: u64, weight: u64| {
            versions += 1;
            bytes += weight;
            older.iter_mut().for_each(|older| older.forget(at, weight));
        };
        let is_eager = planted!("tombstone-compacted") || planted!("tombstone-swept");
        let deletions = before..revision + u64::from(is_eager);
        self.visit_marks(before, |at, marks| {
            if at > revision {
                return ControlFlow::Break(());
            }
            for mark in marks {
                if let Some(old) = mark.replaced.filter(|_| at > before) {
                    forget(old.revision, weight(mark.key_bytes + old.value_bytes));
                }
                if mark.is_deletion && deletions.contains(&at) {
                    forget(at, weight(mark.key_bytes));
                }
            }
            ControlFlow::Continue(())
        });
        self.counts.versions -= versions;
        self.counts.version_bytes -= bytes;
        self.compact_revision = revision;
        self.older = older;
        if self.older.is_none() {
            self.memory.forget(revision, deletions);
        }
        Ok(())
    }
}
