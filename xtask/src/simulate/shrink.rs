//! Shrinks a failed run to a minimal one that violates the same property, and describes it in a few lines.

use super::Target;
use super::outcome::{FailedSeed, Outcome, ShrunkRun};
use crate::XtaskError;
use crate::worker::{Cause, Source, Worker, read_timeline, timeline_file};
use holdfast_record::TimelineEvent;
use holdfast_reports::story::{story, turning};
use std::path::Path;

impl Outcome {
    /// Shrinks the first failure of a scenario and lane.
    pub(super) fn shrink_first_failure(
        &mut self,
        worker: &Worker,
        target: &Target,
        plan: Option<&Path>,
    ) -> Result<(), XtaskError> {
        let matches_target = |broken: &&FailedSeed| target.holds(&broken.scenario, broken.lane);
        let Some(first) = self
            .failures
            .iter()
            .filter(matches_target)
            .min_by_key(|b| b.seed)
        else {
            return Ok(());
        };
        let scenario = first.scenario.clone();
        let lane = first.lane;
        let seed = first.seed;
        let cause = Cause {
            scenario,
            lane,
            mutant: self.mutant.clone(),
            source: match plan {
                Some(plan) => Source::Plan(plan.to_owned()),
                None => Source::Seed(seed),
            },
        };
        let name = format!("{}-{lane}-smaller", cause.scenario);
        let smaller = smaller(worker, &cause, &name, self)?;
        if smaller.is_none() {
            eprintln!(
                "cannot shrink {} {lane} seed {seed}: it has no fault plan, or its worker crashes",
                cause.scenario
            );
        }
        let mut failures = self.failures.iter_mut();
        let this = |b: &&mut FailedSeed| target.holds(&b.scenario, b.lane) && b.seed == seed;
        failures
            .find(this)
            .expect("the failure is recorded")
            .smaller = smaller;
        Ok(())
    }
}

/// Shrinks a failed run and writes the HTML report of the result as `name`. Returns `None` if the run has no plan or
/// cannot be shrunk.
fn smaller(
    worker: &Worker,
    cause: &Cause,
    name: &str,
    outcome: &mut Outcome,
) -> Result<Option<ShrunkRun>, XtaskError> {
    let Some(shrunk) = worker.shrink_in_time(cause) else {
        return Ok(None);
    };
    let plan = outcome
        .directory
        .write(&format!("{name}.plan.json"), shrunk.plan.as_bytes())?;
    let mutant = cause.mutant.as_deref();
    let timeline = timeline_file()?;
    let record = worker.replay(
        &cause.scenario,
        Some(cause.lane),
        mutant,
        &outcome.directory.path(&format!("{name}.plan.json")),
        timeline.path(),
    )?;
    let reproduce = super::replay(&cause.scenario, None, &plan, mutant);
    let Some(mut drawn) = read_timeline(timeline.path())? else {
        return Ok(None);
    };
    // Keep the compact form of the plan, because writing the report saves it again.
    drawn.plan = shrunk.plan;
    if let Some(turn) = &shrunk.turn {
        drawn.events.insert(0, turning(turn));
        drawn.events.sort_by_key(TimelineEvent::at);
    }
    outcome.write_page(name, &record, Some(&drawn), &reproduce)?;
    let page = outcome.pages.last().expect("a report was just written");
    Ok(Some(ShrunkRun {
        faults: shrunk.faults,
        calls: shrunk.calls,
        story: story(&drawn),
        page: page.page.clone(),
        reproduce,
    }))
}
