//! The contents of one file, both cached (as the process sees them) and durable.

use super::cut::{Cut, CutCounts, SectorFate};
use std::{io, sync::Arc};

/// The size of a disk sector, in bytes.
pub const SECTOR: usize = 512;
/// The size of a cache page, in bytes. It is small because logs are mostly appended to: a full page is shared with the
/// durable copy and never copied again.
const PAGE: usize = 512;
const SECTORS: usize = PAGE / SECTOR;
/// Bit mask of all sectors in a page.
const ALL: u8 = u8::MAX >> (8 - SECTORS);
/// Maximum file size: 1 GiB.
pub const MAX_FILE: u64 = 1 << 30;

type Page = [u8; PAGE];
/// The contents of a page that was never written.
static ZEROS: Page = [0; PAGE];

/// The cached and durable copies of one page; `None` means zeros. The two share memory until the page is written.
#[derive(Clone, Debug, Default)]
struct Slot {
    cache: Option<Arc<Page>>,
    durable: Option<Arc<Page>>,
    /// Bit mask of the cached sectors that no completed sync has covered.
    dirty: u8,
}

/// Whether an unsynced sector was written back before being overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteBack {
    /// Its previous contents are now durable.
    Happened,
    /// The durable contents are unchanged.
    Not,
}

/// The contents of one file.
///
/// Past `len` the cache holds only zeros. Unless a sync has failed, the cached and durable copies of a clean sector are
/// equal.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    slots: Vec<Slot>,
    len: u64,
    durable_len: u64,
    /// The minimum length since the last sync.
    least_len: u64,
    /// The lengths that atomic resizes have set since the last sync.
    atomic_lengths: Vec<u64>,
    /// Whether a write has extended the file since the last sync.
    has_grown: bool,
    /// Pages with dirty sectors, in the order in which they were dirtied.
    dirty: Vec<u32>,
    /// Whether a sync has failed. Clean sectors may then differ from their durable copies.
    deceived: bool,
}

fn page_mut(page: &mut Option<Arc<Page>>) -> &mut Page {
    Arc::make_mut(page.get_or_insert_with(|| Arc::new(ZEROS)))
}

fn page_ref(page: &Option<Arc<Page>>) -> &Page {
    match page {
        Some(page) => page,
        None => &ZEROS,
    }
}

/// Returns the bit mask of the sectors that hold bytes `from..to` of a page.
fn sectors(from: usize, to: usize) -> u8 {
    debug_assert!(from < to && to <= PAGE);
    let first = from / SECTOR;
    let last = (to - 1) / SECTOR;
    ALL & (ALL << first) & (ALL >> (SECTORS - 1 - last))
}

fn pages(len: u64) -> usize {
    len.div_ceil(PAGE as u64) as usize
}

impl Slot {
    /// Copies these sectors from the cache to durable storage.
    fn write_through(&mut self, sectors: u8) {
        if self.cache.is_none() && self.durable.is_none() {
            return;
        }
        let cache = page_ref(&self.cache);
        let durable = page_mut(&mut self.durable);
        let mut rest = sectors;
        while rest != 0 {
            let from = rest.trailing_zeros() as usize * SECTOR;
            durable[from..from + SECTOR].copy_from_slice(&cache[from..from + SECTOR]);
            rest &= rest - 1;
        }
    }

    /// Makes the durable copy share the cached page.
    fn share(&mut self) {
        self.durable = self.cache.clone();
    }

    /// Applies a power cut to the page's dirty sectors.
    fn cut(&mut self, page: usize, cut: &Cut, inode: u32, counts: &mut CutCounts) {
        let mut rest = self.dirty;
        while rest != 0 {
            let sector = rest.trailing_zeros() as usize;
            rest &= rest - 1;
            let at = sector * SECTOR..(sector + 1) * SECTOR;
            let new = &page_ref(&self.cache)[at.clone()];
            let outcome = cut.sector(inode, (page * SECTORS + sector) as u64);
            counts.add(&outcome);
            let fresh: &[u8] = match outcome {
                SectorFate::Lost => continue,
                SectorFate::Persisted => new,
                SectorFate::TornAfter(bytes) => &new[..bytes],
                SectorFate::TornBefore(bytes) => &new[bytes..],
                SectorFate::Garbage(mut noise) => {
                    // Garble only the bytes that changed; a sync covered the others.
                    let durable = &mut page_mut(&mut self.durable)[at];
                    for (old, new) in durable.iter_mut().zip(new) {
                        let random = noise.bits() as u8;
                        if *old != *new {
                            *old = random;
                        }
                    }
                    continue;
                }
            };
            let from = match outcome {
                SectorFate::TornBefore(bytes) => at.start + bytes,
                _ => at.start,
            };
            page_mut(&mut self.durable)[from..from + fresh.len()].copy_from_slice(fresh);
        }
    }
}

