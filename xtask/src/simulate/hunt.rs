//! Many seeds, on all processors, and a sample of them twice.

use super::outcome::{Determinism, Divergence, Outcome};
use super::{Arguments, Place, Search, one};
use crate::worker::{AfterFailure, Job, Order, Worker};
use crate::{Output, XtaskError, cargo, crew};
use holdfast_record::{Lane, SeedRecord};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

/// How many seeds of a lane run twice, if there are as many.
const SAMPLE: u64 = 200;
/// In how many places of the range the sample is taken.
const SLICES: u64 = 4;
/// How many seeds a worker gets at a time, at most: a worker that dies is started again for the rest.
const LARGEST_JOB: u64 = 500;
/// The same when time decides how many seeds run: the last jobs end soon after it is up.
const LARGEST_TIMED_JOB: u64 = 4;
/// Of the time of a place, the part in which a sample runs again: one in so many seeds.
const AGAIN: u32 = 5;
/// The part of the time of a place in which plans are varied: one in so many.
const VARIED: u32 = 3;
/// Among how many of the first seeds the one is chosen that gets a page although nothing broke.
const SHOWN_OF: usize = 50;

/// A hunt over ranges of seeds.
#[derive(Debug)]
pub struct Hunt<'a> {
    worker: &'a Worker,
    arguments: &'a Arguments,
    output: Output,
    parallel: usize,
}

/// The seeds of one place: a range, and until when new ones may begin.
#[derive(Clone, Debug)]
struct Share {
    seeds: Range<u64>,
    until: Option<Instant>,
}

impl<'a> Hunt<'a> {
    /// A hunt as the arguments say.
    pub fn new(worker: &'a Worker, arguments: &'a Arguments) -> Self {
        Hunt {
            worker,
            arguments,
            output: Output::of(arguments.json),
            parallel: arguments.jobs.unwrap_or_else(cargo::processors),
        }
    }

    /// Runs `places` and adds the results to `outcome`. No seed begins after `time`.
    pub(super) fn run(
        &self,
        root: &Path,
        places: &[Place],
        time: Option<Duration>,
        outcome: &mut Outcome,
    ) -> Result<(), XtaskError> {
        let end = time.map(|time| Instant::now() + time);
        for (n, place) in places.iter().enumerate() {
            let here = Instant::now();
            let left = end.map(|end| end.saturating_duration_since(here));
            // What a place leaves over is for those after it.
            let time = left.map(|left| left / (places.len() - n) as u32);
            let varies =
                place.info.varies && !self.arguments.no_vary && self.arguments.minutes.is_some();
            let varied = time.filter(|_| varies).map(|time| time / VARIED);
            let share = self.share(
                root,
                place,
                time.map(|time| time - varied.unwrap_or_default()),
            )?;
            let (records, determinism) = self.place(place, &share)?;
            let failed = match varied {
                Some(time) => self.vary(place, &records, time, outcome)?,
                None => None,
            };
            let told = told(place, &records, here.elapsed());
            outcome.add(place, records, self.arguments.mutant.is_none());
            outcome.determinism.push(determinism);
            self.page(place, outcome)?;
            self.output.note(&told);
            if let Some(plan) = failed {
                self.output.note("a varied plan FAILED");
                one::failed_variant(self.worker, place, &plan, outcome)?;
            }
        }
        Ok(())
    }

    /// Varies the plans that reached rare states, unless a seed has failed. Returns a plan that fails.
    fn vary(
        &self,
        place: &Place,
        records: &[SeedRecord],
        time: Duration,
        outcome: &mut Outcome,
    ) -> Result<Option<String>, XtaskError> {
        let is_clean = records.iter().all(|record| record.failure.is_none());
        let Some(search) = Search::of(records).filter(|_| is_clean) else {
            return Ok(None);
        };
        let spinner = self.output.spinner(&format!(
            "{} {}, varied plans",
            place.scenario, place.info.lane
        ));
        let varied = self.worker.vary(
            &self.job(place, 0..0, Order::Up),
            records,
            time,
            self.parallel,
        )?;
        spinner.finish_and_clear();
        outcome.searches.push(Search {
            variants: varied.runs,
            new_states: varied.new_states,
            ..search
        });
        Ok(varied.failed)
    }

