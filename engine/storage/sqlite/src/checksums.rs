//! Page checksums. They are stored beside the database, in `NAME-checksums`, so the database keeps SQLite's format, and
//! a lost or misdirected write does not carry a matching checksum with it.
//!
//! The file is a sequence of records. The first lists all pages, and each checkpoint appends the pages that it wrote.
//!
//! ```text
//! count u32 | salt u64 | count * (page u32, checksum u32) | zeros up to 4 bytes before a sector's end | CRC-32C
//! ```
//!
//! Integers are little-endian, and pages are numbered from 0. A record's CRC continues that of the previous record.
//! `salt` identifies the write-ahead log that the checkpoint has copied completely, or is 0.
//!
//! A record is durable before SQLite discards that log. If a crash tears it, the pages that it would have listed are
//! still read from the log.

use holdfast_host::{
    Disk, FileId, OpenMode, read_exact_at, read_file, write_all_at, write_durably,
};
use std::{
    collections::BTreeSet,
    io,
    ops::Range,
    path::{Path, PathBuf},
};

/// SQLite's page size.
pub(crate) const PAGE_BYTES: usize = 4096;
/// The CRC-32C of a page of zeros. It is subtracted, so that pages that were never written have the checksum 0.
const ZERO_PAGE: u32 = 0x98f9_4189;
const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: usize = 12;
const ENTRY_BYTES: usize = 8;
/// The size below which the file is never compacted.
const MIN_COMPACTED_BYTES: usize = 256 << 10;
/// The number of pages in one read of a scan.
const SCAN_PAGES: u32 = 256;

/// Returns the path of a file that accompanies a database, such as its write-ahead log.
pub(crate) fn sidecar_path(database: &Path, suffix: &str) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push(format!("-{suffix}"));
    name.into()
}

pub(crate) fn corrupt(path: &Path, problem: impl std::fmt::Display) -> io::Error {
    let message = format!("{} is corrupt: {problem}", path.display());
    io::Error::new(io::ErrorKind::InvalidData, message)
}

fn page_checksum(page: &[u8]) -> u32 {
    crc32c::crc32c(page) ^ ZERO_PAGE
}

/// The expected content of a database file, with one checksum per page.
#[derive(Clone, Debug, Default)]
pub struct PageChecksums {
    path: PathBuf,
    pages: Vec<u32>,
    /// The pages whose write may be incomplete. SQLite does not read them from this file.
    unsettled: BTreeSet<u32>,
}

impl PageChecksums {
    /// Computes the checksums of a file's current content.
    pub fn scan(disk: &mut dyn Disk, path: &Path) -> io::Result<PageChecksums> {
        let mut pages = Vec::new();
        read_pages(disk, path, 0..u32::MAX, |_, page| {
            pages.push(page_checksum(page));
            Ok(())
        })?;
        Ok(PageChecksums {
            path: path.to_owned(),
            pages,
            unsettled: BTreeSet::new(),
        })
    }

    /// Reads the whole file. Corruption is reported as [`io::ErrorKind::InvalidData`].
    pub fn verify(&self, disk: &mut dyn Disk) -> io::Result<()> {
        self.verify_range(disk, 0..u32::MAX)
    }

    pub(crate) fn verify_range(&self, disk: &mut dyn Disk, pages: Range<u32>) -> io::Result<()> {
        let check = |number, page: &[u8]| {
            if self.unsettled.contains(&number) {
                Ok(())
            } else {
                self.check(number, page)
            }
        };
        let end = read_pages(disk, &self.path, pages.clone(), check)?;
        // A page beyond the end of the file reads as zeros.
        (end..pages.end.min(self.count())).try_for_each(|number| check(number, &[0; PAGE_BYTES]))
    }

