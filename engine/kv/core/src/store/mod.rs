mod events;
mod files;
mod history;
mod import;
mod leases;
mod lookup;
mod memory;
mod metadata;
mod reads;
mod version;
mod writes;

pub use events::{Event, Events};
pub use files::DEFAULT_MEMORY_BYTES;
pub use history::{Size, VERSION_BYTES};
pub use leases::Leases;
pub use metadata::Card;
pub(crate) use metadata::Metadata;
pub use reads::TOO_MUCH;

use crate::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KvCommand, KvError, KvOutcome, Put, Step,
    StepOutcome, Txn, budget::Budget, etcd::command::EtcdCommand,
};
use bytes::Bytes;
use events::EventArena;
use files::{MemoryBudget, Older};
use holdfast_planted::planted;
use holdfast_replica::{
    Command, CorruptSnapshot, ReadError, SnapshotSource, StateFiles, StateMachine,
};
use lookup::NOW;
use memory::{Index, Memory};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, cmp::Ordering, io, path::Path, sync::Arc};
use version::{Facts, Pair, Replaced};

/// The maximum bytes of keys and values returned by one range read in a transaction, whose result is part of the
/// replicated outcome. A larger result is truncated and marked as such.
pub const MAX_TXN_RESPONSE_BYTES: usize = 1 << 20;

/// The count at which a truncated range read stops counting keys.
pub const MAX_COUNTED: u64 = 10_000;

/// One version of a key: its value and revisions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The revision at which the key was created.
    pub create_revision: u64,
    /// The revision that set this value.
    pub mod_revision: u64,
    /// The number of puts since the key was created, starting at 1.
    pub version: u64,
}

/// A stored version of a key, without the key and revision that index it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stored {
    pub value: Bytes,
    pub create_revision: u64,
    pub version: u64,
    /// The lease ID, or 0 for none. Snapshots write it after the changes of a revision.
    #[serde(skip)]
    pub lease: i64,
}

impl Stored {
    fn pair(&self, key: &Bytes, mod_revision: u64) -> KeyValue {
        KeyValue {
            key: key.clone(),
            value: self.value.clone(),
            create_revision: self.create_revision,
            mod_revision,
            version: self.version,
        }
    }
}

/// A change to one key. `stored` is `None` for a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// Its new version.
    pub stored: Option<Stored>,
    /// Set only in memory. It is rebuilt when a snapshot is read, and files keep it in their marks.
    #[serde(skip)]
    pub(crate) replaced: Option<Replaced>,
}

/// The limits of a range read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeLimits {
    /// The maximum number of pairs.
    pub keys: usize,
    /// The maximum bytes of keys and values. The first pair is returned even if it is larger.
    pub bytes: usize,
}

impl RangeLimits {
    /// No limits.
    pub const NONE: RangeLimits = RangeLimits {
        keys: usize::MAX,
        bytes: usize::MAX,
    };
}

/// The result of a range read.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeResult {
    /// The pairs, in key order.
    pub pairs: Vec<KeyValue>,
    /// The number of keys in the range, regardless of the limits. If `pairs` was truncated and this is at least
    /// [`MAX_COUNTED`], it is only a lower bound.
    pub count: u64,
    /// Whether a limit truncated `pairs`.
    pub more: bool,
}

/// The store: all versions of all keys since the last compaction. Clones use structural sharing.
///
/// The empty store is at revision 1; the first change creates revision 2 (as in etcd).
#[derive(Clone, Debug)]
pub struct Kv {
    revision: u64,
    /// Versions superseded before this revision are removed. Reads may be rejected up to the metadata's floor.
    compact_revision: u64,
    counts: Counts,
    /// The latest changes, or all retained changes if `older` is `None`.
    memory: Memory,
    /// The size of the changes added to `memory`.
    fresh_bytes: u64,
    older: Option<Older>,
    /// The memory limit, if any.
    memory_budget: Option<Arc<MemoryBudget>>,
    arena: EventArena,
    /// The state beside the keys, such as leases and users.
    pub metadata: Metadata,
}

/// The size counters of a store. Local snapshots encode these fields in this order.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
struct Counts {
    /// The number and total size of the keys' current versions.
    live: u64,
    live_bytes: u64,
    /// The number and total size of all retained changes.
    versions: u64,
    version_bytes: u64,
}

impl Default for Kv {
    fn default() -> Self {
        Kv {
            revision: 1,
            compact_revision: 1,
            counts: Counts::default(),
            memory: Memory::default(),
            fresh_bytes: 0,
            older: None,
            memory_budget: None,
            arena: EventArena::default(),
            metadata: Metadata::default(),
        }
    }
}

impl Kv {
    /// Creates an empty store.
    pub fn new() -> Self {
        Kv::default()
    }

