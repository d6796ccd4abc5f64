//! The older revisions of a store that has outgrown memory: a log-structured merge tree with key-value separation.
//!
//! At each snapshot, the in-memory changes are sealed and written as one key file and one history file. [`tidy`] merges
//! files later. `FILES.md`, next to the crate's README, explains why that is safe.

mod compaction;
mod entries;
mod flush;
mod run;
mod saved;

pub(super) use entries::KeyCursor;

use super::{
    Kv,
    lookup::Revision,
    memory::Memory,
    version::{Mark, Pair, Version},
};
use crate::KeyRange;
use bytes::Bytes;
use holdfast_host::Disk;
use holdfast_replica::StateFiles;
use holdfast_sorted::{Cache, KeyHash};
use imbl::OrdMap;
use run::{Family, Kind, Name, Run, Runs, Span};
use std::{
    io,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

/// The default memory limit of a file-backed store.
pub const DEFAULT_MEMORY_BYTES: u64 = 128 << 20;

/// The advice to the operator when a file cannot be read.
const REMEDY: &str = "A member repairs itself from the others, unless scrub.repair is false. A single-node \
 cluster must be restored from a backup";

/// Unwraps the result of a file read. The store cannot respond without it, and a replica that continued would diverge
/// from the others.
pub(super) fn expect_read<T>(read: io::Result<T>) -> T {
    read.unwrap_or_else(|error| panic!("the key-value store cannot continue: {error}. {REMEDY}"))
}

/// Converts a file reader into an iterator.
fn read_all<T>(
    reader: io::Result<impl FnMut() -> io::Result<Option<T>>>,
) -> impl Iterator<Item = T> {
    let mut next = expect_read(reader);
    std::iter::from_fn(move || expect_read(next()))
}

/// The memory budget and cache shared by all stores of one replica.
#[derive(Debug)]
pub(super) struct MemoryBudget {
    bytes: u64,
    cache: Cache,
    /// The last number assigned to a family or a file.
    numbers: AtomicU64,
}

impl MemoryBudget {
    fn new(bytes: u64) -> Arc<MemoryBudget> {
        Arc::new(MemoryBudget {
            bytes,
            cache: Cache::new(bytes / 2),
            numbers: AtomicU64::new(0),
        })
    }

    /// Returns the target size of the changes in one pair of files.
    fn file_bytes(&self) -> u64 {
        self.bytes / 4
    }

    fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Ensures that new numbers are greater than those of existing files.
    fn advance_past(&self, names: &[Name]) {
        let used = names.iter().map(|name| name.serial).max();
        self.numbers.fetch_max(used.unwrap_or(0), Ordering::Relaxed);
    }
}

/// The latest files of a family. Any clone of the store may write them, and each clone picks them up when it is
/// [refreshed](StateFiles::refresh).
#[derive(Debug)]
struct LatestFiles {
    memory_budget: Arc<MemoryBudget>,
    family: Family,
    runs: Mutex<Runs>,
}

impl LatestFiles {
    fn runs(&self) -> MutexGuard<'_, Runs> {
        self.runs.lock().expect("no panic under this lock")
    }

    fn name(&self, kind: Kind, span: Span) -> Name {
        Name {
            family: self.family,
            span,
            serial: self.memory_budget.next_number(),
            kind,
        }
    }
}

/// An immutable memtable that is waiting to be flushed.
#[derive(Clone, Debug)]
pub(super) struct Sealed {
    span: Span,
    weight: u64,
    pub memory: Memory,
}

#[derive(Clone, Debug)]
struct Layers {
    latest: Arc<LatestFiles>,
    runs: Runs,
    /// The layers newer than the files, oldest first.
    sealed: Vec<Sealed>,
}

/// The revisions that precede the store's mutable memtable.
#[derive(Clone, Debug)]
pub(super) struct Older {
    layers: Arc<Layers>,
    /// The size of the uncompacted versions in each span of revisions, keyed by the revision before the span.
    retained: OrdMap<u64, u64>,
    /// The size freed here by compactions since the last snapshot.
    freed: u64,
}

impl Older {
    fn new(memory_budget: &Arc<MemoryBudget>, family: Family, runs: Runs) -> Older {
        let latest = LatestFiles {
            memory_budget: memory_budget.clone(),
            family,
            runs: Mutex::new(runs.clone()),
        };
        let layers = Layers {
            latest: Arc::new(latest),
            runs,
            sealed: Vec::new(),
        };
        Older {
            layers: Arc::new(layers),
            retained: OrdMap::new(),
            freed: 0,
        }
    }

    /// Returns the last revision in these layers.
    pub fn end(&self) -> u64 {
        let sealed = self.layers.sealed.last();
        sealed.map_or(self.layers.runs.end(), |sealed| sealed.span.last)
    }

    pub fn sealed(&self) -> impl DoubleEndedIterator<Item = &Sealed> {
        self.layers.sealed.iter()
    }

