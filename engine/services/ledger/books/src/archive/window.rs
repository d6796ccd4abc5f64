//! Reads events from the parts of the history.
//!
//! An account's transfers lie in as many blocks as there are transfers. Reading them through the block cache would evict all
//! indexes from it, and verifying whole blocks would take most of a query's time.

use super::part::Part;
use holdfast_host::Disk;
use holdfast_ledger::Packed;
use holdfast_segments::{BLOCK_BYTES, SegmentReader, Segments, SegmentsError};
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// The number of slices in a page, and of events in a slice.
const SLICES: usize = 4;
pub(super) const SLICE: usize = 32;
/// The number of events in a page.
pub(super) const PAGE: usize = SLICES * SLICE;

/// The end offsets and checksums of a page's slices. They exist only in memory, so the file format does not depend on them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slices {
    /// Offsets in the page, which is smaller than 64 KiB.
    ends: [u16; SLICES],
    checksums: [u32; SLICES],
}

impl Slices {
    /// Divides a page, which must be known to be intact.
    pub fn of(page: &[u8]) -> Slices {
        let mut events = Packed::all(page);
        let mut slices = Slices {
            ends: [0; SLICES],
            checksums: [0; SLICES],
        };
        let mut start = 0;
        for number in 0..SLICES {
            let lengths = events.by_ref().take(SLICE).map(|event| event.bytes().len());
            let end = start + lengths.sum::<usize>();
            slices.ends[number] = u16::try_from(end).expect("a page is small");
            slices.checksums[number] = checksum(&page[start..end]);
            start = end;
        }
        slices
    }

    /// Returns the offsets of a slice in a part, given that of the page, and its checksum.
    pub fn get(&self, page: usize, number: usize) -> (Range<usize>, u32) {
        let start = number.checked_sub(1).map_or(0, |before| self.ends[before]);
        let range = page + usize::from(start)..page + usize::from(self.ends[number]);
        (range, self.checksums[number])
    }
}

fn checksum(bytes: &[u8]) -> u32 {
    xxh3_64(bytes) as u32
}

/// A buffer of the most recently read and verified bytes of a part.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The part's base.
    base: u64,
    /// The offset of `bytes` in the part.
    start: usize,
    bytes: Vec<u8>,
    /// The part's file, which stays open until [`release`](Self::release).
    reader: Option<SegmentReader>,
}

impl Window {
    /// Reads the blocks of `part` that overlap `range`, unless the window has that range.
    pub fn load(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        part: &Part,
        range: &Range<usize>,
    ) -> Result<(), SegmentsError> {
        if self.contains(part, range) {
            return Ok(());
        }
        let start = range.start - range.start % BLOCK_BYTES;
        let length = range.end.next_multiple_of(BLOCK_BYTES) - start;
        self.bytes = self
            .open(disk, segments, part)?
            .read(disk, start as u64, length)?;
        self.start = start;
        Ok(())
    }

    /// Reads only `range`, if it has this checksum. Otherwise reads its blocks, which reports the corruption.
    pub fn load_slice(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        part: &Part,
        (range, expected): &(Range<usize>, u32),
    ) -> Result<(), SegmentsError> {
        if self.contains(part, range) {
            return Ok(());
        }
        let mut bytes = std::mem::take(&mut self.bytes);
        bytes.resize(range.len(), 0);
        let reader = self.open(disk, segments, part)?;
        reader.read_unverified(disk, range.start as u64, &mut bytes)?;
        if checksum(&bytes) != *expected {
            return self.load(disk, segments, part, range);
        }
        self.start = range.start;
        self.bytes = bytes;
        Ok(())
    }

    /// Returns the events in `range`, which has been loaded.
    pub fn events(&self, range: &Range<usize>) -> &[u8] {
        let loaded = self
            .bytes
            .get(range.start - self.start..range.end - self.start);
        loaded.unwrap_or_default()
    }

    /// Closes the file.
    pub fn release(&mut self, disk: &mut dyn Disk) {
        if let Some(reader) = self.reader.take() {
            reader.close(disk);
        }
    }

    fn contains(&self, part: &Part, range: &Range<usize>) -> bool {
        self.base == part.info.base
            && self.start <= range.start
            && range.end <= self.start + self.bytes.len()
    }

    /// Empties the window, and moves it to `part`.
    fn open(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        part: &Part,
    ) -> Result<&SegmentReader, SegmentsError> {
        self.bytes.clear();
        if std::mem::replace(&mut self.base, part.info.base) != part.info.base {
            self.release(disk);
        }
        Ok(match &mut self.reader {
            Some(reader) => reader,
            none => none.insert(segments.read(disk, part.segment)?),
        })
    }
}
