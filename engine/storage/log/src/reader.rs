//! Sequential reading of one segment with bounded memory.

use crate::{
    CorruptionReason,
    format::{
        BadSegmentHeader, RECORD_ALIGNMENT, RECORD_HEADER_BYTES, RecordHeader, SECTOR_BYTES,
        SEGMENT_HEADER_BYTES, SegmentHeader, preallocated_bytes, record_bytes, round_up,
    },
};
use crc32c::crc32c;
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at};
use std::{io, path::Path};

/// Maximum read-ahead size. A larger record is still loaded in a single read.
const MAX_READ_AHEAD_BYTES: u64 = 256 * 1024;
/// The target number of reads for scanning a full segment of typical records.
const READS_PER_SEGMENT: u64 = 256;

/// The expected offset, position and checksum chain of the next record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub offset: u64,
    pub position: u64,
    /// The checksum of the previous record.
    pub chain: u32,
}

/// The result of reading at a [`Cursor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The expected record. [`SegmentReader::payload`] returns its payload.
    Record { offset: u64, header: RecordHeader },
    /// A record with a valid header whose length exceeds the limit.
    TooLarge { length: u32 },
    /// The end of the written data.
    End,
    /// Data that is not the expected record.
    Hole {
        offset: u64,
        reason: CorruptionReason,
    },
}

/// The evidence found after a hole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// All positions below this were durable, according to the readable records after the hole.
    pub durable_next: u64,
    /// The lowest position among those records.
    pub next_readable: Option<u64>,
}

impl Evidence {
    pub fn merge(&mut self, other: Evidence) {
        self.durable_next = self.durable_next.max(other.durable_next);
        self.next_readable = match (self.next_readable, other.next_readable) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
    }
}

pub(crate) struct SegmentReader {
    file: FileId,
    len: u64,
    window: Vec<u8>,
    window_offset: u64,
    seed: u32,
    read_ahead_bytes: u64,
    max_record_bytes: u32,
    zero_record_valid: bool,
    padding_read_last: bool,
}

/// The log settings that a reader needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadOptions {
    pub seed: u32,
    /// The segment size. Read-ahead scales with it, so that even short records cross read boundaries in small segments.
    pub segment_bytes: u64,
    pub max_record_bytes: u32,
    pub zero_record_valid: bool,
    pub padding_read_last: bool,
}

impl SegmentReader {
    pub fn open(disk: &mut dyn Disk, path: &Path, options: ReadOptions) -> io::Result<Self> {
        let file = disk.open(path, OpenMode::Read)?;
        let len = disk.len(file).inspect_err(|_| disk.close(file))?;
        Ok(SegmentReader {
            file,
            len,
            window: Vec::new(),
            window_offset: 0,
            seed: options.seed,
            read_ahead_bytes: (options.segment_bytes / READS_PER_SEGMENT)
                .clamp(SECTOR_BYTES, MAX_READ_AHEAD_BYTES),
            max_record_bytes: options.max_record_bytes,
            zero_record_valid: options.zero_record_valid,
            padding_read_last: options.padding_read_last,
        })
    }

    pub fn close(self, disk: &mut dyn Disk) {
        disk.close(self.file);
    }

    /// Returns the file's length in bytes.
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn header(
        &mut self,
        disk: &mut dyn Disk,
    ) -> io::Result<Result<SegmentHeader, BadSegmentHeader>> {
        if !self.load(disk, 0, SEGMENT_HEADER_BYTES as u64)? {
            return Ok(Err(BadSegmentHeader::Unreadable));
        }
        Ok(SegmentHeader::decode(
            self.loaded(0, SEGMENT_HEADER_BYTES as u64),
        ))
    }

    /// Returns the payload of the record found by the last [`step`](SegmentReader::step).
    pub fn payload(&self, offset: u64, header: &RecordHeader) -> &[u8] {
        self.loaded(
            offset + RECORD_HEADER_BYTES as u64,
            u64::from(header.length),
        )
    }

    /// Returns the raw bytes, including padding, of the record found by the last [`step`](SegmentReader::step).
    pub fn raw(&self, offset: u64, header: &RecordHeader) -> &[u8] {
        self.loaded(offset, record_bytes(header.length))
    }

    /// Finds the next record, which is either at the cursor or, if a write ended there, at the next sector boundary.
    pub fn step(&mut self, disk: &mut dyn Disk, cursor: &Cursor) -> io::Result<Step> {
        let near = self.step_at(disk, cursor, cursor.offset)?;
        let sector = round_up(cursor.offset, SECTOR_BYTES);
        if sector == cursor.offset || !matches!(near, Step::Hole { .. }) {
            return self.or_zero_record(disk, cursor, near);
        }
        // Read the padding first: the buffer keeps the last data read, and that must be the record.
        let padded = self.all_zero(disk, cursor.offset, sector.min(self.len))?;
        let far = self.step_at(disk, cursor, sector)?;
        if self.padding_read_last {
            self.all_zero(disk, cursor.offset, sector.min(self.len))?;
        }
        // Without zero padding, no write is known to have ended here, so the hole is at the cursor itself.
        match far {
            Step::Hole { .. } | Step::End if !padded => Ok(near),
            far => self.or_zero_record(disk, cursor, far),
        }
    }

