use crate::{
    BLOCK_BYTES, Segment, SegmentsError,
    format::{SEGMENT_MAGIC, corrupt},
};
use holdfast_host::{Disk, FileId, read_exact_at};
use ring::digest::{Context, Digest, SHA256, digest};
use std::{io, ops::Deref, path::Path};

pub(crate) const CHECKSUM: usize = 4;
/// The length up to which every read also verifies the segment's hash. One misdirected write can replace such a file
/// with another whose block checksum is valid.
const HASHED_BYTES: u64 = 4096;

/// An open segment. Every block is verified when it is read.
#[derive(Debug)]
pub struct SegmentReader {
    segment: Segment,
    file: FileId,
    /// The file offset at which the segment begins.
    start: u64,
}

impl SegmentReader {
    /// Opens a segment in a store's directory. The caller must ensure that the store does not remove the file.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        segment: Segment,
    ) -> Result<SegmentReader, SegmentsError> {
        let name = segment.file_name();
        let file = match disk.open(&directory.join(&name), holdfast_host::OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(corrupt(name, "it is missing"));
            }
            Err(error) => return Err(error.into()),
        };
        Ok(SegmentReader {
            segment,
            file,
            start: 0,
        })
    }

    /// Creates a reader for a segment embedded in an open file. [`close`](Self::close) would close that file.
    pub(crate) fn within(file: FileId, start: u64, segment: Segment) -> SegmentReader {
        SegmentReader {
            segment,
            file,
            start,
        }
    }

    /// Reads up to `length` bytes of content, starting at `offset`.
    pub fn read(
        &self,
        disk: &mut dyn Disk,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, SegmentsError> {
        let end = offset
            .saturating_add(length as u64)
            .min(self.segment.length);
        if end <= offset {
            return Ok(Vec::new());
        }
        // Read all blocks at once, then compact their content in place.
        let block = BLOCK_BYTES as u64;
        let stride = BLOCK_BYTES + CHECKSUM;
        let first = offset / block;
        let count = end.div_ceil(block) - offset / block;
        let content = (self.segment.length - first * block).min(count * block);
        let mut bytes = vec![0; content as usize + count as usize * CHECKSUM];
        let at = self.start + SEGMENT_MAGIC.len() as u64 + first * stride as u64;
        self.fill(disk, at, &mut bytes)?;
        let mut skipped = (offset % block) as usize;
        let mut filled = 0;
        for start in (0..bytes.len()).step_by(stride) {
            let checksum = bytes.len().min(start + stride) - CHECKSUM;
            if crc32c::crc32c(&bytes[start..checksum]).to_le_bytes()
                != bytes[checksum..][..CHECKSUM]
            {
                return Err(corrupt(
                    self.segment.file_name(),
                    "a checksum does not match",
                ));
            }
            if self.segment.length <= HASHED_BYTES {
                self.check_hash(digest(&SHA256, &bytes[start..checksum]))?;
            }
            let range = start + std::mem::take(&mut skipped)..checksum;
            bytes.copy_within(range.clone(), filled);
            filled += range.len();
        }
        bytes.truncate((end - offset) as usize);
        Ok(bytes)
    }

    /// Fills `bytes` with the content at `offset`, without verifying it. This reads less than a block, for a caller that has a
    /// checksum of its own.
    pub fn read_unverified(
        &self,
        disk: &mut dyn Disk,
        mut offset: u64,
        mut bytes: &mut [u8],
    ) -> Result<(), SegmentsError> {
        let block = BLOCK_BYTES as u64;
        while !bytes.is_empty() {
            let length = bytes.len().min((block - offset % block) as usize);
            let (chunk, rest) = bytes.split_at_mut(length);
            let checksums = offset / block * CHECKSUM as u64;
            let at = self.start + SEGMENT_MAGIC.len() as u64 + offset + checksums;
            self.fill(disk, at, chunk)?;
            offset += length as u64;
            bytes = rest;
        }
        Ok(())
    }

    /// Fills `bytes` from the offset `at` of the file.
    fn fill(&self, disk: &mut dyn Disk, at: u64, bytes: &mut [u8]) -> Result<(), SegmentsError> {
        read_exact_at(disk, self.file, at, bytes).map_err(|error| {
            if error.kind() == io::ErrorKind::UnexpectedEof {
                corrupt(self.segment.file_name(), "it is truncated")
            } else if holdfast_host::is_corruption(&error) {
                corrupt(self.segment.file_name(), "the disk cannot read it")
            } else {
                error.into()
            }
        })
    }

    pub(crate) fn block(&self, disk: &mut dyn Disk, number: u64) -> Result<Vec<u8>, SegmentsError> {
        self.read(disk, number * BLOCK_BYTES as u64, BLOCK_BYTES)
    }

    /// Reads the whole segment and verifies it against the hash in its name.
    pub fn check(&self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let mut hash = Context::new(&SHA256);
        for number in 0..self.segment.length.div_ceil(BLOCK_BYTES as u64) {
            hash.update(&self.block(disk, number)?);
        }
        self.check_hash(hash.finish())
    }

    fn check_hash(&self, hash: Digest) -> Result<(), SegmentsError> {
        if self.segment.hash[..] == *hash.as_ref() {
            Ok(())
        } else {
            Err(corrupt(
                self.segment.file_name(),
                "its content does not match the hash in its name",
            ))
        }
    }

    /// Closes the file.
    pub fn close(self, disk: &mut dyn Disk) {
        disk.close(self.file);
    }
}

/// Reads up to `length` bytes of content at `offset`, loading each block through `block`.
pub(crate) fn gather<B: Deref<Target = [u8]>>(
    segment: Segment,
    offset: u64,
    length: usize,
    mut block: impl FnMut(u64) -> Result<B, SegmentsError>,
) -> Result<Vec<u8>, SegmentsError> {
    let end = offset.saturating_add(length as u64).min(segment.length);
    let mut content = Vec::with_capacity(end.saturating_sub(offset) as usize);
    let mut at = offset;
    while at < end {
        let number = at / BLOCK_BYTES as u64;
        let within = (at % BLOCK_BYTES as u64) as usize;
        let block = block(number)?;
        let last = block.len().min(within + (end - at) as usize);
        content.extend(&block[within..last]);
        at += (last - within) as u64;
    }
    Ok(content)
}
