//! Finds a page of hits.

use super::{
    Address, By, Key, Matching, Search, Sort,
    cursor::END,
    matching::{Matches, Scoring, written},
    page::{Hit, Hits, Page},
    sorted::Sorted,
};
use crate::Error;

use holdfast_planted::planted;
use std::{cmp::Reverse, collections::BinaryHeap};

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
                let mut best = TopScores::new(page)?;
                matching.for_each_part(Scoring::On, &mut |matches| {
                    best.collect(matches);
                    Ok(())
                })?;
                (best.total, best.hits(self.search))
            }
            _ => {
                let mut sorted = Sorted::new(self.search, page)?;
                let candidates = matching.sort_candidates(page)?;
                let among = candidates
                    .as_ref()
                    .map_or(matching, |(_, addresses)| matching.within(addresses));
                among.for_each_part(Scoring::On, &mut |matches| sorted.collect(matches))?;
                (
                    candidates.map_or(sorted.total, |(total, _)| total),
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
struct TopScores<'a> {
    page: &'a Page<'a>,
    /// The score and the key of [`By::Written`] after which to resume.
    after: Option<(f32, i64)>,
    /// A heap with the worst hit on top. Scores are non-negative, so their bits sort in the same order.
    heap: BinaryHeap<(Reverse<u32>, Address)>,
    /// The score that a new hit must exceed.
    floor: f32,
    total: u64,
}

impl<'a> TopScores<'a> {
    fn new(page: &'a Page<'a>) -> Result<TopScores<'a>, Error> {
        let after = match &page.after[..] {
            [] => None,
            [score, Key::Whole(written)] => Some((score.score()?, *written)),
            [score, ..] => Some((score.score()?, i64::MAX)),
        };
        Ok(TopScores {
            page,
            after,
            heap: BinaryHeap::with_capacity(page.size.min(1000)),
            floor: -1.0,
            total: 0,
        })
    }

    fn collect(&mut self, matches: Matches<'_>) {
        let (ceiling, ties_from) = match self.after {
            Some((score, _)) if planted!("ties-skipped") => (score, END),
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
                cursor.raise(if planted!("pruned-too-much") {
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
