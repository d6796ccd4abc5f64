//! A history larger than memory. The newest part is in memory; older parts are on disk, with indexes.
//!
//! Parts are immutable. Indexes are merged as they accumulate, so that a lookup by id or account searches only a few.

mod filter;
mod full;
mod merge;
mod pairs;
mod part;
mod query;
mod run;
mod unsorted;

use crate::Mutant;
pub use full::Whole;
use holdfast_host::Disk;
use holdfast_ledger::Memory;
use holdfast_planted::planted;
use holdfast_raft::Index;
use holdfast_replica::SegmentFiles;
use holdfast_segments::{Options, SegmentReader, Segments, SegmentsError, Writer};
use merge::{MERGE_FAN_IN, Merge};
use part::{LastPage, Part, PartInfo};
use run::{Builder, Kind, Run, RunInfo};
use serde::{Deserialize, Serialize};
use std::{
    cell::RefCell,
    error::Error,
    io::{self, Read, Write},
    path::Path,
};
use unsorted::Unsorted;

/// The number of pairs that each merge copies per new record. Every record adds fewer, so a merge finishes before the
/// next one of its size is due.
const MERGE_PAIRS_PER_RECORD: usize = 16;
/// The size of each read of the state, in bytes.
const READ_BYTES: usize = 256 << 10;

/// The on-disk part of a ledger's history, and the state stored with it.
#[derive(Debug)]
pub(crate) struct Archive {
    segments: Segments,
    parts: Vec<Part>,
    /// The indexes, which cover consecutive ranges of parts.
    runs: Vec<Run>,
    merges: Vec<Merge>,
    last_page: RefCell<LastPage>,
    mutant: Option<Mutant>,
}

/// The archive's metadata in a version, whose segments are the state, then all parts, then all indexes.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Note {
    applied: Index,
    parts: Vec<PartInfo>,
    runs: Vec<RunInfo>,
}

impl Archive {
    /// Opens the last committed version of an archive. `read` decodes the state committed with it, if any.
    pub fn open<T, E: Error>(
        disk: &mut dyn Disk,
        options: Options,
        mutant: Option<Mutant>,
        read: impl FnOnce(Index, &mut dyn Read) -> Result<T, E>,
    ) -> Result<(Archive, Option<T>), SegmentsError> {
        let segments = Segments::open(disk, options)?;
        let mut archive = Archive {
            segments,
            parts: Vec::new(),
            runs: Vec::new(),
            merges: Vec::new(),
            last_page: RefCell::default(),
            mutant,
        };
        let state = archive.load(disk, read)?;
        Ok((archive, state))
    }

    /// Opens all segments of the current version.
    fn load<T, E: Error>(
        &mut self,
        disk: &mut dyn Disk,
        read: impl FnOnce(Index, &mut dyn Read) -> Result<T, E>,
    ) -> Result<Option<T>, SegmentsError> {
        let version = self.segments.current();
        let Some((state, others)) = version.segments.split_first() else {
            return Ok(None);
        };
        let corrupt = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let note: Note = postcard::from_bytes(&version.note)
            .map_err(|error| corrupt(format!("invalid file manifest: {error}")))?;
        if note.parts.len() + note.runs.len() != others.len() {
            return Err(corrupt("the file manifest does not match the files".into()).into());
        }
        let (parts, runs) = others.split_at(note.parts.len());
        for (segment, info) in parts.iter().zip(note.parts) {
            let part = Part::open(disk, &self.segments, *segment, info)?;
            self.parts.push(part);
        }
        for (segment, info) in runs.iter().zip(note.runs) {
            let run = Run::open(disk, &self.segments, *segment, info)?;
            self.runs.push(run);
        }
        let reader = self.segments.read(disk, *state)?;
        let mut source = Source {
            disk,
            reader: &reader,
            at: 0,
            chunk: io::Cursor::default(),
            failed: None,
        };
        let read = read(note.applied, &mut source);
        let failed = source.failed;
        reader.close(disk);
        if let Some(error) = failed {
            return Err(error);
        }
        // Merges in progress are not part of a version, so they start over.
        self.begin_merges(disk)?;
        read.map(Some)
            .map_err(|error| corrupt(error.to_string()).into())
    }

    /// Writes a part of the history, and its index.
    pub fn add(&mut self, disk: &mut dyn Disk, history: &Memory) -> Result<(), SegmentsError> {
        let base = self
            .parts
            .last()
            .map_or(0, |part| part.info.base + part.len());
        let part = Part::write(disk, &mut self.segments, base, history)?;
        let mut pairs = Unsorted::with_capacity(part.len() as usize);
        let mut position = 0;
        let mut ids = 0;
        let mut smallest = u128::MAX;
        let mut largest = 0;
        let mut note = |id: u128| {
            (smallest, largest) = (id.min(smallest), id.max(largest));
            ids += 1;
        };
        // Positions must follow the order of the records in the part: transfers, expiries, burnt ids.
        for event in history.packed_transfers() {
            note(pairs.add_event(event, position));
            position += 1;
        }
        for event in history.packed_expiries() {
            pairs.add_event(event, position);
            position += 1;
        }
        for id in history.burnt() {
            note(*id);
            if !planted!(self.mutant, BurntIdsForgotten) {
                pairs.add(Kind::Id, 0, *id, position);
            }
            position += 1;
        }
        let indexed = position - u32::from(planted!(self.mutant, LastOfPartNotFound));
        let range = smallest..=largest;
        let mut builder = Builder::begin(disk, &mut self.segments, (base, 1), ids, range)?;
        for pair in pairs.sorted().filter(|pair| pair.1 < indexed) {
            builder.add(disk, pair)?;
        }
        let run = builder.finish(disk, &mut self.segments)?;
        self.parts.push(part);
        self.runs.push(run);
        self.begin_merges(disk)
    }

