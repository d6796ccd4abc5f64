use crate::{Array, Bitmap, Value, Zone, bits};

/// The most bits of a set.
const MAX_BITS: u64 = 1 << 25;

/// The keys of one side of a join, by which the scans of the other side drop rows early. It may take a value for a key that is none.
#[derive(Debug, PartialEq)]
pub(crate) struct KeySet {
    least: i64,
    /// The distance from the least key to the largest.
    span: u64,
    count: usize,
    /// A bit for each value in the span, or else for hashes.
    words: Vec<u64>,
}

impl KeySet {
    /// Returns the set, if the keys are whole numbers.
    pub fn of(array: &Array) -> Option<KeySet> {
        let Array::Int(keys) = array else {
            return None;
        };
        let Zone {
            least: Value::Int(least),
            most: Value::Int(most),
            ..
        } = Zone::of(array)
        else {
            return None;
        };
        let span = (most - least) as u64;
        let size = if span < MAX_BITS {
            span + 1
        } else {
            (16 * keys.len() as u64)
                .next_power_of_two()
                .clamp(64, MAX_BITS)
        };
        let mut set = KeySet {
            least: least as i64,
            span,
            count: keys.len(),
            words: vec![0; size.div_ceil(64) as usize],
        };
        for key in keys.non_null_values_iter() {
            let bit = set.bit(key.wrapping_sub(set.least) as u64);
            set.words[bit / 64] |= 1 << (bit % 64);
        }
        Some(set)
    }

    fn bit(&self, distance: u64) -> usize {
        match self.span < MAX_BITS {
            true => distance as usize,
            false => super::keys::hash(&[distance]) as usize & (self.words.len() * 64 - 1),
        }
    }

    /// True if it is likely to drop more rows than other conditions do.
    pub fn is_sparse(&self) -> bool {
        self.count < 1000 && self.span > 100 || (self.count as u64) < self.span / 100
    }

    pub fn contains(&self, array: &Array) -> Bitmap {
        let Array::Int(values) = array else {
            unreachable!("both sides of a join have the same type");
        };
        bits(values.values(), |value| {
            let distance = value.wrapping_sub(self.least) as u64;
            let bit = self.bit(distance.min(self.span));
            (distance <= self.span) & (self.words[bit / 64] >> (bit % 64) & 1 == 1)
        })
    }

    /// False if no key lies within the zone.
    pub fn overlaps(&self, zone: &Zone) -> bool {
        let distance = |value: &Value| value.int() - i128::from(self.least);
        let (first, last) = (
            distance(&zone.least).max(0),
            distance(&zone.most).min(self.span.into()),
        );
        first <= last
            && (self.span >= MAX_BITS
                || self.words[first as usize / 64..=last as usize / 64]
                    .iter()
                    .any(|word| *word != 0))
    }
}
