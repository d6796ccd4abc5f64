//! The ranking that an index declares in `_meta.holdfast`: a boost by popularity, and similarity in meaning.

use crate::elastic::query;
use holdfast_fulltext::{Address, Clause, Definition, Error, Search, View};
use holdfast_lucene::Query;
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use std::{collections::BTreeMap, sync::Arc};

/// The number of documents that are found by meaning.
const NEIGHBOURS: usize = 20;
/// The score of the nearest neighbour, relative to that of the best match by words.
const MEANING_WEIGHT: f32 = 0.5;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Ranking {
    boost: Option<Boost>,
    pub embedding: Option<Embedding>,
    /// The top-level fields that hits omit.
    hidden: Vec<String>,
}

/// Multiplies a score by a power of a field's value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Boost {
    field: String,
    exponent: f64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Embedding {
    field: String,
    pub model: String,
}

/// The embedding of a query, rounded so that a cursor can carry it. All pages then use the same scores.
pub(super) type QueryVector = Vec<i8>;

pub(super) fn round(vector: &[f32]) -> QueryVector {
    let largest = vector
        .iter()
        .fold(0.0, |largest, number| number.abs().max(largest));
    vector
        .iter()
        .map(|number| (number / largest * 127.0).round() as i8)
        .collect()
}

/// Returns whether a query has only words. Documents that are found by meaning would violate any other syntax.
pub(super) fn is_plain(text: &str) -> bool {
    let is_operator =
        |word: &str| matches!(word, "AND" | "NOT" | "&&") || word.starts_with(['+', '-', '!', '/']);
    !text.contains(['"', '“', '„', ':', '*', '~', '^', '[', '{'])
        && !text.split([' ', '(']).any(is_operator)
}

impl Ranking {
    pub fn of(definition: &Definition) -> Result<Option<Ranking>, Error> {
        Option::deserialize(&definition.meta()["holdfast"])
            .map_err(|error| format!("the index's [_meta.holdfast] is invalid: {error}").into())
    }

    /// Scores the matches of a query. With `adds_neighbours`, documents may match by meaning alone.
    pub fn apply(
        &self,
        view: &Arc<View>,
        query: Query,
        vector: &[i8],
        adds_neighbours: bool,
    ) -> Result<Clause, Error> {
        let search = Search(std::slice::from_ref(view));
        let mut scores = search.matching(&[query.clone().into()]).scored()?;

        if let Some(Embedding { field, .. }) =
            self.embedding.as_ref().filter(|_| !vector.is_empty())
        {
            let knn = json!({"knn": {"field": field, "query_vector": vector, "k": NEIGHBOURS}});
            let neighbours = search.matching(&[query::read(view, &knn, 0)?]).scored()?;
            scores = fuse(scores, &neighbours, adds_neighbours);
        }
        if let Some(Boost { field, exponent }) = &self.boost {
            let documents = Vec::from_iter(scores.iter().map(|(address, _)| *address));
            search.for_each_number(field, &documents, |address, key| {
                if let (Ok(at), Some(value @ 1.0..)) =
                    (documents.binary_search(&address), key.number())
                {
                    scores[at].1 *= value.powf(*exponent) as f32;
                }
            })?;
        }
        Ok(Clause::scored("ranking", scores, query)?)
    }

    pub fn is_hidden(&self, field: &str) -> bool {
        self.hidden
            .iter()
            .any(|hidden| field.split('.').next() == Some(hidden))
    }

    /// Removes the hidden fields from a document.
    pub fn visible(&self, source: &str) -> String {
        let mut members: BTreeMap<String, &RawValue> =
            serde_json::from_str(source).expect("a document is an object");
        members.retain(|name, _| !self.is_hidden(name));
        serde_json::to_string(&members).expect("it was JSON")
    }
}

/// Adds the scores by words and by meaning, each scaled to its own range. Returns them sorted by address.
fn fuse(
    matches: Vec<(Address, f32)>,
    neighbours: &[(Address, f32)],
    adds_neighbours: bool,
) -> Vec<(Address, f32)> {
    let highest = |all: &[(Address, f32)]| {
        all.iter()
            .map(|(_, score)| *score)
            .fold(f32::MIN_POSITIVE, f32::max)
    };
    let best = highest(&matches);
    let nearest = highest(neighbours);
    let farthest = neighbours
        .iter()
        .map(|(_, score)| *score)
        .fold(nearest, f32::min);

    let mut scores = BTreeMap::from_iter(
        matches
            .into_iter()
            .map(|(address, score)| (address, score / best)),
    );
    for (address, score) in neighbours {
        if adds_neighbours || scores.contains_key(address) {
            let share = if nearest > farthest {
                (score - farthest) / (nearest - farthest)
            } else {
                1.0
            };
            *scores.entry(*address).or_default() += MEANING_WEIGHT * share;
        }
    }
    scores.into_iter().collect()
}
