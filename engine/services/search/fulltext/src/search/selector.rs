//! Selects terms from the dictionary of a field.

use super::View;
use crate::{Error, part::PartField};
use holdfast_lucene::{End, Fuzzy, Pattern, PatternState, Test};
use holdfast_planted::planted;
use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, RangeBounds},
    sync::OnceLock,
};
use tantivy::postings::TermInfo;
use tantivy_fst::Automaton;

/// The maximum length of a fuzzy term, in characters.
const MAX_FUZZY: usize = 255;

type Between = (Bound<Vec<u8>>, Bound<Vec<u8>>);
type Visit<'a> = &'a mut dyn FnMut(&str, &TermInfo) -> Result<(), Error>;

pub(super) enum Selector {
    Listed(BTreeSet<String>),
    Between(Between),
    Pattern(RefCell<Pattern>),
    Near(DFA, Between),
}

/// A term in all parts of a view.
#[derive(Clone)]
pub(super) struct Term {
    pub in_parts: Vec<Option<TermInfo>>,
}

fn beginning_with(prefix: &str) -> Between {
    // The byte 0xff never occurs in UTF-8.
    (
        Bound::Included(prefix.into()),
        Bound::Excluded([prefix.as_bytes(), &[0xff]].concat()),
    )
}

impl Selector {
    /// Selects the terms that pass a test, or returns `None` if the test does not apply to individual terms.
    pub fn of(test: &Test) -> Result<Option<Selector>, Error> {
        let bound = |end: &End| match end.text.clone() {
            None => Bound::Unbounded,
            Some(text) if end.is_included => Bound::Included(text.into_bytes()),
            Some(text) => Bound::Excluded(text.into_bytes()),
        };
        Ok(Some(match test {
            Test::Term(text) => Selector::Listed([text.clone()].into()),
            Test::Synonyms(texts) | Test::AnyOf(texts) => {
                Selector::Listed(texts.iter().cloned().collect())
            }
            Test::Prefix(prefix) => Selector::prefix(prefix),
            Test::Range(lower, upper) => Selector::Between((bound(lower), bound(upper))),
            Test::Wildcard(text, case) => Selector::Pattern(Pattern::wildcard(text, *case)?.into()),
            Test::Regexp(text, case) => Selector::Pattern(Pattern::regexp(text, *case)?.into()),
            Test::Fuzzy(fuzzy) => Selector::near(fuzzy, LevenshteinAutomatonBuilder::build_dfa)?,
            Test::Phrase(_) | Test::Numbers(_) | Test::Exists => return Ok(None),
        }))
    }

    pub fn prefix(prefix: &str) -> Selector {
        Selector::Between(beginning_with(prefix))
    }

    /// Selects the terms within an edit distance. `build` chooses between matching whole terms and prefixes.
    pub fn near(
        fuzzy: &Fuzzy,
        build: fn(&LevenshteinAutomatonBuilder, &str) -> DFA,
    ) -> Result<Selector, Error> {
        static BUILDERS: [OnceLock<LevenshteinAutomatonBuilder>; 3] =
            [const { OnceLock::new() }; 3];
        if fuzzy.text.chars().count() > MAX_FUZZY {
            return Err(format!("a fuzzy term exceeds the limit of {MAX_FUZZY} characters").into());
        }
        let edits = fuzzy.edits.min(2);
        let builder = BUILDERS[usize::from(edits)]
            .get_or_init(|| LevenshteinAutomatonBuilder::new(edits, true));
        Ok(Selector::Near(
            build(builder, &fuzzy.text),
            beginning_with(&fuzzy.text.chars().take(fuzzy.prefix).collect::<String>()),
        ))
    }

    pub fn has(&self, term: &str) -> bool {
        match self {
            Selector::Listed(terms) => terms.contains(term),
            Selector::Between(between) => between.contains(&Vec::from(term)),
            Selector::Pattern(pattern) => pattern.borrow_mut().matches(term),
            Selector::Near(near, between) => {
                matches!(near.eval(term), Distance::Exact(_)) && between.contains(&Vec::from(term))
            }
        }
    }

