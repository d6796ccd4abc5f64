//! Walks the matches in a part.

use crate::part::Bits;

/// The document after the last.
pub(super) const END: u32 = tantivy::TERMINATED;

pub(super) type Boxed<'a> = Box<dyn Cursor + 'a>;

/// Stands on a matching document, or at the [`END`], and only moves forward.
pub(super) trait Cursor {
    fn doc(&self) -> u32;

    /// Moves to the first match that is not before `target`, which may be where it stands.
    fn seek(&mut self, target: u32) -> u32;

    /// Moves to the next match. It must not be at the end.
    fn advance(&mut self) -> u32 {
        self.seek(self.doc() + 1)
    }

    fn score(&mut self) -> f32;

    /// No score is higher than this.
    fn bound(&self) -> f32;

    /// Estimates the number of matches.
    fn cost(&self) -> u64;

    /// From now on it may skip or underrate documents whose score is at most `floor`.
    fn raise(&mut self, _floor: f32) {}

    /// The number of times that a term or a phrase is in the document.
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

/// Documents that are known beforehand, all with one score.
pub(super) struct Listed<F> {
    /// Finds the first from a document on.
    from: F,
    doc: u32,
    count: u32,
    score: f32,
}

/// Walks a set, unless it is empty.
pub(super) fn of_set(set: Bits, score: f32) -> Option<Boxed<'static>> {
    Some(Box::new(Listed {
        doc: set.from(0)?,
        count: set.count(),
        from: move |doc| set.from(doc),
        score,
    }))
}

/// Walks all of so many documents.
pub(super) fn of_all(count: u32, score: f32) -> Boxed<'static> {
    Box::new(Listed {
        from: move |doc| (doc < count).then_some(doc),
        doc: 0,
        count,
        score,
    })
}

impl<F: Fn(u32) -> Option<u32>> Cursor for Listed<F> {
    fn doc(&self) -> u32 {
        self.doc
    }

    fn seek(&mut self, target: u32) -> u32 {
        if target > self.doc {
            self.doc = (self.from)(target).unwrap_or(END);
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
}

/// The matches of another cursor, all with one score.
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
