//! Pages of events for REST watches, and for programs that use the store directly.

use super::{Change, KeyValue, Kv, lookup::Revision, version};
use crate::{KeyRange, KvError};
use bytes::Bytes;
use holdfast_planted::planted;
use std::{
    borrow::Borrow,
    sync::{Arc, OnceLock},
};

/// The size of the changes read from files after which an event scan ends, even if it found nothing.
const SCANNED_BYTES: u64 = 4 << 20;

/// One change of a key, as a watch or a subscriber receives it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// The key was set.
    Put(KeyValue),
    /// The key was removed.
    Delete {
        /// The key.
        key: Bytes,
    },
}

/// Changes in the order in which they happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Events {
    /// Each revision that changed a watched key, with all its events for watched keys.
    pub revisions: Vec<(u64, Vec<Event>)>,
    /// The revision to continue from. All earlier events have been returned.
    pub next: u64,
}

/// An append-only list that owns the changes to which [`Kv::visit_events`] has returned references. A clone starts
/// empty.
#[derive(Debug, Default)]
pub(super) struct EventArena(OnceLock<Box<(Vec<Revision>, EventArena)>>);

impl Clone for EventArena {
    fn clone(&self) -> Self {
        EventArena::default()
    }
}

impl EventArena {
    fn keep(&self, revisions: Vec<Revision>) -> &[Revision] {
        let mut end = self;
        let mut new = Box::new((revisions, EventArena::default()));
        loop {
            let set = end.0.set(new);
            let (stored, next) = &**end.0.get().expect("it is set");
            match set {
                Ok(()) => return stored,
                Err(rejected) => (end, new) = (next, rejected),
            }
        }
    }
}

impl Kv {
    /// Returns the events of a range from revision `from` on, up to about `limit` events (a revision is
    /// never split). It may end earlier if it has to read files.
    pub fn events(&self, range: &KeyRange, from: u64, limit: usize) -> Result<Events, KvError> {
        let mut revisions: Vec<(u64, Vec<Event>)> = Vec::new();
        let next = self.visit_page(range, from, limit, |revision, change| {
            let event = match &change.stored {
                Some(stored) => Event::Put(stored.pair(&change.key, revision)),
                None => Event::Delete {
                    key: change.key.clone(),
                },
            };
            match revisions.last_mut() {
                Some((last, events)) if *last == revision => events.push(event),
                _ => revisions.push((revision, vec![event])),
            }
        })?;
        Ok(Events { revisions, next })
    }

    /// Visits the same events one by one without building them, passing the revision, key and new value (`None` for a
    /// deletion). Returns the revision to continue from. Data read from files stays in memory until this clone is
    /// dropped.
    pub fn visit_events<'a>(
        &'a self,
        range: &KeyRange,
        from: u64,
        limit: usize,
        mut visit: impl FnMut(u64, &'a Bytes, Option<&'a Bytes>),
    ) -> Result<u64, KvError> {
        let mut visit = |revision, change: &'a Change| {
            let value = change.stored.as_ref().map(|stored| &stored.value);
            visit(revision, &change.key, value);
        };
        if self.older.as_ref().is_none_or(|older| from > older.end()) {
            let changes = self.memory.changes.range(from..);
            let changes = changes.map(|(at, changes)| (*at, changes.iter()));
            return self.select(changes, range, (from, limit), visit);
        }
        let mut read = Vec::new();
        let next = self.visit_page(range, from, limit, |at, change| {
            read.push((at, Arc::from([change.clone()])));
        })?;
        let read = self.arena.keep(read).iter();
        read.for_each(|(at, changes)| visit(*at, &changes[0]));
        Ok(next)
    }

    fn visit_page(
        &self,
        range: &KeyRange,
        from: u64,
        limit: usize,
        mut visit: impl FnMut(u64, &Change),
    ) -> Result<u64, KvError> {
        let changes = self.changes_from(from.max(self.compact_revision()));
        let changes = changes.map(|(at, all)| (at, (0..all.len()).map(move |n| all[n].clone())));
        self.select(changes, range, (from, limit), |at, change| {
            visit(at, &change)
        })
    }

    /// Visits the changes in one page of events, and returns the revision to continue from.
    fn select<C: Borrow<Change>>(
        &self,
        changes: impl Iterator<Item = (u64, impl Iterator<Item = C>)>,
        range: &KeyRange,
        (from, limit): (u64, usize),
        mut visit: impl FnMut(u64, C),
    ) -> Result<u64, KvError> {
        if from < self.compact_revision() {
            return Err(KvError::Compacted {
                requested: from,
                compact_revision: self.compact_revision(),
            });
        }
        let mut visited = 0;
        let mut scanned = 0;
        for (revision, changes) in changes {
            if visited >= limit || scanned >= SCANNED_BYTES {
                return Ok(revision);
            }
            for change in changes {
                if self.is_in_file(revision) {
                    scanned += version::weight(change.borrow().bytes());
                }
                if !range.contains(&change.borrow().key) {
                    continue;
                }
                if visited >= limit && planted!("revision-cut") {
                    return Ok(revision + 1);
                }
                visited += 1;
                visit(revision, change);
            }
        }
        if planted!("future-watch-goes-back") {
            return Ok(self.revision + 1);
        }
        Ok(from.max(self.revision + 1))
    }
}