    /// Returns the key's latest change in these layers at or before `revision`.
    pub fn find(&self, key: &[u8], revision: u64) -> Option<Version<'_>> {
        let mut sealed = self.sealed().rev();
        let found = sealed.find_map(|sealed| sealed.memory.find(key, revision));
        found.or_else(|| {
            let hash = KeyHash::of(key);
            let runs = self.layers.runs.keys.iter().rev();
            runs.filter(|run| run.name.span.after < revision && run.file.may_have(hash))
                .find_map(|run| {
                    expect_read(expect_read(run.keys_from(key, revision)).version_of(key))
                })
        })
    }

    /// Returns a cursor over a range for each key file, newest first.
    pub fn cursors(&self, range: &KeyRange) -> Vec<KeyCursor<'_>> {
        let runs = self.layers.runs.keys.iter().rev();
        let cursors = runs.map(|run| expect_read(run.keys_from(range.start(), u64::MAX)));
        Vec::from_iter(cursors.map(|cursor| cursor.until(range.end().cloned())))
    }

    /// Returns the history files, starting with the one that contains this revision.
    fn history_from(&self, revision: u64) -> &[Arc<Run>] {
        let history = &self.layers.runs.history;
        &history[history.partition_point(|run| run.name.span.last < revision)..]
    }

    pub fn value_of(&self, pair: &Pair<'_>) -> Bytes {
        let run = self.history_from(pair.modified).first();
        let history = &run
            .expect("both kinds of files cover the same revisions")
            .file;
        expect_read(entries::value_in(history, pair.modified, &pair.key))
    }

    /// Returns the marks in the files from a revision onward.
    pub fn marks_from(&self, first: u64) -> impl Iterator<Item = (u64, Vec<Mark>)> {
        let runs = self.history_from(first).iter();
        runs.flat_map(move |run| read_all(entries::marks_in(&run.file, first)))
    }

    /// Returns the changes in these layers that `store` retains, from a revision onward.
    pub fn changes_from<'a>(
        &'a self,
        store: &'a Kv,
        first: u64,
    ) -> Box<dyn Iterator<Item = Revision> + 'a> {
        let runs = self.history_from(first).iter();
        let in_files = runs.flat_map(move |run| self.retained_in_file(store, run, first));
        let sealed = self.sealed();
        Box::new(
            in_files.chain(sealed.flat_map(move |layer| self.retained_in(store, layer, first))),
        )
    }

    fn retained_in_file<'a>(
        &self,
        store: &'a Kv,
        run: &'a Run,
        first: u64,
    ) -> impl Iterator<Item = Revision> + use<'a> {
        let retained = self.retained(run.name.span);
        let all = (retained > 0).then(|| read_all(entries::changes_in(&run.file, first)));
        only_retained(store, all.into_iter().flatten(), retained, run.file.note())
    }

    fn retained_in<'a>(
        &self,
        store: &'a Kv,
        sealed: &'a Sealed,
        first: u64,
    ) -> impl Iterator<Item = Revision> + use<'a> {
        let all = sealed.memory.changes.range(first..);
        let all = all.map(|(at, changes)| (*at, changes.clone()));
        only_retained(store, all, self.retained(sealed.span), sealed.weight)
    }

    /// Returns the size of the retained versions in a span.
    fn retained(&self, span: Span) -> u64 {
        let parts = self.retained.range(span.after..span.last);
        parts.map(|(_, weight)| weight).sum()
    }

    /// Records that a compaction has discarded a version written at this revision.
    pub fn forget(&mut self, revision: u64, weight: u64) {
        if revision <= self.end() {
            let (_, retained) = self
                .retained
                .get_prev_mut(&(revision - 1))
                .expect("the first is at 0");
            *retained -= weight;
            self.freed += weight;
        }
    }

    fn refresh(&mut self) {
        let end = self.end();
        let layers = &self.layers;
        let mut runs = layers.latest.runs().clone();
        // A later clone may have written more.
        for kind in [Kind::Keys, Kind::History] {
            runs.of(kind).retain(|run| run.name.span.last <= end);
        }
        let waiting = self.sealed().filter(|layer| layer.span.last > runs.end());
        let layers = Layers {
            latest: layers.latest.clone(),
            sealed: waiting.cloned().collect(),
            runs,
        };
        let spans = layers.runs.history.iter().map(|run| run.name.span);
        let spans = spans.chain(layers.sealed.iter().map(|sealed| sealed.span));
        self.retained = spans
            .map(|span| (span.after, self.retained(span)))
            .collect();
        self.layers = Arc::new(layers);
    }
}

/// Filters out the compacted changes of a layer whose total size is `all`, of which `retained` is retained.
fn only_retained<'a>(
    store: &'a Kv,
    changes: impl Iterator<Item = Revision> + 'a,
    retained: u64,
    all: u64,
) -> impl Iterator<Item = Revision> + 'a {
    changes.filter_map(move |revision| {
        if retained == all {
            Some(revision)
        } else {
            store.retained_changes(revision)
        }
    })
}

