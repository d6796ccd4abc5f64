//! Looks up versions and changes across memory and files.
//!
//! Files, and the memtables above them, may still hold compacted versions. Lookups never expose these, so two stores
//! that applied the same commands respond identically regardless of their file layout.

use super::{
    Change, KeyValue, Kv,
    files::{KeyCursor, expect_read},
    memory::{Index, Memory},
    version::{Mark, Pair, Version},
};
use crate::KeyRange;
use bytes::Bytes;
use std::{borrow::Cow, iter::Peekable, ops::ControlFlow, sync::Arc};

/// The revision at which a read sees all changes, including earlier steps of its transaction.
pub(super) const NOW: u64 = u64::MAX;

/// The changes of one revision.
pub(crate) type Revision = (u64, Arc<[Change]>);

type Indexes<'a> = Peekable<Box<dyn Iterator<Item = (&'a Bytes, &'a Index)> + 'a>>;

/// An iterator over the keys of one layer, in order.
enum LayerIter<'a> {
    Memory(&'a Memory, Indexes<'a>),
    File(KeyCursor<'a>),
}

impl<'a> LayerIter<'a> {
    fn key(&mut self) -> Option<&[u8]> {
        match self {
            LayerIter::Memory(_, indexes) => indexes.peek().map(|(key, _)| &key[..]),
            LayerIter::File(cursor) => cursor.key(),
        }
    }

    fn owned_key(&mut self) -> Option<Cow<'a, Bytes>> {
        match self {
            LayerIter::Memory(_, indexes) => indexes.peek().map(|(key, _)| Cow::Borrowed(*key)),
            LayerIter::File(cursor) => cursor.key().map(Bytes::copy_from_slice).map(Cow::Owned),
        }
    }

    /// Advances past the current key. Returns its latest version in this layer, and its latest at or before `revision`.
    fn pass(&mut self, key: &[u8], revision: u64) -> (Version<'a>, Option<Version<'a>>) {
        match self {
            LayerIter::Memory(memory, indexes) => {
                let (_, index) = indexes.next().expect("it stands at the key");
                (index.latest(), memory.version_at(key, index, revision))
            }
            LayerIter::File(cursor) => expect_read(cursor.pass(key, revision)),
        }
    }
}

impl Kv {
    /// Returns the in-memory layers, newest first.
    fn memories(&self) -> impl DoubleEndedIterator<Item = &Memory> {
        let sealed = self.older.iter().flat_map(|older| older.sealed());
        std::iter::once(&self.memory).chain(sealed.rev().map(|sealed| &sealed.memory))
    }

    /// Returns the key's latest change at or before `revision`, which must be readable.
    pub(super) fn find(&self, key: &[u8], revision: u64) -> Option<Version<'_>> {
        let found = self.memory.find(key, revision);
        found.or_else(|| self.older.as_ref()?.find(key, revision))
    }

    /// Returns the key's pair at `revision`, if it existed then.
    pub(super) fn pair_at<'a>(&'a self, key: &'a Bytes, revision: u64) -> Option<Pair<'a>> {
        self.find(key, revision)?.of(Cow::Borrowed(key))
    }

    /// Whether a key with this latest change is live or has an uncompacted tombstone. Only such keys count against a
    /// budget.
    pub(super) fn is_known(&self, last: &Version<'_>) -> bool {
        last.facts.is_some() || last.modified >= self.compact_revision
    }

    pub(super) fn value_of(&self, pair: &Pair<'_>) -> Bytes {
        match (pair.value, &self.older) {
            (Some(value), _) => value.clone(),
            (None, Some(older)) if pair.facts.value_bytes > 0 => older.value_of(pair),
            (None, _) => Bytes::new(),
        }
    }

    pub(super) fn key_value(&self, pair: Pair<'_>) -> KeyValue {
        KeyValue {
            value: self.value_of(&pair),
            key: pair.key.into_owned(),
            create_revision: pair.facts.create_revision,
            mod_revision: pair.modified,
            version: pair.facts.version,
        }
    }

    /// Yields one item per [known](Kv::is_known) key in a range, in order: its pair, if it exists at `revision`.
    pub(super) fn walk<'a>(
        &'a self,
        range: &KeyRange,
        revision: u64,
    ) -> impl Iterator<Item = Option<Pair<'a>>> + use<'a> {
        let mut walkers = Vec::new();
        if !range.is_empty() {
            for memory in self.memories() {
                let indexes: Box<dyn Iterator<Item = _>> =
                    Box::new(memory.keys.range::<_, Bytes>(range.bounds()));
                walkers.push(LayerIter::Memory(memory, indexes.peekable()));
            }
            let files = self.older.iter().flat_map(|older| older.cursors(range));
            walkers.extend(files.map(LayerIter::File));
        }
        std::iter::from_fn(move || {
            loop {
                let keys = walkers.iter_mut().enumerate();
                let (_, newest) = keys
                    .filter_map(|(at, walker)| Some((walker.key()?, at)))
                    .min()?;
                let key = walkers[newest].owned_key()?;
                let (last, mut found) = walkers[newest].pass(&key, revision);
                for walker in &mut walkers[newest + 1..] {
                    if walker.key() == Some(&key) {
                        found = found.or(walker.pass(&key, revision).1);
                    }
                }
                if self.is_known(&last) {
                    return Some(found.and_then(|version| version.of(key)));
                }
            }
        })
    }

    /// Returns the retained changes from a revision onward, in order.
    pub fn changes_from(&self, first: u64) -> impl Iterator<Item = Revision> {
        let older = self.older.as_ref().filter(|older| first <= older.end());
        let older = older.map(|older| older.changes_from(self, first));
        let latest = self.memory.changes.range(first..);
        let latest = latest.map(|(at, changes)| (*at, changes.clone()));
        let latest = latest.filter_map(|revision| match self.older {
            Some(_) => self.retained_changes(revision),
            None => Some(revision),
        });
        older.into_iter().flatten().chain(latest)
    }

    /// Returns the changes of a revision that have survived compaction, if any.
    pub(super) fn retained_changes(&self, (at, changes): Revision) -> Option<Revision> {
        if at >= self.compact_revision {
            return Some((at, changes));
        }
        let retained = changes
            .iter()
            .filter(|change| self.is_shown(change, at, self.compact_revision));
        let retained: Arc<[Change]> = retained.cloned().collect();
        (!retained.is_empty()).then_some((at, retained))
    }

    /// Whether this change, made at revision `at`, is visible to a read at `revision`.
    pub(super) fn is_shown(&self, change: &Change, at: u64, revision: u64) -> bool {
        let is_it = |version: Version<'_>| version.modified == at;
        change.stored.is_some() && self.find(&change.key, revision).is_some_and(is_it)
    }

    /// Visits the marks of each revision from `first` onward. `first` must not have been swept.
    pub(super) fn visit_marks(
        &self,
        first: u64,
        mut visit: impl FnMut(u64, &[Mark]) -> ControlFlow<()>,
    ) {
        let in_files = self.older.iter().flat_map(|older| older.marks_from(first));
        for (at, marks) in in_files {
            if visit(at, &marks).is_break() {
                return;
            }
        }
        let mut marks = Vec::new();
        for memory in self.memories().rev() {
            for (at, changes) in memory.changes.range(first..) {
                marks.clear();
                marks.extend(changes.iter().map(Change::mark));
                if visit(*at, &marks).is_break() {
                    return;
                }
            }
        }
    }
}
