//! Cursors that combine other cursors. Scores are summed in 64 bits, as in Lucene, so that their order does not change
//! the sum.

use super::cursor::{Boxed, Cursor, END, drain_singly};
use crate::part::Bits;

/// Lowers a score threshold by more than the rounding error of a sum.
fn safely(floor: f32) -> f64 {
    f64::from(floor) * 0.9999
}

fn sum_of_bounds<'a, 'b: 'a>(cursors: impl IntoIterator<Item = &'a Boxed<'b>>) -> f64 {
    cursors
        .into_iter()
        .map(|cursor| f64::from(cursor.bound()))
        .sum()
}

/// Matches the documents that all required cursors match and no excluded cursor matches.
pub(super) struct Conjunction<'a> {
    /// The required cursor with the fewest matches.
    lead: Boxed<'a>,
    others: Vec<Boxed<'a>>,
    /// Contributes only to the score.
    optional: Option<Boxed<'a>>,
    excluded: Vec<Boxed<'a>>,
}

impl<'a> Conjunction<'a> {
    pub fn of(
        mut required: Vec<Boxed<'a>>,
        optional: Option<Boxed<'a>>,
        excluded: Vec<Boxed<'a>>,
    ) -> Boxed<'a> {
        required.sort_by_cached_key(|cursor| cursor.cost());
        let lead = required.remove(0);
        if required.is_empty() && optional.is_none() && excluded.is_empty() {
            return lead;
        }
        let mut every = Conjunction {
            lead,
            others: required,
            optional,
            excluded,
        };
        every.settle(every.doc());
        Box::new(every)
    }

    fn settle(&mut self, mut doc: u32) -> u32 {
        while doc != END {
            doc = match self
                .others
                .iter_mut()
                .map(|other| other.seek(doc))
                .find(|ahead| *ahead != doc)
            {
                Some(ahead) => self.lead.seek(ahead),
                None if self
                    .excluded
                    .iter_mut()
                    .any(|excluded| excluded.seek(doc) == doc) =>
                {
                    self.lead.advance()
                }
                None => break,
            };
        }
        doc
    }

    fn bound_of_others(&self) -> f64 {
        sum_of_bounds(self.others.iter().chain(&self.optional))
    }
}

impl Cursor for Conjunction<'_> {
    fn doc(&self) -> u32 {
        self.lead.doc()
    }

    fn seek(&mut self, target: u32) -> u32 {
        let doc = self.lead.seek(target);
        self.settle(doc)
    }

    fn advance(&mut self) -> u32 {
        let doc = self.lead.advance();
        self.settle(doc)
    }

    fn score(&mut self) -> f32 {
        let mut sum = self
            .others
            .iter_mut()
            .fold(f64::from(self.lead.score()), |sum, other| {
                sum + f64::from(other.score())
            });
        if let Some(optional) = &mut self.optional
            && optional.seek(self.lead.doc()) == self.lead.doc()
        {
            sum += f64::from(optional.score());
        }
        sum as f32
    }

    fn bound(&self) -> f32 {
        (f64::from(self.lead.bound()) + self.bound_of_others()) as f32
    }

    fn cost(&self) -> u64 {
        self.lead.cost()
    }

    fn raise(&mut self, floor: f32) {
        self.lead
            .raise((safely(floor) - self.bound_of_others()) as f32);
    }
}

/// Matches the documents that a minimum number of its cursors match.
///
/// Cursors whose combined bounds are below the score threshold are non-essential: they produce no candidates, and only
/// score those of the other cursors (MaxScore).
pub(super) struct Disjunction<'a> {
    /// The cursors, in ascending order of bound.
    cursors: Vec<Boxed<'a>>,
    /// The current document of each cursor.
    docs: Vec<u32>,
    /// The prefix sums of the bounds, ending with the total.
    before: Vec<f64>,
    /// The number of non-essential cursors.
    weak: usize,
    minimum: usize,
    /// The weight of scores other than the best.
    others: f64,
    floor: f64,
    doc: u32,
    score: f32,
}

