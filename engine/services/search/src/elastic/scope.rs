//! The state and the limits that all parts of a search share.

use crate::budget::Budget;
use holdfast_fulltext::{Address, Clause, Error, Search};
use serde_json::Value;
use std::{cell::RefCell, rc::Rc};

/// The default `max_result_window`: the maximum of `from` plus `size`.
pub(crate) const MAX_HITS: usize = 10_000;

/// The cached matches of the first few aggregation filters, by nested path and query. Every bucket reuses them.
pub(super) type Filters = RefCell<Vec<(Option<String>, Value, Rc<[Address]>)>>;

/// The state shared by all parts of a search.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub search: Search<'a>,
    /// The query for each view.
    pub queries: &'a [Clause],
    /// The nested path of the current documents.
    pub path: Option<&'a str>,
    pub now: i64,
    pub is_typed: bool,
    /// Whether totals are bare numbers.
    pub is_total_bare: bool,
    pub budget: &'a Budget,
    pub filters: &'a Filters,
}

impl Scope<'_> {
    /// Returns the key of an aggregation or a suggestion in the response.
    pub fn key(&self, kind: &str, name: &str) -> String {
        if self.is_typed {
            format!("{kind}#{name}")
        } else {
            name.to_owned()
        }
    }

    /// Returns the lowest value of a limit among the indexes.
    pub fn limit(&self, setting: &str) -> usize {
        self.search
            .0
            .iter()
            .map(|view| view.definition.limit(setting))
            .min()
            .unwrap_or(MAX_HITS)
    }

    pub fn check_limit(&self, label: &str, count: usize, setting: &str) -> Result<(), Error> {
        match self.limit(setting) {
            limit if count > limit => Err(format!(
                "{label} is [{count}], but the limit is [{limit}] (index.{setting})"
            )
            .into()),
            _ => Ok(()),
        }
    }

    /// Fails unless a path is inside the current one, and nested wherever it is mapped.
    pub fn check_nested(&self, path: &str) -> Result<(), Error> {
        let mut mappings = self
            .search
            .0
            .iter()
            .flat_map(|view| view.definition.flat_mappings());
        if mappings.any(|(name, mapping)| name == path && mapping["type"] != "nested") {
            return Err(format!("[nested] path [{path}] is not nested").into());
        }
        match self
            .path
            .filter(|outer| !format!("{path}.").starts_with(&format!("{outer}.")))
        {
            Some(outer) => Err(format!("[nested] path [{path}] is not inside [{outer}]").into()),
            None => Ok(()),
        }
    }
}