    /// Returns the revision of the last change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the oldest revision that can be read or watched from.
    pub fn compact_revision(&self) -> u64 {
        self.compact_revision.max(self.metadata.floor.unwrap_or(0))
    }

    /// Returns the number of current keys.
    pub fn key_count(&self) -> u64 {
        self.counts.live
    }

    /// Returns a key's current version.
    pub fn get(&self, key: &[u8]) -> Option<KeyValue> {
        self.key_value_at(key, NOW)
    }

    /// Returns a key's version as of `revision`.
    pub fn get_at(&self, key: &[u8], revision: u64) -> Result<Option<KeyValue>, KvError> {
        self.check_revision(revision)?;
        Ok(self.key_value_at(key, revision))
    }

    fn key_value_at(&self, key: &[u8], revision: u64) -> Option<KeyValue> {
        let version = self.find(key, revision)?;
        let pair = version.of(Cow::Owned(Bytes::copy_from_slice(key)))?;
        Some(self.key_value(pair))
    }

    /// Returns the pairs in a range, at `revision` or the current revision.
    pub fn range(
        &self,
        range: &KeyRange,
        revision: Option<u64>,
        limits: RangeLimits,
    ) -> Result<RangeResult, KvError> {
        let revision = revision.unwrap_or(self.revision);
        self.check_revision(revision)?;
        self.versions(range, revision, limits, &mut Budget::unlimited())
    }

    fn versions(
        &self,
        range: &KeyRange,
        revision: u64,
        limits: RangeLimits,
        budget: &mut Budget,
    ) -> Result<RangeResult, KvError> {
        let mut result = RangeResult {
            pairs: Vec::new(),
            count: 0,
            more: false,
        };
        let mut bytes = 0_usize;
        for pair in self.walk(range, revision) {
            if result.more && (result.count >= MAX_COUNTED || planted!("count-stops-at-limit")) {
                break;
            }
            budget.charge_scan()?;
            let Some(pair) = pair else {
                continue;
            };
            result.count += 1;
            bytes = bytes.saturating_add(pair.bytes());
            let has_room = result.pairs.is_empty() || bytes <= limits.bytes;
            if !result.more && has_room && result.pairs.len() < limits.keys {
                let pair = self.key_value(pair);
                budget.charge_pair(&pair)?;
                result.pairs.push(pair);
            } else {
                result.more = true;
            }
        }
        Ok(result)
    }

    /// Executes a command atomically. On [`KvOutcome::Rejected`], nothing has changed.
    pub fn execute(&mut self, command: &KvCommand) -> KvOutcome {
        let before = self.revision;
        self.try_execute(command)
            .unwrap_or_else(|error| KvOutcome::Rejected {
                revision: before,
                error,
            })
    }

    fn try_execute(&mut self, command: &KvCommand) -> Result<KvOutcome, KvError> {
        command.check()?;
        let mut batch = Batch::new(self.revision + 1);
        match command {
            KvCommand::Put(put) => {
                let previous = self.put(put, &mut batch)?;
                Ok(KvOutcome::Put {
                    revision: self.commit(batch),
                    previous,
                })
            }
            KvCommand::Delete(delete) => {
                let (deleted, previous) = self.delete(delete, &mut batch)?;
                Ok(KvOutcome::Delete {
                    revision: self.commit(batch),
                    deleted,
                    previous,
                })
            }
            KvCommand::Txn(txn) => {
                let (succeeded, steps) = self.txn(txn, &mut batch)?;
                Ok(KvOutcome::Txn {
                    revision: self.commit(batch),
                    succeeded,
                    steps,
                })
            }
            KvCommand::Compact { revision } => {
                self.compact_or_raise(*revision)?;
                Ok(KvOutcome::Compact {
                    revision: self.revision,
                    compact_revision: self.compact_revision(),
                })
            }
        }
    }

    fn txn(&mut self, txn: &Txn, batch: &mut Batch) -> Result<(bool, Vec<StepOutcome>), KvError> {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let steps = if succeeded {
            &txn.success
        } else {
            &txn.failure
        };
        // Keep a snapshot, to roll back earlier steps if one exceeds the budget.
        let before = txn.may_exceed().then(|| self.clone());
        let outcomes: Result<_, KvError> =
            steps.iter().map(|step| self.step(step, batch)).collect();
        if outcomes.is_err() {
            *self = before.expect("a request without a limit is not rejected");
        }
        Ok((succeeded, outcomes?))
    }

