//! The QRP table: a set of slots.

use std::borrow::Cow;

/// The base-2 logarithm of the minimum slot count.
pub const MIN_BITS: u8 = 3;
/// The base-2 logarithm of the maximum slot count.
pub const MAX_BITS: u8 = 21;

/// The base-2 logarithm of the largest table that may use the sparse representation.
const SPARSE_BITS: u8 = 17;

/// A table of 2^n one-bit slots. A word's slot is the top n bits of its [`hash`](crate::hash).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    bits: u8,
    slots: Slots,
}

/// The slot storage. A sparse form saves memory: most leaves set few slots of a large table, and an ultrapeer stores a
/// table for each leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Slots {
    /// The low 16 bits of each set slot, in slot order, and the number of set slots below 2^16.
    Sparse(Box<[u16]>, usize),
    /// One bit per slot, most significant bit first.
    Dense(Box<[u8]>),
}

/// Sets a slot in a bitmap.
pub(super) fn set(bitmap: &mut [u8], slot: u32) {
    bitmap[slot as usize / 8] |= 0x80 >> (slot % 8);
}

/// Searches a sorted list for a `bits`-bit number. Slots are uniformly distributed, so probing near the interpolated
/// position avoids most cache misses of a binary search.
#[inline]
fn contains_sorted(sorted: &[u16], number: u16, bits: u8) -> bool {
    const NEAR: usize = 32;
    let expected = (usize::from(number) * sorted.len()) >> bits;
    let start = expected.saturating_sub(NEAR);
    let end = (expected + NEAR).min(sorted.len());
    let part = match &sorted[start..end] {
        [first, ..] if number < *first => &sorted[..start],
        [.., last] if number > *last => &sorted[end..],
        near => near,
    };
    part.binary_search(&number).is_ok()
}

/// Returns the slots that are set in a bitmap.
fn slots_of(bitmap: &[u8]) -> impl Iterator<Item = u32> {
    words_of(bitmap)
        .zip((0..).step_by(64))
        .flat_map(|(mut word, first)| {
            std::iter::from_fn(move || {
                let position = (word != 0).then(|| word.leading_zeros())?;
                word ^= 1 << (63 - position);
                Some(first + position)
            })
        })
}

fn words_of(bitmap: &[u8]) -> impl Iterator<Item = u64> {
    let (chunks, rest) = bitmap.as_chunks();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    chunks.iter().copied().chain([last]).map(u64::from_be_bytes)
}

impl Table {
    /// Creates a table of 2^`bits` slots containing `hashes`.
    ///
    /// # Panics
    /// Panics if `bits` is less than [`MIN_BITS`] or greater than [`MAX_BITS`].
    pub fn new(bits: u8, hashes: impl IntoIterator<Item = u32>) -> Table {
        assert!(
            (MIN_BITS..=MAX_BITS).contains(&bits),
            "invalid table size: 2^{bits} slots"
        );
        let mut bitmap = vec![0; 1 << (bits - 3)];
        for hash in hashes {
            set(&mut bitmap, hash >> (32 - bits));
        }
        Table::of_bitmap(bitmap)
    }

    pub(super) fn of_bitmap(bitmap: Vec<u8>) -> Table {
        let bits = bitmap.len().ilog2() as u8 + 3;
        let mut count = 0;
        let is_dense = bits > SPARSE_BITS
            || words_of(&bitmap).any(|word| {
                count += word.count_ones() as usize;
                count * size_of::<u16>() >= bitmap.len()
            });
        let slots = if is_dense {
            Slots::Dense(bitmap.into())
        } else {
            let mut slots = Vec::with_capacity(count);
            let mut low = 0;
            for slot in slots_of(&bitmap) {
                slots.push(slot as u16);
                low += usize::from(slot < 1 << 16);
            }
            Slots::Sparse(slots.into(), low)
        };
        Table { bits, slots }
    }

    pub(super) fn into_bitmap(self) -> Vec<u8> {
        match self.slots {
            Slots::Dense(bitmap) => bitmap.into(),
            Slots::Sparse(..) => self.bitmap().into_owned(),
        }
    }

    pub(super) fn bitmap(&self) -> Cow<'_, [u8]> {
        match &self.slots {
            Slots::Dense(bitmap) => Cow::Borrowed(bitmap),
            Slots::Sparse(..) => {
                let mut bitmap = vec![0; 1 << (self.bits - 3)];
                self.slots().for_each(|slot| set(&mut bitmap, slot));
                Cow::Owned(bitmap)
            }
        }
    }

    /// Returns the base-2 logarithm of the slot count.
    pub fn bits(&self) -> u8 {
        self.bits
    }

    /// Returns whether the slot for `hash` is set.
    #[inline]
    pub fn has(&self, hash: u32) -> bool {
        let slot = hash >> (32 - self.bits);
        match &self.slots {
            Slots::Sparse(slots, low) => {
                let half = if slot < 1 << 16 {
                    &slots[..*low]
                } else {
                    &slots[*low..]
                };
                contains_sorted(half, slot as u16, self.bits.min(16))
            }
            Slots::Dense(bitmap) => bitmap[slot as usize / 8] & (0x80 >> (slot % 8)) != 0,
        }
    }

    /// Prefetches the memory that [`has`](Table::has) will read. Nothing depends on the value, so the CPU can overlap
    /// the loads for many tables.
    #[inline]
    pub(crate) fn touch(&self, hash: u32) -> u16 {
        match &self.slots {
            Slots::Sparse(slots, _) => slots
                .get(((u64::from(hash) * slots.len() as u64) >> 32) as usize)
                .copied()
                .unwrap_or(0),
            Slots::Dense(bitmap) => bitmap[(hash >> (32 - self.bits)) as usize / 8].into(),
        }
    }

    /// Returns the slots that are set, in order.
    pub fn slots(&self) -> impl Iterator<Item = u32> {
        let (sparse, low, dense): (&[u16], usize, &[u8]) = match &self.slots {
            Slots::Sparse(slots, low) => (slots, *low, &[]),
            Slots::Dense(bitmap) => (&[], 0, bitmap),
        };
        let full_slot = move |(position, slot): (usize, &u16)| {
            u32::from(position >= low) << 16 | u32::from(*slot)
        };
        sparse
            .iter()
            .enumerate()
            .map(full_slot)
            .chain(slots_of(dense))
    }

    /// Returns the fraction of slots that are set.
    pub fn fill(&self) -> f64 {
        let count = match &self.slots {
            Slots::Sparse(slots, _) => slots.len() as u32,
            Slots::Dense(bitmap) => words_of(bitmap).map(u64::count_ones).sum(),
        };
        f64::from(count) / f64::from(1 << self.bits)
    }

    /// Returns the union of this table and `others`, at this table's size.
    #[must_use]
    pub fn with<'a>(self, others: impl IntoIterator<Item = &'a Table>) -> Table {
        let bits = self.bits;
        let mut bitmap = self.into_bitmap();
        for other in others {
            if let Slots::Dense(same) = &other.slots
                && other.bits == bits
            {
                for (byte, other) in bitmap.iter_mut().zip(same) {
                    *byte |= other;
                }
            } else if other.bits >= bits {
                other
                    .slots()
                    .for_each(|slot| set(&mut bitmap, slot >> (other.bits - bits)));
            } else {
                let more = bits - other.bits;
                let wide = other
                    .slots()
                    .flat_map(|slot| slot << more..(slot + 1) << more);
                wide.for_each(|slot| set(&mut bitmap, slot));
            }
        }
        Table::of_bitmap(bitmap)
    }
}
