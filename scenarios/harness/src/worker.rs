//! A worker with both lanes and the planted bugs of some scenarios. `holdfast_record::worker` describes its command line.

pub use mimalloc::MiMalloc;

use crate::{FullLane, Planted, Scenario, inventory};
use holdfast_api::table::Routes;
use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_record::{Lane, coverage::Inventory};
use holdfast_sim::plan::{Event, Plan};
use holdfast_worker::{Catalog, Outcome, Run, reject_events};
use std::process::ExitCode;

/// Defines the `main` of a worker, given its scenarios and the services of their nodes.
#[macro_export]
macro_rules! worker {
    ($scenarios:expr, $services:expr) => {
        /// A simulation makes many small, short-lived allocations.
        #[global_allocator]
        static ALLOCATOR: $crate::worker::MiMalloc = $crate::worker::MiMalloc;

        fn main() -> ::std::process::ExitCode {
            $crate::worker::main($scenarios, $services)
        }
    };
}

/// Runs the command line.
pub fn main(
    scenarios: &'static [&'static dyn Scenario],
    services: &'static [&'static Routes],
) -> ExitCode {
    holdfast_worker::main(&Worker {
        scenarios,
        services,
    })
}

struct Worker {
    scenarios: &'static [&'static dyn Scenario],
    services: &'static [&'static Routes],
}

impl Worker {
    fn scenario(&self, name: &str) -> &'static dyn Scenario {
        let mut all = self.scenarios.iter().copied();
        let found = all.find(|scenario| scenario.info().name == name);
        found.expect("the command line has checked the name")
    }

    fn full_lane(&self, scenario: &str, lane: Lane) -> Option<&'static FullLane> {
        let full = self.scenario(scenario).full_lane();
        full.filter(|_| lane == Lane::Full)
    }

    fn planted(&self) -> impl Iterator<Item = &'static Planted> {
        self.scenarios
            .iter()
            .flat_map(|scenario| scenario.planted())
    }
}

impl Catalog for Worker {
    fn scenarios(&self) -> Vec<ScenarioInfo> {
        self.scenarios
            .iter()
            .map(|scenario| scenario.info())
            .collect()
    }

    fn mutants(&self) -> Vec<MutantInfo> {
        self.planted().map(Planted::info).collect()
    }

    fn inventory(&self) -> Inventory {
        inventory(self.services)
    }

    fn plan(&self, scenario: &str, lane: Lane, seed: u64) -> Option<Plan> {
        match self.full_lane(scenario, lane) {
            Some(full) => Some(full.plan(seed)),
            None => Some(Plan::draw(seed, &self.scenario(scenario).menu(lane)?)),
        }
    }

    fn planned_clients(&self, scenario: &str, lane: Lane, plan: &Plan) -> u32 {
        self.scenario(scenario).planned_clients(lane, plan)
    }

    fn check_events(&self, scenario: &str, lane: Lane, events: &[Event]) -> Result<(), String> {
        match self.full_lane(scenario, lane) {
            Some(full) => full.check(events),
            None => reject_events(events),
        }
    }

    fn run(&self, scenario: &str, run: &Run) -> Outcome {
        match self.full_lane(scenario, run.lane) {
            Some(full) => full.run(run),
            None => self.scenario(scenario).run(run),
        }
    }
}