    /// Starts a merge wherever there are enough indexes of the same size.
    fn begin_merges(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let bases: Vec<_> = self.runs.iter().map(|run| run.info.base).collect();
        let mergeable = &self.runs[merge::count_final(&bases)..];
        loop {
            let sizes: Vec<_> = mergeable.iter().map(|run| run.info.parts).collect();
            let is_started = |first: usize| {
                let base = mergeable[first].info.base;
                self.merges.iter().any(|merge| merge.base == base)
            };
            let Some(first) = merge::next_due(&sizes, is_started) else {
                return Ok(());
            };
            let runs = &mergeable[first..first + MERGE_FAN_IN];
            let merge = Merge::begin(disk, &mut self.segments, runs, self.mutant)?;
            self.merges.push(merge);
        }
    }

    /// Advances the merges in proportion to the number of new records.
    pub fn merge(&mut self, disk: &mut dyn Disk, records: usize) -> Result<(), SegmentsError> {
        let mut number = 0;
        while let Some(merge) = self.merges.get_mut(number) {
            // The inputs are found by their base, because other merges shift the indexes in `runs`.
            let is_first = |run: &Run| run.info.base == merge.base;
            let first = self.runs.iter().position(is_first);
            let first = first.expect("indexes stay until they are merged");
            let runs = &self.runs[first..first + MERGE_FAN_IN];
            if !merge.step(disk, &self.segments, runs, records * MERGE_PAIRS_PER_RECORD)? {
                number += 1;
                continue;
            }
            let merge = self.merges.remove(number);
            let merged = merge.finish(disk, &mut self.segments)?;
            let old = self.runs.splice(first..first + MERGE_FAN_IN, [merged]);
            old.for_each(|run| self.segments.forget(run.segment));
            self.begin_merges(disk)?;
        }
        Ok(())
    }

    /// Durably commits the archive, together with the state produced by `write`.
    pub fn commit(
        &mut self,
        disk: &mut dyn Disk,
        applied: Index,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), SegmentsError> {
        let mut writer = self.segments.create(disk)?;
        let written = write(&mut Sink {
            disk,
            writer: &mut writer,
        });
        if let Err(error) = written {
            self.segments.abandon(disk, writer);
            return Err(error.into());
        }
        let state = self.segments.finish(disk, writer)?;
        let parts = self.parts.iter().map(|part| part.segment);
        let runs = self.runs.iter().map(|run| run.segment);
        let segments = std::iter::once(state).chain(parts).chain(runs).collect();
        let note = Note {
            applied,
            parts: self.parts.iter().map(|part| part.info).collect(),
            runs: self.runs.iter().map(|run| run.info).collect(),
        };
        let note = postcard::to_vec(&note).map_err(io::Error::other)?;
        self.segments.commit(disk, segments, note)?;
        Ok(())
    }

    pub fn segments(&mut self) -> &mut Segments {
        &mut self.segments
    }

    /// Replaces the archive with another replica's snapshot file, and returns the state in it.
    pub fn replace<T, E: Error>(
        &mut self,
        disk: &mut dyn Disk,
        files: &SegmentFiles,
        source: &Path,
        read: impl FnOnce(Index, &mut dyn Read) -> Result<T, E>,
    ) -> Result<Option<T>, SegmentsError> {
        // The files are received first, so that a failed transfer leaves the current archive open.
        let manifest = files.receive(disk, &mut self.segments, source)?;
        self.close(disk);
        self.segments
            .commit(disk, manifest.segments, manifest.note)?;
        self.load(disk, read)
    }

    /// Closes all files.
    pub fn close(&mut self, disk: &mut dyn Disk) {
        for merge in self.merges.drain(..) {
            merge.abandon(disk, &mut self.segments);
        }
        self.runs.clear();
        self.parts.clear();
        *self.last_page.get_mut() = LastPage::default();
    }
}

/// Writes to a segment.
struct Sink<'a> {
    disk: &'a mut dyn Disk,
    writer: &'a mut Writer,
}

impl Write for Sink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.write(self.disk, bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A sequential reader for a segment.
struct Source<'a> {
    disk: &'a mut dyn Disk,
    reader: &'a SegmentReader,
    at: u64,
    chunk: io::Cursor<Vec<u8>>,
    /// The disk error, kept separately because a parser would report it as invalid content.
    failed: Option<SegmentsError>,
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.chunk.read(buffer)?;
        if read > 0 || buffer.is_empty() {
            return Ok(read);
        }
        let chunk = self.reader.read(self.disk, self.at, READ_BYTES);
        let chunk = chunk.map_err(|error| {
            self.failed = Some(error);
            io::Error::other("cannot read the segment")
        })?;
        self.at += chunk.len() as u64;
        self.chunk = io::Cursor::new(chunk);
        self.chunk.read(buffer)
    }
}
