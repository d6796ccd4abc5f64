//! Posting lists: the record positions for each account and each queryable value.

use crate::Order;
use std::ops::Range;

/// The number of entries stored inline. A list takes 48 bytes, and fills a cache line together with its value.
const RECENT: usize = 5;

/// An ascending list of numbers. The newest are stored inline, so an append usually touches one cache line even when
/// thousands of lists grow in turn.
#[derive(Clone, Debug, Default)]
pub(crate) struct List {
    older: Vec<u32>,
    recent: [u32; RECENT],
    count: u32,
}

impl List {
    pub(crate) fn len(&self) -> usize {
        self.older.len() + self.count as usize
    }

    #[inline]
    pub(crate) fn push(&mut self, number: u32) {
        if self.count as usize == RECENT {
            self.older.extend_from_slice(&self.recent);
            self.count = 0;
        }
        self.recent[self.count as usize] = number;
        self.count += 1;
    }

    /// Returns the numbers within `range`, in the given order.
    pub(crate) fn within(&self, range: Range<usize>, order: Order) -> impl Iterator<Item = usize> {
        let recent = &self.recent[..self.count as usize];
        let before = |end: usize| {
            let is_before = |number: &u32| (*number as usize) < end;
            self.older.partition_point(is_before) + recent.partition_point(is_before)
        };
        let indexes = order.walk(before(range.start)..before(range.end));
        indexes.map(|index| {
            let number = self
                .older
                .get(index)
                .unwrap_or_else(|| &recent[index - self.older.len()]);
            *number as usize
        })
    }
}

impl Order {
    /// Iterates in this order over a range of records that are sorted by timestamp.
    pub(crate) fn walk(self, range: Range<usize>) -> Box<dyn Iterator<Item = usize>> {
        match self {
            Order::OldestFirst => Box::new(range),
            Order::NewestFirst => Box::new(range.rev()),
        }
    }
}
