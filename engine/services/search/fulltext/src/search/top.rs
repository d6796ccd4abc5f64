//! Finds a page of hits.

use super::{
    Address, By, Key, Matching, Search, Sort, View,
    cursor::{Boxed, END},
    matching::Scoring,
    sorted::Sorted,
};
use crate::{
    Error, Mutant,
    part::{Live, Part},
};

use holdfast_planted::planted;
use std::{cmp::Reverse, collections::BinaryHeap};

/// The number of version bits in the key of [`By::Written`]. Together with the view number, the key stays exact in
/// JavaScript.
const VERSION_BITS: u32 = 43;

/// A request for a page of hits.
#[derive(Clone, Debug, Default)]
pub struct Page<'a> {
    /// The page size.
    pub size: usize,
    /// The sort order; by score if empty. Ties are broken by write order.
    pub sort: Vec<Sort>,
    /// The [keys](Hit::keys) of the last hit of the previous page, or a prefix of them.
    pub after: Vec<Key>,
    /// Counting may stop above this number of matches.
    pub counted: u64,
    /// The minimum score of a match.
    pub least_score: Option<f32>,
    /// Restricts the search to these documents, which must be sorted.
    pub within: Option<&'a [Address]>,
}

/// A page of hits.
#[derive(Clone, Debug, PartialEq)]
pub struct Hits {
    /// The number of matches on all pages, or one more than [`Page::counted`].
    pub total: u64,
    /// The hits.
    pub hits: Vec<Hit>,
}

/// A document that matches.
#[derive(Clone, Debug, PartialEq)]
pub struct Hit {
    /// The document's address.
    pub address: Address,
    /// The score.
    pub score: f32,
    /// The sort values, ending with that of [`By::Written`].
    pub keys: Vec<Key>,
}

/// The matches in one part.
pub(super) struct Matches<'a> {
    pub view: &'a View,
    pub part: &'a Part,
    pub live: &'a Live,
    /// The address of the part's first document.
    pub first: Address,
    pub cursor: Boxed<'a>,
}

/// Returns the key of [`By::Written`].
pub(super) fn written(part: &Part, address: Address) -> i64 {
    i64::from(address.view) << VERSION_BITS | part.version(address.doc) as i64
}

impl Matches<'_> {
    /// Returns the first document that was written after the one with this key.
    pub fn written_after(&self, key: i64) -> u32 {
        self.part.written_until(
            key.saturating_sub(i64::from(self.first.view) << VERSION_BITS)
                .max(0) as u64,
        )
    }
}

impl Matching<'_> {
    /// Finds a page of hits. Pages of the same versions neither skip nor repeat a document.
    pub fn top(self, page: &Page<'_>) -> Result<Hits, Error> {
        let matching = page.within.map_or(self, |within| self.within(within));
        if page.after.len() > page.sort.len().max(1) + 1 {
            return Err(format!(
                "the search-after position has {} values, but the sort has {} keys",
                page.after.len(),
                page.sort.len()
            )
            .into());
        }
        // Counting without scoring is several times faster, and lets the top-k search prune the other matches.
        if page.least_score.is_none()
            && page.within.is_none()
            && (page.counted == u64::MAX || page.size == 0)
        {
            let hits = if page.size == 0 {
                Vec::new()
            } else {
                self.top(&Page {
                    counted: 0,
                    ..page.clone()
                })?
                .hits
            };
            return Ok(Hits {
                total: self.count()?.min(page.counted.saturating_add(1)),
                hits,
            });
        }
        let (total, hits) = match page.sort[..] {
            []
            | [
                Sort {
                    by: By::Score,
                    is_descending: true,
                },
            ] => {
                let mut best = Best::new(page)?;
                matching.each_part(Scoring::On, &mut |matches| {
                    best.collect(matches);
                    Ok(())
                })?;
                (best.total, best.hits(self.search))
            }
            _ => {
                let mut sorted = Sorted::new(self.search, page)?;
                let contenders = matching.contenders(page)?;
                let among = contenders
                    .as_ref()
                    .map_or(matching, |(_, addresses)| matching.within(addresses));
                among.each_part(Scoring::On, &mut |matches| sorted.collect(matches))?;
                (
                    contenders.map_or(sorted.total, |(total, _)| total),
                    sorted.hits,
                )
            }
        };
        Ok(Hits {
            total: total.min(page.counted.saturating_add(1)),
            hits,
        })
    }
}

/// The hits with the highest scores so far.
struct Best<'a> {
    page: &'a Page<'a>,
    /// The score and the key of [`By::Written`] after which to resume.
    after: Option<(f32, i64)>,
    /// A heap with the worst hit on top. Scores are non-negative, so their bits sort in the same order.
    heap: BinaryHeap<(Reverse<u32>, Address)>,
    /// The score that a new hit must exceed.
    floor: f32,
    total: u64,
}

impl<'a> Best<'a> {
    fn new(page: &'a Page<'a>) -> Result<Best<'a>, Error> {
        let after = match &page.after[..] {
            [] => None,
            [score, Key::Whole(written)] => Some((score.score()?, *written)),
            [score, ..] => Some((score.score()?, i64::MAX)),
        };
        Ok(Best {
            page,
            after,
            heap: BinaryHeap::with_capacity(page.size.min(1000)),
            floor: -1.0,
            total: 0,
        })
    }

    fn collect(&mut self, matches: Matches<'_>) {
        let mutant = matches.view.mutant;
        let (ceiling, ties_from) = match self.after {
            Some((score, _)) if planted!(mutant, TiesSkipped) => (score, END),
            Some((score, written)) => (score, matches.written_after(written)),
            None => (f32::INFINITY, 0),
        };
        let Matches {
            mut cursor,
            live,
            first,
            ..
        } = matches;
        let mut doc = cursor.doc();
        let mut raised = -1.0;
        let min_score = self.page.least_score.unwrap_or(0.0);
        while doc != END {
            let score = cursor.score();
            if !live.hidden.has(doc) && score >= min_score {
                self.total += 1;
                if score > self.floor && (score < ceiling || score == ceiling && doc >= ties_from) {
                    self.add(score, Address { doc, ..first });
                }
            }
            if self.floor > raised && self.total > self.page.counted {
                if cursor.bound() <= self.floor {
                    return;
                }
                raised = self.floor;
                cursor.raise(if planted!(mutant, PrunedTooMuch) {
                    raised * 1.1
                } else {
                    raised
                });
            }
            doc = cursor.advance();
        }
    }

    fn add(&mut self, score: f32, address: Address) {
        let hit = (Reverse(score.to_bits()), address);
        if self.heap.len() < self.page.size {
            self.heap.push(hit);
        } else if let Some(mut worst) = self.heap.peek_mut() {
            *worst = hit;
        }
        if self.heap.len() == self.page.size {
            self.floor = self
                .heap
                .peek()
                .map_or(f32::MAX, |(Reverse(score), _)| f32::from_bits(*score));
        }
    }

    fn hits(self, search: Search<'_>) -> Vec<Hit> {
        let hit = |(Reverse(score), address)| {
            let score = f32::from_bits(score);
            Hit {
                address,
                score,
                keys: vec![
                    Key::Real(score.into()),
                    Key::Whole(written(search.part(address), address)),
                ],
            }
        };
        self.heap.into_sorted_vec().into_iter().map(hit).collect()
    }
}