    /// Visits the selected terms of a part, including those of hidden documents.
    pub fn for_each_term(&self, field: &PartField, visit: Visit<'_>) -> Result<(), Error> {
        super::stop::check()?;
        let (lower, upper) = match self {
            _ if field.terms.is_none() => return Ok(()),
            Selector::Listed(texts) => {
                return texts.iter().try_for_each(|text| {
                    field.term(text)?.map_or(Ok(()), |term| visit(text, &term))
                });
            }
            Selector::Between(between) | Selector::Near(_, between) => between,
            Selector::Pattern(_) => &(Bound::Unbounded, Bound::Unbounded),
        };
        let terms = field.postings().terms().search(self);
        let terms = match lower {
            Bound::Included(term) => terms.ge(term),
            Bound::Excluded(term) => terms.gt(term),
            Bound::Unbounded => terms,
        };
        let terms = match upper {
            Bound::Included(term) => terms.le(term),
            Bound::Excluded(term) => terms.lt(term),
            Bound::Unbounded => terms,
        };
        let mut terms = terms.into_stream()?;
        while let Some((text, term)) = terms.next() {
            visit(&String::from_utf8_lossy(text), term)?;
        }
        match self {
            Selector::Pattern(pattern) => Ok(pattern.borrow().check()?),
            _ => Ok(()),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum State {
    Any,
    Near(u32),
    /// The pattern state, the bits of a partly decoded character, and the number of its remaining bytes.
    Pattern(PatternState, u32, u32),
}

impl Automaton for Selector {
    type State = State;

    fn start(&self) -> State {
        match self {
            Selector::Pattern(pattern) => State::Pattern(pattern.borrow().start(), 0, 0),
            Selector::Near(near, _) => State::Near(near.initial_state()),
            _ => State::Any,
        }
    }

    fn is_match(&self, state: &State) -> bool {
        match (self, *state) {
            (Selector::Pattern(pattern), State::Pattern(state, ..)) => {
                pattern.borrow().accepts(state)
            }
            (Selector::Near(near, _), State::Near(state)) => {
                matches!(near.distance(state), Distance::Exact(_))
            }
            _ => true,
        }
    }

    fn can_match(&self, state: &State) -> bool {
        match (self, *state) {
            (Selector::Pattern(pattern), State::Pattern(state, ..)) => {
                pattern.borrow().can_accept(state)
            }
            (_, state) => !matches!(state, State::Near(SINK_STATE)),
        }
    }

    fn accept(&self, state: &State, byte: u8) -> State {
        match (self, *state) {
            (Selector::Pattern(pattern), State::Pattern(state, bits, missing)) => {
                let bits = bits << 6 | u32::from(byte) & 0x7f >> byte.leading_ones();
                match missing.max(byte.leading_ones()) {
                    0 | 1 => State::Pattern(
                        pattern
                            .borrow_mut()
                            .step(state, char::from_u32(bits).unwrap_or_default()),
                        0,
                        0,
                    ),
                    missing => State::Pattern(state, bits, missing - 1),
                }
            }
            (Selector::Near(near, _), State::Near(state)) => {
                State::Near(near.transition(state, byte))
            }
            _ => State::Any,
        }
    }
}

impl View {
    pub(super) fn term(&self, slot: usize, text: &str) -> Result<Term, Error> {
        Ok(Term {
            in_parts: self
                .parts
                .iter()
                .map(|(part, _)| part.field(slot).term(text))
                .collect::<Result<_, _>>()?,
        })
    }

    /// Counts the documents of this version that contain a term.
    pub(super) fn count_with(&self, slot: usize, term: &Term) -> Result<u64, Error> {
        let counts = self
            .parts
            .iter()
            .zip(&term.in_parts)
            .map(|((part, live), term)| match term {
                Some(term) if planted!("deleted-counted") => Ok(term.doc_freq),
                Some(term) => live.count_with(part, slot, term),
                None => Ok(0),
            });
        counts.map(|count| count.map(u64::from)).sum()
    }

    /// Returns the selected terms that occur in this version, each with its document count.
    pub(super) fn counted(
        &self,
        slot: usize,
        selector: &Selector,
    ) -> Result<BTreeMap<String, u64>, Error> {
        let mut counts = BTreeMap::new();
        for (part, live) in &self.parts {
            selector.for_each_term(part.field(slot), &mut |text, term| {
                *counts.entry(text.to_owned()).or_default() +=
                    u64::from(live.count_with(part, slot, term)?);
                Ok(())
            })?;
        }
        counts.retain(|_, count| *count > 0);
        Ok(counts)
    }
}
