//! Interval queries: rules about the order and proximity of terms.
//!
//! A rule yields the minimal intervals of positions that satisfy it: those that contain no other such interval.

use super::{Address, Search, selector::Selector};
use crate::{Error, Field, Kind};
use holdfast_lucene::{Occur, Query, Test};
use std::collections::{BTreeMap, BTreeSet};
use tantivy::{DocSet, TERMINATED, postings::Postings, schema::IndexRecordOption};

/// A rule of an interval query.
#[derive(Clone, Debug)]
pub enum Intervals {
    /// One occurrence of a term that passes a test.
    Term(Test),
    /// An interval of any of the rules.
    Any(Vec<Intervals>),
    /// An interval of each rule, with at most this many other positions between them.
    All(Vec<Intervals>, IntervalOrder, Option<u32>),
    /// The intervals of the first rule that have a relation to those of the second.
    Filtered(Box<Intervals>, IntervalFilter, Box<Intervals>),
}

/// The arrangement of intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntervalOrder {
    /// In the given order, without overlaps.
    Ordered,
    /// In any order.
    Unordered,
    /// In any order, without overlaps.
    Disjoint,
}

/// A relation between an interval and the intervals of another rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "the names are those of Elasticsearch's filters"
)]
pub enum IntervalFilter {
    Before,
    After,
    Containing,
    NotContaining,
    ContainedBy,
    NotContainedBy,
    Overlapping,
    NotOverlapping,
}

/// A range of positions, with the number of them that no part of the rule covers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Interval {
    first: u32,
    last: u32,
    gaps: u32,
}

impl Interval {
    fn width(self) -> u32 {
        self.last - self.first + 1
    }

    fn around(parts: &[Interval]) -> Option<Interval> {
        let first = parts.iter().map(|part| part.first).min()?;
        let last = parts.iter().map(|part| part.last).max()?;
        Some(Interval {
            first,
            last,
            gaps: (last - first + 1).saturating_sub(parts.iter().map(|part| part.width()).sum()),
        })
    }
}

/// The intervals of a rule in each document that has any. They are sorted by both ends.
type Found = BTreeMap<Address, Vec<Interval>>;

fn minimal(mut intervals: Vec<Interval>) -> Vec<Interval> {
    intervals.sort_unstable_by_key(|interval| {
        (
            interval.last,
            std::cmp::Reverse(interval.first),
            interval.gaps,
        )
    });
    intervals.dedup_by(|next, previous| next.first <= previous.first);
    intervals
}

fn starting_from(intervals: &[Interval], position: u32) -> &[Interval] {
    &intervals[intervals.partition_point(|interval| interval.first < position)..]
}

fn ordered(lists: &[&[Interval]]) -> Vec<Interval> {
    let chain = |start: &Interval| {
        let mut parts = vec![*start];
        for list in &lists[1..] {
            parts.push(*starting_from(list, parts[parts.len() - 1].last + 1).first()?);
        }
        Interval::around(&parts)
    };
    lists[0].iter().filter_map(chain).collect()
}

fn unordered(lists: &[&[Interval]]) -> Vec<Interval> {
    let cover = |start: &Interval| {
        // A repeated rule needs another occurrence each time.
        let repeats = |index: usize| {
            lists[..index]
                .iter()
                .filter(|list| std::ptr::eq(**list, lists[index]))
                .count()
        };
        let parts = (0..lists.len()).map(|index| {
            starting_from(lists[index], start.first)
                .get(repeats(index))
                .copied()
        });
        Interval::around(&parts.collect::<Option<Vec<_>>>()?)
    };
    lists.iter().copied().flatten().filter_map(cover).collect()
}

/// Puts the intervals of each list before or after those that span all earlier lists, as Lucene does.
fn disjoint(lists: &[&[Interval]]) -> Vec<Interval> {
    lists[1..].iter().fold(lists[0].to_vec(), |span, next| {
        minimal([ordered(&[&span, next]), ordered(&[next, &span])].concat())
    })
}

impl IntervalFilter {
    fn keeps(self, own: Interval, others: &[Interval]) -> bool {
        let contains = || {
            starting_from(others, own.first)
                .first()
                .is_some_and(|other| other.last <= own.last)
        };
        let first_until =
            |position| others.get(others.partition_point(|other| other.last < position));
        let is_contained = || first_until(own.last).is_some_and(|other| other.first <= own.first);
        let overlaps = || first_until(own.first).is_some_and(|other| other.first <= own.last);
        match self {
            IntervalFilter::Before => others.last().is_some_and(|other| own.last < other.first),
            IntervalFilter::After => others.first().is_some_and(|other| other.last < own.first),
            IntervalFilter::Containing => contains(),
            IntervalFilter::NotContaining => !contains(),
            IntervalFilter::ContainedBy => is_contained(),
            IntervalFilter::NotContainedBy => !is_contained(),
            IntervalFilter::Overlapping => overlaps(),
            IntervalFilter::NotOverlapping => !overlaps(),
        }
    }
}

