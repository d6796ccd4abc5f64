//! Reads a key together with its pending writes.
//!
//! During an outage these only accumulate, and every write reads its key. The result is therefore cached, so that the next read
//! applies only the writes that have arrived since.

use crate::{Values, merge::Write, rules, storage::Storage};
use holdfast_journal::Pending;
use holdfast_planted::planted;
use holdfast_tables::SqlError;
use std::{collections::BTreeMap, sync::Arc};

/// The maximum size of the cache.
const MAX_BYTES: usize = 32 << 20;
/// The number of pending writes from which a key is cached. Keys with fewer are cheap to read, and would displace the hot ones.
const MIN_WRITES: usize = 4;
/// The estimated memory of a value or a fold, besides its contents.
const OVERHEAD_BYTES: usize = 256;
/// The estimated memory of an entry in a clock.
const ACTOR_BYTES: usize = 32;

/// The values and the counter of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyState {
    /// The values, with the key's context.
    pub values: Values,
    /// The counter, if the key has one.
    pub counter: Option<i64>,
}

impl KeyState {
    /// Reads the committed state.
    pub(crate) fn read(storage: &impl Storage, key: &str) -> Result<KeyState, SqlError> {
        Ok(KeyState {
            values: rules::values_with_tombstones(storage, key)?,
            counter: storage.counter(key)?,
        })
    }

    fn bytes(&self) -> usize {
        let values = self.values.values().iter().map(|(_, value)| {
            let headers = value
                .headers
                .iter()
                .map(|(name, text)| name.len() + text.len());
            OVERHEAD_BYTES + value.bytes.len() + value.content_type.len() + headers.sum::<usize>()
        });
        values.sum::<usize>() + self.values.context().iter().count() * ACTOR_BYTES
    }
}

/// A key's committed state with its pending writes applied, up to a position in the journal.
#[derive(Clone, Debug)]
pub struct Fold {
    /// The result.
    pub state: KeyState,
    position: u64,
    writes: usize,
    /// The result is valid while the storage has this state, and these last merged writes of the pending writes' actors.
    committed: KeyState,
    merged: BTreeMap<u64, u64>,
}

impl Fold {
    /// Applies all pending writes of a key. They must have been fetched before the storage is read.
    pub fn new(storage: &impl Storage, key: &str, pending: &[Pending]) -> Result<Fold, SqlError> {
        let committed = KeyState::read(storage, key)?;
        let empty = Fold {
            state: committed.clone(),
            position: 0,
            writes: 0,
            committed,
            merged: BTreeMap::new(),
        };
        empty.apply(storage, pending)
    }

    /// Returns the journal position of the last write that was considered.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Applies the key's pending writes after [`position`](Fold::position). Returns `None` if this fold is no longer valid.
    pub fn resume(
        &self,
        storage: &impl Storage,
        key: &str,
        pending: &[Pending],
    ) -> Result<Option<Fold>, SqlError> {
        // A write leaves the journal only after it is merged, so this also notices those that have left.
        for (actor, sequence) in &self.merged {
            if storage.merged(*actor)? != *sequence {
                return Ok(None);
            }
        }
        if KeyState::read(storage, key)? != self.committed {
            return Ok(None);
        }
        self.clone().apply(storage, pending).map(Some)
    }

    fn apply(mut self, storage: &impl Storage, pending: &[Pending]) -> Result<Fold, SqlError> {
        for pending in pending {
            let entry = &pending.entry;
            let merged = match self.merged.get(&entry.actor) {
                Some(merged) => *merged,
                None => storage.merged(entry.actor)?,
            };
            self.merged.insert(entry.actor, merged);
            self.position = pending.position;
            self.writes += 1;

            // A context that covered a write after a gap would also cover those in the gap, which its client has not seen.
            let is_visible =
                pending.follows(merged) || (planted!("half-copied") && entry.sequence > merged);
            if !is_visible {
                continue;
            }
            let KeyState { values, counter } = &mut self.state;
            match Write::of(entry) {
                Write::Replace { context, value } => {
                    rules::replace(values, entry, &context, value);
                }
                Write::Count(increment) => *counter = Some(rules::count(*counter, increment)),
            }
        }
        Ok(self)
    }

    fn bytes(&self, key: &str) -> usize {
        let states = self.state.bytes() + self.committed.bytes();
        OVERHEAD_BYTES + 2 * key.len() + states + self.merged.len() * ACTOR_BYTES
    }
}

/// The latest folds of the keys that have many pending writes.
#[derive(Default)]
pub struct FoldCache {
    folds: BTreeMap<String, Arc<Fold>>,
    /// A position belongs to one write, and so to one key.
    by_position: BTreeMap<u64, String>,
    bytes: usize,
}

impl FoldCache {
    /// Returns the key's latest fold. Call it before fetching the pending writes.
    pub fn get(&self, key: &str) -> Option<Arc<Fold>> {
        self.folds.get(key).cloned()
    }

    /// Replaces the key's fold, and returns its result. If the cache is full, it evicts the keys that were written longest ago.
    pub fn update(&mut self, key: &str, fold: Fold) -> KeyState {
        self.remove(key);
        if fold.writes < MIN_WRITES {
            return fold.state;
        }

        let state = fold.state.clone();
        self.bytes += fold.bytes(key);
        self.by_position.insert(fold.position, key.to_owned());
        self.folds.insert(key.to_owned(), Arc::new(fold));
        while self.bytes > MAX_BYTES
            && let Some((_, oldest)) = self.by_position.pop_first()
        {
            self.remove(&oldest);
        }
        state
    }

