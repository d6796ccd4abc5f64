//! Shrinks and explains failing plans, however they are run.

use super::{
    counterexample::Counterexample,
    divergence::Divergence,
    error::RunError,
    now,
    run::{Detail, Run},
};
use crate::{
    first::{count, first},
    plan::{Plan, shrink, turn},
};
use holdfast_record::{Failure, worker::TurnInfo};
use std::time::Duration;

/// The time limit for finding the turning point.
const TURNING_POINT_TIMEOUT: Duration = Duration::from_secs(10);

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
        match Divergence::between(&first, &other) {
            Some(divergence) => Err(RunError::Diverged(divergence)),
            None => Ok(first),
        }
    }

    /// Runs a plan once. Returns its failure, if it has one, without shrinking.
    ///
    /// # Errors
    /// The same as [`run`](Runner::run).
    fn replay(&self, plan: &Plan) -> Result<Option<Counterexample>, RunError> {
        let run = self.run(plan, Detail::Timeline)?;
        Ok(Counterexample::new(plan, plan.clone(), run))
    }

    /// Shrinks a failing plan for at most `timeout`.
    ///
    /// # Errors
    /// [`RunError::Diverged`] if the plan does not fail in every run.
    fn shrink(&self, plan: &Plan, timeout: Duration) -> Result<Counterexample, RunError> {
        let not_reproduced = || {
            let unknown = RunError::Diverged(Divergence::of_outcome(plan.seed));
            self.run_twice(plan).err().unwrap_or(unknown)
        };
        let run = self.run(plan, Detail::Timeline)?;
        let failure = run.record.failure.ok_or_else(not_reproduced)?;

        let deadline = now() + timeout;
        let calls = &run.timeline.calls;
        let has_time = || now() < deadline;
        let small = shrink(plan, calls, failure.at_ns, &has_time, &mut |plans| {
            first(plans.len(), |index| {
                let is_due = has_time() && self.accepts(&plans[index], &failure);
                is_due.then(|| failure_time(self, &plans[index], &failure))?
            })
        });

        let run = self.run(&small, Detail::Timeline)?;
        let mut found = Counterexample::new(plan, small, run).ok_or_else(not_reproduced)?;
        if !timeout.is_zero() {
            found.turning_point = turning_point(self, &found.plan, &found.failure);
        }
        Ok(found)
    }
}

/// Returns the time at which a plan fails in the same way as `failure`, if it does.
fn failure_time(runner: &(impl Runner + ?Sized), plan: &Plan, failure: &Failure) -> Option<u64> {
    let other = runner.run(plan, Detail::Record).ok()?.record.failure?;
    other.is_like(failure).then_some(other.at_ns)
}

/// Returns the turning point of a plan's failure, if one is found in time.
fn turning_point(
    runner: &(impl Runner + ?Sized),
    plan: &Plan,
    failure: &Failure,
) -> Option<TurnInfo> {
    let deadline = now() + TURNING_POINT_TIMEOUT;
    let turn = turn(plan, failure.at_ns, &mut |forks| {
        count(forks.len(), |index| {
            now() < deadline && failure_time(runner, &forks[index], failure).is_some()
        })
    });

    // After the deadline, skipped runs were counted as passing.
    turn.filter(|_| now() < deadline)
}
