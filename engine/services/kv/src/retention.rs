//! Decides when the store forgets old versions. The leader asks, and proposes an ordinary compaction: so replicas stay equal
//! whatever their settings and versions are.

use crate::Kv;
use holdfast_api::units;
use serde::Deserialize;
use std::{collections::VecDeque, time::Duration};

/// The number of changes that one compaction looks at, about. All other commands wait for it.
pub(crate) const STEP_CHANGES: usize = 10_000;
/// The number of times within `history_age` at which the revision is noted.
const NOTES: u32 = 64;

/// `[kv]`: limits of the key-value store. Zero means no limit. Must be the same on all members, except for
/// `memory_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KvSection {
    /// The maximum number of old versions and tombstones to keep.
    pub history_versions: u64,
    /// The maximum total size of old versions and tombstones.
    #[serde(deserialize_with = "units::bytes")]
    pub history_bytes: u64,
    /// The time for which a revision stays readable after the next one is created.
    #[serde(deserialize_with = "units::duration")]
    pub history_age: Duration,
    /// The total size of current keys at which puts are rejected.
    #[serde(deserialize_with = "units::bytes")]
    pub quota_bytes: u64,
    /// The memory for recent changes and the file cache. The store moves to files once it reaches half this size, and
    /// then stays in files. May differ between members; a change requires a restart.
    #[serde(deserialize_with = "units::bytes")]
    pub memory_bytes: u64,
}

impl Default for KvSection {
    fn default() -> Self {
        KvSection {
            history_versions: 100_000,
            history_bytes: 32 << 20,
            history_age: Duration::ZERO,
            quota_bytes: 2 << 30,
            memory_bytes: crate::DEFAULT_MEMORY_BYTES,
        }
    }
}

/// Watches a store, and says what to compact.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// Times, and the store's revision then. A restart forgets them, so that history is kept longer, never shorter.
    notes: VecDeque<(Duration, u64)>,
}

impl Retention {
    /// The revision to compact now, if a bound is exceeded. `now` is of a monotonic clock. Ask again after the compaction: a large
    /// one goes in steps.
    pub fn due(&mut self, bounds: &KvSection, store: &Kv, now: Duration) -> Option<u64> {
        // Until then the store's size counts versions that are on their way out.
        if store.is_sweeping() {
            return None;
        }
        let size = store.size();
        // An eighth more than the excess, so that not every write needs a compaction.
        let excess = |have: u64, bound: u64| match bound > 0 && have > bound {
            true => have - bound + bound / 8,
            false => 0,
        };
        let mean = size.old_bytes / size.old_versions.max(1);
        let by_bytes = excess(size.old_bytes, bounds.history_bytes).div_ceil(mean.max(1));
        let versions = by_bytes.max(excess(size.old_versions, bounds.history_versions));
        let aged = self.aged(bounds.history_age, store.revision(), now);
        if versions == 0 && aged <= store.compact_revision() {
            return None;
        }
        let revision = store.revision_freeing(versions, aged, STEP_CHANGES);
        (revision > store.compact_revision()).then_some(revision)
    }

    /// The revision that the store had `age` ago, or an earlier one.
    fn aged(&mut self, age: Duration, revision: u64, now: Duration) -> u64 {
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
