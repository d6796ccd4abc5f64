//! A Bloom filter for ids that arrive in the order of their hashes.

/// Bits per id, for a false positive rate below 1%.
const BITS_PER_ID: usize = 12;
const WORDS: usize = 8;

/// A cache line. An id sets one bit in each word.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Line([u64; WORDS]);

/// The high bits of a hash select the line, so an index fills its filter sequentially, and a lookup reads one line.
#[derive(Debug)]
pub(super) struct IdFilter(Vec<Line>);

impl IdFilter {
    pub fn new(ids: usize) -> IdFilter {
        let lines = (ids * BITS_PER_ID).div_ceil(64 * WORDS).max(1);
        IdFilter(vec![Line::default(); lines])
    }

    /// Returns the number of a hash's line, and its bits.
    fn locate(&self, hash: u64) -> (usize, [u64; WORDS]) {
        let line = (u128::from(hash) * self.0.len() as u128) >> 64;
        let bits = (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
        (
            line as usize,
            std::array::from_fn(|word| 1 << (bits >> (6 * word) & 63)),
        )
    }

    pub fn insert(&mut self, hash: u64) {
        let (line, bits) = self.locate(hash);
        for (word, bit) in self.0[line].0.iter_mut().zip(bits) {
            *word |= bit;
        }
    }

    pub fn may_contain(&self, hash: u64) -> bool {
        let (line, bits) = self.locate(hash);
        let words = self.0[line].0.iter().zip(bits);
        words.fold(0, |missing, (word, bit)| missing | bit & !word) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::run::{Kind, key, spread};

    #[test]
    fn filter_has_no_false_negatives_and_under_one_percent_false_positives() {
        const IDS: u128 = 50_000;
        let hash = |id| spread(key(Kind::Id, 0, id));
        let mut filter = IdFilter::new(IDS as usize);
        (0..IDS).for_each(|id| filter.insert(hash(id)));

        assert!((0..IDS).all(|id| filter.may_contain(hash(id))));
        let false_positives = (IDS..2 * IDS).filter(|id| filter.may_contain(hash(*id)));
        assert!(false_positives.count() < IDS as usize / 100);
    }
}
