//! A slow, simple reference model of the store, for tests and the simulator. It keeps the whole map for each revision,
//! and enforces no size limits.

use crate::{
    Compare, CompareWith, Comparison, Delete, Event, KeyRange, KeyValue, KvCommand, KvError,
    KvOutcome, Put, RangeResult, Step, StepOutcome, Txn,
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The keys that exist at one revision.
pub type Map = BTreeMap<Bytes, KeyValue>;

/// The store as a list of maps.
#[derive(Clone, Debug)]
pub struct Model {
    /// The contents at each revision; empty at 0 and 1.
    history: Vec<Map>,
    /// The events of each revision.
    changes: Vec<Vec<Event>>,
    compacted: u64,
}

/// An uncommitted revision.
struct Draft {
    revision: u64,
    map: Map,
    events: Vec<Event>,
}

impl Default for Model {
    fn default() -> Self {
        Model {
            history: vec![Map::new(); 2],
            changes: vec![Vec::new(); 2],
            compacted: 1,
        }
    }
}

impl Model {
    /// Returns the revision of the last change.
    pub fn revision(&self) -> u64 {
        self.history.len() as u64 - 1
    }

    /// Returns the oldest readable revision.
    pub fn compacted(&self) -> u64 {
        self.compacted
    }

    /// Returns the latest map.
    pub fn now(&self) -> &Map {
        self.history.last().expect("never empty")
    }

    /// Returns the map at a revision, even a compacted one.
    pub fn ever_at(&self, revision: u64) -> Option<&Map> {
        self.history.get(revision as usize)
    }

    /// Returns the events in a range at a revision, even a compacted one.
    pub fn events_at(&self, range: &KeyRange, revision: u64) -> Vec<Event> {
        let all = self.changes.get(revision as usize).into_iter().flatten();
        let watched = all.filter(|event| range.contains(key_of(event)));
        watched.cloned().collect()
    }

    /// Returns the map at a readable revision, or the error that the store must return.
    pub fn at(&self, revision: u64) -> Result<&Map, KvError> {
        if revision > self.revision() {
            Err(KvError::Future {
                requested: revision,
                revision: self.revision(),
            })
        } else {
            self.check_retained(revision)?;
            Ok(&self.history[revision as usize])
        }
    }

    fn check_retained(&self, revision: u64) -> Result<(), KvError> {
        if revision < self.compacted {
            Err(KvError::Compacted {
                requested: revision,
                compact_revision: self.compacted,
            })
        } else {
            Ok(())
        }
    }

    /// Returns the events in a range from a revision onward.
    pub fn events(&self, range: &KeyRange, from: u64) -> Result<Vec<(u64, Vec<Event>)>, KvError> {
        self.check_retained(from)?;
        let revisions = from..=self.revision();
        let by_revision = revisions.map(|revision| (revision, self.events_at(range, revision)));
        Ok(by_revision
            .filter(|(_, events)| !events.is_empty())
            .collect())
    }

    /// Executes or rejects a command.
    pub fn execute(&mut self, command: &KvCommand) -> KvOutcome {
        match self.try_execute(command) {
            Ok(outcome) => outcome,
            Err(error) => KvOutcome::Rejected {
                revision: self.revision(),
                error,
            },
        }
    }

    fn try_execute(&mut self, command: &KvCommand) -> Result<KvOutcome, KvError> {
        let mut draft = Draft {
            revision: self.revision() + 1,
            map: self.now().clone(),
            events: Vec::new(),
        };
        match command {
            KvCommand::Put(put) => {
                check_key(&put.key)?;
                let previous = draft.put(put);
                let revision = self.adopt(draft);
                Ok(KvOutcome::Put { revision, previous })
            }
            KvCommand::Delete(delete) => {
                let (deleted, previous) = draft.delete(delete);
                Ok(KvOutcome::Delete {
                    revision: self.adopt(draft),
                    deleted,
                    previous,
                })
            }
            KvCommand::Txn(txn) => {
                check_txn(txn)?;
                let succeeded = txn.compare.iter().all(|compare| draft.holds(compare));
                let branch = if succeeded {
                    &txn.success
                } else {
                    &txn.failure
                };
                let steps = branch.iter().map(|step| draft.step(step)).collect();
                Ok(KvOutcome::Txn {
                    revision: self.adopt(draft),
                    succeeded,
                    steps,
                })
            }
            KvCommand::Compact { revision } => {
                self.at(*revision)?;
                if *revision == self.compacted {
                    return Err(KvError::Compacted {
                        requested: *revision,
                        compact_revision: self.compacted,
                    });
                }
                self.compacted = *revision;
                Ok(KvOutcome::Compact {
                    revision: self.revision(),
                    compact_revision: self.compacted,
                })
            }
        }
    }

    /// Commits a draft. One without changes creates no revision.
    fn adopt(&mut self, draft: Draft) -> u64 {
        if !draft.events.is_empty() {
            self.history.push(draft.map);
            self.changes.push(draft.events);
        }
        self.revision()
    }
}

impl Draft {
    fn put(&mut self, put: &Put) -> Option<KeyValue> {
        let old = self.map.get(&put.key).cloned();
        let new = KeyValue {
            key: put.key.clone(),
            value: put.value.clone(),
            create_revision: old
                .as_ref()
                .map_or(self.revision, |old| old.create_revision),
            mod_revision: self.revision,
            version: old.as_ref().map_or(1, |old| old.version + 1),
        };
        self.map.insert(put.key.clone(), new.clone());
        self.events.push(Event::Put(new));
        old.filter(|_| put.return_previous)
    }

    fn delete(&mut self, delete: &Delete) -> (u64, Vec<KeyValue>) {
        let mut gone = in_range(&self.map, &delete.keys);
        for pair in &gone {
            self.map.remove(&pair.key);
            let key = pair.key.clone();
            self.events.push(Event::Delete { key });
        }
        let count = gone.len() as u64;
        if !delete.return_previous {
            gone.clear();
        }
        (count, gone)
    }

    fn step(&mut self, step: &Step) -> StepOutcome {
        match step {
            Step::Put(put) => StepOutcome::Put {
                previous: self.put(put),
            },
            Step::Delete(delete) => {
                let (deleted, previous) = self.delete(delete);
                StepOutcome::Delete { deleted, previous }
            }
            Step::Range(read) => {
                let pairs = in_range(&self.map, &read.keys);
                StepOutcome::Range(limited(pairs, read.limit as usize))
            }
        }
    }

    fn holds(&self, compare: &Compare) -> bool {
        let found = self.map.get(&compare.key);
        let (left, right) = match &compare.with {
            CompareWith::CreateRevision(with) => (found.map_or(0, |p| p.create_revision), *with),
            CompareWith::ModRevision(with) => (found.map_or(0, |p| p.mod_revision), *with),
            CompareWith::Version(with) => (found.map_or(0, |p| p.version), *with),
            CompareWith::Value(with) => {
                return match found {
                    Some(pair) => satisfies(&pair.value, compare.comparison, with),
                    None => compare.comparison == Comparison::NotEqual,
                };
            }
        };
        satisfies(&left, compare.comparison, &right)
    }
}

fn satisfies<T: Ord>(left: &T, comparison: Comparison, right: &T) -> bool {
    match comparison {
        Comparison::Equal => left == right,
        Comparison::NotEqual => left != right,
        Comparison::Greater => left > right,
        Comparison::Less => left < right,
    }
}

fn key_of(event: &Event) -> &Bytes {
    match event {
        Event::Put(pair) => &pair.key,
        Event::Delete { key } => key,
    }
}

/// Returns the pairs of a map within a range.
pub fn in_range(map: &Map, range: &KeyRange) -> Vec<KeyValue> {
    let pairs = map.values();
    pairs
        .filter(|pair| range.contains(&pair.key))
        .cloned()
        .collect()
}

/// Returns the result of reading `pairs` with a limit.
pub fn limited(mut pairs: Vec<KeyValue>, limit: usize) -> RangeResult {
    let count = pairs.len() as u64;
    pairs.truncate(limit);
    RangeResult {
        more: (pairs.len() as u64) < count,
        pairs,
        count,
    }
}

fn check_key(key: &Bytes) -> Result<(), KvError> {
    if key.is_empty() {
        Err(KvError::EmptyKey)
    } else {
        Ok(())
    }
}

/// Checks a transaction. If a branch changes several keys twice, the store may report a different one.
fn check_txn(txn: &Txn) -> Result<(), KvError> {
    for compare in &txn.compare {
        check_key(&compare.key)?;
    }
    for branch in [&txn.success, &txn.failure] {
        for (at, step) in branch.iter().enumerate() {
            let Step::Put(put) = step else { continue };
            check_key(&put.key)?;
            let again = branch
                .iter()
                .enumerate()
                .any(|(other, step)| other != at && changes(step, &put.key));
            if again {
                return Err(KvError::DuplicateKey(put.key.clone()));
            }
        }
    }
    Ok(())
}

fn changes(step: &Step, key: &Bytes) -> bool {
    match step {
        Step::Put(put) => put.key == *key,
        Step::Delete(delete) => delete.keys.contains(key),
        Step::Range(_) => false,
    }
}

/// Whether two outcomes are equivalent. A malformed transaction may have several errors, any of which may be reported.
pub fn agree(store: &KvOutcome, model: &KvOutcome) -> bool {
    let malformed = |error: &KvError| matches!(error, KvError::EmptyKey | KvError::DuplicateKey(_));
    match (store, model) {
        (
            KvOutcome::Rejected {
                revision: a,
                error: x,
            },
            KvOutcome::Rejected {
                revision: b,
                error: y,
            },
        ) if malformed(x) && malformed(y) => a == b,
        _ => store == model,
    }
}
