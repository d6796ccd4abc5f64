//! `kademlia`: a few hundred to two thousand nodes of the DHT that look things up and store them, while nodes die, come
//! and go, cannot be reached, or lie.
//!
//! The fast lane of overlays (`holdfast_sim::overlay`) runs many cores; what befalls them is drawn from the seed alone: of
//! a fault plan only the seed is taken. The full lane ([`full`]) runs some dozens of nodes as they are in production.

mod full;

pub use holdfast_kademlia_scenario::{Misled, among_sybils};

use crate::{Outcome, Planted, Run, Scenario, info::lane};
use holdfast_kademlia_scenario::{self as fast, NAME};
use holdfast_record::{Lane, worker::ScenarioInfo};

/// The scenario.
pub struct Kademlia;

impl Scenario for Kademlia {
    fn info(&self) -> ScenarioInfo {
        let mut info = fast::info();
        info.lanes
            .push(lane(NAME, Lane::Full, full::DEFAULT_SEEDS, full::MARKS));
        info
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => fast::run(&run.options(), run.mutant.and_then(Planted::kademlia)),
            Lane::Full => full::run(run),
        }
    }
}
