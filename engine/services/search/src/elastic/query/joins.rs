//! Queries that cross the levels of a document: `nested`, and `knn`.

use super::Reader;
use holdfast_fulltext::{Address, Clause, Encoding, Error, options::Options};
use holdfast_lucene::{Occur, Query};
use serde_json::Value;
use std::cell::RefCell;

/// The maximum number of neighbours.
const MAX_NEIGHBOURS: usize = 10_000;

/// A request for the nested objects through which a hit matched.
#[derive(Clone)]
pub(in crate::elastic) struct InnerHits {
    pub path: String,
    /// The query for the objects.
    pub clause: Clause,
    /// The same query as the client sent it.
    pub query: Value,
    pub options: Value,
    /// The requests within the query.
    pub inner: Vec<InnerHits>,
}

type Combine = fn(&[f32]) -> f32;

const SCORE_MODES: [(&str, Combine); 5] = [
    ("avg", |scores| {
        (scores.iter().map(|score| f64::from(*score)).sum::<f64>() / scores.len() as f64) as f32
    }),
    ("sum", |scores| {
        scores.iter().map(|score| f64::from(*score)).sum::<f64>() as f32
    }),
    ("max", |scores| scores.iter().copied().fold(0.0, f32::max)),
    ("min", |scores| {
        scores.iter().copied().fold(f32::MAX, f32::min)
    }),
    ("none", |_| 0.0),
];

impl Reader<'_> {
    /// Returns whether a nested path is the current one, or inside it.
    fn is_inside(&self, path: Option<&str>) -> bool {
        self.path.is_none_or(|outer| {
            path.and_then(|path| path.strip_prefix(outer))
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        })
    }

    pub(super) fn nested(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let path = options.required("path")?;
        let combine = options
            .choice("score_mode", &SCORE_MODES)?
            .unwrap_or(SCORE_MODES[0].1);
        let ignores_unmapped = options.flag("ignore_unmapped")? == Some(true);
        options.ignore(&["query", "inner_hits"]);
        if self.definition.nested_path(&path) != Some(&path) {
            return if ignores_unmapped {
                Ok(Clause::NOTHING)
            } else {
                Err(format!("[nested] failed to find nested object under path [{path}]").into())
            };
        }
        if !self.is_inside(Some(&path)) {
            return Err(format!(
                "[nested] path [{path}] is not inside the path of the enclosing [nested] query"
            )
            .into());
        }

        let reader = Reader {
            path: Some(&path),
            inner_hits: RefCell::default(),
            ..*self
        };
        let clause = reader.required(options, "query")?;
        let objects = reader.scored(&clause)?;
        let parent = |(address, _): &(Address, f32)| self.search().enclosing(*address, self.path);
        let matches = objects
            .chunk_by(|previous, next| parent(previous) == parent(next))
            .map(|siblings| {
                (
                    parent(&siblings[0]),
                    combine(&Vec::from_iter(siblings.iter().map(|(_, score)| *score))),
                )
            });
        let parents = Clause::scored("nested", matches.collect(), clause.terms())?;

        let inner = reader.inner_hits.take();
        match options.get("inner_hits") {
            Some(inner_hits) => self.inner_hits.borrow_mut().push(InnerHits {
                path: path.clone(),
                clause,
                query: options.value("query").clone(),
                options: inner_hits.clone(),
                inner,
            }),
            None => self.inner_hits.borrow_mut().extend(inner),
        }
        Ok(parents)
    }

    /// Parses `knn`. The neighbours are exact, so `num_candidates` is only the default for `k`.
    pub(super) fn nearest(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let name = options.required("field")?;
        let candidates = options.count("num_candidates")?;
        let k = options.count("k")?.or(candidates).unwrap_or(10);
        if !(1..=MAX_NEIGHBOURS).contains(&k) || candidates.is_some_and(|candidates| candidates < k)
        {
            return Err(format!(
                "[knn] requires a [k] of 1 to {MAX_NEIGHBOURS} that is not above [num_candidates]"
            )
            .into());
        }
        let vector = options
            .get("query_vector")
            .ok_or_else(|| options.wrong("query_vector", "a list of numbers"))?;
        let threshold = options.number("similarity")?;
        // It makes an approximate search more exact.
        options.ignore(&["rescore_vector"]);

        // The filter is about whole documents, even if the vectors are in nested objects.
        let root = Reader {
            path: None,
            inner_hits: RefCell::default(),
            ..*self
        };
        let filters = options
            .list("filter")
            .iter()
            .map(|filter| Ok((Occur::Filter, root.query(filter)?)));
        let filter = Clause::Bool(
            filters
                .chain([Ok((Occur::Filter, Clause::ALL))])
                .collect::<Result<_, Error>>()?,
            0,
        );
        let inner_hits = options.get("inner_hits");
        let Some(field) = self.definition.field(&name) else {
            return Ok(Clause::NOTHING);
        };
        let path = self.definition.nested_path(&field.path);
        if field.encoding() != Encoding::Vector {
            return Err(field.rejects("[knn] requires a [dense_vector]").into());
        }
        if !self.is_inside(path) {
            return Ok(Clause::NOTHING);
        }

        let vector = field.vector(&vector.to_string())?;
        let nearest = self
            .search()
            .matching(std::slice::from_ref(&filter))
            .nearest(field, &vector, k, threshold)?;
        let lifted = nearest
            .iter()
            .map(|(address, score)| (self.search().enclosing(*address, self.path), *score));
        let parents = Clause::scored("knn", lifted.collect(), Query::Nothing)?;
        if let Some(inner_hits) = inner_hits {
            let path = path
                .ok_or_else(|| {
                    format!("[inner_hits] of [knn] requires that [{name}] is in a nested object")
                })?
                .to_owned();
            let clause = Clause::scored("knn", nearest, Query::Nothing)?;
            self.inner_hits.borrow_mut().push(InnerHits {
                path,
                clause,
                query: Value::Null,
                options: inner_hits.clone(),
                inner: Vec::new(),
            });
        }
        Ok(parents)
    }
}
