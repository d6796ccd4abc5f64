//! The retention policy for old versions. The leader evaluates it and proposes an ordinary compaction, so replicas stay
//! identical regardless of their settings and versions.

use holdfast_kv_core::Kv;
use serde::Deserialize;
use std::{collections::VecDeque, time::Duration};

/// The approximate number of changes that one compaction scans. It blocks all other commands.
pub(crate) const STEP_CHANGES: usize = 10_000;
/// The number of revision samples per `history_age`.
const NOTES: u32 = 64;

/// `[kv]`: limits of the key-value store. Zero means no limit. Must be the same on all members, except for
/// `memory_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KvSection {
    /// The maximum number of old versions and tombstones to keep.
    pub history_versions: u64,
    /// The maximum total size of old versions and tombstones.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub history_bytes: u64,
    /// The time for which a revision stays readable after the next one is created.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub history_age: Duration,
    /// The total size of current keys at which puts are rejected.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub quota_bytes: u64,
    /// The memory for recent changes and the file cache. The store moves to files once it reaches half this size, and
    /// then stays in files. May differ between members; a change requires a restart.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub memory_bytes: u64,
}

impl Default for KvSection {
    fn default() -> Self {
        KvSection {
            history_versions: 100_000,
            history_bytes: 32 << 20,
            history_age: Duration::ZERO,
            quota_bytes: 2 << 30,
            memory_bytes: holdfast_kv_core::DEFAULT_MEMORY_BYTES,
        }
    }
}

/// Monitors a store and decides which revision to compact.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// Samples of the time and the store's revision. They are lost on restart, which can only extend retention.
    notes: VecDeque<(Duration, u64)>,
}

impl Retention {
    /// Returns the revision to compact now, if a limit is exceeded. `now` is monotonic time. Call again after
    /// compacting, since a large compaction proceeds in steps.
    pub fn due(&mut self, bounds: &KvSection, store: &Kv, now: Duration) -> Option<u64> {
        // During a sweep, the store's size includes versions that are about to be removed.
        if store.is_sweeping() {
            return None;
        }
        let size = store.size();
        // Free an extra eighth of the limit, so that not every write triggers a compaction.
        let excess = |have: u64, bound: u64| {
            if bound > 0 && have > bound {
                have - bound + bound / 8
            } else {
                0
            }
        };
        let mean = size.old_bytes / size.old_versions.max(1);
        let by_bytes = excess(size.old_bytes, bounds.history_bytes).div_ceil(mean.max(1));
        let versions = by_bytes.max(excess(size.old_versions, bounds.history_versions));
        let revision_at_age = self.revision_at_age(bounds.history_age, store.revision(), now);
        if versions == 0 && revision_at_age <= store.compact_revision() {
            return None;
        }
        let revision = store.revision_freeing(versions, revision_at_age, STEP_CHANGES);
        (revision > store.compact_revision()).then_some(revision)
    }

    /// Returns the store's revision as of `age` ago, or an earlier one.
    fn revision_at_age(&mut self, age: Duration, revision: u64, now: Duration) -> u64 {
        if age.is_zero() {
            self.notes.clear();
            return 0;
        }
        if self
            .notes
            .back()
            .is_none_or(|(at, _)| now >= *at + age / NOTES)
        {
            self.notes.push_back((now, revision));
        }
        let is_old = |(at, _): &&(Duration, u64)| now.saturating_sub(*at) >= age;
        while self.notes.get(1).is_some_and(|note| is_old(&note)) {
            self.notes.pop_front();
        }
        self.notes.front().filter(is_old).map_or(0, |note| note.1)
    }
}
