//! `search`: every result equals a naive scan of the documents in its version.
//!
//! In the fast lane, one replica is written, merged, saved, copied and crashed in random order. In the full lane,
//! clients use full nodes over HTTP.

mod fast;
pub mod full;
mod model;
mod reader;

use holdfast_cluster::Catalog;
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_runtime::catalog;
use holdfast_worker::{
    Outcome, Run,
    info::{describe, lane},
};

/// The services of the full lane's nodes.
static CATALOG: Catalog = catalog![holdfast_search::MANIFEST];

/// The scenario.
pub struct FullText;

const NAME: &str = "search";
const INDEX: &str = "notes";

const BUGS: &[Planted] = planted_bugs! {
    "search" Fast {
        "S1" "delete-lost-in-merge" "holdfast-fulltext",
            "tantivy#969: updates that race with a merge",
            "a document that is deleted while its segment is being merged reappears";
        "S2" "history-merged-away" "holdfast-fulltext",
            "common MVCC bug: garbage collection while an old reader is active",
            "a merge drops documents that are still visible in earlier versions";
        "S3" "deletions-not-saved" "holdfast-fulltext",
            "common bug with immutable segments: a new manifest with outdated deletions",
            "deleted documents reappear after a restart";
        "S4" "buffer-not-saved" "holdfast-fulltext",
            "common checkpoint bug: the log is truncated before the buffer is flushed",
            "unflushed documents are lost on restart";
        "S5" "view-kept" "holdfast-fulltext",
            "a reader that is reopened only when the segment list changes",
            "a document is still found after its deletion was acknowledged";
        "S6" "buffer-not-asked" "holdfast-fulltext",
            "common search engine bug: two updates between two refreshes",
            "two documents have the same id";
        "S7" "deleted-counted" "holdfast-fulltext",
            "Elasticsearch's \"bouncing results\": replicas that have merged differently score differently",
            "deleted documents affect scores until a merge removes them";
        "S8" "ties-skipped" "holdfast-fulltext",
            "Elasticsearch's search_after without a tie-breaker",
            "the next page skips hits with the same score as the last one";
        "S9" "values-joined" "holdfast-fulltext",
            "Elasticsearch before 2.0, where the position gap between values was 0",
            "a phrase matches across two values of a field";
        "S10" "search-pin-ignored" "holdfast-fulltext",
            "long exports that fail with a missing search context",
            "a scroll loses its version when history expires";
        "S11" "pruned-too-much" "holdfast-fulltext",
            "common top-k bug: an upper bound that is too low",
            "the first page misses documents that narrowly qualify";
    }
    "search" Full {
        "S12" "stale-search" "holdfast-search",
            "Jepsen's analyses of Elasticsearch: stale reads",
            "a node serves searches from stale local state and misses acknowledged documents";
    }
};

impl Scenario for FullText {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "full-text search: hits, scores and pages match a full scan of all documents",
            &[
                "deleted documents that reappear",
                "pages that skip or repeat hits",
            ],
            vec![lane(NAME, Lane::Fast, 200, fast::MARKS), full::FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&full::FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(run),
            Lane::Full => full::FULL.run(run),
        }
    }
}
