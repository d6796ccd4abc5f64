//! `documents`: replicas of a document that are edited independently, receive updates late, duplicated and reordered,
//! and crash.
//!
//! [`full`] runs full nodes with clients that edit over WebSocket.
//!
//! At the end, every replica has every edit. Their encodings must then be byte-identical, and the array must contain
//! exactly the numbers that were inserted and not deleted.

mod client;
mod drafts;
#[doc(hidden)]
pub mod full;
mod lifecycle;
mod visitors;

pub use holdfast_documents_fast_lane::*;
#[doc(hidden)]
pub use lifecycle::DocumentLifecycle;

use holdfast_crdt::Mutant;
use holdfast_documents_fast_lane as fast;
use holdfast_harness::{
    FullLane, Outcome, Planted, Run, Scenario, Switch::OfScenario, cluster::local::bug_number,
    planted_bugs, record::own_bug,
};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_runtime::{Catalog, catalog};

/// The services of the full lane's nodes.
#[doc(hidden)]
pub static CATALOG: Catalog = catalog![holdfast_documents::api::MANIFEST];

/// The scenario.
pub struct Documents;

const BUGS: &[Planted] = planted_bugs! {
    "documents" Fast {
        "Y1" "order-of-arrival" "holdfast-crdt" OfScenario(Mutant::OrderOfArrival as u8),
            "common YATA bug: client ids are not compared for inserts at the same position",
            "concurrent inserts at the same position are ordered by arrival";
        "Y2" "right-ignored" "holdfast-crdt" OfScenario(Mutant::RightIgnored as u8),
            "YATA without the right origin",
            "inserts with different right origins are ordered as if they had the same one";
        "Y3" "deletions-dropped" "holdfast-crdt" OfScenario(Mutant::DeletionsDropped as u8),
            "early versions of Yjs did not keep pending deletes",
            "a delete that arrives before its target is dropped";
        "Y4" "late-dropped" "holdfast-crdt" OfScenario(Mutant::LateDropped as u8),
            "pycrdt 0.14: out-of-order updates stay incomplete",
            "an update whose dependency is missing is dropped";
        "Y5" "overlap-skipped" "holdfast-crdt" OfScenario(Mutant::OverlapSkipped as u8),
            "common diff bug: a partially known run is treated as known",
            "the rest of a run is skipped if its start is already known";
        "Y6" "last-comer-wins" "holdfast-crdt" OfScenario(Mutant::LastComerWins as u8),
            "a map that resolves conflicts by arrival order",
            "the last value to arrive for a map key wins, regardless of its position";
        "Y7" "short-difference" "holdfast-crdt" OfScenario(Mutant::ShortDifference as u8),
            "off-by-one error in a state vector",
            "a diff omits the first unit that the peer is missing";
        "Y8" "deleted-again" "holdfast-crdt" OfScenario(Mutant::WrongRange as u8),
            "a deletion that ends in the middle of a run",
            "a delete removes the entire run in which it ends";
        "Y9" "shared-members" "holdfast-crdt" OfScenario(Mutant::SharedMembers as u8),
            "counters and sets built on one map key shared by all clients, as in Yjs tutorials",
            "concurrent increments or additions are lost";
        "Y10" "circles-left" "holdfast-crdt" OfScenario(Mutant::CirclesLeft as u8),
            "cycles from concurrent moves in a tree, the motivation for Kleppmann's move operation",
            "nodes that are moved under each other disappear from the tree";
    }
    "documents" Full {
        "Y11" "merged-not-told" "holdfast-documents" OfScenario(full::MERGED_NOT_BROADCAST),
            "yetone/cumora#262: a document is compacted while its updates are being read",
            "a lagging node is not notified of updates that were merged in the meantime";
        "Y12" "saved-in-memory" "holdfast-journal" OfScenario(bug_number(holdfast_journal::Mutant::NotWritten)),
            "acknowledging an edit that is only in memory",
            "an edit that was reported as saved is lost when its node restarts during a partition";
        "Y18" "saved-before-commit" "holdfast-documents" OfScenario(full::SAVED_BEFORE_COMMIT),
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
            Lane::Fast => fast::run(&run.options(), own_bug(run, &Mutant::ALL, |bug| bug as u8)),
            Lane::Full => full::FULL.run(run, &[]),
        }
    }
}
