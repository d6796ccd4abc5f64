//! Sorted pairs, stored in independently readable blocks.

use holdfast_varint as varint;
use std::ops::RangeInclusive;

/// A record's key and position. Both are non-negative, and the key has at most 62 bits.
pub(super) type Pair = (u64, u32);

/// The size of a block, in bytes.
pub(super) const BLOCK: usize = 4 << 10;
/// Maximum encoded size of a pair, in bytes.
const MAX_PAIR_BYTES: usize = 15;

/// Returns a number with the order of the pair, which compares without a branch. Its low 32 bits are zero.
pub(super) fn rank((key, position): Pair) -> u128 {
    u128::from(key) << 64 | u128::from(position) << 32
}

/// Packs ascending pairs into blocks.
#[derive(Debug, Default)]
pub(super) struct Packer {
    block: Vec<u8>,
    last: Pair,
    /// The first pair of each block, which is not stored in the block itself.
    pub firsts: Vec<Pair>,
}

impl Packer {
    /// Adds a pair. Returns the previous block if it is full.
    #[inline(always)]
    pub fn add(&mut self, pair: Pair) -> Option<Vec<u8>> {
        let is_first = self.firsts.is_empty();
        if is_first || self.block.len() + MAX_PAIR_BYTES > BLOCK {
            self.firsts.push(pair);
            self.last = pair;
            return (!is_first).then(|| self.cut());
        }
        let key = pair.0 - self.last.0;
        let position = pair.1;
        if key == 0 {
            varint::write(&mut self.block, u64::from(position - self.last.1) << 1);
        } else {
            varint::write(&mut self.block, key << 1 | 1);
            varint::write(&mut self.block, position.into());
        }
        self.last = pair;
        None
    }

    /// Finishes a block, padding it with zeros. No encoded pair starts with 0.
    #[cold]
    fn cut(&mut self) -> Vec<u8> {
        self.block.resize(BLOCK, 0);
        std::mem::replace(&mut self.block, Vec::with_capacity(BLOCK))
    }

    /// Returns the last block.
    pub fn end(&mut self) -> Option<Vec<u8>> {
        (!self.firsts.is_empty()).then(|| self.cut())
    }
}

/// Appends the pairs of a block, given its first pair.
pub(super) fn unpack(pairs: &mut Vec<Pair>, block: &[u8], first: Pair) {
    unpack_into(pairs, block, first, 0..=u64::MAX);
}

/// Returns the pairs of a block that have this key.
pub(super) fn unpack_key(block: &[u8], first: Pair, key: u64) -> Vec<Pair> {
    let mut pairs = Vec::new();
    unpack_into(&mut pairs, block, first, key..=key);
    pairs
}

#[inline(always)]
fn unpack_into(pairs: &mut Vec<Pair>, mut block: &[u8], first: Pair, keys: RangeInclusive<u64>) {
    let mut last = first;
    let mut take = || varint::read(&mut block).unwrap_or(0);
    while last.0 <= *keys.end() {
        if last.0 >= *keys.start() {
            pairs.push(last);
        }
        let step = take();
        match (step, step & 1) {
            (0, _) => return,
            (_, 0) => last.1 = last.1.wrapping_add((step >> 1) as u32),
            _ => last = (last.0.wrapping_add(step >> 1), take() as u32),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_round_trip_through_blocks() {
        let pair = |number: u32| match number % 3 {
            0 => (u64::from(number) << 40, number),
            1 => (u64::from(number - 1) << 40, number * 2),
            _ => (u64::from(number - 1) << 40, u32::MAX - number),
        };
        let mut pairs: Vec<Pair> = (0..5_000).map(pair).collect();
        pairs.sort_unstable();
        let mut packer = Packer::default();
        let mut blocks: Vec<_> = pairs.iter().filter_map(|pair| packer.add(*pair)).collect();
        blocks.extend(packer.end());
        assert!(blocks.len() > 3 && blocks.iter().all(|block| block.len() == BLOCK));
        let mut found = Vec::new();
        for (block, first) in blocks.iter().zip(&packer.firsts) {
            unpack(&mut found, block, *first);
        }
        assert_eq!(found, pairs);
    }

    #[test]
    fn unpacking_garbage_blocks_does_not_panic() {
        for byte in 0..=255 {
            let mut pairs = Vec::new();
            unpack(&mut pairs, &[byte; BLOCK], (1, 1));
            assert!(!pairs.is_empty());
        }
    }
}
