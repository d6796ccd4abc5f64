//! The URL parameters and the body of a request. A handler consumes those that it implements, and the rest are rejected
//! by name.

use holdfast_api::{Problem, Query};
use holdfast_fulltext::{
    Error, ErrorKind,
    options::{excerpt, instead},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
};

// Parameters that cannot change a result. A name with `=` is accepted with that value only.

/// The formatting of errors and sizes, and timeouts for shards and cluster managers, which no request waits for here.
const EVERYWHERE: &str =
    "error_trace human format=json timeout master_timeout cluster_manager_timeout";
/// An acknowledged write is already on a quorum and searchable, and every read sees it.
const VISIBILITY: &str = "refresh realtime wait_for_active_shards";
/// There is one shard, and all its replicas return identical results.
const SHARD_CHOICE: &str = "routing preference";
/// These tune caches and the collection of results from many shards. No index is throttled.
const EXECUTION: &str = "ignore_throttled request_cache search_type=query_then_fetch search_type=dfs_query_then_fetch allow_partial_search_results \
    batched_reduce_size max_concurrent_searches max_concurrent_shard_requests ccs_minimize_roundtrips";
/// These throttle or slice a by-query operation.
const PACING: &str = "slices scroll scroll_size requests_per_second";
/// An update is atomic, or is retried anyway if it has a script.
const RETRIES: &str = "retry_on_conflict";
/// The response has no documents anyway.
const NO_SOURCE: &str = "_source=false";
/// Vectors are part of the source by default.
const VECTORS: &str = "_source_exclude_vectors=false";
/// Every node responds with the quorum's state, and settings change without reopening.
const METADATA: &str = "local include_defaults=false reopen wait_for_active_shards";
/// Health is green whenever the request succeeds.
const HEALTH: &str = "level=cluster wait_for_status wait_for_no_relocating_shards";
/// Each node flushes and merges independently.
const MAINTENANCE: &str =
    "flush force wait_if_ongoing max_num_segments only_expunge_deletes wait_for_completion=true";

/// Returns the parameters that have no effect on a route. `path` is the part after the index names.
fn without_effect(method: &str, path: &[&str]) -> &'static [&'static str] {
    match (method, path) {
        ("GET", ["_doc" | "_source", _]) | (_, ["_mget"]) => &[VISIBILITY, SHARD_CHOICE, VECTORS],
        (_, ["_doc" | "_create", ..] | ["_bulk"]) => &[VISIBILITY, NO_SOURCE],
        (_, ["_update", _]) => &[VISIBILITY, RETRIES],
        (_, ["_delete_by_query" | "_update_by_query"]) => {
            &[VISIBILITY, SHARD_CHOICE, EXECUTION, PACING, NO_SOURCE]
        }
        (_, ["_reindex"]) => &[VISIBILITY, PACING],
        (_, ["_search" | "_msearch" | "_count" | "_explain" | "_pit", ..]) => {
            &[SHARD_CHOICE, EXECUTION, VECTORS, NO_SOURCE]
        }
        (_, ["_validate", ..]) => &["all_shards"],
        (_, ["_refresh" | "_flush" | "_forcemerge"]) => &[MAINTENANCE],
        (_, ["_cluster", "health", ..]) => &[METADATA, HEALTH],
        (_, ["_stats", ..]) => &["level=indices level=cluster"],
        _ => &[METADATA],
    }
}

pub(crate) struct Parameters {
    values: BTreeMap<String, String>,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    /// The names that were consumed, or have no effect.
    names: BTreeSet<&'static str>,
    has_unread_body: bool,
    /// The error for a value that could not be parsed.
    invalid: Option<String>,
}

impl Parameters {
    pub(super) fn parse(query: Option<&str>) -> Result<Parameters, Problem> {
        let values = Query::parse(query)?.into_parameters();
        let values =
            values.map(|(name, value)| (name, String::from_utf8_lossy(&value).into_owned()));
        Ok(Parameters {
            values: values.collect(),
            usage: Mutex::default(),
        })
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().expect("no panic under this lock")
    }

    /// Accepts the parameters that have no effect on a route, and records whether there is a body that the handler must
    /// read.
    pub(super) fn begin(&self, method: &str, path: &[&str], body: &str) {
        let mut usage = self.usage();
        let lists = without_effect(method, path).iter().chain([&EVERYWHERE]);
        for entry in lists.flat_map(|list| list.split(' ')) {
            match entry.split_once('=') {
                Some((name, value))
                    if self.values.get(name).is_some_and(|actual| actual == value) =>
                {
                    usage.names.insert(name)
                }
                Some(_) => continue,
                None => usage.names.insert(entry),
            };
        }
        usage.has_unread_body = !matches!(body.trim(), "" | "{}" | "null");
    }

    pub(super) fn consume_body(&self) {
        self.usage().has_unread_body = false;
    }

    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.usage().names.insert(name);
        self.values.get(name).map(String::as_str)
    }

    /// Returns a boolean. [`finish`](Self::finish) rejects any other value.
    pub(super) fn flag(&self, name: &'static str) -> Option<bool> {
        let value = self.get(name)?;
        match value.to_lowercase().as_str() {
            "" | "true" | "1" => Some(true),
            "false" | "0" => Some(false),
            _ => {
                self.usage().invalid = Some(format!(
                    "parameter [{name}] must be true or false, not [{}]",
                    excerpt(value)
                ));
                None
            }
        }
    }

    /// Rejects any parameter or body that was not consumed.
    pub fn finish(&self) -> Result<(), Error> {
        let usage = self.usage();
        if let Some((name, value)) = self
            .values
            .iter()
            .find(|(name, _)| !usage.names.contains(name.as_str()))
        {
            let known: Vec<&str> = usage.names.iter().copied().collect();
            return Err(format!(
                "parameter [{}] with value [{}] is not supported in this request{}",
                excerpt(name),
                excerpt(value),
                instead(name, &known)
            )
            .into());
        }
        if usage.has_unread_body {
            return Err(ErrorKind::Invalid.because("this request does not support a body"));
        }
        usage
            .invalid
            .clone()
            .map_or(Ok(()), |message| Err(message.into()))
    }
}
