use crate::{BLOCK_BYTES, Segment, format::SEGMENT_MAGIC};
use holdfast_host::{Disk, FileId, write_all_at};
use ring::digest::{Context, SHA256};
use std::{
    fmt, io,
    path::{Path, PathBuf},
};

/// The number of bytes written between syncs of a growing file, so that no single sync takes long.
const SYNC_BYTES: u64 = 16 << 20;

/// A segment that is being written. It becomes available after [`Segments::finish`](crate::Segments::finish).
pub struct Writer {
    pub(crate) path: PathBuf,
    pub(crate) file: FileId,
    /// The offset of the next block in the file.
    at: u64,
    /// The length of the synced prefix of the file.
    synced: u64,
    block: Vec<u8>,
    hash: Context,
    length: u64,
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer")
            .field("path", &self.path)
            .field("length", &self.length)
            .finish_non_exhaustive()
    }
}

impl Writer {
    pub(crate) fn new(path: PathBuf, file: FileId) -> Writer {
        Writer {
            path,
            file,
            at: 0,
            synced: 0,
            block: SEGMENT_MAGIC.to_vec(),
            hash: Context::new(&SHA256),
            length: 0,
        }
    }

    /// Appends bytes to the content.
    pub fn write(&mut self, disk: &mut dyn Disk, mut bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        while !bytes.is_empty() {
            let within = (self.length % BLOCK_BYTES as u64) as usize;
            let (now, later) = bytes.split_at(bytes.len().min(BLOCK_BYTES - within));
            self.block.extend(now);
            self.length += now.len() as u64;
            bytes = later;
            if within + now.len() == BLOCK_BYTES {
                self.end_block(disk)?;
            }
        }
        Ok(())
    }

    fn end_block(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        // The first block is preceded by the file's magic number.
        let content = if self.at == 0 { SEGMENT_MAGIC.len() } else { 0 };
        let checksum = crc32c::crc32c(&self.block[content..]);
        self.block.extend(checksum.to_le_bytes());
        write_all_at(disk, self.file, self.at, &self.block)?;
        self.at += self.block.len() as u64;
        self.block.clear();
        if self.at - self.synced >= SYNC_BYTES {
            disk.sync(self.file)?;
            self.synced = self.at;
        }
        Ok(())
    }

    /// Returns the temporary path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Closes the file without removing it.
    pub fn close(self, disk: &mut dyn Disk) {
        disk.close(self.file);
    }

    /// Writes and syncs the remaining data, and returns the segment for the store to
    /// [adopt](crate::Segments::adopt). This needs no access to the store, so it can run on another thread.
    pub fn seal(&mut self, disk: &mut dyn Disk) -> io::Result<Segment> {
        if !self.block.is_empty() {
            self.end_block(disk)?;
        }
        disk.sync(self.file)?;
        let hash = self.hash.clone().finish();
        Ok(Segment {
            hash: hash.as_ref().try_into().expect("SHA-256 has 32 bytes"),
            length: self.length,
        })
    }
}