impl Intervals {
    /// Returns a query that every match of the rule passes, and whose terms are those to highlight.
    pub fn terms(&self, field: &Field) -> Query {
        let all = |occur, rules: &[Intervals]| {
            Query::of(
                rules
                    .iter()
                    .map(|rule| (occur, rule.terms(field)))
                    .collect(),
            )
        };
        match self {
            Intervals::Term(test) => field.test(test.clone()),
            Intervals::Any(rules) => all(Occur::Should, rules),
            Intervals::All(rules, ..) => all(Occur::Must, rules),
            Intervals::Filtered(rule, ..) => rule.terms(field),
        }
    }

    /// Returns the width of the shortest possible interval.
    fn extent(&self) -> u32 {
        match self {
            Intervals::Term(_) => 1,
            Intervals::Any(rules) => rules.iter().map(Intervals::extent).min().unwrap_or(0),
            Intervals::All(rules, ..) => rules.iter().map(Intervals::extent).sum(),
            Intervals::Filtered(rule, ..) => rule.extent(),
        }
    }
}

impl Search<'_> {
    /// Returns those of the sorted `candidates` in which a text field has an interval of a rule, with Lucene's scores. The
    /// search must have one view.
    pub fn intervals(
        self,
        field: &Field,
        rule: &Intervals,
        candidates: &[Address],
    ) -> Result<Vec<(Address, f32)>, Error> {
        if field.kind != Kind::Text || field.omits_positions() {
            return Err(field
                .rejects("[intervals] requires a text field with positions")
                .into());
        }
        let extent = rule.extent();
        let mut matches = Vec::new();
        for run in candidates.chunk_by(|previous, next| previous.part == next.part) {
            for (address, intervals) in self.find_intervals(field, rule, run)? {
                let closeness = intervals
                    .iter()
                    .map(|interval| 1.0 / f64::from(interval.width().saturating_sub(extent) + 1));
                matches.push((address, 1.0 - 1.0 / (1.0 + closeness.sum::<f64>() as f32)));
            }
        }
        Ok(matches)
    }

    /// Evaluates a rule on documents of one part.
    fn find_intervals(
        self,
        field: &Field,
        rule: &Intervals,
        run: &[Address],
    ) -> Result<Found, Error> {
        let find = |rule| self.find_intervals(field, rule, run);
        let mut found = Found::new();
        match rule {
            Intervals::Term(test) => found = self.occurrences(field, test, run)?,
            Intervals::Any(rules) => {
                for rule in rules {
                    find(rule)?.into_iter().for_each(|(address, intervals)| {
                        found.entry(address).or_default().extend(intervals)
                    });
                }
            }
            Intervals::All(rules, order, max_gaps) => {
                let per_rule = rules.iter().map(find).collect::<Result<Vec<_>, _>>()?;
                // Equal rules share one list.
                let is_same = |left: &Intervals, other: &Intervals| matches!((left, other), (Intervals::Term(left), Intervals::Term(other)) if left == other);
                let shared: Vec<&Found> = (0..rules.len())
                    .map(|index| {
                        &per_rule[rules
                            .iter()
                            .position(|rule| is_same(rule, &rules[index]))
                            .unwrap_or(index)]
                    })
                    .collect();
                for address in per_rule.first().into_iter().flat_map(Found::keys) {
                    let lists = shared
                        .iter()
                        .map(|found| found.get(address).map(Vec::as_slice));
                    let Some(lists) = lists.collect::<Option<Vec<_>>>() else {
                        continue;
                    };
                    let mut intervals = minimal(match order {
                        IntervalOrder::Ordered => ordered(&lists),
                        IntervalOrder::Unordered => unordered(&lists),
                        IntervalOrder::Disjoint => disjoint(&lists),
                    });
                    intervals.retain(|interval| max_gaps.is_none_or(|max| interval.gaps <= max));
                    found.insert(*address, intervals);
                }
            }
            Intervals::Filtered(rule, filter, other) => {
                let others = find(other)?;
                found = find(rule)?;
                for (address, intervals) in &mut found {
                    intervals.retain(|own| {
                        filter.keeps(*own, others.get(address).map_or(&[], Vec::as_slice))
                    });
                }
            }
        }
        let remaining = found
            .into_iter()
            .filter(|(_, intervals)| !intervals.is_empty());
        Ok(remaining
            .map(|(address, intervals)| (address, minimal(intervals)))
            .collect())
    }

    fn occurrences(self, field: &Field, test: &Test, run: &[Address]) -> Result<Found, Error> {
        let part_field = self.part(run[0]).field(field.slot);
        let candidates: BTreeSet<u32> = run.iter().map(|address| address.doc).collect();
        let mut found = Found::new();
        let mut positions = Vec::new();
        let Some(selector) = Selector::of(test)? else {
            return Ok(found);
        };
        selector.for_each_term(part_field, &mut |_, term| {
            let mut postings = part_field
                .postings()
                .read_postings_from_terminfo(term, IndexRecordOption::WithFreqsAndPositions)?;
            while let Some(&doc) = candidates.range(postings.doc()..TERMINATED).next() {
                if postings.seek(doc) == doc {
                    postings.positions(&mut positions);
                    let intervals = positions.iter().map(|at| Interval {
                        first: *at,
                        last: *at,
                        gaps: 0,
                    });
                    found
                        .entry(Address { doc, ..run[0] })
                        .or_default()
                        .extend(intervals);
                    postings.advance();
                }
            }
            Ok(())
        })?;
        Ok(found)
    }
}
