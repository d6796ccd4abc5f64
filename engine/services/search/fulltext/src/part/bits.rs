//! Bit sets of the documents in a part.

use std::ops::Range;

/// A set of numbers below a bound.
#[derive(Clone, Debug)]
pub(crate) struct Bits(Vec<u64>);

impl Bits {
    pub fn below(bound: u32) -> Bits {
        Bits(vec![0; bound.div_ceil(64) as usize])
    }

    #[inline]
    pub fn has(&self, doc: u32) -> bool {
        self.0[doc as usize / 64] >> (doc % 64) & 1 == 1
    }

    #[inline]
    pub fn insert(&mut self, doc: u32) {
        self.0[doc as usize / 64] |= 1 << (doc % 64);
    }

    pub fn insert_range(&mut self, docs: Range<u32>) {
        let words = docs.start.div_ceil(64)..docs.end / 64;
        if words.is_empty() {
            return docs.for_each(|doc| self.insert(doc));
        }
        self.0[words.start as usize..words.end as usize].fill(u64::MAX);
        (docs.start..words.start * 64)
            .chain(words.end * 64..docs.end)
            .for_each(|doc| self.insert(doc));
    }

    /// Adds the members of another set that are at or after `first`.
    pub fn insert_from(&mut self, other: &Bits, first: u32) {
        let mut mask = u64::MAX << (first % 64);
        for (word, other) in self.0.iter_mut().zip(&other.0).skip(first as usize / 64) {
            *word |= other & std::mem::replace(&mut mask, u64::MAX);
        }
    }

    pub fn remove(&mut self, doc: u32) {
        self.0[doc as usize / 64] &= !(1 << (doc % 64));
    }

    pub fn remove_all(&mut self, other: &Bits) {
        self.0
            .iter_mut()
            .zip(&other.0)
            .for_each(|(word, other)| *word &= !other);
    }

    pub fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// Returns the first member at or after `doc`.
    pub fn from(&self, doc: u32) -> Option<u32> {
        let mut index = doc as usize / 64;
        let mut word = self.0.get(index)? & u64::MAX << (doc % 64);
        while word == 0 {
            index += 1;
            word = *self.0.get(index)?;
        }
        Some(index as u32 * 64 + word.trailing_zeros())
    }

    pub fn iter(&self) -> impl Iterator<Item = u32> {
        (0_u32..).zip(&self.0).flat_map(|(index, word)| {
            let rests =
                std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
            rests
                .take_while(|rest| *rest != 0)
                .map(move |rest| index * 64 + rest.trailing_zeros())
        })
    }
}
