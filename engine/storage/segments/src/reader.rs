use crate::{
    BLOCK_BYTES, Segment, SegmentsError,
    format::{SEGMENT_MAGIC, damaged},
};
use holdfast_host::{Disk, FileId, read_exact_at};
use sha2::{Digest, Sha256};
use std::{io, ops::Deref, path::Path};

pub(crate) const CHECKSUM: usize = 4;

/// An open segment. Every block is checked when it is read.
#[derive(Debug)]
pub struct SegmentReader {
    segment: Segment,
    file: FileId,
    /// The place in the file at which the segment begins.
    start: u64,
}

impl SegmentReader {
    /// Opens a segment in the folder of a store. The caller must see to it that the store keeps the file.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        segment: Segment,
    ) -> Result<SegmentReader, SegmentsError> {
        let name = segment.file_name();
        let file = match disk.open(&directory.join(&name), holdfast_host::OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damaged(name, "it is not there"));
            }
            Err(error) => return Err(error.into()),
        };
        Ok(SegmentReader {
            segment,
            file,
            start: 0,
        })
    }

    /// Reads a segment whose bytes lie within an open file, which [`close`](Self::close) would close.
    pub(crate) fn within(file: FileId, start: u64, segment: Segment) -> SegmentReader {
        SegmentReader {
            segment,
            file,
            start,
        }
    }

    /// Reads content from byte `offset` on: as many bytes as there are, up to `length`.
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
        // All blocks are read at once, and their content is then moved together.
        let (block, stride) = (BLOCK_BYTES as u64, BLOCK_BYTES + CHECKSUM);
        let (first, count) = (offset / block, end.div_ceil(block) - offset / block);
        let content = (self.segment.length - first * block).min(count * block);
        let mut bytes = vec![0; content as usize + count as usize * CHECKSUM];
        let at = self.start + SEGMENT_MAGIC.len() as u64 + first * stride as u64;
        match read_exact_at(disk, self.file, at, &mut bytes) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(damaged(self.segment.file_name(), "it is cut short"));
            }
            Err(error) => return Err(error.into()),
        }
        let (mut skipped, mut filled) = ((offset % block) as usize, 0);
        for start in (0..bytes.len()).step_by(stride) {
            let checksum = bytes.len().min(start + stride) - CHECKSUM;
            if crc32c::crc32c(&bytes[start..checksum]).to_le_bytes()
                != bytes[checksum..][..CHECKSUM]
            {
                return Err(damaged(
                    self.segment.file_name(),
                    "a checksum does not match",
                ));
            }
            let wanted = start + std::mem::take(&mut skipped)..checksum;
            bytes.copy_within(wanted.clone(), filled);
            filled += wanted.len();
        }
        bytes.truncate((end - offset) as usize);
        Ok(bytes)
    }

    pub(crate) fn block(&self, disk: &mut dyn Disk, number: u64) -> Result<Vec<u8>, SegmentsError> {
        self.read(disk, number * BLOCK_BYTES as u64, BLOCK_BYTES)
    }

    /// Reads all of it, and compares it with its name.
    pub fn check(&self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let mut hash = Sha256::new();
        for number in 0..self.segment.length.div_ceil(BLOCK_BYTES as u64) {
            hash.update(self.block(disk, number)?);
        }
        match self.segment.hash[..] == hash.finalize()[..] {
            true => Ok(()),
            false => Err(damaged(
                self.segment.file_name(),
                "it has other content than its name says",
            )),
        }
    }

    /// Closes the file.
    pub fn close(self, disk: &mut dyn Disk) {
        disk.close(self.file);
    }
}

/// Reads content from byte `offset` on, out of blocks that `block` reads.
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
        let (number, within) = (at / BLOCK_BYTES as u64, (at % BLOCK_BYTES as u64) as usize);
        let block = block(number)?;
        let last = block.len().min(within + (end - at) as usize);
        content.extend(&block[within..last]);
        at += (last - within) as u64;
    }
    Ok(content)
}
