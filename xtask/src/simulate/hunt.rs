//! Runs many seeds on all CPUs, and reruns a sample to check determinism.

use super::outcome::{Determinism, Divergence, Outcome};
use super::{Arguments, Search, Target, one};
use crate::worker::{AfterFailure, Job, Order, Worker};
use crate::{Output, XtaskError, cargo, pool};
use holdfast_record::{Lane, SeedRecord};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

/// The maximum number of seeds per lane that are rerun.
const SAMPLE: u64 = 200;
/// The number of slices of the seed range that make up the sample.
const SLICES: u64 = 4;
/// The maximum number of seeds per job. A worker that dies is restarted for the remaining seeds.
const MAX_JOB_SEEDS: u64 = 500;
/// The maximum number of seeds per job in a timed run. It is small, so that the last jobs end soon after the deadline.
const MAX_TIMED_JOB_SEEDS: u64 = 4;
/// The share of a lane's time reserved for rerunning the sample, as a divisor.
const RERUN_TIME_DIVISOR: u32 = 5;
/// The number of initial seeds from which one is chosen for an HTML report when no seed fails.
const REPORT_CANDIDATES: usize = 50;

/// A search for failures over ranges of seeds.
#[derive(Debug)]
pub struct Hunt<'a> {
    worker: &'a Worker,
    /// The worker that runs the sample again.
    rerunner: &'a Worker,
    arguments: &'a Arguments,
    output: Output,
    parallel: usize,
}

/// The seed range of one scenario and lane, and the deadline for starting new seeds.
#[derive(Clone, Debug)]
struct Share {
    seeds: Range<u64>,
    until: Option<Instant>,
}

impl<'a> Hunt<'a> {
    /// Creates a search from the command-line arguments.
    pub fn new(worker: &'a Worker, arguments: &'a Arguments) -> Self {
        Hunt {
            worker,
            rerunner: worker,
            arguments,
            output: Output::of(arguments.json),
            parallel: arguments.jobs.unwrap_or_else(cargo::processors),
        }
    }

    /// Runs the sample again in another build, if there is one. It must give the same traces.
    pub(super) fn rerun_in(mut self, other: Option<&'a Worker>) -> Self {
        self.rerunner = other.unwrap_or(self.worker);
        self
    }

    /// Runs `targets` and adds the results to `outcome`. No seed starts after `time` has elapsed.
    pub(super) fn run(
        &self,
        root: &Path,
        targets: &[Target],
        time: Option<Duration>,
        outcome: &mut Outcome,
    ) -> Result<(), XtaskError> {
        let end = time.map(|time| Instant::now() + time);
        for (n, target) in targets.iter().enumerate() {
            let now = Instant::now();
            let left = end.map(|end| end.saturating_duration_since(now));
            // Time that one lane leaves unused goes to the later ones.
            let time = left.map(|left| left / (targets.len() - n) as u32);
            let share = self.share(root, target, time)?;
            let (records, determinism) = self.run_target(target, &share)?;
            if self.arguments.minutes.is_some() {
                outcome.searches.extend(Search::of(&records));
            }
            let line = progress_line(target, &records, now.elapsed());
            outcome.add(target, records, self.arguments.mutant.is_none());
            outcome.determinism.push(determinism);
            self.page(target, outcome)?;
            self.output.note(&line);
        }
        Ok(())
    }

    fn share(
        &self,
        root: &Path,
        target: &Target,
        time: Option<Duration>,
    ) -> Result<Share, XtaskError> {
        let from = self.arguments.from;
        let count = match (self.arguments.seeds, self.arguments.minutes) {
            (Some(seeds), _) => seeds,
            (None, Some(_)) => u64::from(u32::MAX),
            (None, None) if self.arguments.gate => gate_seeds(root, target)?,
            (None, None) => target.info.default_seeds,
        };
        let end = from.checked_add(count).ok_or_else(|| {
            XtaskError::Usage(format!(
                "{count} seeds starting at {from} exceed the seed range"
            ))
        })?;
        Ok(Share {
            seeds: self
                .arguments
                .shard
                .map_or(from..end, |shard| shard.of(from..end)),
            until: time.map(|time| Instant::now() + time - time / RERUN_TIME_DIVISOR),
        })
    }

