//! Merged iteration over several files.

use crate::{Cursor, Entry};
use std::{
    cmp::Ordering,
    collections::{BinaryHeap, binary_heap::PeekMut},
    io,
};

/// A cursor over several files. No two of them may have an entry with the same key and number.
#[derive(Debug)]
pub struct Merged<'a>(BinaryHeap<First<'a>>);

/// A cursor with reversed ordering, so that the heap yields the earliest entry first.
#[derive(Debug)]
struct First<'a>(Cursor<'a>);

impl Ord for First<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let own = self.0.entry();
        let other = other.0.entry();
        (other.map(|entry| entry.sort_key())).cmp(&own.map(|entry| entry.sort_key()))
    }
}

impl PartialOrd for First<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for First<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for First<'_> {}

impl<'a> Merged<'a> {
    /// Merges the cursors, starting at their current positions.
    pub fn new(cursors: Vec<Cursor<'a>>) -> Self {
        let cursors = cursors
            .into_iter()
            .filter(|cursor| cursor.entry().is_some());
        Merged(cursors.map(First).collect())
    }

    /// Returns the current entry, or `None` at the end.
    pub fn entry(&self) -> Option<Entry<'_>> {
        self.0.peek()?.0.entry()
    }

    /// Advances to the next entry.
    pub fn advance(&mut self) -> io::Result<()> {
        if let Some(mut first) = self.0.peek_mut() {
            first.0.advance()?;
            if first.0.entry().is_none() {
                PeekMut::pop(first);
            }
        }
        Ok(())
    }
}
