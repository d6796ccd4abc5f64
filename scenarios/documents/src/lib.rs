//! `documents`: replicas of a document that are edited independently, receive updates late, duplicated and reordered,
//! and crash.
//!
//! [`full`] runs full nodes with clients that edit over WebSocket.
//!
//! At the end, every replica has every edit. Their encodings must then be byte-identical, and the array must contain
//! exactly the numbers that were inserted and not deleted.

mod client;
mod drafts;
pub mod full;
mod lifecycle;
mod visitors;

pub use lifecycle::DocumentLifecycle;

use holdfast_cluster::Catalog;
use holdfast_documents_fast_lane as fast;
use holdfast_harness::{FullLane, Planted, Scenario, planted_bugs};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_runtime::catalog;
use holdfast_worker::{Outcome, Run};

/// The services of the full lane's nodes.
pub static CATALOG: Catalog = catalog![holdfast_documents::api::MANIFEST];

/// The scenario.
pub struct Documents;

const BUGS: &[Planted] = planted_bugs! {
    "documents" Fast {
        "Y1" "order-of-arrival" "holdfast-crdt",
            "common YATA bug: client ids are not compared for inserts at the same position",
            "concurrent inserts at the same position are ordered by arrival";
        "Y2" "right-ignored" "holdfast-crdt",
            "YATA without the right origin",
            "inserts with different right origins are ordered as if they had the same one";
        "Y3" "deletions-dropped" "holdfast-crdt",
            "early versions of Yjs did not keep pending deletes",
            "a delete that arrives before its target is dropped";
        "Y4" "late-dropped" "holdfast-crdt",
            "pycrdt 0.14: out-of-order updates stay incomplete",
            "an update whose dependency is missing is dropped";
        "Y5" "overlap-skipped" "holdfast-crdt",
            "common diff bug: a partially known run is treated as known",
            "the rest of a run is skipped if its start is already known";
        "Y6" "last-comer-wins" "holdfast-crdt",
            "a map that resolves conflicts by arrival order",
            "the last value to arrive for a map key wins, regardless of its position";
        "Y7" "short-difference" "holdfast-crdt",
            "off-by-one error in a state vector",
            "a diff omits the first unit that the peer is missing";
        "Y8" "deleted-again" "holdfast-crdt",
            "a deletion that ends in the middle of a run",
            "a delete removes the entire run in which it ends";
        "Y9" "shared-members" "holdfast-crdt",
            "counters and sets built on one map key shared by all clients, as in Yjs tutorials",
            "concurrent increments or additions are lost";
        "Y10" "circles-left" "holdfast-crdt",
            "cycles from concurrent moves in a tree, the motivation for Kleppmann's move operation",
            "nodes that are moved under each other disappear from the tree";
    }
    "documents" Full {
        "Y11" "merged-not-told" "holdfast-documents",
            "yetone/cumora#262: a document is compacted while its updates are being read",
            "a lagging node is not notified of updates that were merged in the meantime";
        "Y12" "saved-in-memory" "holdfast-journal",
            "acknowledging an edit that is only in memory",
            "an edit that was reported as saved is lost when its node restarts during a partition";
        "Y18" "saved-before-commit" "holdfast-documents",
            "asynchronous replication behind a synchronous acknowledgement",
            "an edit that needs a majority is reported as saved while only one node has it";
    }
};

impl Scenario for Documents {
    fn info(&self) -> ScenarioInfo {
        let mut info = fast::info();
        info.lanes.push(full::FULL.info());
        info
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
