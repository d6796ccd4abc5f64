//! Decodes Parquet's `DELTA_BINARY_PACKED`, the encoding of most keys and amounts. The generic Polars reader would
//! account for a third of the run time of a join.

use polars_parquet::parquet::encoding::{bitpacked::Unpackable, uleb128, zigzag_leb128};

/// The number of deltas that are unpacked at once.
const PACK: usize = 64;

fn read<T>(bytes: &mut &[u8], decode: fn(&[u8]) -> (T, usize)) -> Option<T> {
    let (number, length) = decode(bytes);
    bytes.split_off(..length).map(|_| number)
}

/// Decodes a page without nulls. Returns `None` unless it has `count` values and one miniblock per block.
pub fn decode(mut bytes: &[u8], count: usize) -> Option<Vec<i64>> {
    let bytes = &mut bytes;
    let block = read(bytes, uleb128::decode)? as usize;
    let miniblocks = read(bytes, uleb128::decode)?;
    let total = read(bytes, uleb128::decode)?;
    if block == 0 || !block.is_multiple_of(PACK) || miniblocks != 1 || total != count as u64 {
        return None;
    }
    let mut numbers = Vec::with_capacity(count + PACK);
    numbers.push(read(bytes, zigzag_leb128::decode)?);
    let mut pack = [0; PACK];
    while numbers.len() < count {
        let min = read(bytes, zigzag_leb128::decode)?;
        let width = usize::from(*bytes.split_off_first().filter(|width| **width <= 64)?);
        for _ in 0..block.min(count - numbers.len()).div_ceil(PACK) {
            u64::unpack(bytes.split_off(..width * PACK / 8)?, width, &mut pack);
            let mut last: i64 = numbers[numbers.len() - 1];
            numbers.extend(pack.iter().map(move |difference| {
                last = last.wrapping_add(min.wrapping_add_unsigned(*difference));
                last
            }));
        }
    }
    numbers.truncate(count);
    Some(numbers)
}
