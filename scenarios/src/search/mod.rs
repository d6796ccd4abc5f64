//! `search`: every answer equals a naive scan of the documents that its version has.
//!
//! In the fast lane, one replica is written, merged, saved, copied and crashed in any order. In the full lane, whole nodes are used
//! over HTTP.

mod fast;
pub(crate) mod full;
mod model;
mod reader;

use crate::{Outcome, Planted, Run, Scenario, Switch::OfScenario, info::lane, zoo::zoo};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_search::fulltext::Mutant;

/// The scenario.
pub struct FullText;

const NAME: &str = "search";
const INDEX: &str = "notes";

const BUGS: &[Planted] = zoo! {
    "search" Fast {
        "S1" "delete-lost-in-merge" "holdfast-fulltext" OfScenario(Mutant::DeleteLostInMerge as u8),
            "tantivy#969: updates that race with a merge",
            "a document that is deleted while its part is merged comes back";
        "S2" "history-merged-away" "holdfast-fulltext" OfScenario(Mutant::HistoryMergedAway as u8),
            "a classic of multi-version stores: cleaning up under an old reader",
            "a merge drops documents that earlier versions still have";
        "S3" "deletions-not-saved" "holdfast-fulltext" OfScenario(Mutant::DeletionsNotSaved as u8),
            "a classic of immutable segments: a new manifest with old deletions",
            "deleted documents come back after a start";
        "S4" "buffer-not-saved" "holdfast-fulltext" OfScenario(Mutant::BufferNotSaved as u8),
            "a classic of checkpoints: the log is cut before the buffer is on the disk",
            "documents that are in no part yet are lost at a start";
        "S5" "view-kept" "holdfast-fulltext" OfScenario(Mutant::ViewKept as u8),
            "a reader that is opened again only when the list of segments changes",
            "a document is still found after its deletion was acknowledged";
        "S6" "buffer-not-asked" "holdfast-fulltext" OfScenario(Mutant::BufferNotAsked as u8),
            "a classic of search engines: two updates between two refreshes",
            "an id is there twice";
        "S7" "deleted-counted" "holdfast-fulltext" OfScenario(Mutant::DeletedCounted as u8),
            "Elasticsearch's \"bouncing results\": replicas that have merged differently score differently",
            "deleted documents count in scores until they are merged away";
        "S8" "ties-skipped" "holdfast-fulltext" OfScenario(Mutant::TiesSkipped as u8),
            "Elasticsearch's search_after without a tie-breaker",
            "the next page skips hits with the same score as the last one";
        "S9" "values-joined" "holdfast-fulltext" OfScenario(Mutant::ValuesJoined as u8),
            "Elasticsearch before 2.0, whose gap between values was 0",
            "a phrase matches across two values of a field";
        "S10" "search-pin-ignored" "holdfast-fulltext" OfScenario(Mutant::PinIgnored as u8),
            "long exports that end with a missing search context",
            "a scroll loses its version when the history ends";
        "S11" "pruned-too-much" "holdfast-fulltext" OfScenario(Mutant::PrunedTooMuch as u8),
            "a classic of top-k search: an upper bound that is none",
            "the first page misses documents that would have won narrowly";
    }
    "search" Full {
        "S12" "stale-search" "holdfast-search" OfScenario(Mutant::StaleRead as u8),
            "Jepsen's analyses of Elasticsearch: stale reads",
            "a node answers from what it has, and misses acknowledged documents";
    }
};

impl Scenario for FullText {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description:
                "full-text search: hits, scores and pages equal those of a scan of all documents"
                    .to_owned(),
            finds: [
                "deleted documents that come back",
                "pages that skip or repeat hits",
            ]
            .map(str::to_owned)
            .to_vec(),
            lanes: vec![
                lane(NAME, Lane::Fast, 200, fast::MARKS),
                lane(NAME, Lane::Full, 40, full::MARKS),
            ],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(run),
            Lane::Full => full::run(run),
        }
    }
}
