use crate::{
    LogError,
    error::io_error,
    format::{
        RecordHeader, SECTOR_BYTES, SegmentHeader, parse_segment_name, preallocated_bytes,
        record_bytes, round_up,
    },
    layout::{Layout, Segment},
    manifest::{Manifest, ManifestState},
    reader::Cursor,
};
use crc32c::crc32c_append;
use holdfast_host::{Disk, FileId, OpenMode, write_all_at};
use std::{
    io,
    ops::{ControlFlow, Range},
    path::Path,
};

/// Maximum number of bytes, including headers, that may be appended between two flushes. An empty buffer always accepts
/// one record.
pub const WRITE_BUFFER_BYTES: usize = 64 * 1024 * 1024;
/// The buffer capacity that is retained after a flush.
const RETAINED_BUFFER_BYTES: usize = 1024 * 1024;
/// Larger writes do not preallocate: writing their bytes twice would cost more than it saves.
const SMALL_WRITE_BYTES: usize = 64 * 1024;

/// A record read from the log. The payload is borrowed from the reader's buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's position in the log.
    pub position: u64,
    /// The tag that the caller supplied when appending.
    pub kind: u8,
    /// The concatenation of the appended parts.
    pub payload: &'a [u8],
}

/// A segmented append-only log of consecutively numbered records; see the crate's documentation.
///
/// The log holds no disk handle. The disk is passed to each call, so that a simulated world can be cloned by value. A
/// clone shares the original's files, so only one of the two may be used in any one world.
///
/// Any failed write or sync poisons the log, and later calls return [`LogError::Poisoned`]. The durable state is then
/// unknown, even if a later sync would succeed, and only [`open`](Log::open) can determine it.
#[derive(Clone, Debug)]
pub struct Log {
    /// The segments. There is always at least one, and the last one receives writes.
    pub(crate) layout: Layout,
    pub(crate) manifest: Manifest,
    pub(crate) active: Active,
    /// Full segments that have not been synced yet.
    pub(crate) retired: Vec<FileId>,
    /// Whether segments have been created since the last directory sync.
    pub(crate) names_dirty: bool,
    pub(crate) buffer: Vec<u8>,
    /// The buffer offsets at which new segments begin.
    pub(crate) splits: Vec<Split>,
    /// The cursor for the next record: its location in the last segment, and the previous record's checksum.
    pub(crate) tail: Cursor,
    pub(crate) flushed_next: u64,
    pub(crate) durable_next: u64,
    pub(crate) health: Health,
}

/// The segment file to which the buffer is flushed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Active {
    pub file: FileId,
    /// First position of the segment.
    pub first: u64,
    /// The file offset of the next flush. A multiple of the sector size.
    pub written: u64,
    /// The end of the zeros that have been written beyond `written`, if it is greater.
    preallocated: u64,
}

impl Active {
    pub fn new(file: FileId, first: u64, written: u64) -> Active {
        Active {
            file,
            first,
            written,
            preallocated: 0,
        }
    }
}

/// A segment boundary: the buffer from byte `at` onwards belongs to a new segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Split {
    at: usize,
    first: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Good,
    Poisoned,
    Closed,
}

impl Log {
    /// Returns the lowest position in the log. It equals [`next`](Log::next) if the log is empty.
    pub fn first(&self) -> u64 {
        self.layout.segments[0].first
    }

    /// Returns the position of the next record to be appended.
    pub fn next(&self) -> u64 {
        self.tail.position
    }

    /// Returns the highest position up to which all records are durable, or `first() - 1` if there is none.
    pub fn durable(&self) -> u64 {
        self.durable_next - 1
    }

    /// Appends a record whose payload is the concatenation of `parts`, and returns its position. The record stays in
    /// memory until [`flush`](Log::flush), and is not durable until [`sync`](Log::sync).
    ///
    /// [`LogError::RecordTooLarge`] and [`LogError::BufferFull`] leave the log unchanged.
    pub fn append(&mut self, kind: u8, parts: &[&[u8]]) -> Result<u64, LogError> {
        self.usable()?;
        let position = self.tail.position;
        assert!(position < u64::MAX, "log positions are exhausted");
        let length = self.checked_length(parts)?;
        let size = record_bytes(length);
        if !self.buffer.is_empty() && self.buffer.len() + size as usize > WRITE_BUFFER_BYTES {
            return Err(LogError::BufferFull {
                limit: WRITE_BUFFER_BYTES,
            });
        }
        let full = self.tail.offset + size > self.layout.options.segment_bytes;
        // An empty segment takes a record of any size. Its successor would have the same first position, and so the
        // same file name.
        if full && self.last_segment().first < position {
            self.start_segment();
        }
        let header = RecordHeader {
            checksum: 0,
            payload_checksum: parts.iter().fold(0, |sum, part| crc32c_append(sum, part)),
            chain: self.tail.chain,
            length,
            position,
            kind,
            // Recovery uses this as proof: a hole below it is corruption, not a torn tail.
            durable_next: self.durable_next,
        };
        let (bytes, checksum) = header.encode(self.layout.seed);
        let end = self.buffer.len() + size as usize;
        self.buffer.extend_from_slice(&bytes);
        for part in parts {
            self.buffer.extend_from_slice(part);
        }
        self.buffer.resize(end, 0);
        let cursor = self.tail;
        self.last_segment().mark(cursor);
        self.tail = Cursor {
            offset: cursor.offset + size,
            position: position + 1,
            chain: checksum,
        };
        Ok(position)
    }

