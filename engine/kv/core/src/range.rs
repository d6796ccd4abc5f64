use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// A contiguous range of keys in byte order.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyRange {
    start: Bytes,
    /// Exclusive; `None` means unbounded.
    end: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range of a single key.
    pub fn key(key: impl Into<Bytes>) -> Self {
        let start = key.into();
        // The key's successor in byte order.
        let end = [&start[..], &[0]].concat();
        KeyRange {
            start,
            end: Some(end.into()),
        }
    }

    /// Returns the range from `start` up to but excluding `end`, which is empty unless `end` is greater.
    pub fn between(start: impl Into<Bytes>, end: impl Into<Bytes>) -> Self {
        KeyRange {
            start: start.into(),
            end: Some(end.into()),
        }
    }

    /// Returns the range from `start` onward.
    pub fn from(start: impl Into<Bytes>) -> Self {
        KeyRange {
            start: start.into(),
            end: None,
        }
    }

    /// Returns the range of keys that begin with `prefix`. An empty prefix matches all keys.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let start = prefix.into();
        // The smallest string after all with this prefix: increment the last byte below 0xff, and drop the rest.
        let end = start.iter().rposition(|byte| *byte < u8::MAX).map(|last| {
            let mut end = start[..=last].to_vec();
            end[last] += 1;
            Bytes::from(end)
        });
        KeyRange { start, end }
    }

    /// Returns the range of all keys.
    pub fn all() -> Self {
        KeyRange::from(Bytes::new())
    }

    /// Returns the inclusive lower bound.
    pub fn start(&self) -> &Bytes {
        &self.start
    }

    /// Returns the exclusive upper bound, or `None` if unbounded.
    pub fn end(&self) -> Option<&Bytes> {
        self.end.as_ref()
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Whether every key in the range begins with `prefix`.
    pub fn is_under(&self, prefix: &[u8]) -> bool {
        let all = KeyRange::prefix(Bytes::copy_from_slice(prefix));
        let ends_within = |limit: &Bytes| self.end.as_ref().is_some_and(|end| end <= limit);
        self.start >= all.start && all.end.as_ref().is_none_or(ends_within)
    }

    /// Whether the range is empty.
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    /// Whether the ranges intersect.
    pub fn overlaps(&self, other: &KeyRange) -> bool {
        let below = |start: &Bytes, end: &Option<Bytes>| end.as_ref().is_none_or(|end| start < end);
        !self.is_empty()
            && !other.is_empty()
            && below(&self.start, &other.end)
            && below(&other.start, &self.end)
    }

    /// Returns the bounds for a map lookup. The range must not be empty, or the lookup may panic.
    pub(crate) fn bounds(&self) -> (Bound<&Bytes>, Bound<&Bytes>) {
        let end = self.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        (Bound::Included(&self.start), end)
    }
}