    fn share(
        &self,
        root: &Path,
        place: &Place,
        time: Option<Duration>,
    ) -> Result<Share, XtaskError> {
        let from = self.arguments.from;
        let count = match (self.arguments.seeds, self.arguments.minutes) {
            (Some(seeds), _) => seeds,
            (None, Some(_)) => u64::from(u32::MAX),
            (None, None) if self.arguments.gate => gate_seeds(root, place)?,
            (None, None) => place.info.default_seeds,
        };
        let end = from
            .checked_add(count)
            .ok_or_else(|| XtaskError::Usage(format!("there are no {count} seeds from {from}")))?;
        Ok(Share {
            seeds: self
                .arguments
                .shard
                .map_or(from..end, |shard| shard.of(from..end)),
            until: time.map(|time| Instant::now() + time - time / AGAIN),
        })
    }

    /// Runs a place's seeds, and then a sample of them again. Records come back in order of seeds.
    fn place(
        &self,
        place: &Place,
        share: &Share,
    ) -> Result<(Vec<SeedRecord>, Determinism), XtaskError> {
        let what = format!("{} {}", place.scenario, place.info.lane);
        let Range { start, end } = share.seeds;
        let length = (end - start).div_ceil(4 * self.parallel as u64);
        // A lane with few seeds by default has slow ones.
        let timed = (place.info.default_seeds / 4).clamp(1, LARGEST_TIMED_JOB);
        let largest = share.until.map_or(LARGEST_JOB, |_| timed);
        let first = self.parallel;
        let chunks = chunks(share.seeds.clone(), length.clamp(1, largest));
        // Every worker gets one, however little time there is.
        let jobs = chunks
            .enumerate()
            .take_while(|(n, _)| *n < first || share.until.is_none_or(|end| Instant::now() < end))
            .map(|(_, seeds)| self.job(place, seeds, Order::Up));
        let records = match share.until {
            Some(until) => self.records(jobs, self.output.countdown(until, &what))?,
            None => self.records(jobs, self.output.bar(end - start, &what))?,
        };

        let ran = records.len() as u64;
        let most = if share.until.is_some() || self.arguments.gate {
            (ran / u64::from(AGAIN - 1)).max(1)
        } else {
            SAMPLE
        };
        let slices = sample_of(start..start + ran, most.min(SAMPLE));
        let sampled = slices.iter().map(|s| s.end - s.start).sum();
        let jobs = slices
            .into_iter()
            .map(|seeds| self.job(place, seeds, Order::Down));
        let bar = self.output.bar(sampled, &format!("{what}, again"));
        let again = self.records(jobs, bar)?;
        let divergences = again
            .values()
            .filter_map(|second| Divergence::between(&records[&second.seed], second))
            .collect();
        let determinism = Determinism {
            scenario: place.scenario.clone(),
            lane: place.info.lane,
            seeds: again.len() as u64,
            divergences,
        };
        Ok((records.into_values().collect(), determinism))
    }

