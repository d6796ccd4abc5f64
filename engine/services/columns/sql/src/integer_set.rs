//! The integer keys of one side of a join.

use crate::{Array, Bitmap, Value, Zone, bits, hash::hash};

/// The maximum size of a set, in bits.
const MAX_BITS: u64 = 1 << 25;

/// A set of integers that can have false positives.
#[derive(Debug, PartialEq)]
pub(crate) struct IntegerSet {
    min: i64,
    /// The difference between the largest and the smallest key.
    span: u64,
    count: usize,
    /// A bitmap with one bit per value in the span, or indexed by hash if the span is too large.
    words: Vec<u64>,
}

impl IntegerSet {
    pub fn of(array: &Array) -> Option<IntegerSet> {
        let Array::Int(keys) = array else {
            return None;
        };
        let Zone {
            min: Value::Int(min),
            max: Value::Int(max),
            ..
        } = Zone::of(array)
        else {
            return None;
        };
        let span = (max - min) as u64;
        let size = if span < MAX_BITS {
            span + 1
        } else {
            (16 * keys.len() as u64)
                .next_power_of_two()
                .clamp(64, MAX_BITS)
        };
        let mut set = IntegerSet {
            min: min as i64,
            span,
            count: keys.len(),
            words: vec![0; size.div_ceil(64) as usize],
        };
        for key in keys.non_null_values_iter() {
            let bit = set.bit(key.wrapping_sub(set.min) as u64);
            set.words[bit / 64] |= 1 << (bit % 64);
        }
        Some(set)
    }

    fn bit(&self, distance: u64) -> usize {
        if self.span < MAX_BITS {
            distance as usize
        } else {
            hash(&[distance]) as usize & (self.words.len() * 64 - 1)
        }
    }

    pub fn is_sparse(&self) -> bool {
        self.count < 1000 && self.span > 100 || (self.count as u64) < self.span / 100
    }

    pub fn contains(&self, array: &Array) -> Bitmap {
        let Array::Int(values) = array else {
            unreachable!("both sides of a join have the same type");
        };
        if self.span < MAX_BITS {
            // The bits after the span are clear, so one comparison checks both ends of it.
            let min = self.min;
            let words = &self.words[..];
            return bits(values.values(), |value| {
                let distance = value.wrapping_sub(min) as u64;
                let word = words.get((distance / 64) as usize).unwrap_or(&0);
                word >> (distance % 64) & 1 == 1
            });
        }
        bits(values.values(), |value| {
            let distance = value.wrapping_sub(self.min) as u64;
            let bit = self.bit(distance);
            (distance <= self.span) & (self.words[bit / 64] >> (bit % 64) & 1 == 1)
        })
    }

    /// Returns whether any key may lie within the zone.
    pub fn overlaps(&self, zone: &Zone) -> bool {
        let distance = |value: &Value| value.int() - i128::from(self.min);
        let first = distance(&zone.min).max(0);
        let last = distance(&zone.max).min(self.span.into());
        first <= last
            && (self.span >= MAX_BITS
                || self.words[first as usize / 64..=last as usize / 64]
                    .iter()
                    .any(|word| *word != 0))
    }
}
