//! Flushes sealed changes to files.

use super::{
    LatestFiles, Older, Sealed, compaction,
    run::{Draft, Kind, Run, Span, Yielder, names_in},
};
use crate::{
    Kv,
    store::{
        Change,
        lookup::Revision,
        version::{Mark, weight},
    },
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use std::{
    cmp::Reverse,
    io,
    path::Path,
    sync::{Arc, atomic::AtomicBool},
};

/// The number of key files above which they are merged while reading a snapshot.
const MAX_UNMERGED: usize = 16;

/// Filters the versions for a new key file. Versions must arrive in key order, newest first within each key.
pub(super) struct VersionFilter {
    /// The oldest readable revision.
    floor: u64,
    /// Whether there is no older file with versions that a tombstone must shadow.
    is_oldest: bool,
    /// The last key whose version at the floor has been seen.
    done: Option<Vec<u8>>,
}

impl VersionFilter {
    pub fn new(store: &Kv, span: Span) -> VersionFilter {
        VersionFilter {
            floor: store.compact_revision,
            is_oldest: span.after == 0 || planted!("deletion-merged-away"),
            done: None,
        }
    }

    /// Returns whether to keep a version, given its key, its revision and whether it is a tombstone.
    pub fn keeps(&mut self, key: &[u8], (revision, is_deletion): (u64, bool)) -> bool {
        if revision > self.floor {
            return true;
        }
        if self.done.as_deref() == Some(key) {
            return false;
        }
        key.clone_into(self.done.get_or_insert_default());
        !(is_deletion && revision < self.floor && self.is_oldest)
    }
}

/// Writes the sealed changes that no clone has written yet. The files are made durable and recorded as the family's
/// latest.
pub(super) fn flush(
    store: &Kv,
    older: &Older,
    disk: &mut dyn Disk,
    directory: &Path,
) -> io::Result<()> {
    let latest = &older.layers.latest;
    let written = latest.runs().end();
    if written == 0 {
        disk.create_dir(directory)?;
    }
    for sealed in older.sealed().filter(|sealed| sealed.span.last > written) {
        let keys = write_keys(store, latest, sealed, disk, directory)?;
        let readable = sealed.memory.changes.range(store.compact_revision..);
        let marks = readable.map(|(at, changes)| (*at, changes.iter().map(Change::mark).collect()));
        let mut yielder = Yielder::default();
        // Do not yield to clients once memory is overfull, or they could starve the flush.
        let has_time = sealed.weight <= latest.memory_budget.file_bytes();
        let changes = older.retained_in(store, sealed, 0).inspect(|(_, changes)| {
            let work = changes
                .iter()
                .map(|change| Yielder::LOOKUP_BYTES + change.bytes());
            yielder.after(if has_time { work.sum() } else { 0 });
        });
        let content = (marks, changes);
        let history = write_history(latest, sealed.span, content, disk, directory)?;
        if !planted!("store-folder-unsynced") {
            disk.sync_dir(directory)?;
        }
        let mut runs = latest.runs();
        runs.keys.push(keys);
        runs.history.push(history);
    }
    Ok(())
}

fn write_keys(
    store: &Kv,
    latest: &LatestFiles,
    sealed: &Sealed,
    disk: &mut dyn Disk,
    directory: &Path,
) -> io::Result<Arc<Run>> {
    let revisions = sealed.memory.changes.iter();
    let versions = revisions.flat_map(|(at, changes)| changes.iter().map(|change| (*at, change)));
    let mut versions: Vec<_> = versions
        .map(|(at, change)| (&change.key[..], Reverse(at), change))
        .collect();
    versions.sort_unstable_by_key(|(key, at, _)| (*key, *at));
    let name = latest.name(Kind::Keys, sealed.span);
    let sizing = (
        sealed.memory.keys.len().max(1) as u64,
        &latest.memory_budget.cache,
    );
    let mut filter = VersionFilter::new(store, sealed.span);
    Draft::write(disk, (directory, name), sizing, |draft| {
        for (key, Reverse(at), change) in versions {
            if filter.keeps(key, (at, change.stored.is_none())) {
                draft.add_version(at, change)?;
            }
        }
        Ok(0)
    })
}

/// Writes a history file with these marks and changes.
pub(super) fn write_history(
    latest: &LatestFiles,
    span: Span,
    (marks, changes): (
        impl Iterator<Item = (u64, Vec<Mark>)>,
        impl Iterator<Item = Revision>,
    ),
    disk: &mut dyn Disk,
    directory: &Path,
) -> io::Result<Arc<Run>> {
    let name = latest.name(Kind::History, span);
    let sizing = (0, &latest.memory_budget.cache);
    Draft::write(disk, (directory, name), sizing, |draft| {
        for (at, marks) in marks {
            draft.add_marks(at, &marks)?;
        }
        let mut all = 0;
        for (at, changes) in changes {
            draft.add_changes(at, &changes)?;
            all += changes
                .iter()
                .map(|change| weight(change.bytes()))
                .sum::<u64>();
        }
        Ok(all)
    })
}

impl Kv {
    /// While reading a snapshot, spills its changes to files if memory is full, or if `last` is the store's revision
    /// and it already has files. `last` is the last revision read, and `index` the snapshot's log index.
    pub(crate) fn make_room(
        &mut self,
        disk: &mut dyn Disk,
        directory: &Path,
        (last, index): (u64, u64),
    ) -> io::Result<()> {
        if !(self.is_full() || self.older.is_some() && last == self.revision) {
            return Ok(());
        }
        if let (None, Some(memory_budget)) = (&self.older, &self.memory_budget) {
            memory_budget.advance_past(&names_in(disk, directory)?);
        }
        self.seal_through(last, index);
        let older = self.older.as_ref().expect("it was sealed");
        flush(self, older, disk, directory)?;
        self.older.iter_mut().for_each(Older::refresh);
        // Later changes look up the versions that they replace, and must not search hundreds of files.
        let older = self.older.as_ref().expect("it was sealed");
        if older.layers.runs.keys.len() > MAX_UNMERGED {
            compaction::merge(self, older, disk, directory, &AtomicBool::new(false))?;
            self.older.iter_mut().for_each(Older::refresh);
        }
        Ok(())
    }
}