    fn step_at(&mut self, disk: &mut dyn Disk, cursor: &Cursor, offset: u64) -> io::Result<Step> {
        let hole = |reason| Ok(Step::Hole { offset, reason });
        if offset >= self.len {
            return Ok(Step::End);
        }
        if !self.load(disk, offset, RECORD_HEADER_BYTES as u64)? {
            return hole(CorruptionReason::Short);
        }
        let bytes = self.loaded(offset, RECORD_HEADER_BYTES as u64);
        let Some(header) = RecordHeader::decode(bytes, self.seed) else {
            let zeros = bytes.iter().all(|byte| *byte == 0);
            return hole(if zeros {
                CorruptionReason::Zeros
            } else {
                CorruptionReason::Header
            });
        };
        if header.position != cursor.position {
            return hole(CorruptionReason::Misplaced);
        }
        // A stale record can have a valid checksum and the right position. Only the chain shows that it followed a
        // different predecessor.
        if header.chain != cursor.chain {
            return hole(CorruptionReason::Chain);
        }
        if header.length > self.max_record_bytes {
            return Ok(Step::TooLarge {
                length: header.length,
            });
        }
        if !self.load(disk, offset, record_bytes(header.length))? {
            return hole(CorruptionReason::Short);
        }
        if crc32c(self.payload(offset, &header)) != header.payload_checksum {
            return hole(CorruptionReason::Payload);
        }
        Ok(Step::Record { offset, header })
    }

    /// Implements `zero-record-valid`.
    fn or_zero_record(
        &mut self,
        disk: &mut dyn Disk,
        cursor: &Cursor,
        step: Step,
    ) -> io::Result<Step> {
        let Step::Hole {
            offset,
            reason: CorruptionReason::Zeros,
        } = step
        else {
            return Ok(step);
        };
        if !self.zero_record_valid || !self.load(disk, offset, record_bytes(0))? {
            return Ok(step);
        }
        Ok(Step::Record {
            offset,
            header: RecordHeader {
                checksum: 0,
                payload_checksum: 0,
                chain: 0,
                length: 0,
                position: cursor.position,
                kind: 0,
                durable_next: 0,
            },
        })
    }

    /// Scans from byte `offset` to the end of the file for records in `positions`. A hole is a torn tail only if none
    /// of these records shows that the missing data had been durable.
    pub fn search(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        positions: std::ops::Range<u64>,
    ) -> io::Result<Evidence> {
        let mut evidence = Evidence::default();
        let mut offset = round_up(offset, RECORD_ALIGNMENT);
        while self.load(disk, offset, RECORD_HEADER_BYTES as u64)? {
            let bytes = self.loaded(offset, RECORD_HEADER_BYTES as u64);
            let header = RecordHeader::decode(bytes, self.seed)
                .filter(|header| positions.contains(&header.position));
            let Some(header) = header else {
                offset += RECORD_ALIGNMENT;
                continue;
            };
            // A valid header is sufficient evidence, because its durable position does not depend on its payload. Its
            // length is trusted too, so the payload is skipped unread.
            evidence.merge(Evidence {
                durable_next: header.durable_next,
                next_readable: (header.position > positions.start).then_some(header.position),
            });
            offset += record_bytes(header.length);
        }
        Ok(evidence)
    }

    /// Returns whether only preallocated zeros follow the write that ends at `offset`.
    pub fn is_preallocated_from(&mut self, disk: &mut dyn Disk, offset: u64) -> io::Result<bool> {
        let end = round_up(offset, SECTOR_BYTES);
        // More zeros than a write could have preallocated are not a clean end.
        let possible = end + 1..=end + preallocated_bytes(end);
        Ok(possible.contains(&self.len) && self.all_zero(disk, offset, self.len)?)
    }

    fn all_zero(&mut self, disk: &mut dyn Disk, from: u64, to: u64) -> io::Result<bool> {
        // Having no early exit lets this loop process many bytes at a time.
        let bits = |bytes: &[u8]| bytes.iter().fold(0, |bits, byte| bits | byte);
        Ok(self.load(disk, from, to - from)? && bits(self.loaded(from, to - from)) == 0)
    }

    /// Loads a byte range into the buffer. Returns `false` if the range extends past the end of the file.
    fn load(&mut self, disk: &mut dyn Disk, offset: u64, bytes: u64) -> io::Result<bool> {
        let Some(end) = offset.checked_add(bytes).filter(|end| *end <= self.len) else {
            return Ok(false);
        };
        let window_end = self.window_offset + self.window.len() as u64;
        if offset < self.window_offset || end > window_end {
            let length = bytes.max(self.read_ahead_bytes).min(self.len - offset);
            self.window.resize(length as usize, 0);
            self.window_offset = offset;
            if let Err(error) = read_exact_at(disk, self.file, offset, &mut self.window) {
                // The buffer is partly overwritten, and must not be served to a later call.
                self.window.clear();
                return Err(error);
            }
        }
        Ok(true)
    }

    fn loaded(&self, offset: u64, bytes: u64) -> &[u8] {
        let start = (offset - self.window_offset) as usize;
        &self.window[start..start + bytes as usize]
    }
}
