//! `kademlia`: a few hundred to 2,000 DHT nodes that look up and store records, while nodes crash, join and leave,
//! become unreachable, or are Byzantine.
//!
//! The fast lane for overlays (`holdfast_sim::overlay`) runs many cores. It derives its faults from the seed alone, and
//! ignores the rest of a fault plan. The full lane ([`full`]) runs a few dozen production nodes.

mod full;
mod planted_bugs;

#[doc(hidden)]
pub use planted_bugs::BUGS;

pub use holdfast_kademlia_fast_lane::*;

use holdfast_harness::{FullLane, Outcome, Planted, Run, Scenario};
use holdfast_kademlia_fast_lane as fast;
use holdfast_record::{Lane, worker::ScenarioInfo};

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
            Lane::Fast => fast::run(&run.options(), run.mutant.and_then(Planted::kademlia)),
            Lane::Full => full::FULL.run(run, &[]),
        }
    }
}
