//! The entries of several files in one order.

use crate::{Cursor, Entry};
use std::{
    cmp::Ordering,
    collections::{BinaryHeap, binary_heap::PeekMut},
    io,
};

/// A cursor over several files. No two of them may have an entry with the same key and number.
#[derive(Debug)]
pub struct Merged<'a>(BinaryHeap<First<'a>>);

/// A cursor that is the greater, the earlier its entry is.
#[derive(Debug)]
struct First<'a>(Cursor<'a>);

impl Ord for First<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let (own, other) = (self.0.entry(), other.0.entry());
        (other.map(|entry| entry.place())).cmp(&own.map(|entry| entry.place()))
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
    /// Goes on from where the cursors stand.
    pub fn new(cursors: Vec<Cursor<'a>>) -> Self {
        let cursors = cursors.into_iter().filter(|one| one.entry().is_some());
        Merged(cursors.map(First).collect())
    }

    /// The entry at which it stands; `None` behind the last.
    pub fn entry(&self) -> Option<Entry<'_>> {
        self.0.peek()?.0.entry()
    }

    /// Goes to the next entry.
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
