//! The RESET and PATCH messages.

use super::{MAX_BITS, MIN_BITS, Table, table::set};
use crate::wire::Deflater;
use flate2::{Compression, Decompress, FlushCompress, FlushDecompress, Status};
use holdfast_planted::planted;

const RESET: u8 = 0;
const PATCH: u8 = 1;
/// The value of an unset slot in outgoing tables. A set slot has the value 1.
const INFINITY: u8 = 2;
/// The data size per message, unless the patch would then need more than 255 messages.
const PART_BYTES: usize = 4 << 10;

/// The number of bits per slot in a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Width {
    /// One bit, which flips the slot. Only for peers that advertise `QRP1`.
    Flips = 1,
    /// A signed four-bit difference, which all servents support.
    Nibbles = 4,
}

/// Returns the payload that announces an empty table of 2^`bits` slots.
pub fn reset(bits: u8) -> Vec<u8> {
    [&[RESET][..], &(1_u32 << bits).to_le_bytes(), &[INFINITY]].concat()
}

/// Returns the payloads that turn `old`, or an empty table, into `new`.
///
/// # Panics
/// Panics if the tables differ in size.
pub fn patch(old: Option<&Table>, new: &Table, width: Width) -> Vec<Vec<u8>> {
    let after = new.bitmap();
    let mut flips = after.to_vec();
    if let Some(old) = old {
        assert_eq!(
            old.bits(),
            new.bits(),
            "changing the table size requires a reset"
        );
        flips
            .iter_mut()
            .zip(&*old.bitmap())
            .for_each(|(byte, old)| *byte ^= old);
    }
    let nibbles = |(flips, after): (&u8, &u8)| {
        let difference = |position: u8| match (flips >> position & 1, after >> position & 1) {
            (0, _) => 0,
            (_, 0) => 0x1,
            _ => 0xf,
        };
        [6, 4, 2, 0].map(|position| difference(position + 1) << 4 | difference(position))
    };
    let plain = match width {
        Width::Flips => flips,
        Width::Nibbles => flips.iter().zip(&*after).flat_map(nibbles).collect(),
    };
    let mut data = Vec::new();
    Deflater::new(Compression::fast()).write(&plain, FlushCompress::Finish, &mut data);
    let parts = data.chunks(PART_BYTES.max(data.len().div_ceil(255)));
    let count = parts.len() as u8;
    let part =
        |(number, part): (u8, &[u8])| [&[PATCH, number, count, 1, width as u8], part].concat();
    (1..=count).zip(parts).map(part).collect()
}

/// An error in a peer's QRP table update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// The message is too short, or is neither RESET nor PATCH.
    #[error("a malformed QRP message")]
    Malformed,
    /// The table size is not allowed.
    #[error("a QRP table of {0} slots; expected a power of two from 2^{MIN_BITS} to 2^{MAX_BITS}")]
    Size(u32),
    /// The infinity value is 0, so no slot could be set.
    #[error("a QRP table whose infinity is 0")]
    Infinity,
    /// A patch arrived before any reset.
    #[error("a QRP patch before a reset")]
    NoReset,
    /// A part is missing or inconsistent with the others.
    #[error("the parts of a QRP patch are out of order")]
    Sequence,
    /// The compressor or the width is unknown.
    #[error("a QRP patch with an unknown compressor or width")]
    Encoding,
    /// The data is corrupt, or is for a table of a different size.
    #[error("a QRP patch that does not cover its table")]
    Coverage,
}

/// The parts of a patch received so far.
#[derive(Clone, Debug)]
struct Partial {
    parts: u8,
    /// The total number of parts, the compressor and the width.
    format: [u8; 3],
    data: Vec<u8>,
}

/// Tracks one peer's QRP table.
#[derive(Clone, Debug, Default)]
pub struct Receiver {
    table: Option<Table>,
    /// The size and the infinity of the last reset.
    announced: Option<(u8, u8)>,
    /// Whether no patch has been applied since the last reset.
    is_reset: bool,
    partial: Option<Box<Partial>>,
}

impl Receiver {
    /// Returns the last complete table. It stays in use between a reset and the following patch, so that no query is
    /// lost in the meantime.
    #[inline]
    pub fn table(&self) -> Option<&Table> {
        self.table.as_ref()
    }

