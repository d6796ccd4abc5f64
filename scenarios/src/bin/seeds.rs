//! The worker with both lanes and all planted bugs. `holdfast_record::worker` describes its command line.

use holdfast_record::Lane;
use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_scenarios::{Run, SCENARIOS, Scenario, Switch, find, find_mutant, mutants};
use holdfast_sim::plan::{FaultPlan, Menu};
use holdfast_worker::{Catalog, Outcome, RunOptions};
use std::process::ExitCode;

/// A simulation makes many small, short-lived allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

struct All;

fn listed(name: &str) -> &'static dyn Scenario {
    find(name).expect("the worker has checked the name")
}

impl Catalog for All {
    fn scenarios(&self) -> Vec<ScenarioInfo> {
        SCENARIOS.iter().map(|scenario| scenario.info()).collect()
    }

    fn mutants(&self) -> Vec<MutantInfo> {
        mutants().into_iter().map(|bug| bug.info()).collect()
    }

    fn menu(&self, scenario: &str, lane: Lane) -> Option<Menu> {
        listed(scenario).menu(lane)
    }

    fn planned_clients(&self, scenario: &str, lane: Lane, plan: &FaultPlan) -> u32 {
        listed(scenario).planned_clients(lane, plan)
    }

    fn run(&self, scenario: &str, options: RunOptions, mutant: Option<&str>) -> Outcome {
        // Scenario-specific bug numbers are not unique across scenarios.
        let mutant = mutant
            .and_then(find_mutant)
            .filter(|bug| bug.scenario == scenario || !matches!(bug.switch, Switch::OfScenario(_)));
        listed(scenario).run(&Run {
            lane: options.lane,
            source: options.source,
            mutant,
            black_box: options.black_box,
            timeline: options.timeline,
        })
    }
}

fn main() -> ExitCode {
    holdfast_worker::main(&All)
}
