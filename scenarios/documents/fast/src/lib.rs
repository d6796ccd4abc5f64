//! The fast lane of the `documents` scenario: replicas are edited independently, receive updates late, duplicated,
//! reordered and truncated, and crash.
//!
//! Each edit must have the same effect on its own replica as on a plain model. Once all replicas have every update,
//! they must be equal, and concurrent edits must have been merged as specified.

mod containers;
mod editor;
mod models;
mod nodes;
mod numbers;
mod ordering;
mod shared;
mod text;
mod tree;
mod views;
mod world;

use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_sim::{check::panics::without_panic, steps::Steps};
use holdfast_worker::{
    Outcome, Run,
    info::describe,
    record::{cpu_ns, in_fast_lane},
};
use world::World;

/// The name of the scenario.
pub const NAME: &str = "documents";

const MARKS: &[&str] = &[
    "copy-killed",
    "copies-many",
    "diff-taken",
    "update-late",
    "update-truncated",
    "update-twice",
];

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    describe(
        NAME,
        "documents: replicas with the same edits converge, regardless of delivery order",
        &["divergent replicas", "lost or resurrected edits"],
        vec![LaneInfo {
            lane: Lane::Fast,
            default_seeds: 500,
            varies: false,
            marks: MARKS.iter().map(|mark| mark.to_string()).collect(),
            mark_every: MARKS.iter().map(|mark| (mark.to_string(), 20)).collect(),
        }],
    )
}

/// Runs one seed or plan in the fast lane.
pub fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let mut world = World::new(run);
    let steps = Steps::new(&plan, world.step_count());
    let broken = without_panic(|| world.run(steps)).err();
    in_fast_lane(NAME, &plan, began, world.finish(broken))
}