impl Kv {
    /// Sets the memory limit of an empty store; 0 means no limit. In a replica, the store moves to files once it
    /// reaches half this size.
    #[must_use]
    pub fn with_memory(self, bytes: u64) -> Self {
        let memory_budget = (bytes > 0).then(|| MemoryBudget::new(bytes));
        Kv {
            memory_budget,
            ..self
        }
    }

    /// Returns the size of the versions in memory, and of the file cache.
    pub fn memory_bytes(&self) -> u64 {
        let Some(older) = &self.older else {
            return self.counts.version_bytes;
        };
        let sealed: u64 = older.sealed().map(|sealed| sealed.weight).sum();
        self.fresh_bytes + sealed + older.layers.latest.memory_budget.cache.bytes()
    }

    /// Returns the number of files and their total size in bytes.
    pub fn file_sizes(&self) -> (u64, u64) {
        let runs = self.older.iter().flat_map(|older| older.layers.runs.all());
        runs.fold((0, 0), |(files, bytes), run| {
            (files + 1, bytes + run.file.bytes())
        })
    }

    /// Whether a revision's changes must be read from a file.
    pub fn is_in_file(&self, revision: u64) -> bool {
        let is_in = |older: &Older| revision <= older.layers.runs.end();
        self.older.as_ref().is_some_and(is_in)
    }

    /// Whether the in-memory changes should be flushed to files.
    fn is_full(&self) -> bool {
        match (&self.older, &self.memory_budget) {
            (Some(older), _) => self.fresh_bytes > older.layers.latest.memory_budget.file_bytes(),
            (None, Some(memory_budget)) => self.counts.version_bytes > memory_budget.bytes / 2,
            (None, None) => false,
        }
    }

    /// Seals the in-memory changes, which end at revision `last`. A store without files starts a family at log index
    /// `index`.
    fn seal_through(&mut self, last: u64, index: u64) {
        if let (None, Some(memory_budget)) = (&self.older, &self.memory_budget) {
            tracing::info!(
                "the key-value store exceeds half of kv.memory_bytes; moving it to files"
            );
            let family = Family {
                born: index,
                number: memory_budget.next_number(),
            };
            self.older = Some(Older::new(memory_budget, family, Runs::default()));
            self.fresh_bytes = self.counts.version_bytes;
        }
        let older = self
            .older
            .as_mut()
            .expect("only a store with a bound is full");
        let after = older.end();
        older.freed = 0;
        if last > after {
            let before = older.retained(Span { after: 0, last });
            older
                .retained
                .insert(after, self.counts.version_bytes - before);
            Arc::make_mut(&mut older.layers).sealed.push(Sealed {
                span: Span { after, last },
                weight: std::mem::take(&mut self.fresh_bytes),
                memory: std::mem::take(&mut self.memory),
            });
        }
    }
}

impl StateFiles for Kv {
    fn has_files(&self) -> bool {
        self.older.is_some()
    }

    fn file_bytes(&self) -> u64 {
        self.file_sizes().1
    }

    fn corruption(&self) -> Option<String> {
        self.older
            .as_ref()?
            .layers
            .latest
            .memory_budget
            .cache
            .corruption()
    }

    fn wants_snapshot(&self) -> bool {
        // Files can drop only versions that are compacted in the durable snapshot.
        let frees_much =
            |older: &Older| older.freed > older.layers.latest.memory_budget.file_bytes();
        self.is_full() || self.older.as_ref().is_some_and(frees_much) && !self.is_sweeping()
    }

    fn seal(&mut self, index: u64) {
        if self.has_files() || self.is_full() {
            self.seal_through(self.revision, index);
        }
    }

    fn write_files(&self, disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<u8>> {
        let older = self.older.as_ref().expect("it has files");
        assert_eq!(older.end(), self.revision, "the store must be sealed");
        flush::flush(self, older, disk, directory)?;
        Ok(saved::encode(self, older))
    }

    fn refresh(&mut self) {
        self.older.iter_mut().for_each(Older::refresh);
    }

    fn chunk(&self, cursor: u64, bytes: usize) -> (Vec<u8>, Option<u64>) {
        crate::snapshot::encode_chunk(self, cursor, bytes)
    }

    fn verify(&self) -> io::Result<()> {
        for run in self.older.iter().flat_map(|older| older.layers.runs.all()) {
            let mut cursor = run.file.seek(&[], 0)?;
            while cursor.entry().is_some() {
                cursor.advance()?;
            }
        }
        Ok(())
    }

    fn clear_up(&self, disk: &mut dyn Disk, directory: &Path) -> io::Result<()> {
        compaction::clear_up(self.older.as_ref(), disk, directory)
    }

    fn tidy(
        &mut self,
        disk: &mut dyn Disk,
        directory: &Path,
        index: u64,
        stop: &AtomicBool,
    ) -> io::Result<bool> {
        self.refresh();
        let has_worked = compaction::step(self, disk, directory, index, stop);
        self.refresh();
        match has_worked {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(io::Error::new(error.kind(), format!("{error}. {REMEDY}")))
            }
            Err(_) if stop.load(Ordering::Relaxed) => Ok(false),
            other => other,
        }
    }
}
