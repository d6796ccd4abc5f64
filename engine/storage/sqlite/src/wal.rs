//! SQLite's write-ahead log, as the VFS sees it. SQLite verifies the log's frames only during recovery, so the checksums
//! for later reads are kept here, in memory.

use crate::checksums::{ChecksumFile, PAGE_BYTES, if_exists, sidecar_path, with_file};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use std::{io, path::Path};

const HEADER_BYTES: u64 = 32;
/// The offset of the salt in the log's header. The salt changes whenever the log restarts.
const SALT_AT: usize = 16;
const FRAME_HEADER_BYTES: usize = 24;
const FRAME_BYTES: usize = FRAME_HEADER_BYTES + PAGE_BYTES;
/// The chunk size for copying, in bytes.
const COPY_BYTES: usize = 1 << 20;
/// The size from which buffered frames are written without waiting for the commit.
const BUFFER_BYTES: usize = 256 << 10;

/// The salt of the current log, and the checksum of the page in each of its frames.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    pub salt: u64,
    checksums: Vec<u32>,
}

/// Returns the frame that contains `offset` and the position in it, or `None` for the log's header.
fn locate(offset: u64) -> Option<(usize, usize)> {
    let offset = offset.checked_sub(HEADER_BYTES)?;
    let frame_bytes = FRAME_BYTES as u64;
    Some((
        (offset / frame_bytes) as usize,
        (offset % frame_bytes) as usize,
    ))
}

fn salt_of(header: &[u8]) -> u64 {
    let salt = header.get(SALT_AT..).and_then(<[u8]>::first_chunk);
    salt.map_or(0, |salt| u64::from_le_bytes(*salt))
}

impl Frames {
    pub fn is_header(offset: u64) -> bool {
        offset < HEADER_BYTES
    }

    /// Records a completed write.
    pub fn written(&mut self, offset: u64, bytes: &[u8]) {
        let Some((frame, position)) = locate(offset) else {
            self.salt = salt_of(bytes);
            return self.checksums.clear();
        };
        if frame >= self.checksums.len() {
            self.checksums.resize(frame + 1, 0);
        }
        // SQLite writes a frame's header and page separately, and may split the page around a sync.
        let checksum = &mut self.checksums[frame];
        if position == FRAME_HEADER_BYTES {
            *checksum = crc32c::crc32c(bytes);
        } else if position > FRAME_HEADER_BYTES {
            *checksum = crc32c::crc32c_append(*checksum, bytes);
        }
    }

    /// Verifies a completed read. The error is the number of the corrupt frame.
    pub fn check(&mut self, offset: u64, bytes: &[u8]) -> Result<(), usize> {
        let Some((frame, _)) = locate(offset) else {
            // A transaction that overwrites the first frame reads only the header's checksum.
            if offset == 0 {
                self.salt = salt_of(bytes);
            }
            return Ok(());
        };
        let Some(page) = bytes.last_chunk::<PAGE_BYTES>() else {
            return Ok(());
        };
        let checksum = crc32c::crc32c(page);
        // Recovery reads whole frames in order, and verifies them itself.
        if bytes.len() == FRAME_BYTES && frame == self.checksums.len() {
            self.checksums.push(checksum);
        }
        if self.checksums.get(frame) == Some(&checksum) {
            Ok(())
        } else {
            Err(frame + 1)
        }
    }
}

/// Combines the frames of a transaction into one write. SQLite writes each frame's page and then its header, except
/// for the frame that pads a commit's last sector, which it writes in order.
///
/// A commit syncs the log, which flushes this buffer. What remains at the end of a call was therefore rolled back.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    offset: u64,
    bytes: Vec<u8>,
    /// A page that waits for its header, or nothing.
    page: Vec<u8>,
    page_offset: u64,
    /// The offset after the previous write.
    previous_end: u64,
}

impl WriteBuffer {
    pub fn write(
        &mut self,
        disk: &mut dyn Disk,
        file: FileId,
        offset: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        let follows_previous = offset == self.previous_end;
        self.previous_end = offset + bytes.len() as u64;

        let is_header = bytes.len() == FRAME_HEADER_BYTES;
        if is_header && !self.page.is_empty() && self.previous_end == self.page_offset {
            self.append(disk, file, offset, bytes)?;
            return self.append_page(disk, file);
        }

        // No header comes for a page that replaces one of the same transaction.
        self.append_page(disk, file)?;
        let is_page = bytes.len() == PAGE_BYTES
            && locate(offset).is_some_and(|(_, position)| position == FRAME_HEADER_BYTES);
        if is_page && !follows_previous {
            self.page.extend_from_slice(bytes);
            self.page_offset = offset;
            return Ok(());
        }
        self.append(disk, file, offset, bytes)
    }

