//! The command line of a simulation worker, and the parts that all scenarios share.
//!
//! A worker is a binary that passes its [`Catalog`] of scenarios to [`main`]; `cargo xtask simulate` drives it. This crate
//! depends on no service and not on the node, so a worker with few scenarios compiles quickly.

mod black_box;
mod cli;
mod fast_lane;
pub mod info;
pub mod machine;
pub mod record;

pub use black_box::BLACK_BOX;
pub use cli::main;
pub use fast_lane::FastLane;

use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_sim::plan::{FaultPlan, Menu};

/// The scenarios that a worker links. Methods get only names that the catalog itself lists.
pub trait Catalog {
    /// Lists the scenarios, with the lanes that this worker can run.
    fn scenarios(&self) -> Vec<ScenarioInfo>;

    /// Lists the planted bugs.
    fn mutants(&self) -> Vec<MutantInfo>;

    /// Returns the menu that a scenario's plans are drawn from, if the search may vary them.
    fn menu(&self, scenario: &str, lane: Lane) -> Option<Menu>;

    /// Counts the clients that the calls of a plan can name.
    fn planned_clients(&self, scenario: &str, lane: Lane, plan: &FaultPlan) -> u32;

    /// Runs one seed or plan. In the full lane a process makes only one run.
    fn run(&self, scenario: &str, options: RunOptions, mutant: Option<&str>) -> Outcome;
}

/// The parameters of one run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RunOptions {
    /// The lane.
    pub lane: Lane,
    /// The seed or plan.
    pub source: Source,
    /// Whether only the properties of [`BLACK_BOX`] count.
    pub black_box: bool,
    /// Whether to record a timeline for the report.
    pub timeline: bool,
}

impl RunOptions {
    /// A run that checks all properties and records no timeline.
    pub fn new(lane: Lane, source: Source) -> Self {
        RunOptions {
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
    /// Everything drawn from a seed.
    Seed(u64),
    /// A fault plan as it is written; its seed draws the rest.
    Plan(FaultPlan),
}

impl Source {
    /// The seed from which whatever is not in the plan is drawn.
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
    /// Its record.
    pub record: SeedRecord,
    /// The timeline, if it was requested.
    pub timeline: Option<Timeline>,
}
