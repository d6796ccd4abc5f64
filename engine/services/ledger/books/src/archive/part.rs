//! An on-disk part of the history: its transfers, expiries and burnt ids.

use super::window::{PAGE, SLICE, Slices, Window};
use holdfast_host::Disk;
use holdfast_ledger::{Memory, Packed};
use holdfast_segments::{Segment, Segments, SegmentsError, Writer};
use serde::{Deserialize, Serialize};
use std::{cell::OnceCell, ops::Range};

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

#[derive(Debug)]
struct Page {
    start: u32,
    /// The timestamp of its first event.
    time: u64,
    /// Known once this process has written or read the page.
    slices: OnceCell<Slices>,
}

/// A record of a part.
pub(super) enum Record<'a> {
    Event(Packed<'a>),
    Burnt(u128),
}

/// The two kinds of events. Each is stored in timestamp order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Events {
    Transfers,
    Expiries,
}

impl Part {
    /// Writes and syncs a part.
    pub fn write(
        disk: &mut dyn Disk,
        writer: &mut Writer,
        base: u64,
        history: &Memory,
    ) -> Result<Part, SegmentsError> {
        let mut pages = Vec::new();
        let mut bytes = Vec::new();
        let mut at = 0;
        let mut last = [0; 2];
        let transfers = Vec::from_iter(history.packed_transfers());
        let expiries = Vec::from_iter(history.packed_expiries());
        for (kind, events) in [(Events::Transfers, transfers), (Events::Expiries, expiries)] {
            for page in events.chunks(PAGE) {
                page.iter().for_each(|event| bytes.extend(event.bytes()));
                pages.push(Page {
                    start: at,
                    time: page[0].timestamp(),
                    slices: Slices::of(&bytes).into(),
                });
                writer.write(disk, &bytes)?;
                at += bytes.len() as u32;
                bytes.clear();
            }
            last[kind as usize] = events.last().map_or(0, |event| event.timestamp());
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
            segment: writer.seal(disk)?,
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
                slices: OnceCell::new(),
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
        window: &'a mut Window,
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
        let number = pages.start + within / PAGE;
        let page = self.page_bytes(number);
        let known = &self.pages[number].slices;
        if known.get().is_none() {
            window.load(disk, segments, self, &page)?;
        }
        let slices = known.get_or_init(|| Slices::of(window.events(&page)));
        let slice = slices.get(page.start, within % PAGE / SLICE);
        window.load_slice(disk, segments, self, &slice)?;
        let event = Packed::all(window.events(&slice.0)).nth(within % SLICE);
        Ok(Record::Event(event.ok_or_else(|| self.truncated_error())?))
    }

    /// Returns the number of the first event of a kind at or after `time`.
    pub fn since(
        &self,
        disk: &mut dyn Disk,
        segments: &Segments,
        window: &mut Window,
        events: Events,
        time: u64,
    ) -> Result<u32, SegmentsError> {
        let (pages, first) = self.pages(events);
        let before = self.pages[pages.clone()].partition_point(|page| page.time < time);
        let Some(page) = before.checked_sub(1) else {
            return Ok(first);
        };
        let bytes = self.page_bytes(pages.start + page);
        window.load(disk, segments, self, &bytes)?;
        let earlier =
            Packed::all(window.events(&bytes)).take_while(|event| event.timestamp() < time);
        Ok(first + (page * PAGE + earlier.count()) as u32)
    }

    /// Returns the offsets of a page in the part.
    fn page_bytes(&self, page: usize) -> Range<usize> {
        let next = self.pages.get(page + 1).map(|page| page.start);
        self.pages[page].start as usize..next.unwrap_or(self.info.bytes) as usize
    }

    fn truncated_error(&self) -> SegmentsError {
        SegmentsError::Corrupt {
            file: self.segment.file_name(),
            reason: "a record is truncated",
        }
    }
}
