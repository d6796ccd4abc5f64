//! The settings, workloads and fast lane of the `raft-kv` scenario. The rest is in `holdfast-kv-scenario`.
//!
//! It compiles neither the node nor SQLite, so its worker gives the first results of a build.

pub mod check;
pub mod fast;
pub mod replicas;
mod requests;
pub mod workload;

use holdfast_record::Lane;
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::plan::{Menu, Plan, Recipe, SwarmOption};
use holdfast_worker::record::{cpu_ns, failure, record};
use holdfast_worker::{
    BLACK_BOX, Outcome, Run, Source,
    info::{describe, lane},
};

/// The name of the scenario.
pub const NAME: &str = "raft-kv";

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    describe(
        NAME,
        "replicated key-value store: linearizable, with exactly-once commands, under any faults",
        &[
            "lost acknowledged writes",
            "stale reads",
            "commands applied twice",
            "divergent replicas",
            "nodes that fail to restart",
        ],
        vec![lane(NAME, Lane::Fast, 2_000, replicas::MARKS)],
    )
}

/// Returns the faults from which plans are generated.
pub fn menu(lane: Lane) -> Menu {
    let mut menu = Menu::new(NAME);
    let more = [Recipe::SyncError, Recipe::Ambush, Recipe::LoseDisk];
    menu.recipes.extend(more);
    if lane == Lane::Fast {
        // One minute in total, most of it with faults.
        menu.horizon_ns = 42_000_000_000;
        menu.liveness_ns = 18_000_000_000;
        menu.outcasts = 0.3;
        // One seed in eight starts with a single initial member.
        menu.node_counts = vec![3, 5, 3, 5, 3, 5, 3, 1];
        menu.joining_nodes = 0.25;
        menu.max_drift_ppm = 200_000;
        menu.recipes.extend([
            Recipe::WithholdNewTerms,
            Recipe::CutCandidates,
            Recipe::Amnesia,
        ]);
        menu.swarm_options = vec![
            (SwarmOption::TinyLimits, 0.25),
            (SwarmOption::OddRequests, 0.25),
            (SwarmOption::LongWaits, 0.2),
        ];
    }
    menu
}

/// Runs one seed or plan in the fast lane.
pub fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let mut plan = match &run.source {
        Source::Seed(seed) => Plan::draw(*seed, &menu(Lane::Fast)),
        Source::Plan(plan) => plan.clone(),
    };
    plan.lane = Lane::Fast;

    let mut record = record(NAME, Lane::Fast, &plan);
    let options = fast::Options {
        heeded: run.black_box.then_some(BLACK_BOX),
        timeline: run.timeline,
    };
    let ended = fast::run(plan, &options, &mut record);
    record.failure = ended.broken.as_ref().map(failure);
    record.cpu_ns = cpu_ns() - began;
    Outcome {
        record,
        timeline: ended.timeline,
    }
}
