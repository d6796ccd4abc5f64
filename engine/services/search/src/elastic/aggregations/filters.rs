//! Buckets that are defined by queries, or by the nesting of documents.

use super::Aggregation;
use crate::elastic::{query, scope::Scope};
use holdfast_fulltext::{Address, Clause, Error, options::Options};
use serde_json::{Value, json};
use std::rc::Rc;

/// The number of filters whose matches are cached during a search.
const CACHED_FILTERS: usize = 8;
/// The maximum number of filters in an adjacency matrix.
const MAX_MATRIX_FILTERS: usize = 100;

/// Returns the documents that are in both sorted lists.
fn intersection(left: &[Address], other: &[Address]) -> Vec<Address> {
    let (short, long) = if left.len() < other.len() {
        (left, other)
    } else {
        (other, left)
    };
    if short.len() * 16 < long.len() {
        return short
            .iter()
            .copied()
            .filter(|address| long.binary_search(address).is_ok())
            .collect();
    }
    let mut long = long.iter().peekable();
    let is_shared = |address: &Address| {
        while long.next_if(|other| *other < address).is_some() {}
        long.peek() == Some(&address)
    };
    short.iter().copied().filter(is_shared).collect()
}

impl Aggregation<'_> {
    /// Returns the aggregation's documents that match a query.
    pub(super) fn matching(&self, query: &Value) -> Result<Vec<Address>, Error> {
        let Scope {
            search,
            path,
            now,
            filters,
            ..
        } = self.scope;
        let mut cache = filters.borrow_mut();
        let matches = match cache
            .iter()
            .find(|(own, known, _)| own.as_deref() == path && known == query)
        {
            Some((.., matches)) => matches.clone(),
            None => {
                let matches: Rc<[Address]> = search
                    .matching(&query::read_all_at(search.0, path, query, now)?)
                    .at(path)
                    .addresses()?
                    .into();
                cache.push((path.map(str::to_owned), query.clone(), matches.clone()));
                cache.truncate(CACHED_FILTERS);
                matches
            }
        };
        Ok(intersection(self.documents, &matches))
    }

    /// Returns all documents on the current level, whether or not they match the query.
    pub(super) fn everything(&self) -> Result<Vec<Address>, Error> {
        let Scope { search, path, .. } = self.scope;
        let roots = search
            .matching(&vec![Clause::ALL; search.0.len()])
            .addresses()?;
        Ok(path.map_or_else(|| roots.clone(), |path| search.nested(&roots, path)))
    }

    pub(super) fn single_bucket(&self) -> Result<Value, Error> {
        let search = self.scope.search;
        match self.kind {
            "global" => self.bucket(&self.everything()?),
            "missing" => {
                let name = self.options.required("field")?;
                for field in search
                    .0
                    .iter()
                    .filter_map(|view| view.definition.field(&name))
                {
                    field.check_searchable()?;
                }
                let query = json!({"bool": {"must_not": {"exists": {"field": name}}}});
                // With a substitute, no document lacks a value.
                self.bucket(&if self.options.get("missing").is_some() {
                    Vec::new()
                } else {
                    self.matching(&query)?
                })
            }
            "nested" => {
                let path = self.options.required("path")?;
                self.scope.check_nested(&path)?;
                self.bucket_at(Some(&path), &search.nested(self.documents, &path))
            }
            _ => {
                let path = self.options.text("path")?;
                let inner = self.scope.path.ok_or_else(|| {
                    "[reverse_nested] can only be used inside a [nested] aggregation".to_owned()
                })?;
                if let Some(path) = &path {
                    Scope {
                        path: None,
                        ..self.scope
                    }
                    .check_nested(path)?;
                }
                Scope {
                    path: path.as_deref(),
                    ..self.scope
                }
                .check_nested(inner)?;
                let mut parents: Vec<Address> = self
                    .documents
                    .iter()
                    .map(|address| search.enclosing(*address, path.as_deref()))
                    .collect();
                parents.dedup();
                self.bucket_at(path.as_deref(), &parents)
            }
        }
    }

    fn named_bucket(&self, name: Option<&str>, documents: &[Address]) -> Result<Value, Error> {
        let mut bucket = self.bucket(documents)?;
        if let Some(name) = name {
            bucket["key"] = name.into();
        }
        Ok(bucket)
    }

    pub(super) fn filters(&self) -> Result<Value, Error> {
        let filters: Vec<(Option<&str>, &Value)> = match self.options.value("filters") {
            Value::Object(named) => named
                .iter()
                .map(|(name, query)| (Some(name.as_str()), query))
                .collect(),
            Value::Null => return Err("[filters] cannot be empty".to_owned().into()),
            _ => self
                .options
                .list("filters")
                .iter()
                .map(|query| (None, query))
                .collect(),
        };
        let other_key = self.options.text("other_bucket_key")?;
        let has_other = self
            .options
            .flag("other_bucket")?
            .unwrap_or(other_key.is_some());

        let mut others = if has_other {
            self.documents.to_vec()
        } else {
            Vec::new()
        };
        let mut buckets = Vec::new();
        for (name, query) in filters {
            let documents = self.matching(query)?;
            others.retain(|address| documents.binary_search(address).is_err());
            buckets.push(self.named_bucket(name, &documents)?);
        }
        if has_other {
            let name = self
                .options
                .value("filters")
                .is_object()
                .then(|| other_key.as_deref().unwrap_or("_other_"));
            buckets.push(self.named_bucket(name, &others)?);
        }
        Ok(json!({"buckets": buckets}))
    }

    pub(super) fn adjacency_matrix(&self) -> Result<Value, Error> {
        let separator = self.options.text("separator")?.unwrap_or("&".to_owned());
        let filters = Options::of("filters", self.options.value("filters"))?.others();
        if filters.len() > MAX_MATRIX_FILTERS {
            return Err(format!(
                "[adjacency_matrix] exceeds the limit of {MAX_MATRIX_FILTERS} filters"
            )
            .into());
        }
        let sets = filters
            .iter()
            .map(|(name, query)| Ok((*name, self.matching(query)?)))
            .collect::<Result<Vec<_>, Error>>()?;

        let mut buckets = std::collections::BTreeMap::new();
        for (index, (name, documents)) in sets.iter().enumerate() {
            let pairs = sets[index + 1..].iter().map(|(other, more)| {
                (
                    format!("{name}{separator}{other}"),
                    intersection(documents, more),
                )
            });
            for (key, documents) in pairs
                .chain([((*name).to_owned(), documents.clone())])
                .filter(|(_, documents)| !documents.is_empty())
            {
                buckets.insert(key.clone(), self.named_bucket(Some(&key), &documents)?);
            }
        }
        Ok(json!({"buckets": Vec::from_iter(buckets.into_values())}))
    }
}
