//! The query tree that all syntaxes parse into.

use crate::{Case, error::LimitError};

/// The maximum number of terms, phrases and other leaves in a query.
pub const MAX_CLAUSES: usize = 4096;
/// The maximum nesting depth of groups.
pub const MAX_DEPTH: usize = 64;
/// The maximum length of a query string.
pub const MAX_QUERY_BYTES: usize = 64 << 10;

/// A condition on documents, and the scoring of its matches. Its terms are already analysed.
#[derive(Clone, Debug, PartialEq)]
pub enum Query {
    /// Matches every document, with the score 1.
    All,
    /// Matches no document.
    Nothing,
    /// Tests the field of this name.
    Field(String, Test),
    /// Combines clauses, and adds their scores. Without a required clause, at least one optional clause must match.
    Bool {
        /// The clauses.
        clauses: Vec<(Occur, Query)>,
        /// The minimum number of optional clauses that must match.
        minimum: usize,
    },
    /// Matches if any of the queries matches. The score is the highest one, plus the others times this factor.
    Best(Vec<Query>, f32),
    /// Multiplies the score.
    Boost(Box<Query>, f32),
    /// Gives every match the score 1.
    Constant(Box<Query>),
}

/// The default operator between adjacent words.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Operator {
    /// At least one word must match.
    #[default]
    Or,
    /// All words must match.
    And,
}

impl Operator {
    /// Returns the clause role that this operator implies.
    pub fn occur(self) -> Occur {
        match self {
            Operator::Or => Occur::Should,
            Operator::And => Occur::Must,
        }
    }
}

/// The role of a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occur {
    /// The clause must match.
    Must,
    /// The clause may match.
    Should,
    /// The clause must not match.
    MustNot,
    /// The clause must match, but does not contribute to the score.
    Filter,
}

/// A condition on one field. The first four are scored by BM25, and the others have the score 1.
#[derive(Clone, Debug, PartialEq)]
pub enum Test {
    /// The field has this term.
    Term(String),
    /// The field has one of these terms, which are scored as a single term.
    Synonyms(Vec<String>),
    /// The field has terms near each other.
    Phrase(Phrase),
    /// The field has a similar term.
    Fuzzy(Fuzzy),
    /// The field has one of these terms.
    AnyOf(Vec<String>),
    /// The field has a term with this prefix.
    Prefix(String),
    /// The field has a term that matches a pattern with `*` and `?`.
    Wildcard(String, Case),
    /// The field has a term that matches a regular expression.
    Regexp(String, Case),
    /// The field has a term in this range.
    Range(End, End),
    /// The field has a number in one of these inclusive ranges.
    Numbers(Vec<(Number, Number)>),
    /// The field has any value.
    Exists,
}

/// One end of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// The bound, or `None` if the range is unbounded on this side.
    pub text: Option<String>,
    /// Whether the bound is inclusive.
    pub is_included: bool,
}

impl End {
    /// An unbounded end.
    pub const OPEN: End = End {
        text: None,
        is_included: true,
    };
}

/// Terms at given relative positions.
#[derive(Clone, Debug, PartialEq)]
pub struct Phrase {
    /// The positions in ascending order, each with its alternative terms.
    pub slots: Vec<(u32, Vec<String>)>,
    /// The number of positions by which terms may be moved.
    pub slop: u32,
    /// Whether the terms at the last position are prefixes.
    pub ends_open: bool,
}

/// A term that may be misspelt.
#[derive(Clone, Debug, PartialEq)]
pub struct Fuzzy {
    /// The term.
    pub text: String,
    /// The maximum edit distance, up to 2. An edit inserts, deletes or replaces a character, or swaps two adjacent
    /// ones.
    pub edits: u8,
    /// The number of leading characters that must match exactly.
    pub prefix: usize,
    /// The maximum number of most similar terms to search.
    pub closest: Option<usize>,
}

/// The value of a numeric field.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// An integer, a date or a boolean.
    Whole(i64),
    /// A floating-point number.
    Real(f64),
}

