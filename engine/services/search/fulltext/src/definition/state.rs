//! The parts of a definition that data version 22 added: alias options, blocks and limits.

use super::{Definition, error::MappingError};
use crate::{
    Error,
    legacy::Edition,
    options::{Options, fits, text_of},
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The settings under `blocks`, each of which rejects document writes.
const BLOCKS: [&str; 3] = ["write", "read_only", "read_only_allow_delete"];
/// The settings that limit a request, with their defaults.
const LIMITS: [(&str, usize); 7] = [
    ("max_result_window", 10_000),
    ("max_inner_result_window", 100),
    ("max_rescore_window", 10_000),
    ("max_docvalue_fields_search", 100),
    ("max_script_fields", 32),
    ("max_terms_count", 65_536),
    ("max_regex_length", usize::MAX),
];

/// The state that is saved with the settings, but is changed only by commands of its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub edition: Edition,
    pub is_closed: bool,
    /// The `filter`, `index_routing` and `search_routing` of each alias that has any.
    pub aliases: BTreeMap<String, Map<String, Value>>,
    /// Whether the mapping limits are enforced, and date formats may have optional sections. Like `data_stream`, it is saved
    /// only if set, so that the state equals that of members from before data version 29.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_version_29_options: bool,
    /// The data stream that the index backs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_stream: Option<String>,
}

/// Validates the settings that data version 22 added.
pub(super) fn check_settings(options: &Options<'_>) -> Result<(), MappingError> {
    for (name, _) in LIMITS {
        options.count(name)?;
    }
    let blocks = Options::of("index.blocks", options.value("blocks"))?;
    for name in BLOCKS {
        blocks.flag(name)?;
    }
    blocks.finish()?;
    options
        .text("gc_deletes")?
        .map(|time| crate::date::duration(&time))
        .transpose()?;
    let analyze = Options::of("index.analyze", options.value("analyze"))?;
    analyze.count("max_token_count")?;
    analyze.finish()?;

    // Read by the fields that use it.
    options.ignore(&["similarity"]);
    // These tune sharding, recovery, caches, logging and storage, and cannot change a result. `validate` rejects `sort`, and the
    // members of `search` that could.
    options.ignore(&[
        "number_of_routing_shards",
        "priority",
        "unassigned",
        "store",
        "queries",
        "requests",
        "search",
        "indexing",
        "soft_deletes",
        "sort",
    ]);
    Ok(())
}

impl Definition {
    /// Returns the name of the data stream that the index backs.
    pub fn data_stream(&self) -> Option<&str> {
        self.state.data_stream.as_deref()
    }

    /// Returns whether the index is closed, which rejects searches and document operations.
    pub fn is_closed(&self) -> bool {
        self.state.is_closed
    }

    /// Returns the value of a setting that limits requests, such as `max_result_window`.
    pub fn limit(&self, name: &str) -> usize {
        let default = LIMITS
            .iter()
            .find(|(known, _)| *known == name)
            .map_or(usize::MAX, |(_, default)| *default);
        text_of(&self.settings[name])
            .and_then(|text| text.parse().ok())
            .unwrap_or(default)
    }

    /// Returns the time for which the external version of a deleted document is remembered, in milliseconds.
    pub(crate) fn tombstone_retention(&self) -> i64 {
        text_of(&self.settings["gc_deletes"])
            .and_then(|time| crate::date::duration(&time).ok())
            .unwrap_or(60_000)
    }

    /// Fails if a setting under `blocks` is enabled.
    pub(crate) fn check_writable(&self, index: &str) -> Result<(), Error> {
        let Some(blocks) = self.settings.get("blocks") else {
            return Ok(());
        };
        match BLOCKS
            .iter()
            .find(|name| text_of(&blocks[name]).is_some_and(|flag| flag == "true"))
        {
            Some(name) => Err(Error::blocked(index, name)),
            None => Ok(()),
        }
    }

    /// Returns the `filter`, `index_routing` and `search_routing` of an alias, if it has any.
    pub fn alias_options(&self, alias: &str) -> Option<&Map<String, Value>> {
        self.state.aliases.get(alias)
    }

    /// Returns the query that restricts a search on a list of names, given all names of this index. There is none if
    /// the list reaches the index by a name without a filter.
    pub(crate) fn alias_filter<'a>(
        &self,
        list: &str,
        names: impl Iterator<Item = &'a String>,
    ) -> Option<Value> {
        let is_listed = |name: &&String| {
            list.split(',')
                .any(|pattern| pattern == "_all" || fits(pattern, name))
        };
        let filters = names
            .filter(is_listed)
            .map(|name| self.alias_options(name)?.get("filter"));
        let filters: Vec<&Value> = filters.collect::<Option<_>>()?;
        Some(json!({"bool": {"should": filters, "minimum_should_match": 1}}))
    }
}
