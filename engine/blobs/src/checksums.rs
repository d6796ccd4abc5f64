//! In-memory checksums of a blob's blocks. They let a read verify its range without hashing the whole blob.

use bytes::Bytes;
use holdfast_host::{Disk, OpenMode, read_exact_at};
use std::{io, path::Path};

const BLOCK_BYTES: u64 = 64 << 10;

/// The CRC-32C of each block of a blob. The last block may be short.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checksums {
    blocks: Vec<u32>,
    bytes: u64,
}

impl Checksums {
    /// Appends the next bytes of the blob.
    pub fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let used = self.bytes % BLOCK_BYTES;
            let (head, rest) = bytes.split_at(bytes.len().min((BLOCK_BYTES - used) as usize));
            match self.blocks.last_mut().filter(|_| used > 0) {
                Some(last) => *last = crc32c::crc32c_append(*last, head),
                None => self.blocks.push(crc32c::crc32c(head)),
            }
            self.bytes += head.len() as u64;
            bytes = rest;
        }
    }

    /// Reads a range of the blob's file. Fails with `InvalidData` if a block that it touches is corrupt.
    pub fn read(
        &self,
        disk: &mut dyn Disk,
        path: &Path,
        at: u64,
        length: usize,
    ) -> io::Result<Bytes> {
        let end = at
            .checked_add(length as u64)
            .filter(|end| *end <= self.bytes);
        let end = end.ok_or(io::ErrorKind::UnexpectedEof)?;
        let first = at / BLOCK_BYTES;
        let start = first * BLOCK_BYTES;
        let mut bytes =
            vec![0; (end.next_multiple_of(BLOCK_BYTES).min(self.bytes) - start) as usize];

        let file = disk.open(path, OpenMode::Read)?;
        let read = read_exact_at(disk, file, start, &mut bytes);
        disk.close(file);
        read?;

        let mut blocks = bytes
            .chunks(BLOCK_BYTES as usize)
            .zip(&self.blocks[first as usize..]);
        if blocks.any(|(block, checksum)| crc32c::crc32c(block) != *checksum) {
            return Err(corrupt());
        }
        Ok(Bytes::from(bytes).slice((at - start) as usize..(end - start) as usize))
    }
}

pub(crate) fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the blob is corrupt")
}