impl File {
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Reads the available bytes at `offset`. Returns the number of bytes read.
    pub(super) fn read(&self, offset: u64, buffer: &mut [u8]) -> usize {
        let available = self.len.saturating_sub(offset).min(buffer.len() as u64) as usize;
        let mut done = 0;
        while done < available {
            let at = offset as usize + done;
            let within = at % PAGE;
            let count = (PAGE - within).min(available - done);
            let page = match self.slots.get(at / PAGE) {
                Some(slot) => page_ref(&slot.cache),
                None => &ZEROS,
            };
            buffer[done..done + count].copy_from_slice(&page[within..within + count]);
            done += count;
        }
        available
    }

    /// Writes all of `bytes`. Fails with `FileTooLarge` past [`MAX_FILE`]. A gap before `offset` reads as zeros.
    pub(super) fn write(
        &mut self,
        offset: u64,
        bytes: &[u8],
        write_back: WriteBack,
    ) -> io::Result<()> {
        let end = offset.saturating_add(bytes.len() as u64);
        if end > MAX_FILE {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        if self.slots.len() < pages(end) {
            self.slots.resize_with(pages(end), Slot::default);
        }
        let mut at = offset as usize;
        let mut rest = bytes;
        while !rest.is_empty() {
            let page = at / PAGE;
            let within = at % PAGE;
            let count = (PAGE - within).min(rest.len());
            let touched = sectors(within, within + count);
            let slot = &mut self.slots[page];
            // The kernel may write a dirty page at any time, so a power cut can expose a version that was overwritten
            // and never synced.
            if write_back == WriteBack::Happened && slot.dirty & touched != 0 {
                slot.write_through(slot.dirty & touched);
            }
            match rest.first_chunk::<PAGE>() {
                Some(full_sector) if within == 0 => slot.cache = Some(Arc::new(*full_sector)),
                _ => {
                    page_mut(&mut slot.cache)[within..within + count]
                        .copy_from_slice(&rest[..count]);
                }
            }
            self.mark(page, touched);
            at += count;
            rest = &rest[count..];
        }
        self.has_grown |= end > self.len;
        self.len = self.len.max(end);
        Ok(())
    }

    fn mark(&mut self, page: usize, sectors: u8) {
        let slot = &mut self.slots[page];
        if slot.dirty == 0 {
            self.dirty.push(page as u32);
        }
        slot.dirty |= sectors;
    }

    /// Truncates or extends the file. Fails with `FileTooLarge` past [`MAX_FILE`].
    pub(super) fn set_len(&mut self, len: u64) -> io::Result<()> {
        if len > MAX_FILE {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        // Zero everything past the new end, and mark it dirty if it may have held data.
        let first = (len / PAGE as u64) as usize;
        let within = len as usize % PAGE;
        for page in first..self.slots.len() {
            let slot = &mut self.slots[page];
            if slot.cache.is_none() && slot.durable.is_none() {
                continue;
            }
            if page > first || within == 0 {
                slot.cache = None;
                self.mark(page, ALL);
            } else {
                if slot.cache.is_some() {
                    page_mut(&mut slot.cache)[within..].fill(0);
                }
                self.mark(page, sectors(within, PAGE));
            }
        }
        self.len = len;
        // A truncation may reach the disk without the writes that followed it, so a power cut can leave this length.
        self.least_len = self.least_len.min(len);
        Ok(())
    }

    /// Makes the last [`set_len`](Self::set_len) atomic: unless writes extend the file too, a power cut leaves a length that
    /// it has had.
    pub(super) fn make_resize_atomic(&mut self) {
        self.atomic_lengths.push(self.len);
    }

    /// Records that the current length is durable.
    fn settle_length(&mut self) {
        self.durable_len = self.len;
        self.least_len = self.len;
        self.atomic_lengths.clear();
        self.has_grown = false;
    }

    /// Returns the number of sectors that a sync would write.
    pub(super) fn dirty_sectors(&self) -> u32 {
        let count = |page: &u32| self.slots[*page as usize].dirty.count_ones();
        self.dirty.iter().map(count).sum()
    }

    /// Makes the contents and the length durable.
    pub(super) fn sync(&mut self) {
        let full_pages = (self.len / PAGE as u64) as usize;
        for page in self.dirty.drain(..) {
            let slot = &mut self.slots[page as usize];
            // A full page is seldom rewritten, so both copies share it. The last page is not shared: the next append
            // would copy it, and only a few of its sectors are new.
            let complete = (page as usize) < full_pages && !self.deceived;
            if complete || slot.cache.is_none() && slot.dirty == ALL {
                slot.share();
            } else {
                slot.write_through(slot.dirty);
            }
            slot.dirty = 0;
        }
        self.slots.truncate(pages(self.len));
        self.settle_length();
        if self.deceived {
            // Sectors rewritten since the failed sync are now durable.
            self.deceived = !self.is_durable();
        }
    }

    /// Returns whether the durable contents equal the cached contents.
    pub(super) fn is_durable(&self) -> bool {
        let synced = self.dirty.is_empty() && self.len == self.durable_len;
        let same = |at: usize, slot: &Slot| {
            let end = (self.len as usize).saturating_sub(at * PAGE).min(PAGE);
            page_ref(&slot.cache)[..end] == page_ref(&slot.durable)[..end]
        };
        let mut slots = self.slots.iter().enumerate();
        synced && (!self.deceived || slots.all(|(at, slot)| same(at, slot)))
    }

    /// Simulates a failed sync. Each dirty sector is either written, dropped from the cache, or marked clean without
    /// being written. No later sync will write it.
    pub(super) fn fail_sync(&mut self, mut draw: impl FnMut() -> u64) {
        for page in std::mem::take(&mut self.dirty) {
            let slot = &mut self.slots[page as usize];
            for sector in 0..SECTORS {
                if slot.dirty & (1 << sector) == 0 {
                    continue;
                }
                match draw() % 3 {
                    0 => slot.write_through(1 << sector),
                    1 => {
                        let at = sector * SECTOR..(sector + 1) * SECTOR;
                        let old = &page_ref(&slot.durable)[at.clone()];
                        page_mut(&mut slot.cache)[at].copy_from_slice(old);
                    }
                    _ => {}
                }
            }
            // As on Linux, the page is clean even if it was not written. A program that retries the sync loses data.
            slot.dirty = 0;
        }
        self.deceived = true;
        self.clear_past_end();
    }

    /// Returns whether a power cut would leave this file unchanged.
    pub(super) fn is_settled(&self) -> bool {
        self.dirty.is_empty() && self.len == self.durable_len && !self.deceived
    }

    /// Applies a power cut: the file reverts to its durable contents.
    pub(super) fn cut(&mut self, cut: &Cut, inode: u32, counts: &mut CutCounts) {
        for page in std::mem::take(&mut self.dirty) {
            self.slots[page as usize].cut(page as usize, cut, inode, counts);
        }
        let min = self.least_len.min(self.durable_len);
        let max = self.len.max(self.durable_len);
        let mut len = cut.length(inode, self.durable_len, self.len, min, max);
        if !self.has_grown && len != self.durable_len {
            let lengths = self.atomic_lengths.iter().copied();
            len = lengths
                .min_by_key(|other| other.abs_diff(len))
                .unwrap_or(len);
        }
        counts.lengths_lost += u64::from(len != self.len);
        self.len = len;
        self.settle_length();
        self.deceived = false;
        self.slots.truncate(pages(len));
        for slot in &mut self.slots {
            slot.cache = slot.durable.clone();
            slot.dirty = 0;
        }
        self.clear_past_end();
        // The durable copy may have bytes past the new length, which must not reappear if the file grows.
        if let (Some(slot), true) = (
            self.slots.get_mut(pages(len).max(1) - 1),
            !len.is_multiple_of(PAGE as u64),
        ) {
            slot.durable = slot.cache.clone();
        }
    }

    /// Restores the invariant that the cache holds zeros past the end.
    fn clear_past_end(&mut self) {
        let page = (self.len / PAGE as u64) as usize;
        let within = self.len as usize % PAGE;
        for (at, slot) in self.slots.iter_mut().enumerate().skip(page) {
            let from = if at == page { within } else { 0 };
            if page_ref(&slot.cache)[from..] != ZEROS[from..] {
                page_mut(&mut slot.cache)[from..].fill(0);
            }
        }
    }

    /// Simulates bit rot by flipping bits of one byte in both copies. Returns false if `offset` is past the end.
    pub(super) fn rot(&mut self, offset: u64, mask: u8) -> bool {
        if offset >= self.len {
            return false;
        }
        let page = offset as usize / PAGE;
        let within = offset as usize % PAGE;
        if self.slots.len() <= page {
            self.slots.resize_with(page + 1, Slot::default);
        }
        let slot = &mut self.slots[page];
        page_mut(&mut slot.cache)[within] ^= mask;
        page_mut(&mut slot.durable)[within] ^= mask;
        true
    }
}
