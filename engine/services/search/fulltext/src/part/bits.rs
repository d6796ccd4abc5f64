//! Bit sets of the documents in a part.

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
        let mut place = doc as usize / 64;
        let mut word = self.0.get(place)? & u64::MAX << (doc % 64);
        while word == 0 {
            place += 1;
            word = *self.0.get(place)?;
        }
        Some(place as u32 * 64 + word.trailing_zeros())
    }

    pub fn iter(&self) -> impl Iterator<Item = u32> {
        std::iter::successors(self.from(0), |doc| self.from(doc + 1))
    }
}
