//! Prefix and typo matching for a search box, in an index whose `_meta` sets `holdfast_fuzzy`.

use super::ranking::is_plain;
use holdfast_fulltext::{Error, Field, Kind, Search, View};
use holdfast_lucene::{Fuzzy, MAX_CLAUSES, Occur, Query, Test};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The maximum number of words of a query that are expanded.
const MAX_WORDS: usize = 8;
/// The lengths, in characters, of the words that match as prefixes, and the shortest that may have a typo.
const PREFIX_LENGTHS: std::ops::RangeInclusive<usize> = 3..=64;
const MIN_TYPO_LENGTH: usize = 4;
/// The number of completions of an unknown word, and of corrections per field, that are scored by BM25.
const CANDIDATES: usize = 5;
/// The weights of inexact matches. A prefix has a constant score, which an exact match gets as well.
const PREFIX_WEIGHT: f32 = 0.01;
const TYPO_WEIGHT: f32 = 0.3;

/// Lets the words of a plain query also match as prefixes, and those that no document has also with one typo. `parse`
/// returns the query for one word.
pub(super) fn expand(
    view: &Arc<View>,
    query: &Query,
    text: &str,
    parse: &dyn Fn(&str) -> Option<Query>,
) -> Result<Query, Error> {
    if view.definition.meta()["holdfast_fuzzy"] != true || !is_plain(text) {
        return Ok(query.clone());
    }

    let mut names = BTreeSet::new();
    query.for_each_positive_test(&mut |name, _| {
        names.insert(name);
    });
    let fields: Vec<&Field> = names
        .iter()
        .filter_map(|name| view.definition.field(name))
        .filter(|field| field.kind == Kind::Text)
        .collect();

    let text = text.to_lowercase();
    let words = text
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| PREFIX_LENGTHS.contains(&word.chars().count()));
    let mut alternatives = BTreeMap::new();
    for word in words.take(MAX_WORDS) {
        let Some(exact) = parse(word) else { continue };
        let mut tests = vec![(Test::Prefix(word.to_owned()), PREFIX_WEIGHT)];
        if Search(std::slice::from_ref(view)).count(&[exact])? == 0 {
            tests.extend(replacements(view, &fields, word)?);
        }
        alternatives.insert(word, tests);
    }

    let mut expanded = query.clone();
    expanded.change(&mut |part| {
        if let Query::Field(name, Test::Term(term)) = &*part
            && let Some(tests) = alternatives.get(term.as_str())
            && fields.iter().any(|field| field.name == *name)
        {
            let inexact = tests
                .iter()
                .map(|(test, weight)| Query::Field(name.clone(), test.clone()).boosted(*weight));
            let clauses = inexact.chain([part.clone()]);
            *part = Query::of(clauses.map(|clause| (Occur::Should, clause)).collect());
        }
    });
    if expanded.clauses() > MAX_CLAUSES {
        return Ok(query.clone());
    }
    Ok(expanded)
}

/// Returns the tests, with their weights, for the words that an unknown word may stand for.
fn replacements(view: &View, fields: &[&Field], word: &str) -> Result<Vec<(Test, f32)>, Error> {
    let completions = view.complete_word(fields, word, CANDIDATES)?;
    let terms = Vec::from_iter(completions.iter().map(|(word, _)| word.to_lowercase()));
    let mut tests = Vec::from_iter((!terms.is_empty()).then_some((Test::Synonyms(terms), 1.0)));

    // A number that differs in one digit is another number.
    if word.chars().count() >= MIN_TYPO_LENGTH && !word.contains(char::is_numeric) {
        let typo = Fuzzy {
            text: word.to_owned(),
            edits: 1,
            prefix: 0,
            closest: Some(CANDIDATES),
        };
        tests.push((Test::Fuzzy(typo), TYPO_WEIGHT));
    }
    Ok(tests)
}
