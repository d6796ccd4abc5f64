//! Runs the seeds once without a mutant, and then each mutant on the seeds that it can affect.

use super::mutant::Mutant;
use super::process::{FailedSeed, Runner};
use holdfast_record::{Lane, SeedRecord};
use serde::Serialize;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use xtask::XtaskError;

/// The CPU time that the seeds of one fast-lane process should take.
const BATCH_TIME: Duration = Duration::from_millis(200);
/// The lowest cost of a seed, which bounds the number of seeds in a budget.
const MIN_SEED_TIME: Duration = Duration::from_micros(100);
const BASELINE_CPU_LIMIT: Duration = Duration::from_secs(300);

/// The unmutated results of seeds that run in one process.
pub(super) struct Batch<'a> {
    runner: &'a Runner<'a>,
    seeds: Range<u64>,
    /// The CPU time of the lane's earlier batches.
    start: Duration,
    cpu: Duration,
    trace_hashes: Vec<String>,
    reached: BTreeSet<String>,
    /// The mutants that would have changed a value.
    differing: BTreeSet<String>,
}

impl Batch<'_> {
    fn lane(&self) -> (&str, Lane) {
        (&self.runner.tested.scenario, self.runner.tested.lane)
    }
}

/// The result of running seeds against a mutant.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub(super) enum Outcome {
    Killed {
        /// The cost of all seeds up to the failing one, including those that were skipped.
        cpu_seconds: f64,
        by: FailedSeed,
    },
    Survived {
        changed_traces: usize,
    },
    NoEffect {
        /// Whether the mutated code ever behaved differently. If not, no seed had the boundary value or the error.
        was_triggered: bool,
    },
    NeverReached,
    Equivalent {
        reason: String,
    },
}

impl Outcome {
    /// Applies a review's reason why the mutant is equivalent. A seed that kills the mutant refutes it.
    pub(super) fn unless_equivalent(self, reason: Option<&String>) -> Outcome {
        match (self, reason.cloned()) {
            (outcome @ Outcome::Killed { .. }, _) | (outcome, None) => outcome,
            (_, Some(reason)) => Outcome::Equivalent { reason },
        }
    }
}

/// Runs seeds 0, 1, 2, ... without a mutant for `budget`. Returns an error if one fails.
pub(super) fn baseline<'a>(
    runner: &'a Runner<'a>,
    budget: Duration,
) -> Result<Vec<Batch<'a>>, XtaskError> {
    let mut batches = Vec::new();
    let mut seeds = 0..1;
    let mut spent = Duration::ZERO;
    while spent < budget {
        let finished = runner.run(&seeds, "record", BASELINE_CPU_LIMIT)?;
        if let Some(failed) = finished.failure {
            return Err(XtaskError::Usage(format!(
                "`cargo xtask simulate {} --lane {} --seed {}` fails without a mutant, so fix that first\n{}: {}",
                failed.scenario, failed.lane, failed.seed, failed.property, failed.message
            )));
        }

        let ids = |prefix| {
            let lines = finished.stderr.lines();
            (lines.filter_map(|line| Some(line.split_once(prefix)?.1.to_owned()))).collect()
        };
        let cpu = cpu_time(&finished.records);
        let hashes = finished.records.into_iter().map(|record| record.trace_hash);
        batches.push(Batch {
            runner,
            seeds: seeds.clone(),
            start: spent,
            cpu,
            trace_hashes: hashes.collect(),
            reached: ids("mutant reached "),
            differing: ids("mutant differs "),
        });
        spent += cpu;

        let count = match runner.tested.lane {
            Lane::Fast => (BATCH_TIME.div_duration_f64(spent) * seeds.end as f64) as u64,
            Lane::Full => 1,
        };
        seeds = seeds.end..seeds.end + count.clamp(1, 4 * seeds.end);
    }
    Ok(batches)
}

/// Runs a mutant on the first batches of each lane that covers and reaches it. These lanes share `budget` and take turns.
pub(super) fn run(
    mutant: &Mutant,
    batches: &[Batch<'_>],
    budget: Duration,
) -> Result<Outcome, XtaskError> {
    let reaches = |batch: &&Batch<'_>| {
        batch.runner.tested.covers(&mutant.file) && batch.reached.contains(&mutant.id)
    };
    let lanes = BTreeSet::from_iter(batches.iter().filter(reaches).map(Batch::lane));
    let share = budget / lanes.len().max(1) as u32;
    let is_in_budget = |batch: &&Batch<'_>| batch.start < share && lanes.contains(&batch.lane());
    let mut batches = Vec::from_iter(batches.iter().filter(is_in_budget));
    batches.sort_by_key(|batch| batch.start);

    let mut spent = Duration::ZERO;
    let mut changed_traces = 0;
    for batch in &batches {
        // A mutant can make the seeds slower.
        if spent >= budget {
            break;
        }
        if !batch.differing.contains(&mutant.id) {
            spent += batch.cpu;
            continue;
        }

        let cpu_limit = Duration::from_secs(10) + 10 * batch.cpu;
        let finished = batch.runner.run(&batch.seeds, &mutant.id, cpu_limit)?;
        spent += cpu_time(&finished.records);
        if let Some(by) = finished.failure {
            let cpu_seconds = spent.as_secs_f64();
            return Ok(Outcome::Killed { cpu_seconds, by });
        }
        changed_traces += (finished.records.iter().zip(&batch.trace_hashes))
            .filter(|(record, original)| record.trace_hash != **original)
            .count();
    }

    let id = &mutant.id;
    let was_triggered = batches.iter().any(|batch| batch.differing.contains(id));
    Ok(if changed_traces > 0 {
        Outcome::Survived { changed_traces }
    } else if batches.iter().any(|batch| batch.reached.contains(id)) {
        Outcome::NoEffect { was_triggered }
    } else {
        Outcome::NeverReached
    })
}

fn cpu_time(records: &[SeedRecord]) -> Duration {
    let time = |record: &SeedRecord| Duration::from_nanos(record.cpu_ns).max(MIN_SEED_TIME);
    records.iter().map(time).sum()
}
