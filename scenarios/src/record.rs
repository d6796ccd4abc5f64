//! Plans and records of runs in the full lane.

use crate::{Outcome, Run, Source, Switch};
use holdfast_record::Lane;
use holdfast_sim::{
    full::{self, Settings, World},
    plan::FaultPlan,
};
pub(crate) use holdfast_worker::record::{Stepped, cpu_ns, failure, in_fast_lane};

/// Returns the plan of a full-lane run: the given plan, or one that `draw` generates from the seed.
pub(crate) fn full_plan(run: &Run, draw: impl FnOnce(u64) -> FaultPlan) -> FaultPlan {
    let mut plan = match &run.source {
        Source::Seed(seed) => draw(*seed),
        Source::Plan(plan) => plan.clone(),
    };
    plan.lane = Lane::Full;
    plan
}

/// Runs full nodes and their clients, and records the result. `simulate` returns the number of operations.
pub(crate) fn in_full_lane<F: Future<Output = u64>>(
    scenario: &str,
    run: &Run,
    mut settings: Settings,
    marks: &'static [&'static str],
    simulate: impl FnOnce(World) -> F + Send + 'static,
) -> Outcome {
    let began = cpu_ns();
    (settings.timeline, settings.marks) = (run.timeline, marks);
    let ended = full::run(settings, simulate);
    let mut record = ended.record();
    record.scenario = scenario.into();
    record.operations = ended.output.unwrap_or(0);
    record.cpu_ns = cpu_ns() - began;
    Outcome {
        record,
        timeline: ended.timeline,
    }
}

/// Returns the bug to plant, if it is one of the scenario's own `bugs`.
pub(crate) fn own_bug<M: Copy>(run: &Run, bugs: &[M], number: impl Fn(M) -> u8) -> Option<M> {
    let planted = run.mutant.map(|planted| planted.switch);
    let is_planted = |bug: &M| planted == Some(Switch::OfScenario(number(*bug)));
    bugs.iter().copied().find(is_planted)
}
