//! Builds the records of runs.

use crate::Outcome;
use holdfast_record::{Failure, Lane, SeedRecord};
use holdfast_sim::{check::Violation, plan::Plan, trace::Trace};
use rustix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;

/// Returns a run's record with all counters at zero.
pub fn record(scenario: &str, lane: Lane, plan: &Plan) -> SeedRecord {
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

/// The result of a fast-lane run, for a scenario that steps its own world.
pub struct Stepped {
    /// The simulated time at the end, in nanoseconds.
    pub now: u64,
    /// The number of operations.
    pub operations: u64,
    /// The hit count of each mark.
    pub marks: BTreeMap<String, u64>,
    /// The trace.
    pub trace: Trace,
    /// The violation that ended the run, if any.
    pub broken: Option<Violation>,
}

/// Records the result of such a run. `began` is the [CPU time](cpu_ns) at its start.
pub fn in_fast_lane(scenario: &str, plan: &Plan, began: u64, mut ended: Stepped) -> Outcome {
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

/// Converts a violation into a failure record.
pub fn failure((at_ns, violation): &(u64, Violation)) -> Failure {
    Failure {
        property: violation.property.into(),
        message: violation.message.clone(),
        at_ns: violation.at_ns.unwrap_or(*at_ns),
        node: violation.node,
    }
}

/// Returns the CPU time that this process has used, in nanoseconds.
pub fn cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}
