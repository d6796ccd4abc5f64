//! An on-disk part of the history: its transfers, expiries and burnt ids.

use holdfast_host::Disk;
use holdfast_ledger::{Memory, Packed};
use holdfast_segments::{Segment, Segments, SegmentsError};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The number of events in a page.
const PAGE: usize = 128;
/// The size of an entry in the page directory, in bytes.
const ENTRY: usize = 12;
/// The size of an id, in bytes.
const ID: usize = 16;

/// The persisted metadata of a part.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct PartInfo {
    /// The global position of its first record.
    pub base: u64,
    transfers: u32,
    expiries: u32,
    burnt: u32,
    /// The total size of its events, in bytes.
    bytes: u32,
    /// The timestamps of the last transfer and the last expiry, or 0 if there is none.
    last: [u64; 2],
}

/// A part. Its records are numbered: first all transfers, then all expiries, then all burnt ids.
#[derive(Debug)]
pub(super) struct Part {
    pub info: PartInfo,
    pub segment: Segment,
    pages: Vec<Page>,
}

#[derive(Clone, Copy, Debug)]
struct Page {
    start: u32,
    /// The timestamp of its first event.
    time: u64,
}

/// A record of a part.
pub(super) enum Record<'a> {
    Event(Packed<'a>),
    Burnt(u128),
}

/// A cache of the most recently read page.
#[derive(Debug, Default)]
pub(super) struct LastPage {
    /// The part's base, and the number of the page.
    key: (u64, usize),
    bytes: Vec<u8>,
}

/// The two kinds of events. Each is stored in timestamp order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Events {
    Transfers,
    Expiries,
}

impl Part {
    /// Writes a part.
    pub fn write(
        disk: &mut dyn Disk,
        segments: &mut Segments,
        base: u64,
        history: &Memory,
    ) -> Result<Part, SegmentsError> {
        let mut writer = segments.create(disk)?;
        let mut pages = Vec::new();
        let mut bytes = Vec::new();
        let mut at = 0;
        let mut last = [0; 2];
        let transfers = history.packed_transfers().enumerate();
        let expiries = history.packed_expiries().enumerate();
        let transfers = transfers.map(|event| (Events::Transfers, event));
        let expiries = expiries.map(|event| (Events::Expiries, event));
        for (kind, (number, event)) in transfers.chain(expiries) {
            let time = event.timestamp();
            if number.is_multiple_of(PAGE) {
                writer.write(disk, &bytes)?;
                bytes.clear();
                pages.push(Page { start: at, time });
            }
            bytes.extend(event.bytes());
            at += event.bytes().len() as u32;
            last[kind as usize] = time;
        }
        for id in history.burnt() {
            bytes.extend(id.to_le_bytes());
        }
        for page in &pages {
            bytes.extend(page.start.to_le_bytes());
            bytes.extend(page.time.to_le_bytes());
        }
        writer.write(disk, &bytes)?;
        let [transfers, expiries, burnt] = history.counts().map(|count| count as u32);
        Ok(Part {
            info: PartInfo {
                base,
                transfers,
                expiries,
                burnt,
                bytes: at,
                last,
            },
            segment: segments.finish(disk, writer)?,
            pages,
        })
    }

    /// Opens an existing part.
    pub fn open(
        disk: &mut dyn Disk,
        segments: &Segments,
        segment: Segment,
        info: PartInfo,
    ) -> Result<Part, SegmentsError> {
        let start = info.bytes as usize + info.burnt as usize * ID;
        let reader = segments.read(disk, segment)?;
        let length = (segment.length as usize).saturating_sub(start);
        let list = reader.read(disk, start as u64, length);
        reader.close(disk);
        let list = list?;
        let pages = list.as_chunks::<ENTRY>().0.iter().map(|page| {
            let (start, time) = page.split_at(4);
            Page {
                start: u32::from_le_bytes(start.try_into().expect("four bytes")),
                time: u64::from_le_bytes(time.try_into().expect("eight bytes")),
            }
        });
        Ok(Part {
            info,
            segment,
            pages: pages.collect(),
        })
    }

