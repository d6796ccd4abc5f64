//! The worker with both lanes and all planted bugs. `holdfast_record::worker` describes its command line.

use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_record::{Lane, coverage::Inventory};
use holdfast_scenarios::{FullLane, Run, SCENARIOS, Scenario, Switch, find, find_mutant, mutants};
use holdfast_sim::plan::{Event, FaultPlan, Plan};
use holdfast_worker::{Catalog, Outcome, RunOptions, reject_events};
use std::process::ExitCode;

/// A simulation makes many small, short-lived allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

struct All;

fn listed(name: &str) -> &'static dyn Scenario {
    find(name).expect("the worker has checked the name")
}

fn full_lane(scenario: &str, lane: Lane) -> Option<&'static FullLane> {
    listed(scenario).full_lane().filter(|_| lane == Lane::Full)
}

impl Catalog for All {
    fn scenarios(&self) -> Vec<ScenarioInfo> {
        SCENARIOS.iter().map(|scenario| scenario.info()).collect()
    }

    fn mutants(&self) -> Vec<MutantInfo> {
        mutants().into_iter().map(|bug| bug.info()).collect()
    }

    fn inventory(&self) -> Inventory {
        holdfast_scenarios::inventory()
    }

    fn plan(&self, scenario: &str, lane: Lane, seed: u64) -> Option<Plan> {
        match full_lane(scenario, lane) {
            Some(full) => Some(full.plan(seed)),
            None => Some(FaultPlan::draw(seed, &listed(scenario).menu(lane)?).into()),
        }
    }

    fn planned_clients(&self, scenario: &str, lane: Lane, plan: &FaultPlan) -> u32 {
        listed(scenario).planned_clients(lane, plan)
    }

    fn check_events(&self, scenario: &str, lane: Lane, events: &[Event]) -> Result<(), String> {
        match full_lane(scenario, lane) {
            Some(full) => full.check(events),
            None => reject_events(events),
        }
    }

    fn run(&self, scenario: &str, options: RunOptions, mutant: Option<&str>) -> Outcome {
        // Scenario-specific bug numbers are not unique across scenarios.
        let mutant = mutant
            .and_then(find_mutant)
            .filter(|bug| bug.scenario == scenario || !matches!(bug.switch, Switch::OfScenario(_)));
        let run = Run {
            lane: options.lane,
            source: options.source,
            mutant,
            black_box: options.black_box,
            timeline: options.timeline,
        };
        match full_lane(scenario, run.lane) {
            Some(full) => full.run(&run, &options.events),
            None => listed(scenario).run(&run),
        }
    }
}

fn main() -> ExitCode {
    holdfast_worker::main(&All)
}
