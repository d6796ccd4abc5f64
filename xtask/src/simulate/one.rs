//! Runs a single seed or plan and writes its HTML report.

use super::outcome::{Outcome, RunDirectory};
use super::{Arguments, Target, known, reproduce};
use crate::XtaskError;
use crate::worker::{AfterFailure, Job, Order, Worker, read_timeline, timeline_file};
use holdfast_record::worker::ScenarioInfo;
use holdfast_record::{Lane, SeedRecord};
use holdfast_text::{Charset, decode};
use std::path::Path;
use std::time::Instant;

/// Runs one seed in each selected scenario and lane.
pub(super) fn seed(
    worker: &Worker,
    targets: &[Target],
    arguments: &Arguments,
    seed: u64,
    directory: RunDirectory,
) -> Result<Outcome, XtaskError> {
    let began = Instant::now();
    let end = seed
        .checked_add(1)
        .ok_or_else(|| XtaskError::Usage(format!("seed {seed} is out of range")))?;
    let mut outcome = Outcome::new(directory, arguments.mutant.clone());
    for target in targets {
        let job = Job {
            scenario: target.scenario.clone(),
            lane: target.info.lane,
            seeds: seed..end,
            order: Order::Up,
            mutant: arguments.mutant.clone(),
            black_box: false,
            after_failure: AfterFailure::Continue,
        };
        let record = run_with_page(worker, &job, &mut outcome)?;
        outcome.add(target, vec![record], false);
        outcome.shrink_first_failure(worker, target, None)?;
    }
    outcome.finish(began.elapsed())
}

/// Runs the first seed of `job` and writes its HTML report.
pub(super) fn run_with_page(
    worker: &Worker,
    job: &Job,
    outcome: &mut Outcome,
) -> Result<SeedRecord, XtaskError> {
    let seed = job.seeds.start;
    let name = format!("{}-{}-seed-{seed}", job.scenario, job.lane);
    let timeline = timeline_file()?;
    let record = worker.run_one(job, seed, timeline.path())?;
    let again = reproduce(&job.scenario, job.lane, seed, job.mutant.as_deref());
    let story = read_timeline(timeline.path())?;
    outcome.write_page(&name, &record, story.as_ref(), &again)?;
    Ok(record)
}

/// Replays a saved plan.
pub(super) fn replay(
    worker: &Worker,
    scenarios: &[ScenarioInfo],
    arguments: &Arguments,
    plan: &Path,
    directory: RunDirectory,
) -> Result<Outcome, XtaskError> {
    let began = Instant::now();
    let scenario = match &arguments.scenario {
        Some(name) => name.clone(),
        None => scenario_of(plan)?,
    };
    known(scenarios, &scenario)?;
    let mut outcome = Outcome::new(directory, arguments.mutant.clone());
    let timeline = timeline_file()?;
    let mutant = arguments.mutant.as_deref();
    let record = worker.replay(&scenario, arguments.lane, mutant, plan, timeline.path())?;
    let again = super::replay(&scenario, arguments.lane, plan, mutant);
    let story = read_timeline(timeline.path())?;
    outcome.write_page(
        &format!("{scenario}-replay"),
        &record,
        story.as_ref(),
        &again,
    )?;
    let target = super::targets(scenarios, Some(&scenario), Some(record.lane))?;
    outcome.add(&target[0], vec![record], false);
    for broken in &mut outcome.failures {
        broken.reproduce.clone_from(&again);
    }
    outcome.shrink_first_failure(worker, &target[0], Some(plan))?;
    outcome.finish(began.elapsed())
}

/// Returns the scenario that a plan was generated for. Only the worker parses the rest of the plan.
pub(super) fn scenario_of(plan: &Path) -> Result<String, XtaskError> {
    let json = read_plan(plan)?;
    let name = json.get("scenario").and_then(|name| name.as_str());
    name.map(String::from).ok_or_else(|| {
        XtaskError::Usage(format!(
            "{} has no \"scenario\" field: specify the scenario on the command line",
            plan.display()
        ))
    })
}

/// Returns the lane of a plan, or `None` if the plan is invalid. The worker reports why.
pub(super) fn lane_of(plan: &Path) -> Option<Lane> {
    match read_plan(plan).ok()?.get("lane") {
        Some(lane) => lane.as_str()?.parse().ok(),
        None => Some(Lane::Fast),
    }
}

fn read_plan(plan: &Path) -> Result<serde_json::Value, XtaskError> {
    let operation = format!("read the plan {}", plan.display());
    let bytes = std::fs::read(plan).map_err(XtaskError::io(operation))?;
    let problem = |reason: String| XtaskError::Usage(format!("{} {reason}", plan.display()));
    let text = decode(&bytes, Charset::Utf8)
        .map_err(|reason| problem(format!("is not a text file: {reason}")))?;
    serde_json::from_str(&text).map_err(|e| problem(format!("is not valid JSON: {e}")))
}
