//! Checks the on-disk ledger against an independent model, on a machine that can lose power at any disk operation.
//!
//! The full lane shares the [`model`], the [`request`]s and their [`generate`]or.

mod checks;
mod expected;
pub mod frame;
pub mod generate;
mod jobs;
mod marks;
pub mod model;
pub mod request;
#[cfg(test)]
mod resources;
pub mod sessions;
mod storage;
mod workload;
mod world;

use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_sim::check::panics::without_panic;
use holdfast_worker::{
    Outcome, Run,
    info::describe,
    record::{Stepped, cpu_ns, in_fast_lane},
};
use world::World;

/// The name of the scenario.
pub const NAME: &str = "ledger";

/// The directory of the ledger's files.
const BOOKS: &str = "books";

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    let marks = marks::all().iter().map(|mark| mark.to_string());
    describe(
        NAME,
        "double-entry ledger on a cluster, accessed through the TigerBeetle protocol and HTTP",
        &[
            "lost or duplicated transfers",
            "inconsistent balances",
            "wrong results and reports",
        ],
        vec![LaneInfo {
            lane: Lane::Fast,
            default_seeds: 300,
            varies: false,
            mark_every: marks.clone().map(|mark| (mark, 40)).collect(),
            marks: marks.collect(),
        }],
    )
}

/// Runs one seed in the fast lane.
pub fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let mut world = World::new(plan.seed, run.timeline);
    let broken = without_panic(|| world.run(&plan)).err();
    let ended = Stepped {
        now: world.machine.now,
        operations: world.log.len() as u64,
        marks: world.machine.marks.counts(),
        trace: world.machine.trace,
        broken,
    };
    in_fast_lane(NAME, &plan, began, ended)
}