impl Query {
    /// Combines clauses.
    pub fn of(clauses: Vec<(Occur, Query)>) -> Query {
        Query::Bool {
            clauses,
            minimum: 0,
        }
    }

    /// Combines queries with the same role. A single query is returned unchanged.
    pub fn joined(occur: Occur, mut queries: Vec<Query>) -> Option<Query> {
        match queries.len() {
            0 | 1 => queries.pop(),
            _ => Some(Query::of(
                queries.into_iter().map(|query| (occur, query)).collect(),
            )),
        }
    }

    /// Combines queries by their best score. A single query is returned unchanged.
    pub fn best(mut queries: Vec<Query>, others: f32) -> Option<Query> {
        match queries.len() {
            0 | 1 => queries.pop(),
            _ => Some(Query::Best(queries, others)),
        }
    }

    /// Multiplies the score, unless the factor is 1.
    #[must_use]
    pub fn boosted(self, factor: f32) -> Query {
        if factor == 1.0 {
            self
        } else {
            Query::Boost(Box::new(self), factor)
        }
    }

    /// Matches all documents that this query does not.
    #[must_use]
    pub fn negated(self) -> Query {
        Query::of(vec![(Occur::MustNot, self), (Occur::Should, Query::All)])
    }

    /// Makes purely negative groups match all other documents, as Elasticsearch does. In Lucene they match nothing.
    pub fn exclude_from_all(&mut self) {
        self.change(&mut |query| {
            if let Query::Bool { clauses, .. } = query
                && only_excludes(clauses)
            {
                clauses.push((Occur::Filter, Query::All));
            }
        });
    }

    /// Calls `change` for every part of the query, inner ones first.
    pub fn change(&mut self, change: &mut dyn FnMut(&mut Query)) {
        match self {
            Query::All | Query::Nothing | Query::Field(..) => {}
            Query::Bool { clauses, .. } => clauses
                .iter_mut()
                .for_each(|(_, query)| query.change(change)),
            Query::Best(queries, _) => queries.iter_mut().for_each(|query| query.change(change)),
            Query::Boost(query, _) | Query::Constant(query) => query.change(change),
        }
        change(self);
    }

    /// Calls `visit` for every test that is not excluded.
    pub fn for_each_positive_test<'a>(&'a self, visit: &mut dyn FnMut(&'a str, &'a Test)) {
        match self {
            Query::All | Query::Nothing => {}
            Query::Field(field, test) => visit(field, test),
            Query::Bool { clauses, .. } => {
                let positive = clauses.iter().filter(|(occur, _)| *occur != Occur::MustNot);
                positive.for_each(|(_, query)| query.for_each_positive_test(visit));
            }
            Query::Best(queries, _) => queries
                .iter()
                .for_each(|query| query.for_each_positive_test(visit)),
            Query::Boost(query, _) | Query::Constant(query) => query.for_each_positive_test(visit),
        }
    }

    /// Counts the leaves. Each word of a phrase counts as one.
    pub fn clauses(&self) -> usize {
        match self {
            Query::Field(_, Test::Phrase(phrase)) => phrase.slots.len(),
            Query::All | Query::Nothing | Query::Field(..) => 1,
            Query::Bool { clauses, .. } => clauses.iter().map(|(_, query)| query.clauses()).sum(),
            Query::Best(queries, _) => queries.iter().map(Query::clauses).sum(),
            Query::Boost(query, _) | Query::Constant(query) => query.clauses(),
        }
    }

    /// Rejects a clause count above [`MAX_CLAUSES`].
    pub fn check_clauses(count: usize) -> Result<(), String> {
        Ok(check_clause_count(count)?)
    }
}

pub(crate) fn check_clause_count(count: usize) -> Result<(), LimitError> {
    if count > MAX_CLAUSES {
        return Err(LimitError::Clauses { limit: MAX_CLAUSES });
    }
    Ok(())
}

pub(crate) fn only_excludes(clauses: &[(Occur, Query)]) -> bool {
    !clauses.is_empty() && clauses.iter().all(|(occur, _)| *occur == Occur::MustNot)
}
