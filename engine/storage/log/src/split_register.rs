//! The register format for `split-hard-state`: two halves, each written
//! in place.

use crate::format::{seed, u32_at};
use crc32c::crc32c_append;
use holdfast_host::{Disk, FileId, read_exact_at, write_all_at};
use std::io;

/// The offset at which a value is split. It separates a hard state's term from its vote.
const SPLIT: usize = 8;
const HALF_BYTES: u64 = 4096;
const HEADER_BYTES: usize = 12;
/// The length value that marks a half as never written.
const ABSENT: u32 = u32::MAX;

pub(crate) fn empty(identity: u64) -> Vec<u8> {
    let mut bytes = half(identity, None, 0);
    bytes.resize(HALF_BYTES as usize, 0);
    bytes.extend(half(identity, None, 0));
    bytes.resize(2 * HALF_BYTES as usize, 0);
    bytes
}

pub(crate) fn stage(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
    value: &[u8],
) -> io::Result<()> {
    let (first, second) = value.split_at(SPLIT.min(value.len()));
    write_all_at(disk, file, 0, &half(identity, Some(first), value.len()))?;
    disk.sync(file)?;
    write_all_at(
        disk,
        file,
        HALF_BYTES,
        &half(identity, Some(second), value.len()),
    )
}

/// Reads the value. The inner `None` means that nothing was ever written; the outer `None` means that a half is
/// corrupt.
pub(crate) fn read(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
) -> io::Result<Option<Option<Vec<u8>>>> {
    let mut value = Vec::new();
    let mut absent = 0;
    let mut total = 0;
    for offset in [0, HALF_BYTES] {
        let mut block = [0; HALF_BYTES as usize];
        read_exact_at(disk, file, offset, &mut block)?;
        let length = u32_at(&block, 4);
        let present = if length == ABSENT { 0 } else { length as usize };
        let end = HEADER_BYTES + present;
        if end > block.len() || u32_at(&block, 0) != crc32c_append(seed(identity), &block[4..end]) {
            return Ok(None);
        }
        absent += usize::from(length == ABSENT);
        total = total.max(u32_at(&block, 8) as usize);
        value.extend_from_slice(&block[HEADER_BYTES..end]);
    }
    // The half that was never written reads as zeros.
    value.resize(total, 0);
    Ok(Some((absent < 2).then_some(value)))
}

/// Encodes one half: the checksum, the half's length, the whole value's length, and the half's bytes.
fn half(identity: u64, value: Option<&[u8]>, total: usize) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    let length = value.map_or(ABSENT, |value| value.len() as u32);
    bytes.extend(length.to_le_bytes());
    bytes.extend((total as u32).to_le_bytes());
    bytes.extend_from_slice(value.unwrap_or_default());
    let checksum = crc32c_append(seed(identity), &bytes[4..]);
    bytes[..4].copy_from_slice(&checksum.to_le_bytes());
    bytes
}
