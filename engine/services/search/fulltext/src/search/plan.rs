//! A query with its terms looked up and weighted.

use super::{
    Clause, Scored, View,
    boolean::{Conjunction, Disjunction},
    cursor::{Boxed, Computed, Constant, of_all, of_set},
    phrase::PhraseCursor,
    selector::{Selector, Term},
    term::{Bm25, Statistics, SynonymCursor, TermCursor},
};
use crate::{
    Encoding, Error, Field, Kind, Relation,
    definition::{Bounds, parse_hex},
    part::{Bits, Part, layout},
};
use holdfast_lucene::{Fuzzy, Occur, Phrase, Query, Test};
use std::{borrow::Cow, ops::RangeInclusive};

/// The maximum number of terms to which the fuzzy terms of a query may expand.
const MAX_EXPANSIONS: usize = 8192;
/// The maximum product of boosts, which keeps scores finite.
const MAX_BOOST: f32 = 1e24;

pub(super) enum Plan<'a> {
    Nothing,
    All(f32),
    /// A term with its synonyms.
    Terms(Weight<'a>, Vec<Term>),
    /// A phrase with the terms of each word, except for a trailing prefix.
    Phrase(Weight<'a>, &'a Phrase, Vec<Vec<Term>>),
    /// The documents that pass a test on the field in a slot, with a constant score.
    Set(usize, Condition, f32),
    Bool(Vec<(Occur, Plan<'a>)>, usize),
    Best(Vec<Plan<'a>>, f32),
    Constant(Box<Plan<'a>>, f32),
    /// Computed matches, with a boost.
    Scored(&'a Scored, f32),
}

pub(super) enum Condition {
    Terms(Selector),
    /// The column has a code in one of these sorted, disjoint ranges.
    Codes(Vec<RangeInclusive<u64>>),
    /// The document was written in one of these version ranges, which start at 1 or later.
    Versions(Vec<RangeInclusive<u64>>),
    /// The range field has an interval in this relation to the bounds.
    Related(Relation, Bounds),
}

/// The weight of a term or phrase.
pub(super) struct Weight<'a> {
    pub field: &'a Field,
    pub test: Cow<'a, Test>,
    pub statistics: &'a Statistics,
    pub boost: f32,
    /// The number of documents with each term.
    pub counts: Vec<u64>,
    pub idf: f32,
}

impl Weight<'_> {
    pub fn within<'a>(&'a self, part: &'a Part) -> Bm25<'a> {
        Bm25 {
            weight: self.boost * self.idf,
            statistics: self.statistics,
            norms: part
                .field(self.field.slot)
                .norms
                .as_ref()
                .filter(|_| self.field.has_norms),
            has_frequencies: self.field.kind == Kind::Text,
        }
    }
}

struct Planner<'a> {
    view: &'a View,
    expansions: usize,
}

/// Returns the score of a match that has no score of its own.
fn constant_score(boost: Option<f32>) -> Result<f32, Error> {
    match boost.unwrap_or(0.0) {
        score @ 0.0..=MAX_BOOST => Ok(score),
        score => Err(format!("boost must be between 0 and {MAX_BOOST:e}, not {score}").into()),
    }
}

/// Returns the boost for a clause of a boolean query.
fn boost_of(occur: Occur, boost: Option<f32>) -> Option<f32> {
    boost.filter(|_| matches!(occur, Occur::Must | Occur::Should))
}

impl<'a> Planner<'a> {
    fn clause(&mut self, clause: &'a Clause, boost: Option<f32>) -> Result<Plan<'a>, Error> {
        let score = constant_score(boost)?;
        Ok(match clause {
            Clause::Query(query) => self.plan(query, boost)?,
            Clause::Bool(clauses, minimum) => {
                let plans = clauses.iter().map(|(occur, clause)| {
                    Ok((*occur, self.clause(clause, boost_of(*occur, boost))?))
                });
                Plan::Bool(plans.collect::<Result<_, Error>>()?, *minimum)
            }
            Clause::Best(clauses, others) => {
                let plans = clauses.iter().map(|clause| self.clause(clause, boost));
                Plan::Best(plans.collect::<Result<_, _>>()?, others.clamp(0.0, 1.0))
            }
            Clause::Boost(clause, factor) => {
                self.clause(clause, boost.map(|boost| boost * factor + 0.0))?
            }
            Clause::Constant(clause) => Plan::Constant(Box::new(self.clause(clause, None)?), score),
            Clause::Scored(scored) => Plan::Scored(scored, score),
            Clause::Related(name, relation, bounds) => Plan::Set(
                self.view.definition.known(name)?.slot,
                Condition::Related(*relation, *bounds),
                score,
            ),
        })
    }

    fn plan(&mut self, query: &'a Query, boost: Option<f32>) -> Result<Plan<'a>, Error> {
        let score = constant_score(boost)?;
        Ok(match query {
            Query::All => Plan::All(score),
            Query::Nothing => Plan::Nothing,
            Query::Field(name, test) => match self.view.definition.field(name) {
                Some(field) if !field.is_searchable && matches!(test, Test::Exists) => {
                    Plan::Nothing
                }
                Some(field) if !field.is_scored => {
                    field.check_searchable()?;
                    Plan::Constant(Box::new(self.test(field, test, None)?), score)
                }
                Some(field) => self.test(field, test, boost)?,
                None => self.view.plan_metadata(name, test, score)?,
            },
            Query::Bool { clauses, minimum } => {
                let plans = clauses
                    .iter()
                    .map(|(occur, query)| Ok((*occur, self.plan(query, boost_of(*occur, boost))?)));
                Plan::Bool(plans.collect::<Result<_, Error>>()?, *minimum)
            }
            Query::Best(queries, others) => Plan::Best(
                queries
                    .iter()
                    .map(|query| self.plan(query, boost))
                    .collect::<Result<_, _>>()?,
                others.clamp(0.0, 1.0),
            ),
            // Adding 0 normalizes -0 to 0.
            Query::Boost(query, factor) => {
                self.plan(query, boost.map(|boost| boost * factor + 0.0))?
            }
            Query::Constant(query) => Plan::Constant(Box::new(self.plan(query, None)?), score),
        })
    }

    fn weight(
        &self,
        field: &'a Field,
        test: Cow<'a, Test>,
        boost: f32,
        counts: Vec<u64>,
    ) -> Weight<'a> {
        let statistics = self.view.statistics(field.slot);
        let idf = counts
            .iter()
            .filter(|count| **count > 0)
            .fold(0.0, |sum, count| sum + f64::from(statistics.idf(*count)))
            as f32;
        Weight {
            field,
            test,
            statistics,
            boost,
            counts,
            idf,
        }
    }

    fn test(
        &mut self,
        field: &'a Field,
        test: &'a Test,
        boost: Option<f32>,
    ) -> Result<Plan<'a>, Error> {
        let view = self.view;
        let slot = field.slot;
        let score = boost.unwrap_or(0.0);
        let find = |texts: &[String]| {
            texts
                .iter()
                .map(|text| view.term(slot, text))
                .collect::<Result<Vec<_>, _>>()
        };
        let count = |term| boost.map_or(Ok(0), |_| view.count_with(slot, term));
        let set = |condition| Ok(Plan::Set(slot, condition, score));
        let texts = match test {
            Test::Term(text) if slot > 0 => std::slice::from_ref(text),
            Test::Synonyms(texts) => texts,
            Test::Phrase(phrase) if field.kind == Kind::Text => {
                let closed = &phrase.slots[..phrase.slots.len() - usize::from(phrase.ends_open)];
                let words = closed
                    .iter()
                    .map(|(_, texts)| find(texts))
                    .collect::<Result<Vec<_>, _>>()?;
                let counts = words
                    .iter()
                    .flatten()
                    .map(count)
                    .collect::<Result<_, _>>()?;
                return Ok(Plan::Phrase(
                    self.weight(field, Cow::Borrowed(test), score, counts),
                    phrase,
                    words,
                ));
            }
            Test::Range(lower, upper) if field.encoding() == Encoding::Range => {
                let [from, to] = [lower, upper].map(|end| end.text.as_deref().and_then(parse_hex));
                return set(Condition::Related(
                    Relation::Intersects,
                    (from.unwrap_or(0), to.unwrap_or(u128::MAX)),
                ));
            }
            Test::Fuzzy(fuzzy) => return self.fuzzy(field, fuzzy, score),
            Test::Numbers(ranges) => {
                return set(Condition::Codes(joined(
                    ranges
                        .iter()
                        .map(|(from, to)| (layout::code(*from), layout::code(*to)))
                        .collect(),
                )));
            }
            Test::Exists if slot == 0 || field.kind == Kind::Completion => {
                return set(Condition::Terms(Selector::prefix("")));
            }
            Test::Exists => {
                let every_code = 0..=u64::MAX;
                return set(Condition::Codes(vec![every_code]));
            }
            _ => {
                return Selector::of(test)?.map_or(Ok(Plan::Nothing), |selector| {
                    set(Condition::Terms(selector))
                });
            }
        };
        let terms = find(texts)?;
        let max = terms
            .iter()
            .try_fold(0, |max, term| count(term).map(|count| count.max(max)))?;
        Ok(Plan::Terms(
            self.weight(field, Cow::Borrowed(test), score, vec![max]),
            terms,
        ))
    }

    /// Plans a fuzzy term. All expansions get the idf of the most frequent one, as in Lucene, so that rare misspellings
    /// do not rank highest.
    fn fuzzy(&mut self, field: &'a Field, fuzzy: &Fuzzy, boost: f32) -> Result<Plan<'a>, Error> {
        let mut similar = self.view.similar(field, fuzzy)?;
        similar.truncate(fuzzy.closest.unwrap_or(usize::MAX));
        self.expansions += similar.len();
        if self.expansions > MAX_EXPANSIONS {
            let word = &fuzzy.text;
            return Err(format!("fuzzy terms exceed the limit of {MAX_EXPANSIONS} expansions at [{word}]; reduce the edit distance").into());
        }
        let max = similar.iter().map(|term| term.documents).max().unwrap_or(0);
        let plans = similar.into_iter().map(|similar| {
            let term = self.view.term(field.slot, &similar.term)?;
            let weight = self.weight(
                field,
                Cow::Owned(Test::Term(similar.term)),
                boost * similar.score,
                vec![max],
            );
            Ok((Occur::Should, Plan::Terms(weight, vec![term])))
        });
        Ok(Plan::Bool(plans.collect::<Result<_, Error>>()?, 0))
    }
}

/// Sorts ranges, and merges those that overlap.
fn joined(mut ranges: Vec<(u64, u64)>) -> Vec<RangeInclusive<u64>> {
    ranges.sort_unstable();
    ranges.dedup_by(|next, previous| {
        let overlaps = next.0 <= previous.1;
        previous.1 = if overlaps {
            previous.1.max(next.1)
        } else {
            previous.1
        };
        overlaps
    });
    ranges.into_iter().map(|(from, to)| from..=to).collect()
}

impl<'a> Plan<'a> {
    /// Plans a clause. Without a boost, all scores are 0.
    pub fn of_clause(
        view: &'a View,
        clause: &'a Clause,
        boost: Option<f32>,
    ) -> Result<Plan<'a>, Error> {
        Query::check_clauses(clause.leaves())?;
        Planner {
            view,
            expansions: 0,
        }
        .clause(clause, boost)
    }

    /// Returns a cursor over the matches in the view's part at index `part_index`, including hidden ones, or `None` if there
    /// are none.
    pub fn cursor<'b>(
        &'b self,
        part_index: usize,
        part: &'b Part,
    ) -> Result<Option<Boxed<'b>>, Error> {
        super::stop::check()?;
        let in_part = |terms: &'b [Term]| {
            terms
                .iter()
                .filter_map(move |term| term.in_parts[part_index].as_ref())
        };
        Ok(match self {
            Plan::Nothing => None,
            Plan::All(score) => Some(of_all(part.documents(), *score)),
            Plan::Terms(weight, terms) => {
                let mut cursors = in_part(terms).map(|term| {
                    TermCursor::new(part.field(weight.field.slot), term, weight.within(part))
                });
                match in_part(terms).count() {
                    0 | 1 => cursors
                        .next()
                        .transpose()?
                        .map(|cursor| cursor as Boxed<'b>),
                    _ => Some(Box::new(SynonymCursor(
                        cursors
                            .map(|cursor| Ok(*cursor?))
                            .collect::<Result<_, Error>>()?,
                        weight.within(part),
                    ))),
                }
            }
            Plan::Phrase(_, _, words)
                if words.iter().any(|terms| in_part(terms).next().is_none()) =>
            {
                None
            }
            Plan::Phrase(weight, phrase, words) => {
                let field = part.field(weight.field.slot);
                let mut terms: Vec<Vec<_>> = words
                    .iter()
                    .map(|terms| in_part(terms).cloned().collect())
                    .collect();
                terms.resize(phrase.slots.len(), Vec::new());
                for prefix in phrase.slots[words.len()..]
                    .iter()
                    .flat_map(|(_, prefixes)| prefixes)
                {
                    Selector::prefix(prefix).for_each_term(field, &mut |_, term| {
                        terms[words.len()].push(term.clone());
                        Ok(())
                    })?;
                }
                Some(Box::new(PhraseCursor::new(
                    field,
                    part.documents(),
                    phrase,
                    &terms,
                    weight.within(part),
                )?))
            }
            Plan::Scored(scored, boost) => Computed::of(&scored.matches, part_index, *boost),
            Plan::Set(slot, condition, score) => of_set(condition.documents(part, *slot)?, *score),
            Plan::Bool(clauses, minimum) => combined(clauses, *minimum, part_index, part)?,
            Plan::Best(plans, others) => Disjunction::of(
                plans
                    .iter()
                    .filter_map(|plan| plan.cursor(part_index, part).transpose())
                    .collect::<Result<_, _>>()?,
                1,
                *others,
            ),
            Plan::Constant(plan, score) => plan
                .cursor(part_index, part)?
                .map(|cursor| Box::new(Constant(cursor, *score)) as Boxed<'b>),
        })
    }
}

fn combined<'a>(
    clauses: &'a [(Occur, Plan<'_>)],
    minimum: usize,
    part_index: usize,
    part: &'a Part,
) -> Result<Option<Boxed<'a>>, Error> {
    let mut required = Vec::new();
    let mut optional = Vec::new();
    let mut excluded = Vec::new();
    for (occur, plan) in clauses {
        match (occur, plan.cursor(part_index, part)?) {
            (Occur::Must | Occur::Filter, None) => return Ok(None),
            (Occur::Must | Occur::Filter, cursor) => required.extend(cursor),
            (Occur::Should, cursor) => optional.extend(cursor),
            (Occur::MustNot, cursor) => excluded.extend(cursor),
        }
    }
    let mut optional = Disjunction::of(optional, minimum, 1.0);
    if minimum > 0 || required.is_empty() {
        let Some(any) = optional.take() else {
            return Ok(None);
        };
        required.push(any);
    }
    Ok(Some(Conjunction::of(required, optional, excluded)))
}