    /// Drops the folds of the writes up to `position`, which are committed.
    pub fn drop_committed(&mut self, position: u64) {
        while let Some(oldest) = self.by_position.first_entry()
            && *oldest.key() <= position
        {
            let key = oldest.remove();
            self.remove(&key);
        }
    }

    fn remove(&mut self, key: &str) {
        if let Some(fold) = self.folds.remove(key) {
            self.by_position.remove(&fold.position);
            self.bytes -= fold.bytes(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Stored;
    use holdfast_causality::Clock;
    use holdfast_tables::merge::Entry;

    const ACTOR: u64 = 7;

    /// A node without a quorum.
    #[derive(Default)]
    struct Node {
        counter: Option<i64>,
        merged: u64,
        journal: Vec<Pending>,
        cache: FoldCache,
        /// The number of pending writes that reads have applied.
        applied: usize,
    }

    impl Storage for Node {
        fn values(&self, _: &str) -> Result<Values, SqlError> {
            Ok(Values::default())
        }

        fn tombstones(&self, _: &str) -> Result<Clock<u64>, SqlError> {
            Ok(Clock::default())
        }

        fn counter(&self, _: &str) -> Result<Option<i64>, SqlError> {
            Ok(self.counter)
        }

        fn merged(&self, _: u64) -> Result<u64, SqlError> {
            Ok(self.merged)
        }

        fn has_journals(&self) -> Result<bool, SqlError> {
            Ok(true)
        }
    }

    impl Node {
        fn append(&mut self, key: &str, write: &Write) {
            let position = self.journal.len() as u64 + 1;
            let payload = postcard::to_vec(write).unwrap();
            let entry = Entry::new(ACTOR, position, key.to_owned(), payload.into());
            let pending = Pending::new(entry, position, self.journal.last());
            self.journal.push(pending);
        }

        fn pending(&mut self, key: &str, after: u64) -> Vec<Pending> {
            let later = self.journal[after as usize..].iter();
            let pending = Vec::from_iter(later.filter(|entry| entry.entry.key == key).cloned());
            self.applied += pending.len();
            pending
        }

        fn read(&mut self, key: &str) -> KeyState {
            let resumed = self.cache.get(key).and_then(|cached| {
                let pending = self.pending(key, cached.position());
                cached.resume(self, key, &pending).unwrap()
            });
            let fold = resumed.unwrap_or_else(|| {
                let pending = self.pending(key, 0);
                Fold::new(self, key, &pending).unwrap()
            });
            self.cache.update(key, fold)
        }
    }

    fn value(bytes: usize) -> Stored {
        Stored {
            bytes: vec![0; bytes],
            content_type: String::new(),
            headers: Vec::new(),
            written_at: 0,
        }
    }

    #[test]
    fn each_write_to_a_hot_key_is_applied_once() {
        let mut node = Node::default();
        for round in 0..900 {
            let context = node.read("hot").values.context();
            let write = match round % 3 {
                0 => Write::Count(2),
                1 => Write::Replace {
                    context,
                    value: None,
                },
                _ => Write::Replace {
                    context,
                    value: Some(value(round)),
                },
            };
            node.append("hot", &write);
        }

        let state = node.read("hot");
        assert_eq!(state.counter, Some(600));
        assert_eq!(state.values.values(), [((ACTOR, 900), value(899))]);
        assert!(
            node.applied <= 900 + MIN_WRITES * MIN_WRITES,
            "{}",
            node.applied
        );
    }

    #[test]
    fn cached_fold_is_invalidated_when_storage_changes() {
        let mut node = Node::default();
        (0..10).for_each(|_| node.append("hot", &Write::Count(1)));
        assert_eq!(node.read("hot").counter, Some(10));

        // Three increments are merged, and the counter is deleted.
        node.merged = 3;
        assert_eq!(node.read("hot").counter, Some(7));
        node.counter = Some(100);
        assert_eq!(node.read("hot").counter, Some(107));
    }

    #[test]
    fn the_cache_is_bounded_and_drops_committed_keys() {
        let mut node = Node::default();
        for key in (0..40).map(|number| number.to_string()) {
            let context = Clock::default();
            let value = Some(value(1));
            (0..MIN_WRITES).for_each(|_| node.append(&key, &Write::Count(1)));
            node.append(&key, &Write::Replace { context, value });
            let pending = node.pending(&key, 0);
            let mut fold = Fold::new(&node, &key, &pending).unwrap();
            fold.committed
                .values
                .put((0, 1), &Clock::default(), self::value(1 << 20));
            node.cache.update(&key, fold);
            assert!(node.cache.bytes <= MAX_BYTES);
        }
        assert!(node.cache.get("0").is_none() && node.cache.get("38").is_some());

        let last = node.journal.len() as u64;
        node.cache.drop_committed(last - 1);
        assert_eq!(Vec::from_iter(node.cache.folds.keys()), ["39"]);
        node.cache.drop_committed(last);
        assert_eq!((node.cache.folds.len(), node.cache.bytes), (0, 0));
    }
}