    fn checked_length(&self, parts: &[&[u8]]) -> Result<u32, LogError> {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let limit = self.layout.options.max_record_bytes;
        match u32::try_from(length) {
            Ok(length) if length <= limit => Ok(length),
            _ => Err(LogError::RecordTooLarge {
                position: self.tail.position,
                length: length as u64,
                limit,
            }),
        }
    }

    /// Starts a new segment at the next record. The file is created when the buffer is flushed.
    fn start_segment(&mut self) {
        let first = self.tail.position;
        assert!(first > self.last_segment().first);
        let unit = SECTOR_BYTES as usize;
        // Each segment's part of the buffer is a write of its own, and must end on a sector boundary.
        self.buffer
            .resize(self.buffer.len().next_multiple_of(unit), 0);
        self.splits.push(Split {
            at: self.buffer.len(),
            first,
        });
        let segment = Segment::new(first, self.tail.chain);
        let header = SegmentHeader {
            identity: self.layout.options.identity,
            first,
            durable_next: self.durable_next,
            chain: self.tail.chain,
        };
        self.buffer.extend_from_slice(&header.encode());
        self.tail = segment.marks[0];
        self.layout.segments.push(segment);
    }

    /// Writes all appended records to the file system, with one write per segment. They then survive a process crash,
    /// but not yet a power failure.
    pub fn flush(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        self.usable()?;
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.guarded(|log| log.write_buffer(disk))
    }

    fn write_buffer(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        assert_eq!(self.active.written % SECTOR_BYTES, 0);
        // Write whole sectors, so that no later write touches a synced sector. If the device loses a sector in a power
        // failure, only unacknowledged data is lost.
        let padded = self.buffer.len().next_multiple_of(SECTOR_BYTES as usize);
        self.buffer.resize(padded, 0);
        let splits = std::mem::take(&mut self.splits);
        let old_end = splits.first().map_or(padded, |split| split.at);
        self.write_portion(disk, 0..old_end)?;
        for (index, split) in splits.iter().enumerate() {
            let path = self.layout.path(split.first);
            let file = disk
                .open(&path, OpenMode::CreateNew)
                .map_err(io_error("create", &path))?;
            self.names_dirty = true;
            let active = Active::new(file, split.first, 0);
            // The full segment stays open, because the next sync must still cover its last write.
            self.retired
                .push(std::mem::replace(&mut self.active, active).file);
            let end = splits.get(index + 1).map_or(padded, |next| next.at);
            self.write_portion(disk, split.at..end)?;
        }
        // The next record starts after the padding, so that this sector is never written again.
        self.tail.offset = round_up(self.tail.offset, SECTOR_BYTES);
        assert_eq!(self.tail.offset, self.active.written);
        self.buffer.clear();
        self.buffer.shrink_to(RETAINED_BUFFER_BYTES);
        self.flushed_next = self.tail.position;
        Ok(())
    }

    fn write_portion(
        &mut self,
        disk: &mut dyn Disk,
        mut portion: Range<usize>,
    ) -> Result<(), LogError> {
        let end = self.active.written + portion.len() as u64;
        let is_last = portion.end == self.buffer.len();
        // The zeros are appended to the buffer itself, which is possible only after its last portion.
        if is_last && portion.len() <= SMALL_WRITE_BYTES && end > self.active.preallocated {
            let available = self.layout.options.segment_bytes.saturating_sub(end);
            let zeros = preallocated_bytes(end).min(available / SECTOR_BYTES * SECTOR_BYTES);
            self.active.preallocated = end + zeros;
            portion.end += zeros as usize;
            self.buffer.resize(portion.end, 0);
        }
        let bytes = &self.buffer[portion];
        write_all_at(disk, self.active.file, self.active.written, bytes)
            .map_err(|error| self.active_error("write", error))?;
        self.active.written = end;
        Ok(())
    }

    /// Builds an I/O error for the active segment, so that its path is constructed only on failure.
    fn active_error(&self, operation: &'static str, error: io::Error) -> LogError {
        io_error(operation, &self.layout.path(self.active.first))(error)
    }

    /// Makes all appended records durable and returns the highest durable position. Does no I/O if nothing was appended
    /// since the last sync.
    pub fn sync(&mut self, disk: &mut dyn Disk) -> Result<u64, LogError> {
        self.flush(disk)?;
        if self.durable_next < self.next() {
            self.guarded(|log| log.sync_files(disk))?;
        }
        Ok(self.durable())
    }

