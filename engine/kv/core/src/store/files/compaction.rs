//! Merges files and removes obsolete ones. Operates on the state of a durable snapshot, concurrently with reads and
//! writes.

use super::{
    Older, entries,
    flush::{VersionFilter, write_history},
    read_all,
    run::{Draft, Kind, Name, Run, Span, Yielder, names_in, remove},
};
use crate::Kv;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_sorted::Merged;
use std::{
    collections::BTreeSet,
    io,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The minimum number of files for a merge that only reduces the file count.
const MIN_MERGED_FILES: usize = 4;
/// The maximum number of half-obsolete files per step. Removing many at once stalls the file system's journal, and with
/// it the log.
const MAX_SPARSE: usize = 3;

/// Removes temporary and obsolete store files from the directory.
pub(super) fn clear_up(
    older: Option<&Older>,
    disk: &mut dyn Disk,
    directory: &Path,
) -> io::Result<()> {
    let runs = older.iter().flat_map(|older| older.layers.runs.all());
    let in_use: BTreeSet<String> = runs.map(|run| run.name.to_string()).collect();
    // A merged file may have been renamed just before the process exited.
    disk.sync_dir(directory)?;
    for name in disk.list(directory)? {
        let is_ours = Name::parse(name.strip_suffix(".tmp").unwrap_or(&name)).is_some();
        if is_ours && !in_use.contains(&name) {
            remove(disk, &directory.join(name))?;
        }
    }
    disk.sync_dir(directory)
}

/// Performs the most urgent maintenance step. Returns false if there is none.
pub(super) fn step(
    store: &Kv,
    disk: &mut dyn Disk,
    directory: &Path,
    index: u64,
    stop: &AtomicBool,
) -> io::Result<bool> {
    let Some(older) = &store.older else {
        return remove_other_families(None, disk, directory, index);
    };
    Ok(merge(store, older, disk, directory, stop)?
        || remove_other_families(Some(older), disk, directory, index)?)
}

/// Merges the files that need it most. Returns false if none do.
pub(super) fn merge(
    store: &Kv,
    older: &Older,
    disk: &mut dyn Disk,
    directory: &Path,
    stop: &AtomicBool,
) -> io::Result<bool> {
    let runs = &older.layers.runs;
    let (inputs, merged) = if let Some(chosen) = choose_keys(&runs.keys, store.counts.versions) {
        let inputs = &runs.keys[chosen];
        (
            inputs,
            merge_keys(store, older, inputs, disk, directory, stop)?,
        )
    } else if let Some(chosen) = choose_history(older) {
        let inputs = &runs.history[chosen];
        (
            inputs,
            merge_history(store, older, inputs, disk, directory)?,
        )
    } else {
        return Ok(false);
    };
    disk.sync_dir(directory)?;
    {
        let mut shelved = older.layers.latest.runs();
        let of_kind = shelved.of(merged.name.kind);
        let first = of_kind.partition_point(|run| run.name.span.last <= merged.name.span.after);
        of_kind.splice(first..first + inputs.len(), [merged]);
    }
    for input in inputs {
        remove(disk, &input.name.path(directory))?;
    }
    Ok(true)
}

/// Removes the files of earlier stores. A family that started at `index` or later may belong to a snapshot that is
/// being received.
fn remove_other_families(
    older: Option<&Older>,
    disk: &mut dyn Disk,
    directory: &Path,
    index: u64,
) -> io::Result<bool> {
    let current_family = older.map(|older| older.layers.latest.family);
    for name in names_in(disk, directory)? {
        if Some(name.family) != current_family && name.family.born < index {
            remove(disk, &name.path(directory))?;
        }
    }
    Ok(false)
}

fn span_of(runs: &[Arc<Run>]) -> Span {
    Span {
        after: runs[0].name.span.after,
        last: runs[runs.len() - 1].name.span.last,
    }
}

/// Chooses all key files if over half of their entries are obsolete. Otherwise chooses the newest ones, starting at the
/// first that is no larger than all newer ones combined. This keeps the file count logarithmic in the store's size.
fn choose_keys(runs: &[Arc<Run>], versions: u64) -> Option<Range<usize>> {
    let mut newer: u64 = runs.iter().map(|run| run.file.entries()).sum();
    if newer > 2 * versions {
        return Some(0..runs.len());
    }
    let first = runs.iter().position(|run| {
        newer -= run.file.entries();
        run.file.entries() <= newer
    })?;
    (runs.len() - first >= MIN_MERGED_FILES).then_some(first..runs.len())
}

/// Chooses adjacent history files that fit into one: those that are over half obsolete, or else several small ones.
fn choose_history(older: &Older) -> Option<Range<usize>> {
    let runs = &older.layers.runs.history;
    let retained: Vec<u64> = runs
        .iter()
        .map(|run| older.retained(run.name.span))
        .collect();
    let is_sparse = |at: &usize| 2 * retained[*at] < runs[*at].file.note();
    let fitting = |first: usize| {
        let retained = &retained;
        let mut available = older.layers.latest.memory_budget.file_bytes();
        (first..runs.len()).take_while(move |at| {
            let fits = retained[*at] <= available || *at == first;
            available = available.saturating_sub(retained[*at]);
            fits
        })
    };
    if let Some(first) = (0..runs.len()).find(is_sparse) {
        let chosen = fitting(first).take_while(is_sparse).take(MAX_SPARSE);
        return Some(first..first + chosen.count());
    }
    (0..runs.len()).find_map(|first| {
        let mut largest = 0;
        let mut all = 0;
        // Do not rewrite a large file just to absorb tiny ones.
        let ends = fitting(first).filter(|at| {
            largest = retained[*at].max(largest);
            all += retained[*at];
            2 * largest <= all
        });
        let chosen = first..ends.last()? + 1;
        (chosen.len() >= MIN_MERGED_FILES).then_some(chosen)
    })
}

fn merge_keys(
    store: &Kv,
    older: &Older,
    inputs: &[Arc<Run>],
    disk: &mut dyn Disk,
    directory: &Path,
    stop: &AtomicBool,
) -> io::Result<Arc<Run>> {
    let latest = &older.layers.latest;
    let span = span_of(inputs);
    let cursors: io::Result<_> = inputs.iter().map(|run| run.file.seek(&[], 0)).collect();
    let mut merged = Merged::new(cursors?);
    let mut filter = VersionFilter::new(store, span);
    let entries: u64 = inputs.iter().map(|run| run.file.entries()).sum();
    let sizing = (
        entries.min(store.counts.versions).max(1),
        &latest.memory_budget.cache,
    );
    let name = latest.name(Kind::Keys, span);
    Draft::write(disk, (directory, name), sizing, |draft| {
        let mut yielder = Yielder::default();
        while let Some(entry) = merged.entry() {
            yielder.after(Yielder::ENTRY_BYTES + entry.key.len());
            if stop.load(Ordering::Relaxed) {
                return Err(io::Error::other("the replica is stopping"));
            }
            if filter.keeps(entry.key, entries::describe(&entry)) {
                draft.add(entry.key, entry.number, &[entry.value])?;
            }
            merged.advance()?;
        }
        Ok(0)
    })
}

fn merge_history(
    store: &Kv,
    older: &Older,
    inputs: &[Arc<Run>],
    disk: &mut dyn Disk,
    directory: &Path,
) -> io::Result<Arc<Run>> {
    let span = span_of(inputs);
    let marks = older.marks_from(store.compact_revision.max(span.after + 1));
    let marks = marks.take_while(|(at, _)| *at <= span.last);
    let mut yielder = Yielder::default();
    let is_needed = |run: &&Arc<Run>| older.retained(run.name.span) > 0;
    let changes = inputs.iter().filter(is_needed);
    let changes = changes.flat_map(|run| read_all(entries::changes_in(&run.file, 0)));
    let is_whole = |run: &Arc<Run>| older.retained(run.name.span) == run.file.note();
    let are_whole = inputs.iter().filter(is_needed).all(is_whole);
    let changes = changes.filter_map(|revision| {
        let work = revision
            .1
            .iter()
            .map(|change| Yielder::LOOKUP_BYTES + change.bytes());
        yielder.after(work.sum());
        if are_whole {
            Some(revision)
        } else {
            store.retained_changes(revision)
        }
    });
    let changes = changes.filter(|(at, changes)| {
        let is_present = |change| store.is_shown(change, *at, store.revision);
        !planted!("readable-version-merged-away") || changes.iter().any(is_present)
    });
    write_history(
        &older.layers.latest,
        span,
        (marks, changes),
        disk,
        directory,
    )
}
