use holdfast_sql::Bitmap;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A set of row ids, stored as sorted ranges that are neither overlapping nor adjacent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ids(Vec<Range<u64>>);

impl FromIterator<Range<u64>> for Ids {
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(ranges: I) -> Ids {
        let mut ranges: Vec<_> = ranges
            .into_iter()
            .filter(|range| !range.is_empty())
            .collect();
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, last| {
            let touches = next.start <= last.end;
            last.end = if touches {
                last.end.max(next.end)
            } else {
                last.end
            };
            touches
        });
        ranges.shrink_to_fit();
        Ids(ranges)
    }
}

impl Ids {
    /// The ranges.
    pub fn ranges(&self) -> impl ExactSizeIterator<Item = Range<u64>> + '_ {
        self.0.iter().cloned()
    }

    /// The number of rows.
    pub fn count(&self) -> u64 {
        self.ranges().map(|range| range.end - range.start).sum()
    }

    /// Returns a bit for each id in `bounds`, which is set if the id is below `limit` and not in the set.
    pub fn complement(&self, bounds: Range<u64>, limit: u64) -> Bitmap {
        let offset = |id: u64| (id.clamp(bounds.start, bounds.end) - bounds.start) as usize;
        let len = offset(bounds.end);
        let mut bytes = vec![u8::MAX; len.div_ceil(8)];
        for range in self
            .within(bounds.clone())
            .chain(std::iter::once(limit..u64::MAX))
        {
            let mut bit = offset(range.start);
            let end = offset(range.end);
            while bit < end {
                let count = (8 - bit % 8).min(end - bit);
                bytes[bit / 8] &= !((u8::MAX >> (8 - count)) << (bit % 8));
                bit += count;
            }
        }
        Bitmap::from_u8_vec(bytes, len)
    }

    /// Returns whether the set has this id.
    pub fn contains(&self, id: u64) -> bool {
        self.0
            .get(self.0.partition_point(|range| range.end <= id))
            .is_some_and(|range| range.start <= id)
    }

    /// Returns the ranges, clipped to `bounds`.
    pub(crate) fn within(&self, bounds: Range<u64>) -> impl Iterator<Item = Range<u64>> + '_ {
        let from = &self.0[self.0.partition_point(|range| range.end <= bounds.start)..];
        from.iter()
            .take_while(move |range| range.start < bounds.end)
            .map(move |range| range.start.max(bounds.start)..range.end.min(bounds.end))
    }

    pub(crate) fn intersects(&self, other: &Ids) -> bool {
        self.ranges()
            .any(|range| other.within(range).next().is_some())
    }

    pub(crate) fn without(&self, other: &Ids) -> Ids {
        let mut remaining = Vec::new();
        for range in self.ranges() {
            let rest = other
                .within(range.clone())
                .fold(range.start, |start, gone| {
                    remaining.push(start..gone.start);
                    gone.end
                });
            remaining.push(rest..range.end);
        }
        remaining.into_iter().collect()
    }

    /// Adds `by` to every id from `first` onwards.
    pub(crate) fn raised(&self, first: u64, by: u64) -> Ids {
        self.within(0..first)
            .chain(
                self.within(first..u64::MAX)
                    .map(|range| range.start + by..range.end + by),
            )
            .collect()
    }
}
