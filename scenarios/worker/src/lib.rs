//! The command line of a simulation worker, and the parts that all scenarios share.
//!
//! A worker is a binary that passes its [`Catalog`] of scenarios to [`main`]; `cargo xtask simulate` drives it. This crate
//! depends on no service and not on the node, so a worker with few scenarios compiles quickly.

mod black_box;
mod cli;
mod fast_lane;
pub mod info;
pub mod record;
pub mod step_log;

pub use black_box::BLACK_BOX;
pub use cli::main;
pub use fast_lane::FastLane;

use holdfast_record::coverage::Inventory;
use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_sim::plan::{Event, Plan};

/// The scenarios linked into a worker. Methods are called only with names that the catalog lists.
pub trait Catalog {
    /// Lists the scenarios, with the lanes that this worker can run.
    fn scenarios(&self) -> Vec<ScenarioInfo>;

    /// Lists the planted bugs.
    fn mutants(&self) -> Vec<MutantInfo>;

    /// Lists the operations, fault kinds and fault points that the scenarios can exercise.
    fn inventory(&self) -> Inventory {
        Inventory::default()
    }

    /// Returns the plan of a seed, if it is known before the run.
    fn plan(&self, scenario: &str, lane: Lane, seed: u64) -> Option<Plan>;

    /// Returns the plan with which exploring starts, unless that is a seed's plan without its faults.
    fn first_plan(&self, _scenario: &str, _lane: Lane) -> Option<Plan> {
        None
    }

    /// Returns the number of clients that a plan's calls can refer to.
    fn planned_clients(&self, scenario: &str, lane: Lane, plan: &Plan) -> u32;

    /// Checks that a lane can perform all of a plan's events.
    ///
    /// # Errors
    /// The field and the problem of the first event that it cannot perform.
    fn check_events(&self, _scenario: &str, _lane: Lane, events: &[Event]) -> Result<(), String> {
        reject_events(events)
    }

    /// Runs one seed or plan, with the planted bug that this thread has selected. The full lane allows only one run per process.
    fn run(&self, scenario: &str, run: &Run) -> Outcome;
}

/// The [check](Catalog::check_events) of a lane that performs no events.
///
/// # Errors
/// If there are any.
pub fn reject_events(events: &[Event]) -> Result<(), String> {
    match events {
        [] => Ok(()),
        _ => Err("events: only the full lane supports events".into()),
    }
}

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The lane.
    pub lane: Lane,
    /// The seed or plan.
    pub source: Source,
    /// Whether only the properties in [`BLACK_BOX`] are checked.
    pub black_box: bool,
    /// Whether to record a timeline for the report.
    pub timeline: bool,
}

impl Run {
    /// Returns options that check all properties and record no timeline.
    pub fn new(lane: Lane, source: Source) -> Self {
        Run {
            lane,
            source,
            black_box: false,
            timeline: false,
        }
    }
}

/// The input of a run.
#[derive(Clone, Debug)]
pub enum Source {
    /// A seed from which the whole run is derived.
    Seed(u64),
    /// An explicit fault plan. Everything else is derived from its seed.
    Plan(Plan),
}

impl Source {
    /// Returns the given plan, or else one without faults. It suits a fast lane whose only input is its
    /// [steps](holdfast_sim::steps).
    pub fn steps_plan(&self, scenario: &str) -> Plan {
        match self {
            Source::Seed(seed) => Plan::quiet(scenario, *seed, 1, 1),
            Source::Plan(plan) => plan.clone(),
        }
    }

    /// Returns the seed for all choices that the plan does not fix.
    pub fn seed(&self) -> u64 {
        match self {
            Source::Seed(seed) => *seed,
            Source::Plan(plan) => plan.seed,
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The run's record.
    pub record: SeedRecord,
    /// The timeline, if it was requested.
    pub timeline: Option<Timeline>,
}