    pub(crate) fn check(&self, number: u32, page: &[u8]) -> io::Result<()> {
        if page_checksum(page) == self.pages.get(number as usize).copied().unwrap_or(0) {
            return Ok(());
        }
        let problem = format!("page {} does not match its checksum", number + 1);
        Err(corrupt(&self.path, problem))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn count(&self) -> u32 {
        self.pages.len() as u32
    }

    /// Exempts a page from scans until the next checkpoint is recorded.
    pub(crate) fn unsettle(&mut self, number: u32) {
        self.unsettled.insert(number);
    }

    pub(crate) fn set_page(&mut self, number: u32, page: &[u8]) {
        self.set(number, page_checksum(page));
    }

    pub(crate) fn truncate(&mut self, count: u32) {
        for number in count..self.count() {
            self.unsettle(number);
            self.set(number, 0);
        }
    }

    fn set(&mut self, number: u32, checksum: u32) {
        if number >= self.count() {
            self.pages.resize(number as usize + 1, 0);
        }
        self.pages[number as usize] = checksum;
    }
}

/// Calls `visit` for each page of `pages` that the file has. Returns the number of the first page that was not read.
fn read_pages(
    disk: &mut dyn Disk,
    path: &Path,
    pages: Range<u32>,
    mut visit: impl FnMut(u32, &[u8]) -> io::Result<()>,
) -> io::Result<u32> {
    with_file(disk, path, OpenMode::Read, |disk, file| {
        let length = disk.len(file)?;
        let end = length.div_ceil(PAGE_BYTES as u64).min(pages.end.into()) as u32;
        let mut buffer = Vec::new();
        for first in (pages.start..end).step_by(SCAN_PAGES as usize) {
            let offset = u64::from(first) * PAGE_BYTES as u64;
            let bytes = SCAN_PAGES.min(end - first) as usize * PAGE_BYTES;
            let available = (length - offset).min(bytes as u64) as usize;
            buffer.clear();
            buffer.resize(bytes, 0);
            read_exact_at(disk, file, offset, &mut buffer[..available])?;
            for (number, page) in (first..).zip(buffer.chunks(PAGE_BYTES)) {
                visit(number, page)?;
            }
        }
        Ok(end.max(pages.start))
    })
}

/// Opens a file for the duration of a call.
pub(crate) fn with_file<T>(
    disk: &mut dyn Disk,
    path: &Path,
    mode: OpenMode,
    call: impl FnOnce(&mut dyn Disk, FileId) -> io::Result<T>,
) -> io::Result<T> {
    let file = disk.open(path, mode)?;
    let result = call(disk, file);
    disk.close(file);
    result
}

/// Turns the error for a missing file into `None`.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// A database's checksums, and the state of the file that stores them.
#[derive(Debug, Default)]
pub(crate) struct ChecksumFile {
    pub checksums: PageChecksums,
    /// The salt of the last write-ahead log that was copied completely into the database, or 0.
    pub checkpointed: u64,
    /// The length of the valid records.
    bytes: usize,
    /// The CRC of the last record.
    chain: u32,
}

impl ChecksumFile {
    pub fn path(database: &Path) -> PathBuf {
        sidecar_path(database, "checksums")
    }

    /// Reads the checksums of a database. Returns `None` if it has none yet.
    pub fn read(disk: &mut dyn Disk, database: &Path) -> io::Result<Option<ChecksumFile>> {
        let mut file = ChecksumFile::default();
        file.checksums.path = database.to_owned();
        // An empty database is new. Its owner decides whether data was lost.
        let length = with_file(disk, database, OpenMode::Read, |disk, id| disk.len(id));
        if if_exists(length)?.unwrap_or(0) == 0 {
            return Ok(Some(file));
        }

        let path = ChecksumFile::path(database);
        let Some(bytes) = if_exists(read_file(disk, &path, u64::MAX))? else {
            return Ok(None);
        };
        while file.decode(&bytes[file.bytes..]).is_some() {}
        match file.bytes {
            0 => Err(corrupt(&path, "its checksum does not match")),
            _ => Ok(Some(file)),
        }
    }

    /// Like [`read`](Self::read), but computes the checksums if the database has none.
    pub fn read_or_scan(disk: &mut dyn Disk, database: &Path) -> io::Result<ChecksumFile> {
        match ChecksumFile::read(disk, database)? {
            Some(file) => Ok(file),
            None => Ok(ChecksumFile {
                checksums: PageChecksums::scan(disk, database)?,
                ..ChecksumFile::default()
            }),
        }
    }

