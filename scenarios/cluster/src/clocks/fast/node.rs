//! A node of the fast lane: production's rules and reads, on tables and a journal in memory.

use holdfast_causality::Clock;
use holdfast_clocks::{
    Stored, Values,
    fold::{Fold, FoldCache, KeyState},
};
use holdfast_clocks_state::{
    rules,
    storage::{Storage, StorageMut},
};
use holdfast_journal::Pending;
use holdfast_tables::{SqlError, merge::Entry};
use std::collections::BTreeMap;

const IN_MEMORY: &str = "tables in memory do not fail";

/// An entry of the log.
pub(super) enum Command {
    Merge(Vec<Entry>),
    /// A put with its write number, or a delete.
    Replace {
        key: String,
        context: Clock<u64>,
        value: Option<(u64, Stored)>,
    },
    DeleteCounter(String),
}

#[derive(Default)]
pub(super) struct Tables {
    pub values: BTreeMap<String, Values>,
    /// By actor and key.
    pub tombstones: BTreeMap<u64, BTreeMap<String, u64>>,
    counters: BTreeMap<String, i64>,
    pub merged: Clock<u64>,
    /// Whether a key with values has lost entries of its clock.
    pub has_pruned: bool,
}

impl Storage for Tables {
    fn values(&self, key: &str) -> Result<Values, SqlError> {
        Ok(self.values.get(key).cloned().unwrap_or_default())
    }

    fn tombstones(&self, key: &str) -> Result<Clock<u64>, SqlError> {
        let actors = self.tombstones.iter();
        let of_key = actors.filter_map(|(actor, keys)| Some((*actor, *keys.get(key)?)));
        Ok(of_key.collect())
    }

    fn counter(&self, key: &str) -> Result<Option<i64>, SqlError> {
        Ok(self.counters.get(key).copied())
    }

    fn merged(&self, actor: u64) -> Result<u64, SqlError> {
        Ok(self.merged.get(&actor))
    }

    fn has_journals(&self) -> Result<bool, SqlError> {
        Ok(true)
    }
}

fn set_row<T>(rows: &mut BTreeMap<String, T>, key: &str, row: Option<T>) {
    match row {
        Some(row) => rows.insert(key.to_owned(), row),
        None => rows.remove(key),
    };
}

impl StorageMut for Tables {
    fn set_values(&mut self, key: &str, values: Option<&Values>) -> Result<(), SqlError> {
        if !self.has_pruned
            && let (Some(old), Some(new)) = (self.values.get(key), values)
        {
            self.has_pruned = new.context().iter().count() < old.context().iter().count();
        }
        set_row(&mut self.values, key, values.cloned());
        Ok(())
    }

    fn set_counter(&mut self, key: &str, value: Option<i64>) -> Result<(), SqlError> {
        set_row(&mut self.counters, key, value);
        Ok(())
    }

    fn raise_tombstone(&mut self, key: &str, actor: u64, number: u64) -> Result<(), SqlError> {
        let keys = self.tombstones.entry(actor).or_default();
        let tombstone = keys.entry(key.to_owned()).or_default();
        *tombstone = number.max(*tombstone);
        Ok(())
    }

    fn drop_tombstones(&mut self, actor: u64, number: u64) -> Result<(), SqlError> {
        if let Some(keys) = self.tombstones.get_mut(&actor) {
            keys.retain(|_, tombstone| *tombstone > number);
            if keys.is_empty() {
                self.tombstones.remove(&actor);
            }
        }
        Ok(())
    }
}

impl Tables {
    fn apply(&mut self, command: &Command) -> Result<(), SqlError> {
        match command {
            Command::Merge(entries) => {
                let is_new = |entry: &&Entry| entry.sequence > self.merged.get(&entry.actor);
                let entries = Vec::from_iter(entries.iter().filter(is_new).cloned());
                rules::merge(self, &entries)?;
                for entry in entries {
                    self.merged.raise(entry.actor, entry.sequence);
                }
                Ok(())
            }
            Command::Replace {
                key,
                context,
                value,
            } => {
                let mut values = self.values(key)?;
                match value {
                    Some((number, value)) => values.put((0, *number), context, value.clone()),
                    None => values.delete(context),
                }
                rules::store_command(self, key, context, &mut values)
            }
            Command::DeleteCounter(key) => self.set_counter(key, None),
        }
    }

    pub fn count_tombstones(&self) -> usize {
        self.tombstones.values().map(BTreeMap::len).sum()
    }
}

#[derive(Default)]
pub(super) struct Node {
    pub actor: u64,
    pub tables: Tables,
    /// The number of log entries that the tables reflect.
    pub applied: usize,
    /// In order of arrival.
    pub journal: Vec<Pending>,
    /// Each write of an actor up to this one is in the journal or committed.
    stored: Clock<u64>,
    last_position: u64,
    /// The journal as of the last sync.
    disk: Vec<Entry>,
    cache: FoldCache,
}

impl Node {
    pub fn new(actor: u64) -> Node {
        let tables = Tables::default();
        Node {
            actor,
            tables,
            ..Node::default()
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.journal.iter().map(|pending| &pending.entry)
    }

    /// Accepts a write. Returns its dot.
    pub fn append(&mut self, key: String, payload: Vec<u8>) -> (u64, u64) {
        let sequence = self.stored.get(&self.actor) + 1;
        self.receive(Entry::new(self.actor, sequence, key, payload.into()));
        (self.actor, sequence)
    }

    pub fn receive(&mut self, entry: Entry) {
        if entry.sequence <= self.stored.get(&entry.actor) {
            return;
        }
        self.stored.raise(entry.actor, entry.sequence);
        self.last_position += 1;
        let previous = self.journal.iter().rfind(|pending| {
            (pending.entry.actor, pending.entry.sequence + 1) == (entry.actor, entry.sequence)
        });
        let pending = Pending::new(entry, self.last_position, previous);
        self.journal.push(pending);
    }

    /// Applies the next entry of the log.
    pub fn apply(&mut self, command: &Command) {
        self.tables.apply(command).expect(IN_MEMORY);
        self.applied += 1;
    }

    /// Drops the journal's entries that the tables reflect.
    pub fn refresh(&mut self) {
        let merged = &self.tables.merged;
        self.journal
            .retain(|Pending { entry, .. }| entry.sequence > merged.get(&entry.actor));
        let first = self.journal.first();
        self.cache
            .drop_committed(first.map_or(self.last_position, |first| first.position - 1));
    }

    pub fn sync(&mut self) {
        self.disk = self.entries().cloned().collect();
    }

    /// Restarts the process, which loses the entries that it has not synced.
    pub fn restart(&mut self, actor: u64) {
        let old = std::mem::take(self);
        self.actor = actor;
        self.tables = old.tables;
        self.applied = old.applied;
        for entry in old.disk {
            self.receive(entry);
        }
        self.sync();
    }

    /// Reads a key with its pending writes. Also returns whether a cached result was used.
    pub fn read(&mut self, key: &str) -> (KeyState, bool) {
        let pending = |after: u64| {
            let is_match =
                |pending: &&Pending| pending.position > after && pending.entry.key == key;
            Vec::from_iter(self.journal.iter().filter(is_match).cloned())
        };
        let resumed = self.cache.get(key).and_then(|cached| {
            let resumed = cached.resume(&self.tables, key, &pending(cached.position()));
            resumed.expect(IN_MEMORY)
        });
        let is_cached = resumed.is_some();
        let fold =
            resumed.unwrap_or_else(|| Fold::new(&self.tables, key, &pending(0)).expect(IN_MEMORY));
        (self.cache.update(key, fold), is_cached)
    }
}
