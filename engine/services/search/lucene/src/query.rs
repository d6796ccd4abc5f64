//! The tree that all syntaxes are read into.

use crate::Case;

/// The most terms, phrases and other leaves in a query.
pub const MAX_CLAUSES: usize = 4096;
/// The most groups that a query may nest.
pub const MAX_DEPTH: usize = 64;
/// The longest query text.
pub const MAX_QUERY_BYTES: usize = 64 << 10;

/// A condition on documents, and a way to score those that meet it. Its terms are analysed already.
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
        /// The least number of optional clauses that must match.
        minimum: usize,
    },
    /// Matches if any of the queries does. The score is the best one, plus the others times this factor.
    Best(Vec<Query>, f32),
    /// Multiplies the score.
    Boost(Box<Query>, f32),
    /// Gives every match the score 1.
    Constant(Box<Query>),
}

/// The role of a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occur {
    /// It must match.
    Must,
    /// It may match.
    Should,
    /// It must not match.
    MustNot,
    /// It must match, and adds nothing to the score.
    Filter,
}

/// A condition on one field. The first four are scored by BM25, and the others have the score 1.
#[derive(Clone, Debug, PartialEq)]
pub enum Test {
    /// The field has this term.
    Term(String),
    /// It has one of these terms, which count as the same.
    Synonyms(Vec<String>),
    /// It has terms near each other.
    Phrase(Phrase),
    /// It has a similar term.
    Fuzzy(Fuzzy),
    /// It has one of these terms.
    AnyOf(Vec<String>),
    /// It has a term with this beginning.
    Prefix(String),
    /// It has a term that matches a pattern with `*` and `?`.
    Wildcard(String, Case),
    /// It has a term that matches a regular expression.
    Regexp(String, Case),
    /// It has a term between two others.
    Range(End, End),
    /// It has a number in one of these ranges, ends included.
    Numbers(Vec<(Number, Number)>),
    /// It has any value.
    Exists,
}

/// One end of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// Its value, unless the range is open on this side.
    pub text: Option<String>,
    /// True if the value itself is in the range.
    pub is_included: bool,
}

impl End {
    /// The end of a range that goes on for ever.
    pub const OPEN: End = End {
        text: None,
        is_included: true,
    };
}

/// Terms at given distances.
#[derive(Clone, Debug, PartialEq)]
pub struct Phrase {
    /// Rising positions, each with the terms of which one must stand there.
    pub places: Vec<(u32, Vec<String>)>,
    /// The number of positions by which terms may be moved.
    pub slop: u32,
    /// True if the terms of the last place are prefixes.
    pub ends_open: bool,
}

/// A term that may be misspelt.
#[derive(Clone, Debug, PartialEq)]
pub struct Fuzzy {
    /// The term.
    pub text: String,
    /// The most edits, up to 2. An edit adds, drops or changes a character, or swaps two neighbours.
    pub edits: u8,
    /// The number of leading characters that must be right.
    pub prefix: usize,
    /// Limits the search to so many of the most similar terms.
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

    /// Combines queries in one role. A single query stands for itself.
    pub fn joined(occur: Occur, mut queries: Vec<Query>) -> Option<Query> {
        match queries.len() {
            0 | 1 => queries.pop(),
            _ => Some(Query::of(
                queries.into_iter().map(|query| (occur, query)).collect(),
            )),
        }
    }

    /// Takes the best of some queries. A single query stands for itself.
    pub fn best(mut queries: Vec<Query>, others: f32) -> Option<Query> {
        match queries.len() {
            0 | 1 => queries.pop(),
            _ => Some(Query::Best(queries, others)),
        }
    }

    /// Multiplies the score, unless the factor is 1.
    #[must_use]
    pub fn boosted(self, factor: f32) -> Query {
        match factor == 1.0 {
            true => self,
            false => Query::Boost(Box::new(self), factor),
        }
    }

    /// Matches all documents that this query does not.
    #[must_use]
    pub fn negated(self) -> Query {
        Query::of(vec![(Occur::MustNot, self), (Occur::Should, Query::All)])
    }

    /// Lets groups that only exclude start from all documents, as Elasticsearch does. In Lucene they match nothing.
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
    pub fn wanted<'a>(&'a self, visit: &mut dyn FnMut(&'a str, &'a Test)) {
        match self {
            Query::All | Query::Nothing => {}
            Query::Field(field, test) => visit(field, test),
            Query::Bool { clauses, .. } => {
                let wanted = clauses.iter().filter(|(occur, _)| *occur != Occur::MustNot);
                wanted.for_each(|(_, query)| query.wanted(visit));
            }
            Query::Best(queries, _) => queries.iter().for_each(|query| query.wanted(visit)),
            Query::Boost(query, _) | Query::Constant(query) => query.wanted(visit),
        }
    }

    /// Counts the leaves. Each word of a phrase is one.
    pub fn clauses(&self) -> usize {
        match self {
            Query::Field(_, Test::Phrase(phrase)) => phrase.places.len(),
            Query::All | Query::Nothing | Query::Field(..) => 1,
            Query::Bool { clauses, .. } => clauses.iter().map(|(_, query)| query.clauses()).sum(),
            Query::Best(queries, _) => queries.iter().map(Query::clauses).sum(),
            Query::Boost(query, _) | Query::Constant(query) => query.clauses(),
        }
    }

    /// Refuses a number of clauses above [`MAX_CLAUSES`].
    pub fn check_clauses(count: usize) -> Result<(), String> {
        match count > MAX_CLAUSES {
            true => Err(format!(
                "the query exceeds the limit of {MAX_CLAUSES} clauses; a term counts once for each field"
            )),
            false => Ok(()),
        }
    }
}

pub(crate) fn only_excludes(clauses: &[(Occur, Query)]) -> bool {
    !clauses.is_empty() && clauses.iter().all(|(occur, _)| *occur == Occur::MustNot)
}