    /// Runs the seeds of a scenario and lane, then reruns a sample. Returns the records in seed order.
    fn run_target(
        &self,
        target: &Target,
        share: &Share,
    ) -> Result<(Vec<SeedRecord>, Determinism), XtaskError> {
        let label = format!("{} {}", target.scenario, target.info.lane);
        let Range { start, end } = share.seeds;
        let length = (end - start).div_ceil(4 * self.parallel as u64);
        // A low default seed count means that the lane's seeds are slow. The full lane starts a process for each seed anyway.
        let timed = match target.info.lane {
            Lane::Fast => (target.info.default_seeds / 4).clamp(1, MAX_TIMED_JOB_SEEDS),
            Lane::Full => 1,
        };
        let largest = share.until.map_or(MAX_JOB_SEEDS, |_| timed);
        let first = self.parallel;
        let chunks = chunks(share.seeds.clone(), length.clamp(1, largest));
        // Every worker gets at least one job, however short the time limit.
        let jobs = chunks
            .enumerate()
            .take_while(|(n, _)| *n < first || share.until.is_none_or(|end| Instant::now() < end))
            .map(|(_, seeds)| self.job(target, seeds, Order::Up));
        let records = match share.until {
            Some(until) => self.records(self.worker, jobs, self.output.countdown(until, &label))?,
            None => self.records(self.worker, jobs, self.output.bar(end - start, &label))?,
        };

        let ran = records.len() as u64;
        // This may be none: the seed of the HTML report runs twice in any case.
        let max = if self.arguments.gate && !self.arguments.rerun {
            0
        } else if share.until.is_some() || self.arguments.gate {
            ran / u64::from(RERUN_TIME_DIVISOR - 1)
        } else {
            SAMPLE
        };
        let slices = sample_of(start..start + ran, max.min(SAMPLE));
        let sampled = slices.iter().map(|s| s.end - s.start).sum();
        let jobs = slices
            .into_iter()
            .map(|seeds| self.job(target, seeds, Order::Down));
        let bar = self.output.bar(sampled, &format!("{label}, rerun"));
        let again = self.records(self.rerunner, jobs, bar)?;
        let divergences = again
            .values()
            .filter_map(|second| Divergence::between(&records[&second.seed], second))
            .collect();
        let determinism = Determinism {
            scenario: target.scenario.clone(),
            lane: target.info.lane,
            seeds: again.len() as u64,
            divergences,
        };
        Ok((records.into_values().collect(), determinism))
    }

    /// Runs jobs and shows their progress on `bar`.
    fn records(
        &self,
        worker: &Worker,
        jobs: impl Iterator<Item = Job> + Send,
        bar: indicatif::ProgressBar,
    ) -> Result<BTreeMap<u64, SeedRecord>, XtaskError> {
        let mut records = BTreeMap::new();
        let mut failed = 0;
        pool::run(worker, jobs, self.parallel, |_, record| {
            if record.failure.is_some() {
                failed += 1;
                bar.set_message(format!("{failed} failed"));
            }
            records.insert(record.seed, record);
            bar.inc(1);
        })?;
        bar.finish_and_clear();
        Ok(records)
    }

    fn job(&self, target: &Target, seeds: Range<u64>, order: Order) -> Job {
        Job {
            scenario: target.scenario.clone(),
            lane: target.info.lane,
            seeds,
            order,
            mutant: self.arguments.mutant.clone(),
            black_box: false,
            after_failure: AfterFailure::Continue,
        }
    }

    /// Reruns one seed to write its HTML report: the lowest failing seed, or else one with many kinds of faults. This
    /// is also an extra determinism check.
    fn page(&self, target: &Target, outcome: &mut Outcome) -> Result<(), XtaskError> {
        let shown = outcome.first_failure(target);
        let Some(shown) = shown
            .or_else(|| outcome.eventful(target, REPORT_CANDIDATES))
            .cloned()
        else {
            return Ok(());
        };
        let job = self.job(target, shown.seed..shown.seed + 1, Order::Up);
        let again = one::run_with_page(self.worker, &job, outcome)?;
        outcome.shrink_first_failure(self.worker, target, None)?;
        let divergence = Divergence::between(&shown, &again);
        let mut checks = outcome.determinism.iter_mut();
        let matches_target =
            |d: &&mut Determinism| d.scenario == target.scenario && d.lane == target.info.lane;
        let determinism = checks
            .find(matches_target)
            .expect("every target was checked for determinism");
        determinism.seeds = determinism.seeds.max(1);
        if let Some(divergence) = divergence
            && !determinism
                .divergences
                .iter()
                .any(|d| d.seed == divergence.seed)
        {
            determinism.divergences.push(divergence);
        }
        Ok(())
    }
}

/// Returns the number of seeds that the gate runs for a scenario and lane.
fn gate_seeds(root: &Path, target: &Target) -> Result<u64, XtaskError> {
    let path = root.join("scenarios/gate.json");
    let counts: BTreeMap<String, u64> = crate::parse_json(&path, &crate::read_text(&path)?)?;
    let key = format!("{} {}", target.scenario, target.info.lane);
    let count = counts.get(&key).copied().filter(|count| *count > 0);
    count.ok_or_else(|| {
        XtaskError::Usage(format!(
            "{}: add a seed count above 0 for \"{key}\"",
            path.display()
        ))
    })
}

