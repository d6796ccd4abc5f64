//! The leaves of a query as written, and their analysis into terms.

use crate::{
    Case, End, Fuzzy, Occur, Operator, Pattern, Phrase, Query, Test,
    error::{LimitError, SyntaxError},
    query::check_clause_count,
};

/// A part of a query without operators, before analysis.
#[derive(Clone, Debug, PartialEq)]
pub enum Leaf {
    /// One or more words.
    Words(String),
    /// Words in quotes, and their slop.
    Phrase(String, u32),
    /// A word prefix.
    Prefix(String),
    /// A pattern with `*` and `?`, which keeps its backslashes.
    Wildcard(String),
    /// A regular expression.
    Regexp(String),
    /// A word that may be misspelt.
    Fuzzy(String, Fuzziness),
    /// A range between two values.
    Range(End, End),
}

/// The allowed edit distance of a fuzzy word.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fuzziness {
    /// A fixed number of edits.
    Edits(u8),
    /// The fraction of characters that must match.
    Similarity(f32),
    /// One edit for words of at least the first length, and two for at least the second.
    ByLength(usize, usize),
}

impl Fuzziness {
    /// Builds the fuzzy condition for a term.
    pub fn of(self, text: String) -> Fuzzy {
        let length = text.chars().count();
        let edits = match self {
            Fuzziness::Edits(edits) => edits,
            Fuzziness::Similarity(share) => ((1.0 - f64::from(share)) * length as f64) as u8,
            Fuzziness::ByLength(one_edit, two) => {
                u8::from(length >= one_edit) + u8::from(length >= two)
            }
        };
        Fuzzy {
            text,
            edits: edits.min(2),
            prefix: 0,
            closest: None,
        }
    }
}

/// Turns the text of a query into the terms of a field.
pub trait Analysis {
    /// Splits a text into terms, in ascending position order.
    fn slots(&self, text: &str) -> Vec<TermSlot>;

    /// Applies only character-level normalization, such as lowercasing. Used for patterns and ranges.
    fn normalize(&self, text: &str) -> String;
}

/// A word of a text with its synonyms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TermSlot {
    /// The position. A removed word leaves a gap.
    pub position: u32,
    /// The alternatives at this position; at least one.
    pub wordings: Vec<Wording>,
}

/// One alternative at a [`TermSlot`]: the word itself or a synonym.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wording {
    /// The terms, each with its offset from the position; at least one.
    pub terms: Vec<(u32, String)>,
    /// The number of positions by which this alternative is shorter than the longest.
    pub slack: u32,
}

impl TermSlot {
    /// Returns the sorted terms, if every alternative is a single term.
    fn single_terms(&self) -> Option<Vec<String>> {
        let terms = self
            .wordings
            .iter()
            .map(|wording| match (&wording.terms[..], wording.slack) {
                ([(0, term)], 0) => Some(term.clone()),
                _ => None,
            });
        let mut terms: Vec<String> = terms.collect::<Option<_>>()?;
        terms.sort();
        terms.dedup();
        Some(terms)
    }

    /// Returns a query that matches any of the alternatives in a field.
    pub fn query(&self, field: &str) -> Query {
        if let Some(terms) = self.single_terms() {
            return terms_at(field, vec![(0, terms)], 0);
        }
        let phrases = self
            .wordings
            .iter()
            .map(|wording| terms_at(field, wording.at(0).collect(), 0));
        // The explicit minimum distinguishes this group from a list of words, whose minimum may be raised later.
        Query::Bool {
            clauses: phrases.map(|phrase| (Occur::Should, phrase)).collect(),
            minimum: 1,
        }
    }
}

impl Wording {
    fn at(&self, position: u32) -> impl Iterator<Item = (u32, Vec<String>)> {
        self.terms
            .iter()
            .map(move |(step, term)| (position + step, vec![term.clone()]))
    }
}

fn terms_at(field: &str, mut slots: Vec<(u32, Vec<String>)>, slop: u32) -> Query {
    let test = match &mut slots[..] {
        [(_, terms)] if terms.len() == 1 => Test::Term(terms.remove(0)),
        [(_, terms)] => Test::Synonyms(std::mem::take(terms)),
        _ => Test::Phrase(Phrase {
            slots,
            slop,
            ends_open: false,
        }),
    };
    Query::Field(field.to_owned(), test)
}

