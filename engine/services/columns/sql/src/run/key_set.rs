use crate::{Array, Bitmap, Value, Zone, bits, expr::Op};
use std::sync::Arc;

/// The maximum size of a set, in bits.
const MAX_BITS: u64 = 1 << 25;
/// The maximum number of keys in a list. With more, few row groups are without any of them.
const MAX_LISTED: usize = 1 << 14;
/// The maximum number of listed keys that each row is tested against. With more, that costs as much as the join.
const MAX_TESTED: usize = 128;

/// A filter over the keys of one side of a join, which lets scans on the other side skip row groups and drop rows early.
pub(super) enum KeySet {
    Integers(Arc<IntegerSet>),
    /// Strings, in ascending order.
    Listed(Arc<[Value]>),
}

impl KeySet {
    /// Builds the set. Returns `None` unless the keys are integers or few enough strings.
    pub fn of(array: &Array) -> Option<KeySet> {
        if !matches!(array, Array::Text(_)) {
            return IntegerSet::of(array).map(|set| KeySet::Integers(Arc::new(set)));
        }
        (array.len() <= MAX_LISTED).then(|| {
            let mut keys: Vec<Value> = array.values().filter(|key| !key.is_null()).collect();
            keys.sort();
            keys.dedup();
            KeySet::Listed(keys.into())
        })
    }

    /// Returns the test for membership, unless it is too slow.
    pub fn test(&self) -> Option<Op> {
        match self {
            KeySet::Integers(set) => Some(Op::Among(set.clone())),
            KeySet::Listed(keys) => (keys.len() <= MAX_TESTED).then(|| Op::In(keys.clone())),
        }
    }

    /// Returns whether the test is cheap, and likely to be more selective than other conditions.
    pub fn is_sparse(&self) -> bool {
        matches!(self, KeySet::Integers(set) if set.is_sparse())
    }
}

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
    fn of(array: &Array) -> Option<IntegerSet> {
        let Array::Int(keys) = array else {
            return None;
        };
        let Zone {
            least: Value::Int(min),
            most: Value::Int(max),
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
            super::keys::hash(&[distance]) as usize & (self.words.len() * 64 - 1)
        }
    }

    fn is_sparse(&self) -> bool {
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
        let first = distance(&zone.least).max(0);
        let last = distance(&zone.most).min(self.span.into());
        first <= last
            && (self.span >= MAX_BITS
                || self.words[first as usize / 64..=last as usize / 64]
                    .iter()
                    .any(|word| *word != 0))
    }
}
