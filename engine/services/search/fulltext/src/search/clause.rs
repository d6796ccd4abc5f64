//! Queries beyond Lucene's syntax.

use super::Address;
use crate::{Context, Encoding, Field, Relation};
use holdfast_lucene::{End, Occur, Query};
use std::sync::Arc;

/// A [`Query`], or a combination of queries with matches that were computed elsewhere.
///
/// Joins, scoring functions and nearest neighbours are evaluated first, and take part in a search as [`Scored`] matches.
#[derive(Clone, Debug)]
pub enum Clause {
    /// A query that Lucene's syntax can express.
    Query(Query),
    /// Like [`Query::Bool`], with the minimum number of optional clauses.
    Bool(Vec<(Occur, Clause)>, usize),
    /// Like [`Query::Best`].
    Best(Vec<Clause>, f32),
    /// Like [`Query::Boost`].
    Boost(Box<Clause>, f32),
    /// Like [`Query::Constant`].
    Constant(Box<Clause>),
    /// Computed matches.
    Scored(Arc<Scored>),
    /// The range field of this name has an interval in this relation to two encoded bounds.
    Related(String, Relation, (u128, u128)),
}

/// Documents of one view, with their scores.
#[derive(Debug)]
pub struct Scored {
    pub(super) description: String,
    /// The matches, sorted by address.
    pub(super) matches: Vec<(Address, f32)>,
    /// The terms to highlight.
    terms: Query,
}

impl Clause {
    /// Matches every document, with the score 1.
    pub const ALL: Clause = Clause::Query(Query::All);
    /// Matches no document.
    pub const NOTHING: Clause = Clause::Query(Query::Nothing);

    /// Matches these documents, which must belong to the view that the clause is used with. The wanted terms of `terms`
    /// are highlighted.
    ///
    /// # Errors
    /// Fails if a score is negative or not finite.
    pub fn scored(
        description: &str,
        mut matches: Vec<(Address, f32)>,
        terms: Query,
    ) -> Result<Clause, String> {
        if let Some((_, score)) = matches
            .iter()
            .find(|(_, score)| !(0.0..=f32::MAX).contains(score))
        {
            return Err(format!(
                "[{description}] must give finite, non-negative scores, but gave [{score}]"
            ));
        }
        matches.sort_unstable_by_key(|(address, _)| *address);
        Ok(Clause::Scored(Arc::new(Scored {
            description: description.to_owned(),
            matches,
            terms,
        })))
    }

    /// Multiplies the score, unless the factor is 1.
    #[must_use]
    pub fn boosted(self, factor: f32) -> Clause {
        match self {
            Clause::Query(query) => Clause::Query(query.boosted(factor)),
            clause if factor == 1.0 => clause,
            clause => Clause::Boost(Box::new(clause), factor),
        }
    }

    /// Restricts the matches without changing their scores.
    #[must_use]
    pub fn filtered(self, filter: Clause) -> Clause {
        Clause::Bool(vec![(Occur::Must, self), (Occur::Filter, filter)], 0)
    }

    /// Counts the leaves.
    pub fn leaves(&self) -> usize {
        match self {
            Clause::Query(query) => query.clauses(),
            Clause::Bool(clauses, _) => clauses.iter().map(|(_, clause)| clause.leaves()).sum(),
            Clause::Best(clauses, _) => clauses.iter().map(Clause::leaves).sum(),
            Clause::Boost(clause, _) | Clause::Constant(clause) => clause.leaves(),
            Clause::Scored(scored) => scored.terms.clauses().max(1),
            Clause::Related(..) => 1,
        }
    }

    /// Returns a query of the same shape for highlighting and display. Computed matches are replaced by their terms.
    pub fn terms(&self) -> Query {
        match self {
            Clause::Query(query) => query.clone(),
            Clause::Bool(clauses, minimum) => Query::Bool {
                clauses: clauses
                    .iter()
                    .map(|(occur, clause)| (*occur, clause.terms()))
                    .collect(),
                minimum: *minimum,
            },
            Clause::Best(clauses, others) => {
                Query::Best(clauses.iter().map(Clause::terms).collect(), *others)
            }
            Clause::Boost(clause, factor) => clause.terms().boosted(*factor),
            Clause::Constant(clause) => Query::Constant(Box::new(clause.terms())),
            Clause::Scored(scored) => scored.terms.clone(),
            Clause::Related(..) => Query::All,
        }
    }
}

impl From<Query> for Clause {
    fn from(query: Query) -> Clause {
        Clause::Query(query)
    }
}

impl Field {
    /// Matches the documents whose interval in this range field has a relation to the one between two ends.
    pub fn related(
        &self,
        relation: Relation,
        lower: &End,
        upper: &End,
        context: &Context,
    ) -> Result<Clause, String> {
        if self.encoding() != Encoding::Range {
            return Err(self.rejects("[relation] requires a range field"));
        }
        let bounds = self.bounds(lower, upper, context)?;
        Ok(bounds.map_or(Clause::NOTHING, |bounds| {
            Clause::Related(self.name.clone(), relation, bounds)
        }))
    }
}