impl Condition {
    fn documents(&self, part: &Part, slot: usize) -> Result<Bits, Error> {
        let field = part.field(slot);
        let mut found = Bits::below(part.documents());
        match (self, &field.column) {
            (Condition::Terms(selector), _) => selector.for_each_term(field, &mut |_, term| {
                field.for_each_document(term, |doc| found.insert(doc))
            })?,
            (Condition::Codes(ranges), Some(column)) => {
                if let (Some(first), Some(last)) = (ranges.first(), ranges.last()) {
                    field.add_within(
                        &(*first.start()..=*last.end()),
                        part.documents(),
                        &mut found,
                    );
                }
                if ranges.len() > 1 {
                    let is_within = |code| {
                        ranges
                            .get(ranges.partition_point(|range| *range.end() < code))
                            .is_some_and(|range| range.contains(&code))
                    };
                    for doc in found
                        .clone()
                        .iter()
                        .filter(|doc| !column.values_for_doc(*doc).any(is_within))
                    {
                        found.remove(doc);
                    }
                }
            }
            (Condition::Codes(_), _) => {}
            (Condition::Related(relation, bounds), _) => {
                Selector::prefix("").for_each_term(field, &mut |text, term| {
                    if relation.holds(text, *bounds) {
                        field.for_each_document(term, |doc| found.insert(doc))?;
                    }
                    Ok(())
                })?
            }
            (Condition::Versions(ranges), _) => {
                for range in ranges {
                    let docs =
                        part.written_until(range.start() - 1)..part.written_until(*range.end());
                    docs.for_each(|doc| found.insert(doc));
                }
            }
        }
        Ok(found)
    }
}