    fn step(&mut self, step: &Step, batch: &mut Batch) -> Result<StepOutcome, KvError> {
        Ok(match step {
            Step::Put(put) => StepOutcome::Put {
                previous: self.put(put, batch)?,
            },
            Step::Delete(delete) => {
                let (deleted, previous) = self.delete(delete, batch)?;
                StepOutcome::Delete { deleted, previous }
            }
            Step::Range(read) => {
                let limits = RangeLimits {
                    keys: usize::try_from(read.limit).unwrap_or(usize::MAX),
                    bytes: MAX_TXN_RESPONSE_BYTES,
                };
                // The index already reflects this transaction's earlier steps.
                let revision = batch.revision;
                let budget = &mut batch.budget;
                StepOutcome::Range(self.versions(&read.keys, revision, limits, budget)?)
            }
        })
    }

    fn holds(&self, compare: &Compare) -> bool {
        let present = self.pair_at(&compare.key, NOW);
        let (create, modified, version) = present.as_ref().map_or((0, 0, 0), |pair| {
            let facts = pair.facts;
            (facts.create_revision, pair.modified, facts.version)
        });
        let ordering = match &compare.with {
            CompareWith::CreateRevision(operand) => create.cmp(operand),
            CompareWith::ModRevision(operand) => modified.cmp(operand),
            CompareWith::Version(operand) => version.cmp(operand),
            CompareWith::Value(operand) => match present {
                Some(pair) => self.value_of(&pair).cmp(operand),
                None if planted!("missing-never-differs") => return false,
                None if operand.is_empty() && planted!("missing-is-empty") => Ordering::Equal,
                // A missing value satisfies only a not-equal comparison.
                None => return compare.comparison == Comparison::NotEqual,
            },
        };
        match compare.comparison {
            Comparison::Equal => ordering == Ordering::Equal,
            Comparison::NotEqual => ordering != Ordering::Equal,
            Comparison::Greater => ordering == Ordering::Greater,
            Comparison::Less => ordering == Ordering::Less,
        }
    }

    fn put(&mut self, put: &Put, batch: &mut Batch) -> Result<Option<KeyValue>, KvError> {
        let previous = if put.return_previous {
            self.get(&put.key)
        } else {
            None
        };
        if let Some(previous) = &previous {
            batch.budget.charge_pair(previous)?;
        }
        self.set(&put.key, put.value.clone(), 0, batch);
        Ok(previous)
    }

    /// Creates a key's next version.
    fn set(&mut self, key: &[u8], value: Bytes, lease: i64, batch: &mut Batch) {
        let change = self.record(key, batch.revision, SearchScope::Everywhere, |old| {
            Some(Stored {
                value,
                create_revision: old.map_or(batch.revision, |old| old.create_revision),
                version: old.map_or(1, |old| old.version + 1),
                lease,
            })
        });
        batch.changes.push(change);
    }

    /// Deletes a key that exists.
    fn remove(&mut self, key: &[u8], scope: SearchScope, batch: &mut Batch) {
        let change = self.record(key, batch.revision, scope, |_| None);
        batch.changes.push(change);
    }

    /// Indexes and counts a change, which `make` builds from the key's current attributes. The key is copied only if it
    /// is not yet in memory, where all its versions share one copy.
    fn record(
        &mut self,
        key: &[u8],
        revision: u64,
        scope: SearchScope,
        make: impl FnOnce(Option<Facts>) -> Option<Stored>,
    ) -> Change {
        let (key, old, stored) = match self.memory.keys.get_key_value_mut(key) {
            Some((key, index)) => {
                let old = index.latest().facts.map(|facts| (index.modified, facts));
                let stored = make(old.map(|(_, facts)| facts));
                index.push(revision, stored.clone());
                (key.clone(), old, stored)
            }
            None => {
                let old = match (scope, &self.older) {
                    (SearchScope::Found(modified, facts), _) => Some((modified, facts)),
                    (SearchScope::Everywhere, Some(older)) => {
                        let old = older.find(key, NOW);
                        old.and_then(|old| Some((old.modified, old.facts?)))
                    }
                    (SearchScope::Everywhere | SearchScope::InMemory, _) => None,
                };
                let key = Bytes::copy_from_slice(key);
                let stored = make(old.map(|old| old.1));
                let index = Index::new(revision, stored.clone());
                self.memory.keys.insert(key.clone(), index);
                (key, old, stored)
            }
        };
        let change = Change {
            key,
            stored,
            replaced: old.map(|(revision, facts)| Replaced {
                revision,
                value_bytes: facts.value_bytes,
            }),
        };
        self.count(&change, old.map(|(_, facts)| facts));
        change
    }