    /// Returns the number of records.
    pub fn len(&self) -> u64 {
        let PartInfo {
            transfers,
            expiries,
            burnt,
            ..
        } = self.info;
        u64::from(transfers) + u64::from(expiries) + u64::from(burnt)
    }

    /// Returns the range of record numbers for one kind of event.
    pub fn numbers(&self, events: Events) -> Range<u32> {
        let transfers = self.info.transfers;
        match events {
            Events::Transfers => 0..transfers,
            Events::Expiries => transfers..transfers + self.info.expiries,
        }
    }

    /// Returns the timestamp of the last event of a kind, or 0 if there is none.
    pub fn last(&self, events: Events) -> u64 {
        self.info.last[events as usize]
    }

    /// Returns the pages for one kind of event, and the number of their first event.
    fn pages(&self, events: Events) -> (Range<usize>, u32) {
        let of_transfers = (self.info.transfers as usize).div_ceil(PAGE);
        match events {
            Events::Transfers => (0..of_transfers, 0),
            Events::Expiries => (of_transfers..self.pages.len(), self.info.transfers),
        }
    }

    /// Reads a record.
    pub fn read<'a>(
        &self,
        disk: &mut dyn Disk,
        segments: &Segments,
        last: &'a mut LastPage,
        number: u32,
    ) -> Result<Record<'a>, SegmentsError> {
        let events = if number < self.info.transfers {
            Events::Transfers
        } else {
            Events::Expiries
        };
        let (pages, first) = self.pages(events);
        let within = (number - first) as usize;
        if events == Events::Expiries && within >= self.info.expiries as usize {
            let index = within - self.info.expiries as usize;
            let start = self.info.bytes as usize + index * ID;
            let id = segments.read_range(disk, self.segment, start as u64, ID)?;
            let id = u128::from_le_bytes(id.try_into().map_err(|_| self.truncated_error())?);
            return Ok(Record::Burnt(id));
        }
        let page = pages.start + within / PAGE;
        self.load(disk, segments, last, page)?;
        let mut events = Packed::all(&last.bytes);
        let event = events.nth(within % PAGE);
        Ok(Record::Event(event.ok_or_else(|| self.truncated_error())?))
    }

    /// Returns the number of the first event of a kind at or after `time`.
    pub fn since(
        &self,
        disk: &mut dyn Disk,
        segments: &Segments,
        last: &mut LastPage,
        events: Events,
        time: u64,
    ) -> Result<u32, SegmentsError> {
        let (pages, first) = self.pages(events);
        let before = self.pages[pages.clone()].partition_point(|page| page.time < time);
        let Some(page) = before.checked_sub(1) else {
            return Ok(first);
        };
        self.load(disk, segments, last, pages.start + page)?;
        let earlier = Packed::all(&last.bytes).take_while(|event| event.timestamp() < time);
        Ok(first + (page * PAGE + earlier.count()) as u32)
    }

    fn load(
        &self,
        disk: &mut dyn Disk,
        segments: &Segments,
        last: &mut LastPage,
        page: usize,
    ) -> Result<(), SegmentsError> {
        let key = (self.info.base, page);
        if last.key != key || last.bytes.is_empty() {
            let start = self.pages[page].start as usize;
            let next = self.pages.get(page + 1).map(|page| page.start);
            let end = next.unwrap_or(self.info.bytes) as usize;
            last.bytes = segments.read_range(disk, self.segment, start as u64, end - start)?;
            last.key = key;
        }
        Ok(())
    }

    fn truncated_error(&self) -> SegmentsError {
        SegmentsError::Damaged {
            file: self.segment.file_name(),
            why: "a record is truncated",
        }
    }
}
