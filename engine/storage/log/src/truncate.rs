//! Truncation at either end of the log. The intended state is made durable in the manifest before any segment is
//! touched, so the next open completes a truncation that a crash interrupted.

use crate::{
    Log, LogError,
    error::io_error,
    format::{SegmentHeader, parse_segment_name},
    layout::{Layout, Segment},
    log::Active,
    manifest::{Cut, Manifest, ManifestState},
    reader::Cursor,
};
use holdfast_host::{Disk, OpenMode};
use std::{io, ops::ControlFlow};

impl Log {
    /// Removes the records at and after position `from`, so that the next record gets position `from`. On return, the
    /// truncation and all earlier records are durable.
    ///
    /// The truncation is made durable immediately, not at the next sync, because new records reuse the old positions:
    /// if both were unsynced, a power failure could leave an old record after a new one. The old bytes are not
    /// overwritten. The log continues in a new segment, and each segment ends where the next one begins.
    ///
    /// The truncation is atomic: after a crash, the records are either all present or all removed.
    pub fn truncate_suffix(&mut self, disk: &mut dyn Disk, from: u64) -> Result<(), LogError> {
        self.usable()?;
        if from < self.first() || from > self.next() {
            return Err(self.out_of_range(from, self.next()));
        }
        if from == self.next() {
            return Ok(());
        }
        // The manifest is about to declare all records before `from` durable.
        self.sync(disk)?;
        self.guarded(|log| {
            let chain = log.chain_before(disk, from)?;
            log.restart(disk, log.first(), Cut { from, chain })
        })
    }

    /// Removes the segments whose records all precede `before`, so [`first`](Log::first) advances to at most `before`.
    /// The active segment is never removed. Durable on return. A position outside the log is clamped to its start or
    /// end.
    pub fn truncate_prefix(&mut self, disk: &mut dyn Disk, before: u64) -> Result<(), LogError> {
        self.usable()?;
        if before <= self.first() {
            return Ok(());
        }
        let first_retained = self.layout.segment_of(before);
        if first_retained == 0 {
            return Ok(());
        }
        // The new first segment must be durable before the manifest requires it.
        self.sync(disk)?;
        self.guarded(|log| {
            let state = ManifestState {
                floor: log.layout.segments[first_retained].first,
                ..log.manifest_state()
            };
            // The manifest goes first. After a crash, a missing segment at the old floor would look like data loss.
            log.manifest.write(disk, &state)?;
            remove_segments(disk, &log.layout, |first| first < state.floor)?;
            log.layout.segments.drain(..first_retained);
            Ok(())
        })
    }

    /// Discards all records, including unflushed ones, and continues as an empty log whose next position is `next`,
    /// which is arbitrary. Durable on return. After a crash, the log is either unchanged or fully reset.
    ///
    /// # Panics
    /// Panics if `next` is zero.
    pub fn reset(&mut self, disk: &mut dyn Disk, next: u64) -> Result<(), LogError> {
        assert!(next >= 1, "positions begin at one");
        self.guarded(|log| {
            log.buffer.clear();
            log.splits.clear();
            let cut = Cut {
                from: next,
                chain: 0,
            };
            log.restart(disk, next, cut)
        })
    }

    /// Returns the checksum of the record before `position`.
    fn chain_before(&self, disk: &mut dyn Disk, position: u64) -> Result<u32, LogError> {
        if position == self.first() {
            return Ok(self.layout.segments[0].marks[0].chain);
        }
        let cursor = self
            .layout
            .walk(disk, position - 1..position, &mut |_, _, _, _| {
                Ok(ControlFlow::Continue(()))
            })?;
        Ok(cursor.chain)
    }

    /// Starts a new last segment at `cut.from`, and removes the segments at or after it and those below `floor`.
    fn restart(&mut self, disk: &mut dyn Disk, floor: u64, cut: Cut) -> Result<(), LogError> {
        for file in std::mem::take(&mut self.retired) {
            disk.close(file);
        }
        disk.close(self.active.file);
        let end = restart(disk, &self.layout, &mut self.manifest, floor, cut)?;
        self.layout
            .segments
            .retain(|segment| segment.first >= floor && segment.first < cut.from);
        self.layout.segments.push(Segment::new(cut.from, cut.chain));
        let path = self.layout.path(cut.from);
        let file = disk
            .open(&path, OpenMode::Write)
            .map_err(io_error("open", &path))?;
        self.active = Active::new(file, cut.from, end);
        // `install_segment` has synced the directory.
        self.names_dirty = false;
        self.tail = Cursor {
            offset: end,
            position: cut.from,
            chain: cut.chain,
        };
        self.flushed_next = cut.from;
        self.durable_next = cut.from;
        Ok(())
    }
}

/// Records the truncation in the manifest, performs it, and marks it as complete. Returns the offset for the first
/// record in the new segment.
pub(crate) fn restart(
    disk: &mut dyn Disk,
    layout: &Layout,
    manifest: &mut Manifest,
    floor: u64,
    cut: Cut,
) -> Result<u64, LogError> {
    let mut state = ManifestState {
        floor,
        // The segment at `cut.from` may not exist yet, so it is required only after the truncation.
        required: floor,
        durable_next: cut.from,
        cut: Some(cut),
    };
    // This is the commit point: after a crash, the next open redoes the rest.
    manifest.write(disk, &state)?;
    let end = finish_cut(disk, layout, floor, cut)?;
    state.required = cut.from;
    state.cut = None;
    // This must be durable before any append, or the next open would redo the truncation and drop the new records.
    manifest.write(disk, &state)?;
    Ok(end)
}

/// Performs the truncation recorded in the manifest. Idempotent.
pub(crate) fn finish_cut(
    disk: &mut dyn Disk,
    layout: &Layout,
    floor: u64,
    cut: Cut,
) -> Result<u64, LogError> {
    let header = SegmentHeader {
        identity: layout.options.identity,
        first: cut.from,
        durable_next: cut.from,
        chain: cut.chain,
    };
    let end = layout.install_segment(disk, &header, &mut |_, _| Ok(()))?;
    remove_segments(disk, layout, |first| first > cut.from || first < floor)?;
    Ok(end)
}

/// Durably removes the segments whose first position matches `unwanted`.
pub(crate) fn remove_segments(
    disk: &mut dyn Disk,
    layout: &Layout,
    unwanted: impl Fn(u64) -> bool,
) -> Result<(), LogError> {
    let mut removed = false;
    for first in list_segments(disk, layout)? {
        if unwanted(first) {
            let path = layout.path(first);
            disk.remove(&path).map_err(io_error("remove", &path))?;
            removed = true;
        }
    }
    if removed {
        layout.sync_names(disk)?;
    }
    Ok(())
}

/// Returns the first position of each segment in the directory, in ascending order.
pub(crate) fn list_segments(disk: &mut dyn Disk, layout: &Layout) -> Result<Vec<u64>, LogError> {
    let names = disk
        .list(&layout.directory)
        .map_err(io_error("list", &layout.directory))?;
    let mut firsts: Vec<u64> = names
        .iter()
        .filter_map(|name| parse_segment_name(name))
        .collect();
    firsts.sort_unstable();
    Ok(firsts)
}

/// Removes a file if it exists.
pub(crate) fn remove_if_exists(
    disk: &mut dyn Disk,
    layout: &Layout,
    name: &str,
) -> Result<(), LogError> {
    let path = layout.directory.join(name);
    match disk.remove(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(io_error("remove", &path)(error))
        }
        _ => Ok(()),
    }
}
