use crate::{Array, Bitmap, Value, Zone, bits};

/// The maximum size of a set, in bits.
const MAX_BITS: u64 = 1 << 25;

/// A filter over the keys of one side of a join, which lets scans on the other side drop rows early. It can have false
/// positives.
#[derive(Debug, PartialEq)]
pub(crate) struct KeySet {
    min: i64,
    /// The difference between the largest and the smallest key.
    span: u64,
    count: usize,
    /// A bitmap with one bit per value in the span, or indexed by hash if the span is too large.
    words: Vec<u64>,
}

impl KeySet {
    /// Builds the set. Returns `None` unless the keys are integers.
    pub fn of(array: &Array) -> Option<KeySet> {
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
        let mut set = KeySet {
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

    /// Returns whether the set is likely to be more selective than other conditions.
    pub fn is_sparse(&self) -> bool {
        self.count < 1000 && self.span > 100 || (self.count as u64) < self.span / 100
    }

    pub fn contains(&self, array: &Array) -> Bitmap {
        let Array::Int(values) = array else {
            unreachable!("both sides of a join have the same type");
        };
        bits(values.values(), |value| {
            let distance = value.wrapping_sub(self.min) as u64;
            let bit = self.bit(distance.min(self.span));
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