    /// Processes a payload. If it completes a patch, returns the patch's uncompressed size in bytes.
    ///
    /// # Errors
    /// Fails if the peer violated the protocol. Its table is unknown from then on.
    pub fn take(&mut self, payload: &[u8]) -> Result<Option<usize>, TableError> {
        match *payload {
            [RESET, a, b, c, d, infinity, ..] => {
                let slots = u32::from_le_bytes([a, b, c, d]);
                let bits = slots.trailing_zeros() as u8;
                if !slots.is_power_of_two() || !(MIN_BITS..=MAX_BITS).contains(&bits) {
                    return Err(TableError::Size(slots));
                }
                if infinity == 0 {
                    return Err(TableError::Infinity);
                }
                self.announced = Some((bits, infinity));
                self.is_reset = true;
                self.partial = None;
                Ok(None)
            }
            [PATCH, number, count, compressor, width, ref data @ ..] => {
                self.take_part(number, [count, compressor, width], data)
            }
            _ => Err(TableError::Malformed),
        }
    }

    fn take_part(
        &mut self,
        number: u8,
        format: [u8; 3],
        data: &[u8],
    ) -> Result<Option<usize>, TableError> {
        let (bits, infinity) = self.announced.ok_or(TableError::NoReset)?;
        let [count, compressor @ (0 | 1), width @ (1 | 4 | 8)] = format else {
            return Err(TableError::Encoding);
        };
        let mut partial = self.partial.take().unwrap_or_else(|| {
            Box::new(Partial {
                parts: 0,
                format,
                data: Vec::new(),
            })
        });
        if number != partial.parts + 1 || number > count || format != partial.format {
            return Err(TableError::Sequence);
        }
        let length = usize::from(width) << (bits - 3);
        // Incompressible data grows slightly when compressed.
        if partial.data.len() + data.len() > length + length / 8 + 64 {
            return Err(TableError::Coverage);
        }
        partial.parts = number;
        partial.data.extend_from_slice(data);
        if number < count {
            self.partial = Some(partial);
            return Ok(None);
        }
        let plain = if compressor == 1 {
            inflate(&partial.data, length)
        } else {
            Some(partial.data)
        };
        let plain = plain
            .filter(|plain| plain.len() == length)
            .ok_or(TableError::Coverage)?;
        let old = self.table.take().filter(|_| !self.is_reset);
        let mut bitmap = old.map_or_else(|| vec![0; 1 << (bits - 3)], Table::into_bitmap);
        match width {
            1 => bitmap
                .iter_mut()
                .zip(&plain)
                .for_each(|(byte, flips)| *byte ^= flips),
            _ => add_differences(&mut bitmap, &plain, infinity),
        }
        self.table = Some(Table::of_bitmap(bitmap));
        self.is_reset = false;
        Ok(Some(length))
    }
}

/// Inflates at most one byte more than `length`.
fn inflate(data: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut inflater = Decompress::new(true);
    let mut plain = vec![0; length + 1];
    let status = inflater
        .decompress(data, &mut plain, FlushDecompress::Finish)
        .ok()?;
    plain.truncate(inflater.total_out() as usize);
    (status == Status::StreamEnd).then_some(plain)
}

/// Applies a patch with four or eight bits per slot. Only presence is stored: a slot is cleared by a difference that
/// takes it from 1 to infinity. A smaller difference leaves it set, which can forward a query needlessly but never
/// drops one.
fn add_differences(bitmap: &mut [u8], plain: &[u8], infinity: u8) {
    let has_nibbles = plain.len() == bitmap.len() * 4;
    let mut add = |slot: u32, difference: i8| {
        if difference < 0 {
            set(bitmap, slot);
        } else if difference > 0 && difference as u8 >= infinity - 1 {
            bitmap[slot as usize / 8] &= !(0x80 >> (slot % 8));
        }
    };
    let swapped = u32::from(planted!("nibbles-swapped"));
    for (position, byte) in (0..).zip(plain).filter(|(_, byte)| **byte != 0) {
        let byte = *byte as i8;
        if has_nibbles {
            add(2 * position + swapped, byte >> 4);
            add(2 * position + 1 - swapped, byte << 4 >> 4);
        } else {
            add(position, byte);
        }
    }
}
