//! A history larger than memory. The newest part is in memory; older parts are on disk, with indexes.
//!
//! Parts are immutable. Indexes are merged as they accumulate, so that a lookup by id or account searches only a few.

mod filter;
mod full;
mod job;
mod maintenance;
mod merge;
mod pairs;
mod part;
mod query;
mod run;
mod unsorted;
mod window;

pub use full::Whole;
use holdfast_host::Disk;
use holdfast_raft::Index;
use holdfast_replica::SegmentFiles;
use holdfast_segments::{Options, SegmentReader, Segments, SegmentsError, Writer};
pub use job::{FinishedJob, Job};
use maintenance::{Frozen, Merging};
use part::{Part, PartInfo};
use run::{Run, RunInfo};
use serde::{Deserialize, Serialize};
use std::{
    cell::RefCell,
    collections::VecDeque,
    error::Error,
    io::{self, Read, Write},
    path::Path,
    sync::{Arc, OnceLock},
};
use tokio::sync::mpsc;
use window::Window;

/// The size of each read of the state, in bytes.
const READ_BYTES: usize = 256 << 10;

/// The on-disk part of a ledger's history, and the state stored with it.
#[derive(Debug)]
pub(crate) struct Archive {
    segments: Segments,
    parts: Vec<Part>,
    /// The indexes, which cover consecutive ranges of parts.
    runs: Vec<Arc<Run>>,
    /// The parts that follow `parts`, oldest first.
    frozen: VecDeque<Frozen>,
    merges: Vec<Merging>,
    runner: OnceLock<mpsc::UnboundedSender<Job>>,
    window: RefCell<Window>,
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
        read: impl FnOnce(Index, &mut dyn Read) -> Result<T, E>,
    ) -> Result<(Archive, Option<T>), SegmentsError> {
        let segments = Segments::open(disk, options)?;
        let mut archive = Archive {
            segments,
            parts: Vec::new(),
            runs: Vec::new(),
            frozen: VecDeque::new(),
            merges: Vec::new(),
            runner: OnceLock::new(),
            window: RefCell::default(),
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
            self.runs.push(Arc::new(run));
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
        read.map(Some)
            .map_err(|error| corrupt(error.to_string()).into())
    }

    /// Durably commits the archive, together with the state produced by `write`. Merges in progress are not part of a
    /// version, so they start over after a restart.
    pub fn commit(
        &mut self,
        disk: &mut dyn Disk,
        applied: Index,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), SegmentsError> {
        self.adopt_parts(disk, 0)?;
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

    /// Estimates the memory of the parts that are not yet written.
    pub fn frozen_bytes(&self) -> usize {
        self.frozen
            .iter()
            .map(|part| part.history.heap_bytes())
            .sum()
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
        self.discard_jobs(disk);
        self.runs.clear();
        self.parts.clear();
        self.window.take().release(disk);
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
