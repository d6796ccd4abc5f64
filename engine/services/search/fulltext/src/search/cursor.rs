//! Iterates over the matches in a part.

use super::Address;
use crate::part::Bits;
use std::borrow::Borrow;

/// The sentinel that follows the last document.
pub(super) const END: u32 = tantivy::TERMINATED;

pub(super) type Boxed<'a> = Box<dyn Cursor + 'a>;

/// A forward-only iterator, positioned on a matching document or at [`END`].
pub(super) trait Cursor {
    fn doc(&self) -> u32;

    /// Moves to the first match at or after `target`, which may be the current one.
    fn seek(&mut self, target: u32) -> u32;

    /// Moves to the next match. The cursor must not be at the end.
    fn advance(&mut self) -> u32 {
        self.seek(self.doc() + 1)
    }

    fn score(&mut self) -> f32;

    /// Returns an upper bound on the score.
    fn bound(&self) -> f32;

    /// Estimates the number of matches.
    fn cost(&self) -> u64;

    /// Allows the cursor to skip or underestimate documents whose score is at most `floor`.
    fn raise(&mut self, _floor: f32) {}

    /// Returns the frequency of the term or phrase in the current document.
    fn frequency(&mut self) -> f32 {
        1.0
    }

    /// Adds all remaining matches to a set.
    fn drain(&mut self, found: &mut Bits) {
        drain_singly(self, found);
    }
}

pub(super) fn drain_singly(cursor: &mut (impl Cursor + ?Sized), found: &mut Bits) {
    let mut doc = cursor.doc();
    while doc != END {
        found.insert(doc);
        doc = cursor.advance();
    }
}

/// A precomputed set of documents with a constant score.
struct SetCursor<S> {
    set: S,
    doc: u32,
    count: u32,
    score: f32,
}

/// Returns a cursor over a set, or `None` if it is empty.
pub(super) fn of_set<'a>(set: impl Borrow<Bits> + 'a, score: f32) -> Option<Boxed<'a>> {
    Some(Box::new(SetCursor {
        doc: set.borrow().from(0)?,
        count: set.borrow().count(),
        set,
        score,
    }))
}

/// Returns a cursor over all `count` documents.
pub(super) fn of_all(count: u32, score: f32) -> Boxed<'static> {
    let mut set = Bits::below(count);
    set.insert_range(0..count);
    Box::new(SetCursor {
        set,
        doc: 0,
        count,
        score,
    })
}

impl<S: Borrow<Bits>> Cursor for SetCursor<S> {
    fn doc(&self) -> u32 {
        self.doc
    }

    fn seek(&mut self, target: u32) -> u32 {
        if target > self.doc {
            self.doc = self.set.borrow().from(target).unwrap_or(END);
        }
        self.doc
    }

    fn score(&mut self) -> f32 {
        self.score
    }

    fn bound(&self) -> f32 {
        self.score
    }

    fn cost(&self) -> u64 {
        self.count.into()
    }

    fn drain(&mut self, found: &mut Bits) {
        found.insert_from(self.set.borrow(), std::mem::replace(&mut self.doc, END));
    }
}

/// The matches of another cursor, with a constant score.
pub(super) struct Constant<'a>(pub Boxed<'a>, pub f32);

impl Cursor for Constant<'_> {
    fn doc(&self) -> u32 {
        self.0.doc()
    }

    fn seek(&mut self, target: u32) -> u32 {
        self.0.seek(target)
    }

    fn score(&mut self) -> f32 {
        self.1
    }

    fn bound(&self) -> f32 {
        self.1
    }

    fn cost(&self) -> u64 {
        self.0.cost()
    }

    fn drain(&mut self, found: &mut Bits) {
        self.0.drain(found);
    }
}

/// A cursor over computed matches.
pub(super) struct Computed<'a> {
    /// The matches from the current one on.
    rest: &'a [(Address, f32)],
    boost: f32,
    highest: f32,
}

impl<'a> Computed<'a> {
    /// Returns a cursor over those of a view's sorted matches that are in the part at index `part_index`.
    pub fn of(matches: &'a [(Address, f32)], part_index: usize, boost: f32) -> Option<Boxed<'a>> {
        let from = &matches
            [matches.partition_point(|(address, _)| usize::from(address.part) < part_index)..];
        let rest =
            &from[..from.partition_point(|(address, _)| usize::from(address.part) == part_index)];
        let highest = rest.iter().map(|(_, score)| *score).reduce(f32::max)?;
        Some(Box::new(Computed {
            rest,
            boost,
            highest,
        }))
    }

    /// Adding 0 normalizes -0 to 0.
    fn boosted(&self, score: f32) -> f32 {
        (score * self.boost + 0.0).min(f32::MAX)
    }
}

impl Cursor for Computed<'_> {
    fn doc(&self) -> u32 {
        self.rest.first().map_or(END, |(address, _)| address.doc)
    }

    fn seek(&mut self, target: u32) -> u32 {
        // Numbers are distinct, so the target is no further than its distance from the current one.
        let near = &self.rest[..self
            .rest
            .len()
            .min(target.saturating_sub(self.doc()) as usize)];
        self.rest = &self.rest[near.partition_point(|(address, _)| address.doc < target)..];
        self.doc()
    }

    fn score(&mut self) -> f32 {
        self.boosted(self.rest[0].1)
    }

    fn bound(&self) -> f32 {
        self.boosted(self.highest)
    }

    fn cost(&self) -> u64 {
        self.rest.len() as u64
    }
}