    /// Deletes all keys in a range, or none if that would exceed the budget.
    fn delete(
        &mut self,
        delete: &Delete,
        batch: &mut Batch,
    ) -> Result<(u64, Vec<KeyValue>), KvError> {
        let mut doomed = Vec::new();
        let mut previous = Vec::new();
        for pair in self.walk(&delete.keys, NOW) {
            batch.budget.charge_scan()?;
            let Some(pair) = pair else {
                continue;
            };
            batch.budget.delete(&pair.key)?;
            doomed.push((pair.key.clone().into_owned(), SearchScope::at(&pair)));
            if delete.return_previous {
                let pair = self.key_value(pair);
                batch.budget.charge_pair(&pair)?;
                previous.push(pair);
            }
        }
        for (key, scope) in &doomed {
            self.remove(key, *scope, batch);
        }
        Ok((doomed.len() as u64, previous))
    }

    /// Commits a batch's changes, if any, as the next revision. Returns the store's revision.
    fn commit(&mut self, batch: Batch) -> u64 {
        if !batch.changes.is_empty() {
            self.revision = batch.revision;
            let changes = batch.changes.into();
            self.memory.changes.insert(batch.revision, changes);
        }
        self.revision
    }

    fn check_revision(&self, revision: u64) -> Result<(), KvError> {
        if revision > self.revision {
            return Err(KvError::Future {
                requested: revision,
                revision: self.revision,
            });
        }
        if revision < self.compact_revision() {
            return Err(KvError::Compacted {
                requested: revision,
                compact_revision: self.compact_revision(),
            });
        }
        Ok(())
    }

    /// Returns an empty store at `revision` with this store's settings; [`restore`](Kv::restore) adds the changes.
    pub(crate) fn empty_at(&self, revision: u64, compact_revision: u64) -> Self {
        Kv {
            revision,
            compact_revision,
            memory_budget: self.memory_budget.clone(),
            ..Kv::default()
        }
    }

    /// Adds a revision's changes. Revisions must be added in ascending order.
    pub(crate) fn restore(&mut self, at: u64, mut changes: Vec<Change>) {
        if planted!("lone-tombstone-dropped") {
            changes
                .retain(|change| change.stored.is_some() || self.find(&change.key, NOW).is_some());
        }
        let is_swept = at <= self.compact_revision;
        let record = |change: Change| {
            // A snapshot contains no version that was superseded at or before its compaction revision.
            let is_first = is_swept || change.stored.as_ref().is_some_and(|new| new.version == 1);
            let scope = if is_first {
                SearchScope::InMemory
            } else {
                SearchScope::Everywhere
            };
            self.record(&change.key, at, scope, |_| change.stored)
        };
        let changes = changes.into_iter().map(record).collect();
        self.memory.changes.insert(at, changes);
    }
}

/// The layers to search for the version that a change replaces.
#[derive(Clone, Copy)]
enum SearchScope {
    InMemory,
    Everywhere,
    /// The version was just read: its revision and attributes.
    Found(u64, Facts),
}

impl SearchScope {
    fn at(pair: &Pair<'_>) -> SearchScope {
        SearchScope::Found(pair.modified, pair.facts)
    }
}

/// The changes of an uncommitted revision, and its command's remaining budget. Each step updates the index immediately.
struct Batch {
    revision: u64,
    changes: Vec<Change>,
    budget: Budget,
}

impl Batch {
    fn new(revision: u64) -> Self {
        Batch {
            revision,
            changes: Vec::new(),
            budget: Budget::of_command(),
        }
    }
}

impl StateMachine for Kv {
    fn may_promote(&self, node: u64) -> bool {
        let card = self.metadata.cards.get(&node);
        card.is_none_or(|card| !card.was_learner)
    }

    fn apply(&mut self, command: Command<'_>) -> Bytes {
        if let Some(etcd_command) = EtcdCommand::decode(command.payload) {
            return self.apply_etcd(etcd_command);
        }
        let outcome = match KvCommand::decode_shared(command.payload) {
            Some(command) => self.execute(&command),
            None => KvOutcome::Rejected {
                revision: self.revision,
                error: KvError::Malformed,
            },
        };
        outcome.encode()
    }

    fn digest(&self) -> u64 {
        crate::snapshot::digest(self)
    }

    fn write_snapshot(&self, sink: &mut dyn io::Write) -> io::Result<()> {
        crate::snapshot::write(self, sink)
    }

    fn read_snapshot(&self, source: &mut dyn io::Read) -> Result<Self, CorruptSnapshot> {
        crate::snapshot::read(source, self)
    }

    fn read_with_files(
        &self,
        source: &mut dyn SnapshotSource,
        directory: &Path,
        index: u64,
    ) -> Result<Self, ReadError> {
        crate::snapshot::read_with_files(source, self, directory, index)
    }

    fn files(&self) -> Option<&dyn StateFiles> {
        Some(self)
    }

    fn files_mut(&mut self) -> Option<&mut dyn StateFiles> {
        Some(self)
    }
}