impl<'a> Disjunction<'a> {
    pub fn of(mut cursors: Vec<Boxed<'a>>, minimum: usize, others: f32) -> Option<Boxed<'a>> {
        if cursors.len() < minimum.max(2) {
            return cursors.pop().filter(|_| minimum <= 1);
        }
        cursors.sort_by_cached_key(|cursor| cursor.bound().to_bits());
        let mut before = vec![0.0];
        for (index, cursor) in cursors.iter().enumerate() {
            before.push(before[index] + f64::from(cursor.bound()));
        }
        let docs = cursors.iter().map(|cursor| cursor.doc()).collect();
        let mut any = Disjunction {
            cursors,
            docs,
            before,
            weak: 0,
            minimum,
            others: others.into(),
            floor: -1.0,
            doc: 0,
            score: 0.0,
        };
        any.settle(0);
        Some(Box::new(any))
    }

    fn settle(&mut self, mut target: u32) {
        loop {
            self.doc = END;
            for (doc, cursor) in self.docs[self.weak..]
                .iter_mut()
                .zip(&mut self.cursors[self.weak..])
            {
                if *doc < target {
                    *doc = cursor.seek(target);
                }
                self.doc = self.doc.min(*doc);
            }
            if self.doc == END || self.rate() {
                return;
            }
            target = self.doc + 1;
        }
    }

    /// Scores the current document. Returns false if it does not match or cannot exceed the threshold.
    fn rate(&mut self) -> bool {
        let mut sum = 0.0;
        let mut best = 0.0;
        let mut count = 0;
        for (index, (doc, cursor)) in self
            .docs
            .iter_mut()
            .zip(&mut self.cursors)
            .enumerate()
            .rev()
        {
            if *doc < self.doc {
                if sum + self.before[index + 1] <= self.floor {
                    return false;
                }
                *doc = cursor.seek(self.doc);
            }
            if *doc == self.doc {
                let score = f64::from(cursor.score());
                sum += score;
                best = if score > best { score } else { best };
                count += 1;
            }
        }
        self.score = self.combined(best, sum) as f32;
        count >= self.minimum && sum > self.floor
    }

    fn combined(&self, best: f64, sum: f64) -> f64 {
        best + (sum - best) * self.others
    }

    /// Returns the maximum score that the weakest `count` cursors can contribute.
    fn bound_of(&self, count: usize) -> f64 {
        self.combined(
            self.before[count] - self.before[count - 1],
            self.before[count],
        )
    }
}

impl Cursor for Disjunction<'_> {
    fn doc(&self) -> u32 {
        self.doc
    }

    fn seek(&mut self, target: u32) -> u32 {
        if target > self.doc {
            self.settle(target);
        }
        self.doc
    }

    fn score(&mut self) -> f32 {
        self.score
    }

    fn bound(&self) -> f32 {
        self.bound_of(self.cursors.len()) as f32
    }

    fn cost(&self) -> u64 {
        self.cursors.iter().map(|cursor| cursor.cost()).sum()
    }

    fn raise(&mut self, floor: f32) {
        self.floor = safely(floor);
        let count = self.cursors.len();
        while self.weak < count && self.bound_of(self.weak + 1) <= self.floor {
            self.weak += 1;
        }
        if self.others == 0.0 {
            self.cursors[self.weak..]
                .iter_mut()
                .for_each(|cursor| cursor.raise(floor));
        } else if self.weak + 1 == count {
            self.cursors[self.weak].raise((self.floor - self.before[self.weak]) as f32);
        }
    }

    fn drain(&mut self, found: &mut Bits) {
        match self.minimum {
            0 | 1 => self
                .cursors
                .iter_mut()
                .for_each(|cursor| cursor.drain(found)),
            _ => drain_singly(self, found),
        }
    }
}