    /// Runs jobs and shows on `bar` how far they are.
    fn records(
        &self,
        jobs: impl Iterator<Item = Job> + Send,
        bar: indicatif::ProgressBar,
    ) -> Result<BTreeMap<u64, SeedRecord>, XtaskError> {
        let mut records = BTreeMap::new();
        let mut failed = 0;
        crew::run(self.worker, jobs, self.parallel, |_, record| {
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

    fn job(&self, place: &Place, seeds: Range<u64>, order: Order) -> Job {
        Job {
            scenario: place.scenario.clone(),
            lane: place.info.lane,
            seeds,
            order,
            mutant: self.arguments.mutant.clone(),
            black_box: false,
            after_failure: AfterFailure::Continue,
        }
    }

    /// Runs a seed of a place once more, for its page: the lowest that failed, or else one in which much happened. One
    /// more chance to diverge, too.
    fn page(&self, place: &Place, outcome: &mut Outcome) -> Result<(), XtaskError> {
        let shown = outcome.first_failure(place);
        let Some(shown) = shown.or_else(|| outcome.eventful(place, SHOWN_OF)).cloned() else {
            return Ok(());
        };
        let job = self.job(place, shown.seed..shown.seed + 1, Order::Up);
        let again = one::run_with_page(self.worker, &job, outcome)?;
        outcome.make_smaller(self.worker, place, None)?;
        let divergence = Divergence::between(&shown, &again);
        let mut places = outcome.determinism.iter_mut();
        let here = |d: &&mut Determinism| d.scenario == place.scenario && d.lane == place.info.lane;
        let determinism = places.find(here).expect("every place was checked");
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

/// The number of seeds that the gate runs in a place.
fn gate_seeds(root: &Path, place: &Place) -> Result<u64, XtaskError> {
    let path = root.join("scenarios/gate.json");
    let counts: BTreeMap<String, u64> = crate::parse_json(&path, &crate::read_text(&path)?)?;
    let key = format!("{} {}", place.scenario, place.info.lane);
    let count = counts.get(&key).copied().filter(|count| *count > 0);
    count.ok_or_else(|| {
        XtaskError::Usage(format!(
            "{}: add a seed count above 0 for \"{key}\"",
            path.display()
        ))
    })
}

/// The line that says how a place went, for those who watch.
fn told(place: &Place, records: &[SeedRecord], took: Duration) -> String {
    let failed = records.iter().filter(|r| r.failure.is_some()).count();
    let failed = match failed {
        0 => "nothing broke".to_owned(),
        n => format!("{n} FAILED"),
    };
    let what = format!("{} {}", place.scenario, place.info.lane);
    let (seeds, took) = (records.len(), took.as_secs_f64());
    format!("{what:<16} {seeds:>6} seeds in {took:>5.1} s, {failed}")
}

/// The seeds of a range that run twice: two hundred in four slices spread over the range, or all when there are fewer.
pub fn sample(seeds: Range<u64>) -> Vec<Range<u64>> {
    sample_of(seeds, SAMPLE)
}

fn sample_of(seeds: Range<u64>, most: u64) -> Vec<Range<u64>> {
    let count = seeds.end - seeds.start;
    let size = most.min(count);
    let slices = SLICES.min(size);
    (0..slices)
        .map(|i| {
            // Each slice ends where its part of the range ends: the last seed is always among them.
            let part_end = seeds.start + count * (i + 1) / slices;
            let length = size * (i + 1) / slices - size * i / slices;
            part_end - length..part_end
        })
        .collect()
}

/// The range in pieces of `length`.
fn chunks(seeds: Range<u64>, length: u64) -> impl Iterator<Item = Range<u64>> + Send {
    let Range { start, end } = seeds;
    let from = move |n| start.checked_add(length.checked_mul(n)?);
    (0..)
        .map_while(from)
        .take_while(move |from| *from < end)
        .map(move |from| from..end.min(from.saturating_add(length)))
}

impl Divergence {
    /// What differs between two runs of one seed, if anything does: everything that a record says must be the same but
    /// the time that it took.
    fn between(first: &SeedRecord, second: &SeedRecord) -> Option<Divergence> {
        let (one, other) = (comparable(first), comparable(second));
        if one == other {
            return None;
        }
        let fields = serde_json::Map::keys(&one);
        let differing: Vec<&str> = fields
            .filter(|field| one.get(*field) != other.get(*field))
            .map(String::as_str)
            .collect();
        let story = |record: &SeedRecord| match &record.failure {
            Some(failure) => format!("{} ({} broke)", record.trace_hash, failure.property),
            None => record.trace_hash.clone(),
        };
        let second = format!("{}, unlike in {}", story(second), differing.join(", "));
        Some(Divergence {
            seed: first.seed,
            first: story(first),
            second,
        })
    }
}

/// What must be the same in two runs of one seed, by field.
fn comparable(record: &SeedRecord) -> serde_json::Map<String, serde_json::Value> {
    let json = serde_json::to_value(record).expect("records have texts for keys");
    let serde_json::Value::Object(mut fields) = json else {
        unreachable!("a record is an object");
    };
    fields.remove("cpu_ns");
    // The last words of a process that died name threads by numbers of the operating system.
    if record.trace_hash.is_empty()
        && let Some(failure) = fields.get_mut("failure").and_then(|f| f.as_object_mut())
    {
        failure.remove("message");
    }
    fields
}

impl Place {
    /// Whether a record is of this place.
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
    fn runs_must_be_the_same_in_everything_but_their_time() {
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
            let told = divergence.expect("they differ").second;
            assert!(told.ends_with(&format!("unlike in {field}")), "{told}");
        }
    }
}