/// Builds one phrase for each path through multi-word synonyms.
fn phrases(field: &str, slots: &[TermSlot], slop: u32) -> Result<Option<Query>, LimitError> {
    let mut paths = vec![(Vec::new(), 0)];
    for slot in slots {
        if let Some(terms) = slot.single_terms() {
            for (path, slack) in &mut paths {
                path.push((slot.position.saturating_sub(*slack), terms.clone()));
            }
            continue;
        }
        check_clause_count(paths.len() * slot.wordings.len() * slots.len())?;
        for (path, slack) in std::mem::take(&mut paths) {
            for wording in &slot.wordings {
                let longer = path
                    .iter()
                    .cloned()
                    .chain(wording.at(slot.position.saturating_sub(slack)));
                paths.push((longer.collect(), slack + wording.slack));
            }
        }
    }
    let paths = paths.into_iter().filter(|(path, _)| !path.is_empty());
    Ok(Query::joined(
        Occur::Should,
        paths.map(|(path, _)| terms_at(field, path, slop)).collect(),
    ))
}

impl Leaf {
    /// Builds the query for a text field. Returns `None` if analysis leaves no term.
    ///
    /// # Errors
    /// Fails if a pattern is malformed, or synonyms produce too many clauses.
    pub fn on(
        &self,
        field: &str,
        analysis: &dyn Analysis,
        operator: Operator,
    ) -> Result<Option<Query>, String> {
        let end = |end: &End| End {
            text: end.text.as_ref().map(|text| analysis.normalize(text)),
            ..*end
        };
        let test = match self {
            Leaf::Words(text) => {
                let words = analysis
                    .slots(text)
                    .iter()
                    .map(|slot| slot.query(field))
                    .collect();
                return Ok(Query::joined(operator.occur(), words));
            }
            Leaf::Phrase(text, slop) => return Ok(phrases(field, &analysis.slots(text), *slop)?),
            Leaf::Prefix(text) => Test::Prefix(analysis.normalize(text)),
            Leaf::Wildcard(text) => {
                Test::Wildcard(normalize_unescaped(text, analysis), Case::Exact)
            }
            Leaf::Regexp(text) => {
                let text = analysis.normalize(text);
                Pattern::regexp(&text, Case::Exact)?;
                Test::Regexp(text, Case::Exact)
            }
            Leaf::Fuzzy(text, fuzziness) => Test::Fuzzy(fuzziness.of(analysis.normalize(text))),
            Leaf::Range(lower, upper) => Test::Range(end(lower), end(upper)),
        };
        Ok(Some(Query::Field(field.to_owned(), test)))
    }
}

fn normalize_unescaped(mut text: &str, analysis: &dyn Analysis) -> String {
    let mut normal = String::new();
    while let Some(slash) = text.find('\\') {
        let end = text.ceil_char_boundary(slash + 2);
        normal.push_str(&analysis.normalize(&text[..slash]));
        normal.push_str(&text[slash..end]);
        text = &text[end..];
    }
    normal + &analysis.normalize(text)
}

/// Builds the query for a leaf, in the named field or the default fields. Returns `None` if analysis leaves no term.
pub type Resolve<'a> = &'a dyn Fn(Option<&str>, &Leaf) -> Result<Option<Query>, String>;

/// Resolves leaves, and counts their clauses.
pub(crate) struct Leaves<'a> {
    resolve: Resolve<'a>,
    clauses: usize,
}

impl<'a> Leaves<'a> {
    pub fn new(resolve: Resolve<'a>) -> Leaves<'a> {
        Leaves {
            resolve,
            clauses: 0,
        }
    }

    pub fn query(
        &mut self,
        at: usize,
        field: Option<&str>,
        leaf: &Leaf,
    ) -> Result<Option<Query>, SyntaxError> {
        let syntax_error = |message| SyntaxError::new(at, message);
        let query = (self.resolve)(field, leaf).map_err(syntax_error)?;
        self.clauses += query.as_ref().map_or(0, Query::clauses);
        Query::check_clauses(self.clauses).map_err(syntax_error)?;
        Ok(query)
    }
}