/// Formats the progress line for a finished scenario and lane.
fn progress_line(target: &Target, records: &[SeedRecord], elapsed: Duration) -> String {
    let failed = records.iter().filter(|r| r.failure.is_some()).count();
    let failed = match failed {
        0 => "no failures".to_owned(),
        n => format!("{n} FAILED"),
    };
    let label = format!("{} {}", target.scenario, target.info.lane);
    let seeds = records.len();
    let elapsed = elapsed.as_secs_f64();
    format!("{label:<16} {seeds:>6} seeds in {elapsed:>5.1} s, {failed}")
}

/// Returns the seeds to rerun: 200 in four slices spread over the range, or all of them if there are fewer.
pub fn sample(seeds: Range<u64>) -> Vec<Range<u64>> {
    sample_of(seeds, SAMPLE)
}

fn sample_of(seeds: Range<u64>, max: u64) -> Vec<Range<u64>> {
    let count = seeds.end - seeds.start;
    let size = max.min(count);
    let slices = SLICES.min(size);
    (0..slices)
        .map(|i| {
            // Each slice is at the end of its part of the range, so the last seed is always included.
            let part_end = seeds.start + count * (i + 1) / slices;
            let length = size * (i + 1) / slices - size * i / slices;
            part_end - length..part_end
        })
        .collect()
}

/// Splits the range into chunks of `length`.
fn chunks(seeds: Range<u64>, length: u64) -> impl Iterator<Item = Range<u64>> + Send {
    let Range { start, end } = seeds;
    let from = move |n| start.checked_add(length.checked_mul(n)?);
    (0..)
        .map_while(from)
        .take_while(move |from| *from < end)
        .map(move |from| from..end.min(from.saturating_add(length)))
}

impl Divergence {
    /// Returns the difference between two runs of one seed, if any. All record fields except CPU time must match.
    fn between(first: &SeedRecord, second: &SeedRecord) -> Option<Divergence> {
        let left = comparable(first);
        let other = comparable(second);
        if left == other {
            return None;
        }
        let fields = serde_json::Map::keys(&left);
        let differing: Vec<&str> = fields
            .filter(|field| left.get(*field) != other.get(*field))
            .map(String::as_str)
            .collect();
        let story = |record: &SeedRecord| match &record.failure {
            Some(failure) => format!("{} ({} violated)", record.trace_hash, failure.property),
            None => record.trace_hash.clone(),
        };
        let second = format!("{}, differing in {}", story(second), differing.join(", "));
        Some(Divergence {
            seed: first.seed,
            first: story(first),
            second,
        })
    }
}

/// Returns the fields that must match between two runs of one seed.
fn comparable(record: &SeedRecord) -> serde_json::Map<String, serde_json::Value> {
    let json = serde_json::to_value(record).expect("records have string keys");
    let serde_json::Value::Object(mut fields) = json else {
        unreachable!("a record is an object");
    };
    fields.remove("cpu_ns");
    // The output of a crashed process contains operating system thread IDs, which vary.
    if record.trace_hash.is_empty()
        && let Some(failure) = fields.get_mut("failure").and_then(|f| f.as_object_mut())
    {
        failure.remove("message");
    }
    fields
}

impl Target {
    /// Returns whether this is the given scenario and lane.
    pub(crate) fn holds(&self, scenario: &str, lane: Lane) -> bool {
        self.scenario == scenario && self.info.lane == lane
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(change: &str) -> SeedRecord {
        let record = r#"{"scenario": "s", "lane": "full", "seed": 4, "nodes": 3, "simulated_ns": 9, "cpu_ns": 1,
            "messages": 7, "operations": 5, "unknown": 0, "faults": {"kill": 1}, "marks": {"m": 2},
            "trace_hash": "abc", "failure": null}"#;
        let (from, to) = change.split_once(" => ").unwrap_or_default();
        serde_json::from_str(&record.replacen(from, to, 1)).expect("a record")
    }

    #[test]
    fn divergence_check_ignores_only_cpu_time() {
        let first = record("");
        assert_eq!(
            Divergence::between(&first, &record(r#""cpu_ns": 1 => "cpu_ns": 2"#)),
            None
        );
        for (change, field) in [
            (r#""m": 2 => "m": 3"#, "marks"),
            (r#""kill": 1 => "kill": 2"#, "faults"),
            (r#""operations": 5 => "operations": 6"#, "operations"),
            (r#""abc" => "abd""#, "trace_hash"),
        ] {
            let divergence = Divergence::between(&first, &record(change));
            let second = divergence.expect("they differ").second;
            assert!(
                second.ends_with(&format!("differing in {field}")),
                "{second}"
            );
        }
    }
}
