//! A blocked Bloom filter, in which all bits of a key are in one cache line.

use fnv::FnvHasher;
use std::hash::Hasher;

const LINE_BYTES: usize = 64;
const BITS_PER_KEY: u64 = 10;
const PROBES: u32 = 6;

/// The hash of a key, valid for the filters of all files.
#[derive(Clone, Copy, Debug)]
pub struct KeyHash(u64);

/// The finaliser of SplitMix64.
fn mix(mut word: u64) -> u64 {
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

impl KeyHash {
    /// Hashes a key. The hash function is part of the file format.
    pub fn of(key: &[u8]) -> KeyHash {
        let mut hash = FnvHasher::default();
        hash.write(key);
        KeyHash(mix(hash.finish()))
    }

    /// Returns the key's byte indexes and bit masks in a filter of `bytes` bytes. There are none for an empty filter.
    fn bits(self, bytes: usize) -> impl Iterator<Item = (usize, u8)> {
        let lines = bytes / LINE_BYTES;
        let line = ((u128::from(self.0) * lines as u128) >> 64) as usize;
        let bits = mix(self.0);
        let probes = if lines == 0 { 0 } else { PROBES };
        (0..probes).map(move |probe| {
            let bit = (bits >> (9 * probe)) as usize % (8 * LINE_BYTES);
            (line * LINE_BYTES + bit / 8, 1 << (bit % 8))
        })
    }

    pub(crate) fn add_to(self, filter: &mut [u8]) {
        self.bits(filter.len())
            .for_each(|(byte, bit)| filter[byte] |= bit);
    }

    pub(crate) fn may_be_in(self, filter: &[u8]) -> bool {
        self.bits(filter.len())
            .all(|(byte, bit)| filter[byte] & bit != 0)
    }
}

/// Creates an empty filter sized for `keys` keys.
pub(crate) fn with_capacity(keys: u64) -> Vec<u8> {
    vec![0; ((keys * BITS_PER_KEY).div_ceil(8) as usize).next_multiple_of(LINE_BYTES)]
}