    /// Applies the record at the start of `bytes`, unless it is torn or corrupt.
    fn decode(&mut self, bytes: &[u8]) -> Option<()> {
        let (count, rest) = bytes.split_first_chunk()?;
        let (salt, entries) = rest.split_first_chunk()?;
        let count = u32::from_le_bytes(*count) as usize;
        let (body, crc) = bytes.get(..record_bytes(count))?.split_last_chunk()?;
        let crc = u32::from_le_bytes(*crc);
        if crc32c::crc32c_append(self.chain, body) != crc {
            return None;
        }

        for entry in &entries.as_chunks::<ENTRY_BYTES>().0[..count] {
            let entry = u64::from_le_bytes(*entry);
            self.checksums.set(entry as u32, (entry >> 32) as u32);
        }
        self.checkpointed = u64::from_le_bytes(*salt);
        self.bytes += record_bytes(count);
        self.chain = crc;
        Some(())
    }

    /// Encodes a record of these pages, and returns it with its CRC.
    fn encode(&self, chain: u32, pages: impl ExactSizeIterator<Item = u32>) -> (Vec<u8>, u32) {
        let length = record_bytes(pages.len());
        let mut record = Vec::with_capacity(length);
        record.extend((pages.len() as u32).to_le_bytes());
        record.extend(self.checkpointed.to_le_bytes());
        for number in pages {
            let checksum = self.checksums.pages.get(number as usize);
            record.extend(number.to_le_bytes());
            record.extend(checksum.unwrap_or(&0).to_le_bytes());
        }
        record.resize(length - 4, 0);
        let crc = crc32c::crc32c_append(chain, &record);
        record.extend(crc.to_le_bytes());
        (record, crc)
    }

    /// Atomically replaces the file with a single record.
    pub fn rewrite(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        let (record, crc) = self.encode(0, 0..self.checksums.count());
        let path = ChecksumFile::path(&self.checksums.path);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // After a failure either file may remain, so the next checkpoint must not append.
        self.bytes = usize::MAX;
        write_durably(disk, path.parent().unwrap_or(Path::new("")), &name, &record)?;
        self.bytes = record.len();
        self.chain = crc;
        Ok(())
    }

    /// Durably records the pages written since the last call, which must be durable themselves. `salt` identifies the
    /// write-ahead log that they came from.
    pub fn record_checkpoint(&mut self, disk: &mut dyn Disk, salt: u64) -> io::Result<()> {
        self.checkpointed = salt;
        let pages = std::mem::take(&mut self.checksums.unsettled);
        if self.bytes > MIN_COMPACTED_BYTES.max(2 * record_bytes(self.checksums.pages.len())) {
            return self.rewrite(disk);
        }

        let (record, crc) = self.encode(self.chain, pages.into_iter());
        let path = ChecksumFile::path(&self.checksums.path);
        with_file(disk, &path, OpenMode::Write, |disk, file| {
            write_all_at(disk, file, self.bytes as u64, &record)?;
            disk.sync(file)
        })?;
        self.bytes += record.len();
        self.chain = crc;
        Ok(())
    }
}

fn record_bytes(count: usize) -> usize {
    (HEADER_BYTES + count * ENTRY_BYTES + 4).next_multiple_of(SECTOR_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_zeros_has_the_checksum_zero() {
        assert_eq!(page_checksum(&[0; PAGE_BYTES]), 0);
    }

    #[test]
    fn a_torn_or_corrupt_record_is_never_applied() {
        let mut file = ChecksumFile::default();
        file.checksums.set(70, 7);
        let (record, _) = file.encode(0, 0..71);
        let decode = |bytes: &[u8]| {
            let mut file = ChecksumFile::default();
            file.decode(bytes).map(|()| file.checksums.pages)
        };

        assert_eq!(decode(&record), Some(file.checksums.pages));
        assert_eq!(decode(&[0; SECTOR_BYTES]), None);
        for at in 0..record.len() {
            let mut flipped = record.clone();
            flipped[at] ^= 1 << (at % 8);
            assert_eq!((decode(&flipped), decode(&record[..at])), (None, None));
        }
    }
}
