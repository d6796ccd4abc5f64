//! Records of runs: how they begin, and what every run of a lane leaves in them.

use crate::{Outcome, Run, Source, Switch};
use holdfast_record::{Failure, Lane, SeedRecord};
use holdfast_sim::{
    check::Violation,
    full::{self, Settings, World},
    plan::FaultPlan,
    trace::Trace,
};
use rustix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;

/// A record of a run in which nothing was counted yet.
pub(crate) fn record(scenario: &str, lane: Lane, plan: &FaultPlan) -> SeedRecord {
    SeedRecord {
        scenario: scenario.into(),
        lane,
        seed: plan.seed,
        nodes: plan.nodes,
        simulated_ns: 0,
        cpu_ns: 0,
        messages: 0,
        operations: 0,
        unknown: 0,
        faults: Default::default(),
        marks: Default::default(),
        states: BTreeMap::new(),
        trace_hash: String::new(),
        failure: None,
    }
}

/// The plan of a run in the full lane: the one that it is given, or the one that `draw` makes of its seed.
pub(crate) fn full_plan(run: &Run, draw: impl FnOnce(u64) -> FaultPlan) -> FaultPlan {
    let mut plan = match &run.source {
        Source::Seed(seed) => draw(*seed),
        Source::Plan(plan) => plan.clone(),
    };
    plan.lane = Lane::Full;
    plan
}

/// Runs whole nodes and their clients, and records the result. `simulate` returns how much was asked for.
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

/// The result of a run in the fast lane, of a scenario that steps its own world.
pub(crate) struct Stepped {
    pub now: u64,
    pub operations: u64,
    pub marks: BTreeMap<String, u64>,
    pub trace: Trace,
    pub broken: Option<Violation>,
}

/// Records the result of such a run. `began` is the [CPU time](cpu_ns) before it was made.
pub(crate) fn in_fast_lane(
    scenario: &str,
    plan: &FaultPlan,
    began: u64,
    mut ended: Stepped,
) -> Outcome {
    let mut record = record(scenario, Lane::Fast, plan);
    record.simulated_ns = ended.now;
    record.operations = ended.operations;
    record.marks = ended.marks;
    record.trace_hash = format!("{:016x}", ended.trace.hash());
    record.failure = ended
        .broken
        .map(|violation| failure(&(ended.now, violation)));
    record.cpu_ns = cpu_ns() - began;
    Outcome {
        record,
        timeline: ended.trace.finish(plan.to_json()),
    }
}

/// The bug to plant, among those that a scenario declares itself.
pub(crate) fn own_bug<M: Copy>(run: &Run, bugs: &[M], number: impl Fn(M) -> u8) -> Option<M> {
    let planted = run.mutant.map(|planted| planted.switch);
    let is_planted = |bug: &M| planted == Some(Switch::OfScenario(number(*bug)));
    bugs.iter().copied().find(is_planted)
}

/// The failure that a violation is.
pub(crate) fn failure((at_ns, violation): &(u64, Violation)) -> Failure {
    Failure {
        property: violation.property.into(),
        message: violation.message.clone(),
        at_ns: violation.at_ns.unwrap_or(*at_ns),
        node: violation.node,
    }
}

/// CPU time that this process has used, nanoseconds.
pub(crate) fn cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}
