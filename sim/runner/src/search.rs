//! Shrinks and explains failing plans, however they are run.

use crate::{Divergence, Found};
use holdfast_record::{Failure, SeedRecord, Timeline, TimelineEvent, worker::TurnInfo};
use holdfast_reports::{
    html::{self, Page},
    story::turning,
};
use holdfast_sim::{
    first::{count, first},
    full::Ended,
    plan::{Plan, shrink_plan, turn},
};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The time limit for finding the turning point.
const TURNING_POINT_TIMEOUT: Duration = Duration::from_secs(10);

/// The amount of detail that a run records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Detail {
    /// Only the outcome.
    Record,
    /// Every event too.
    Timeline,
}

/// The result of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    /// The outcome.
    pub record: SeedRecord,
    /// The events. Empty unless they were [requested](Detail::Timeline).
    pub timeline: Timeline,
}

impl Run {
    /// Renders the run as an HTML page that shows the command to reproduce it.
    pub fn page(&self, reproduce: &str) -> String {
        html::page(&Page {
            record: &self.record,
            timeline: &self.timeline,
            reproduce,
        })
    }
}

impl<T> From<Ended<T>> for Run {
    fn from(ended: Ended<T>) -> Run {
        Run {
            record: ended.record(),
            timeline: ended.timeline.unwrap_or_default(),
        }
    }
}

/// The reason that a plan has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The process of a run could not be started, or its files could not be written or read.
    #[error("cannot run the simulation in a child process: {0}")]
    Io(#[from] std::io::Error),
    /// The process of a run crashed or timed out.
    #[error("seed {seed} did not finish: {reason}")]
    Unfinished {
        /// The seed of the run.
        seed: u64,
        /// The exit status and the last output of the process.
        reason: String,
    },
    /// All runs passed, but without the faults that they should have had. There is one line for each.
    #[error("the test passed, but has not tested what it describes:\n  {}", .0.join("\n  "))]
    NoEffect(Vec<String>),
    /// Two runs of one plan differ.
    #[error("{0}")]
    Diverged(Divergence),
}

/// Runs plans. The same plan must give the same run.
pub trait Runner: Sync {
    /// Runs a plan.
    ///
    /// # Errors
    /// The run has no result. A violated property is a result.
    fn run(&self, plan: &Plan, detail: Detail) -> Result<Run, RunError>;

    /// Returns whether shrinking may replace a plan that has `failure` with this one.
    fn accepts(&self, plan: &Plan, failure: &Failure) -> bool;

    /// Runs a plan twice, and returns the run with its timeline.
    ///
    /// # Errors
    /// [`RunError::Diverged`] names the first event at which the runs differ.
    fn run_twice(&self, plan: &Plan) -> Result<Run, RunError> {
        let first = self.run(plan, Detail::Timeline)?;
        let other = self.run(plan, Detail::Timeline)?;
        Divergence::between(&first, &other)
            .map_or(Ok(first), |divergence| Err(RunError::Diverged(divergence)))
    }

    /// Runs a plan once. Returns its failure, if it has one, without shrinking.
    ///
    /// # Errors
    /// The same as [`run`](Runner::run).
    fn replay(&self, plan: &Plan) -> Result<Option<Found>, RunError> {
        let run = self.run(plan, Detail::Timeline)?;
        Ok(Found::new(plan, plan.clone(), run))
    }

    /// Shrinks a failing plan for at most `timeout`.
    ///
    /// # Errors
    /// [`RunError::Diverged`] if the plan does not fail in every run.
    fn shrink(&self, plan: &Plan, timeout: Duration) -> Result<Found, RunError> {
        let not_reproduced = || {
            let unknown = RunError::Diverged(Divergence::of_outcome(plan.seed));
            self.run_twice(plan).err().unwrap_or(unknown)
        };
        let run = self.run(plan, Detail::Timeline)?;
        let failure = run.record.failure.ok_or_else(not_reproduced)?;

        let deadline = now() + timeout;
        let calls = &run.timeline.calls;
        let has_time = || now() < deadline;
        let small = shrink_plan(plan, calls, failure.at_ns, &has_time, &mut |plans| {
            first(plans.len(), |index| {
                let is_due = has_time() && self.accepts(&plans[index], &failure);
                is_due.then(|| failure_time(self, &plans[index], &failure))?
            })
        });

        let run = self.run(&small, Detail::Timeline)?;
        let mut found = Found::new(plan, small, run).ok_or_else(not_reproduced)?;
        if !timeout.is_zero() {
            mark_turning_point(self, &mut found);
        }
        Ok(found)
    }
}

/// Returns the time at which a plan fails in the same way as `failure`, if it does.
fn failure_time(runner: &(impl Runner + ?Sized), plan: &Plan, failure: &Failure) -> Option<u64> {
    let other = runner.run(plan, Detail::Record).ok()?.record.failure?;
    other.is_like(failure).then_some(other.at_ns)
}

/// Adds the turning point of a failure to its timeline, if one is found in time.
#[doc(hidden)]
pub fn mark_turning_point(runner: &(impl Runner + ?Sized), found: &mut Found) {
    let plan = found.plan_with_events();
    let failure = &found.failure;
    let deadline = now() + TURNING_POINT_TIMEOUT;
    let turn: Option<TurnInfo> = turn(&plan, failure.at_ns, &mut |forks| {
        count(forks.len(), |index| {
            let fork = plan.with(|plan| plan.base = forks[index].clone());
            now() < deadline && failure_time(runner, &fork, failure).is_some()
        })
    });

    // After the deadline, skipped runs were counted as passing.
    if let Some(turn) = turn.filter(|_| now() < deadline) {
        found.run.timeline.events.insert(0, turning(&turn));
        found.run.timeline.events.sort_by_key(TimelineEvent::at);
    }
}

/// Reads the real clock, for time limits only.
#[allow(clippy::disallowed_methods, reason = "time limits are in real time")]
#[doc(hidden)]
pub fn now() -> Instant {
    Instant::now()
}