    fn sync_files(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        assert!(self.buffer.is_empty() && self.flushed_next == self.tail.position);
        assert!(self.durable_next <= self.flushed_next);
        for file in std::mem::take(&mut self.retired) {
            let synced = disk.sync(file);
            disk.close(file);
            synced.map_err(io_error("sync", &self.layout.directory))?;
        }
        disk.sync(self.active.file)
            .map_err(|error| self.active_error("sync", error))?;
        // Syncing a file does not make its name durable. A new segment could vanish with its acknowledged records.
        if self.names_dirty {
            self.layout.sync_names(disk)?;
            self.names_dirty = false;
        }
        // Only now, because later records store this value as proof of what was durable.
        self.durable_next = self.flushed_next;
        Ok(())
    }

    /// Syncs the log, records in the manifest that all records are durable, and closes the files. The next
    /// [`open`](Log::open) therefore cannot mistake corruption for a torn tail. The log accepts no further operations.
    /// An error poisons it.
    pub fn close(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        self.sync(disk)?;
        self.guarded(|log| {
            // This needs no sync: if the zeros survive a crash, recovery recognizes them as preallocated.
            if log.active.preallocated > log.active.written {
                disk.set_len(log.active.file, log.active.written)
                    .map_err(|error| log.active_error("truncate", error))?;
            }
            let state = log.manifest_state();
            log.manifest.write(disk, &state)
        })?;
        self.abandon(disk);
        Ok(())
    }

    /// Closes the files without syncing, so unsynced records may be lost as in a crash. Use this to reopen a
    /// [poisoned](LogError::Poisoned) log in the same process.
    pub fn abandon(&mut self, disk: &mut dyn Disk) {
        if self.health == Health::Closed {
            return;
        }
        for file in std::mem::take(&mut self.retired) {
            disk.close(file);
        }
        disk.close(self.active.file);
        self.manifest.close(disk);
        self.health = Health::Closed;
    }

    /// Passes records to `visitor`, starting at `position`, until their total payload size reaches `limit` bytes or the
    /// flushed part of the log ends. Reads at least one record if there is one. Returns the position after the last
    /// record read. This opens each segment that it reads, so it is meant for lagging peers, not for the hot path.
    ///
    /// Returns [`LogError::Corrupt`] if the data has been corrupted since it was written. Records visited before the
    /// error are valid.
    pub fn read_from(
        &self,
        disk: &mut dyn Disk,
        position: u64,
        limit: u64,
        visitor: &mut dyn FnMut(Record<'_>),
    ) -> Result<u64, LogError> {
        self.usable()?;
        // The bound is `flushed_next`, not `next`: later records are only in the buffer, and this reads the files.
        if position < self.first() || position > self.flushed_next {
            return Err(self.out_of_range(position, self.flushed_next));
        }
        if position == self.flushed_next {
            return Ok(position);
        }
        let mut next = position;
        let mut read = 0;
        self.layout.walk(
            disk,
            position..self.flushed_next,
            &mut |_, reader, offset, header| {
                visitor(Record {
                    position: header.position,
                    kind: header.kind,
                    payload: reader.payload(offset, header),
                });
                next = header.position + 1;
                read += u64::from(header.length);
                Ok(if read >= limit {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                })
            },
        )?;
        Ok(next)
    }

    pub(crate) fn out_of_range(&self, position: u64, next: u64) -> LogError {
        LogError::OutOfRange {
            position,
            first: self.first(),
            next,
        }
    }

    /// Returns the manifest state for a fully synced log with no truncation in progress.
    pub(crate) fn manifest_state(&self) -> ManifestState {
        assert!(self.buffer.is_empty() && self.durable_next == self.flushed_next);
        ManifestState {
            floor: self.first(),
            required: self
                .layout
                .segments
                .last()
                .expect("a log has at least one segment")
                .first,
            durable_next: self.durable_next,
            cut: None,
        }
    }

    fn last_segment(&mut self) -> &mut Segment {
        let last = self.layout.segments.last_mut();
        last.expect("a log has at least one segment")
    }

    pub(crate) fn usable(&self) -> Result<(), LogError> {
        match self.health {
            Health::Good => Ok(()),
            Health::Poisoned => Err(LogError::Poisoned),
            Health::Closed => Err(LogError::Closed),
        }
    }

    /// Runs a write operation and poisons the log if it fails, because only [`open`](Log::open) can then determine the
    /// state of the files.
    pub(crate) fn guarded<T>(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.usable()?;
        let result = change(self);
        if result.is_err() {
            self.health = Health::Poisoned;
        }
        result
    }
}

/// Returns the first position of the oldest segment in `directory`, or `None` if there is none. This is read-only, so
/// it is safe while the log is open.
///
/// # Errors
/// Fails if the directory cannot be listed.
pub fn oldest_segment(disk: &mut dyn Disk, directory: &Path) -> io::Result<Option<u64>> {
    let names = disk.list(directory)?;
    let firsts = names.iter().filter_map(|name| parse_segment_name(name));
    Ok(firsts.min())
}
