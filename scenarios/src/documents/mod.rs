//! `documents`: copies of a document that are edited apart, hear of each other late, twice and in any order, and crash.
//!
//! [`full`] has whole nodes, and people who edit over WebSocket.
//!
//! In the end all have every edit. Then they are equal, to the last byte of their encoding, and the array has exactly the numbers that were put in
//! and not taken out.

pub(crate) mod full;

use crate::{
    Outcome, Planted, Run, Scenario, Switch::OfScenario, info::lane, record::own_bug, zoo::zoo,
};
use holdfast_crdt::Mutant;
use holdfast_documents_scenario::{self as fast, NAME};
use holdfast_record::{Lane, worker::ScenarioInfo};

/// The scenario.
pub struct Documents;

const BUGS: &[Planted] = zoo! {
    "documents" Fast {
        "Y1" "order-of-arrival" "holdfast-crdt" OfScenario(Mutant::OrderOfArrival as u8),
            "a classic of YATA: authors at one place are not compared",
            "of two texts typed at one place the one that comes first stays first";
        "Y2" "right-ignored" "holdfast-crdt" OfScenario(Mutant::RightIgnored as u8),
            "YATA without the right origin",
            "what was typed before different units finds its place as if it had been before the same";
        "Y3" "deletions-dropped" "holdfast-crdt" OfScenario(Mutant::DeletionsDropped as u8),
            "pending deletes that were not kept in early versions of Yjs",
            "a deletion that comes before what it deletes is forgotten";
        "Y4" "late-dropped" "holdfast-crdt" OfScenario(Mutant::LateDropped as u8),
            "pycrdt 0.14: updates out of order stay incomplete",
            "an update that builds on one that is not there is forgotten";
        "Y5" "overlap-skipped" "holdfast-crdt" OfScenario(Mutant::OverlapSkipped as u8),
            "a classic of differences: a run that is known in part passes for known",
            "the end of a run whose beginning is known is skipped";
        "Y6" "last-comer-wins" "holdfast-crdt" OfScenario(Mutant::LastComerWins as u8),
            "a map by order of arrival",
            "the value of a member that comes last counts, wherever its place is";
        "Y7" "short-difference" "holdfast-crdt" OfScenario(Mutant::ShortDifference as u8),
            "off by one in a state vector",
            "a difference leaves out the first unit that the other lacks";
        "Y8" "deleted-again" "holdfast-crdt" OfScenario(Mutant::WrongRange as u8),
            "a deletion that ends in the middle of a run",
            "a deletion takes the whole run that it ends in";
        "Y9" "shared-members" "holdfast-crdt" OfScenario(Mutant::SharedMembers as u8),
            "counters and sets built on a map with one member for all authors, as tutorials for Yjs do",
            "what is counted or added at the same time is lost";
        "Y10" "circles-left" "holdfast-crdt" OfScenario(Mutant::CirclesLeft as u8),
            "trees whose nodes were moved into each other, the reason for Kleppmann's move operation",
            "nodes that are moved into each other vanish from the tree";
    }
    "documents" Full {
        "Y11" "merged-not-told" "holdfast-documents" OfScenario(full::MERGED_NOT_TOLD),
            "yetone/cumora#262: a document that is compacted while others read its updates",
            "a node that is behind is not told of updates that were merged meanwhile";
    }
};

impl Scenario for Documents {
    fn info(&self) -> ScenarioInfo {
        let mut info = fast::info();
        info.lanes.push(lane(NAME, Lane::Full, 40, full::MARKS));
        info
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(&run.options(), own_bug(run, &Mutant::ALL, |bug| bug as u8)),
            Lane::Full => full::run(run),
        }
    }
}
