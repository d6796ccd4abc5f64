//! Finds a small plan that violates the same property as a given seed or plan.

use super::{
    RunArgs,
    runner::{Runner, Source, load, plan_of},
};
use holdfast_record::{
    Failure, SeedRecord, TimelineEvent,
    worker::{Shrunk, TurnInfo},
};
use holdfast_sim::{
    first::{count, first},
    plan::{Plan, shrink, turn},
};
use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

/// The properties whose violation means that the system did not recover.
const RECOVERY: [&str; 2] = ["liveness", "convergence"];
/// The time limit for finding the turning point.
const TURNING: Duration = Duration::from_secs(8);

/// Returns the CPU seconds allowed for variants of a failing run. A run stops at its failure, so one that takes much
/// longer has probably passed that point, and would spend most of its time on the final checks.
fn trial_seconds(failing: &SeedRecord) -> u64 {
    (2 * failing.cpu_ns + 300_000_000).div_ceil(1_000_000_000)
}

/// Shrinks the run specified by `args`, within `timeout`.
pub fn smaller(args: &RunArgs, timeout: Duration) -> Result<Shrunk, String> {
    let until = Instant::now() + timeout;
    let runner = Runner::new(args)?;
    let loaded = args.replay.as_deref().map(load).transpose()?;
    let source = match (&loaded, args.seed) {
        (Some(plan), _) => Source::Plan(plan),
        (None, Some(seed)) => Source::Seed(seed),
        (None, None) => return Err("specify a seed with --seed, or a plan with --replay".into()),
    };
    let (record, timeline) = runner.describe(source, timeout.as_secs())?;
    let mut limit = trial_seconds(&record);
    let failure = record.failure.ok_or("this run does not fail")?;
    let plan = plan_of(&timeline)?;
    let calls = timeline.calls;
    let runs = AtomicUsize::new(0);
    let has_time = || Instant::now() < until;
    let small = shrink(&plan, &calls, failure.at_ns, &has_time, &mut |plans| {
        let (index, (failed_at, seconds)) = first(plans.len(), |index| {
            let left = until.checked_duration_since(Instant::now())?;
            runs.fetch_add(1, Ordering::Relaxed);
            let seconds = limit.min(left.as_secs() + 1);
            let record = runner.run(Source::Plan(&plans[index]), seconds).ok()?;
            let broken = record.failure.as_ref()?;
            // Even a correct system cannot recover if the plan leaves it no time.
            let is_fair =
                plans[index].liveness_ns > 0 || !RECOVERY.contains(&broken.property.as_str());
            (is_fair && broken.is_like(&failure)).then_some((broken.at_ns, trial_seconds(&record)))
        })?;
        limit = seconds;
        Some((index, failed_at))
    });
    let cpu_ms = cpu_ms().unwrap_or(0);
    let turn = turning_point(&runner, &small, &failure, 2 * limit, until, &runs);
    Ok(Shrunk {
        turn,
        cpu_ms,
        struck_nodes: struck_nodes(&runner, &small, limit)?,
        faults: (plan.fault_count(), small.fault_count()),
        calls: (
            calls.len(),
            small.calls.as_ref().map_or(calls.len(), Vec::len),
        ),
        plan: small.to_short_json(),
        runs: runs.into_inner(),
    })
}

/// Runs a plan and counts the nodes that its faults affect.
fn struck_nodes(runner: &Runner, plan: &Plan, limit: u64) -> Result<usize, String> {
    let (_, timeline) = runner.describe(Source::Plan(plan), 4 * limit)?;
    let struck = timeline.events.into_iter().flat_map(|event| match event {
        TimelineEvent::Fault { lanes, .. } => lanes,
        _ => Vec::new(),
    });
    Ok(BTreeSet::from_iter(struck.filter(|lane| *lane < plan.nodes)).len())
}

/// Returns the CPU time of this process and its exited children, in milliseconds.
fn cpu_ms() -> Option<u64> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // Fields 14 to 17 of proc_pid_stat(5), in hundredths of a second. The name, field 2, may have spaces.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(4);
    times
        .map(|ticks| Some(ticks.parse::<u64>().ok()? * 10))
        .sum()
}

/// Finds the turning point of a failure. Each trial may take `seconds`. Returns `None` if none is found in time.
fn turning_point(
    runner: &Runner,
    plan: &Plan,
    failure: &Failure,
    seconds: u64,
    until: Instant,
    runs: &AtomicUsize,
) -> Option<TurnInfo> {
    let failed = runner.run(Source::Plan(plan), seconds).ok()?.failure?;
    let until = until.min(Instant::now() + TURNING);
    let turn = turn(plan, failed.at_ns.min(plan.horizon_ns), &mut |forks| {
        count(forks.len(), |index| {
            if Instant::now() >= until {
                return false;
            }
            runs.fetch_add(1, Ordering::Relaxed);
            let record = runner.run(Source::Plan(&forks[index]), seconds);
            let broken = record.ok().and_then(|record| record.failure);
            broken.is_some_and(|broken| broken.is_like(failure))
        })
    })?;
    // Discard the result after a timeout, because skipped trials were counted as passing.
    (Instant::now() < until).then_some(turn)
}