    fn append_page(&mut self, disk: &mut dyn Disk, file: FileId) -> io::Result<()> {
        if self.page.is_empty() {
            return Ok(());
        }
        let mut page = std::mem::take(&mut self.page);
        let result = self.append(disk, file, self.page_offset, &page);
        if result.is_ok() {
            page.clear();
        }
        self.page = page;
        result
    }

    fn append(
        &mut self,
        disk: &mut dyn Disk,
        file: FileId,
        offset: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        if offset != self.offset + self.bytes.len() as u64 || self.bytes.len() >= BUFFER_BYTES {
            self.write_bytes(disk, file)?;
        }
        if self.bytes.is_empty() {
            // After its sync, a commit completes the frame that pads the last sector. No flush would follow.
            if locate(offset).is_none_or(|(_, position)| position > 0) {
                return write_all_at(disk, file, offset, bytes);
            }
            self.offset = offset;
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    /// Writes the buffered frames. After an error they stay buffered, so that their transaction cannot commit without them.
    pub fn flush(&mut self, disk: &mut dyn Disk, file: FileId) -> io::Result<()> {
        self.append_page(disk, file)?;
        self.write_bytes(disk, file)
    }

    fn write_bytes(&mut self, disk: &mut dyn Disk, file: FileId) -> io::Result<()> {
        if !self.bytes.is_empty() {
            write_all_at(disk, file, self.offset, &self.bytes)?;
            self.bytes.clear();
        }
        Ok(())
    }

    pub fn discard(&mut self) {
        self.page.clear();
        self.bytes.clear();
    }
}

/// Makes the files that an earlier process left durable, before SQLite recovers from them. If a sync failed in that
/// process, parts of them may exist only in the page cache, and no later sync would write those.
pub(crate) fn prepare(disk: &mut dyn Disk, database: &Path) -> io::Result<ChecksumFile> {
    let mut checksums = ChecksumFile::read_or_scan(disk, database)?;
    let log = sidecar_path(database, "wal");
    match if_exists(with_file(disk, &log, OpenMode::Read, read_salt))? {
        // If a frame of this log were corrupt, recovery would apply the frames before it over newer pages.
        Some(salt) if salt != 0 && salt == checksums.checkpointed => {
            checksums.rewrite(disk)?;
            disk.remove(&log)?;
        }
        Some(_) => {
            let copy = sidecar_path(database, "wal-copy");
            with_file(disk, &log, OpenMode::Read, |disk, source| {
                copy_file(disk, source, &copy)
            })?;
            disk.rename(&copy, &log)?;
        }
        None => {}
    }
    disk.sync_dir(database.parent().unwrap_or(Path::new("")))?;

    checksums.checkpointed = 0;
    checksums.rewrite(disk)?;
    Ok(checksums)
}

fn read_salt(disk: &mut dyn Disk, file: FileId) -> io::Result<u64> {
    let mut header = [0; HEADER_BYTES as usize];
    if disk.len(file)? >= HEADER_BYTES {
        read_exact_at(disk, file, 0, &mut header)?;
    }
    Ok(salt_of(&header))
}

/// Returns the pages, numbered from 0, that a closed database's log has and that no checkpoint has completely copied.
pub(crate) fn pending_pages(disk: &mut dyn Disk, file: &ChecksumFile) -> io::Result<Vec<u32>> {
    let log = sidecar_path(file.checksums.path(), "wal");
    let pages = with_file(disk, &log, OpenMode::Read, |disk, log| {
        let salt = read_salt(disk, log)?;
        let frames = disk.len(log)?.saturating_sub(HEADER_BYTES) / FRAME_BYTES as u64;
        let mut pages = Vec::new();
        for frame in (0..frames).take_while(|_| salt != file.checkpointed) {
            let mut header = [0; 16];
            read_exact_at(
                disk,
                log,
                HEADER_BYTES + frame * FRAME_BYTES as u64,
                &mut header,
            )?;
            let [a, b, c, d, _, _, _, _, frame_salt @ ..] = header;
            if u64::from_le_bytes(frame_salt) != salt {
                break;
            }
            pages.extend(u32::from_be_bytes([a, b, c, d]).checked_sub(1));
        }
        Ok(pages)
    });
    Ok(if_exists(pages)?.unwrap_or_default())
}

/// Copies an open file to `target` and syncs its contents, but not its directory entry.
fn copy_file(disk: &mut dyn Disk, source: FileId, target: &Path) -> io::Result<()> {
    let len = disk.len(source)?;
    with_file(disk, target, OpenMode::Create, |disk, file| {
        disk.set_len(file, 0)?;
        let mut buffer = vec![0; COPY_BYTES.min(len as usize)];
        for at in (0..len).step_by(COPY_BYTES) {
            let chunk = &mut buffer[..COPY_BYTES.min((len - at) as usize)];
            read_exact_at(disk, source, at, chunk)?;
            write_all_at(disk, file, at, chunk)?;
        }
        disk.sync(file)
    })
}
