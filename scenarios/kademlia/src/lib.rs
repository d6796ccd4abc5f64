//! `kademlia`: a few hundred to 2,000 DHT nodes that look up and store records, while nodes crash, join and leave,
//! become unreachable, or are Byzantine.
//!
//! The fast lane (`holdfast-kademlia-fast-lane`) runs many cores. It derives its faults from the seed alone, and
//! ignores the rest of a fault plan. The full lane ([`full`]) runs a few dozen production nodes.

mod full;
mod planted_bugs;

pub use planted_bugs::BUGS;

use holdfast_harness::{FullLane, Planted, Scenario};
use holdfast_kademlia_fast_lane as fast;
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_worker::{Outcome, Run};

/// The scenario.
pub struct Kademlia;

impl Scenario for Kademlia {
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
