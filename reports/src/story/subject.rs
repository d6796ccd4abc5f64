//! Finds the texts that concern the subject of a violation.
//!
//! A text is reduced to terms. Its relevance is the sum of the weights of the terms that it shares with the violation's
//! message, or with the request that revealed the violation. Rare terms weigh more (inverse document frequency).

use std::collections::{BTreeMap, BTreeSet};

/// A number with fewer digits identifies something only together with the word before it, as in `invoice 12`.
const UNIQUE_DIGITS: usize = 5;
/// The words after which a number is a key.
const KEY_WORDS: [&str; 4] = ["key", "put", "get", "delete"];
/// The words after which a number identifies no subject.
const IGNORED_WORDS: [&str; 6] = ["node", "client", "expected", "got", "of", ""];
/// The minimum length of a word that is compared.
const MIN_WORD: usize = 4;
/// The weights of a term of the revealing call and of an ordinary word, relative to an identifier in the message.
const CALL_WEIGHT: f64 = 0.35;
const WORD_WEIGHT: f64 = 0.25;
/// The minimum relevance of a selected text, and its minimum share of the highest relevance.
const MIN_RELEVANCE: f64 = 0.3;
const MIN_SHARE: f64 = 0.2;
/// The share of its weight that a term keeps when a text with it is selected.
const DECAY: f64 = 0.8;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Term {
    /// A key, id, name or path segment.
    Identifier(String),
    Word(String),
}

/// The weighted terms of a violation.
pub(super) struct Subject(BTreeMap<Term, f64>);

/// The relevance of a text to a subject.
#[derive(Clone, Copy, Default)]
pub(super) struct Relevance {
    pub(super) identifiers: f64,
    pub(super) words: f64,
}

impl Subject {
    /// Extracts the terms of a violation's message and of the call that revealed it. The names of lanes are ignored.
    pub(super) fn new(message: &str, call: &str, lanes: &[String]) -> Subject {
        let identifiers = terms(call)
            .into_iter()
            .filter(|term| matches!(term, Term::Identifier(_)));
        let mut weights = BTreeMap::from_iter(identifiers.map(|term| (term, CALL_WEIGHT)));
        for term in terms(message) {
            let weight = match term {
                Term::Identifier(_) => 1.0,
                Term::Word(_) => WORD_WEIGHT,
            };
            weights.insert(term, weight);
        }
        for lane in lanes {
            weights.remove(&Term::Identifier(lane.to_lowercase()));
        }
        Subject(weights)
    }

    /// Returns the relevance of each text.
    pub(super) fn rate<'a>(&self, texts: impl Iterator<Item = &'a str>) -> Vec<Relevance> {
        let (matches, weights) = self.matches(texts);
        matches
            .iter()
            .map(|terms| relevance(terms, &weights))
            .collect()
    }

    /// Returns the indexes of the most relevant texts, best first. Each text has a factor that its relevance is
    /// multiplied by. A term weighs less each time it is selected, so that no common term displaces the others.
    pub(super) fn select(&self, texts: &[(&str, f64)], limit: usize) -> Vec<usize> {
        let (mut matches, mut weights) = self.matches(texts.iter().map(|(text, _)| *text));
        let mut selected = Vec::new();
        let mut threshold = MIN_RELEVANCE;
        while selected.len() < limit {
            let rated = matches
                .iter()
                .map(|terms| relevance(terms, &weights))
                .enumerate();
            let best = rated
                .filter(|(index, relevance)| {
                    relevance.identifiers >= threshold && texts[*index].1 > 0.0
                })
                .map(|(index, relevance)| {
                    (
                        index,
                        relevance.identifiers,
                        (relevance.identifiers + relevance.words) * texts[index].1,
                    )
                })
                .max_by(|a, b| a.2.total_cmp(&b.2));
            let Some((index, identifiers, _)) = best else {
                break;
            };
            threshold = threshold.max(identifiers * MIN_SHARE);
            for term in std::mem::take(&mut matches[index]) {
                weights.entry(term).and_modify(|weight| *weight *= DECAY);
            }
            selected.push(index);
        }
        selected
    }

    /// Returns the subject's terms that each text has, and their weights among these texts.
    fn matches<'a>(
        &self,
        texts: impl Iterator<Item = &'a str>,
    ) -> (Vec<Vec<Term>>, BTreeMap<Term, f64>) {
        let shared = |text| {
            Vec::from_iter(
                terms(text)
                    .into_iter()
                    .filter(|term| self.0.contains_key(term)),
            )
        };
        let matches = Vec::from_iter(texts.map(shared));
        let mut weights = BTreeMap::new();
        for term in matches.iter().flatten() {
            *weights.entry(term.clone()).or_insert(0.0) += 1.0;
        }
        for (term, weight) in &mut weights {
            *weight = self.0[term] * (1.0 + matches.len() as f64 / *weight).ln();
        }
        (matches, weights)
    }
}

fn relevance(terms: &[Term], weights: &BTreeMap<Term, f64>) -> Relevance {
    let mut relevance = Relevance::default();
    for term in terms {
        match term {
            Term::Identifier(_) => relevance.identifiers += weights[term],
            Term::Word(_) => relevance.words += weights[term],
        }
    }
    relevance
}

fn terms(text: &str) -> BTreeSet<Term> {
    let is_inner = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let text = text.to_lowercase();
    // A name such as `assets:bank` is a term, and so are its parts.
    let names = text
        .split(|c| !is_inner(c) && c != ':')
        .map(|name| name.trim_matches([':', '.']));
    let names = names.filter(|name| name.contains(':'));
    let mut terms = BTreeSet::from_iter(names.map(|name| Term::Identifier(name.to_owned())));
    let mut previous = "";
    let mut rest = text.as_str();
    while let Some(start) = rest.find(char::is_alphanumeric) {
        let (separator, tail) = rest.split_at(start);
        let (token, tail) = tail.split_at(tail.find(|c| !is_inner(c)).unwrap_or(tail.len()));
        let token = token.trim_end_matches(['.', '-']);
        rest = tail;

        let is_number = token.chars().all(|c| c.is_ascii_digit());
        let is_field_name =
            tail.starts_with("\":") || tail.starts_with("\\\":") || tail.starts_with('=');
        if is_number && token.len() < UNIQUE_DIGITS {
            let kind = if KEY_WORDS.contains(&previous) {
                "key"
            } else {
                previous
            };
            if !IGNORED_WORDS.contains(&kind) {
                terms.insert(Term::Identifier(format!("{kind} {token}")));
            }
        } else if token.contains(|c: char| c.is_ascii_digit()) {
            // A decimal fraction is a time or a measurement.
            if is_number || token.parse::<f64>().is_err() {
                terms.insert(Term::Identifier(token.to_owned()));
            }
        } else if separator.ends_with(['/', '`', '"', '=']) && !is_field_name {
            terms.insert(Term::Identifier(token.to_owned()));
        }

        // The singular matches the plural of a path: `invoice 12` is `/invoices/12`.
        let singular = token.strip_suffix('s').unwrap_or(token);
        if singular.len() >= MIN_WORD && singular.chars().all(char::is_alphabetic) {
            terms.insert(Term::Word(singular.to_owned()));
        }
        previous = if is_number { "" } else { singular };
    }
    terms
}
