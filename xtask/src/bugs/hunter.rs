//! Runs seeds with a planted bug, and compares them with the same seeds without it.

use super::{Arguments, Found, Hunt};
use crate::worker::{AfterFailure, Cause, Job, Order, Source, Worker};
use crate::{XtaskError, simulate::reproduce};
use holdfast_record::worker::{MutantInfo, Shrunk};
use holdfast_record::{Lane, SeedRecord};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;

pub(super) struct Hunter<'a> {
    worker: &'a Worker,
    arguments: &'a Arguments,
    /// Trace hashes without a bug, by scenario, lane and seed.
    clean: Mutex<BTreeMap<(String, Lane, u64), String>>,
}

impl<'a> Hunter<'a> {
    pub fn new(worker: &'a Worker, arguments: &'a Arguments) -> Self {
        Hunter {
            worker,
            arguments,
            clean: Mutex::default(),
        }
    }

    pub fn hunt(&self, bug: &MutantInfo) -> Result<Hunt, XtaskError> {
        let records = self.search(job(bug, self.arguments.from..self.end()))?;
        let found = failure(&records);
        let mut found_from_outside = None;
        // Earlier seeds violated no property, so they cannot violate a black-box one.
        if let Some(found) = found.as_ref().filter(|_| !self.arguments.no_outside) {
            let job = Job {
                black_box: true,
                ..job(bug, found.seed..self.end())
            };
            found_from_outside = failure(&self.search(job)?);
        }
        Ok(Hunt {
            bug: bug.clone(),
            seeds_tried: records.len() as u64,
            cpu_ms: records.iter().map(|record| record.cpu_ns).sum::<u64>() / 1_000_000,
            reached: self.reached(bug, &records)?,
            reproduce: found
                .as_ref()
                .map(|found| reproduce(&bug.scenario, bug.lane, found.seed, Some(&bug.name))),
            found,
            found_from_outside,
            smallest: None,
        })
    }

    /// Returns the end of the range of seeds.
    fn end(&self) -> u64 {
        match self.arguments.cpu_seconds {
            Some(_) => u64::MAX,
            None => self.arguments.from.saturating_add(self.arguments.seeds),
        }
    }

    /// Runs a job until a seed fails, or until the CPU time is used up. A seed that ends after that does not count.
    fn search(&self, mut job: Job) -> Result<Vec<SeedRecord>, XtaskError> {
        let Some(seconds) = self.arguments.cpu_seconds else {
            return self.records(&job);
        };
        let mut remaining_ns = seconds.saturating_mul(1_000_000_000);
        let mut records = Vec::new();
        let Range { mut start, end } = job.seeds;
        while start < end && failure(&records).is_none() {
            // A process runs many fast seeds, but few beyond the limit.
            let count = 1 + records.len() as u64 / 8;
            job.seeds = start..start.saturating_add(count);
            start = job.seeds.end;
            for record in self.records(&job)? {
                let Some(remaining) = remaining_ns.checked_sub(record.cpu_ns) else {
                    return Ok(records);
                };
                remaining_ns = remaining;
                records.push(record);
            }
        }
        Ok(records)
    }

    /// Shrinks the run that found a bug. A plan that also fails without the bug does not count.
    pub fn smallest(&self, Hunt { bug, found, .. }: &Hunt) -> Result<Option<Shrunk>, XtaskError> {
        let cause = found.as_ref().map(|found| Cause {
            scenario: bug.scenario.clone(),
            lane: bug.lane,
            mutant: Some(bug.name.clone()),
            source: Source::Seed(found.seed),
        });
        match cause.and_then(|cause| self.worker.shrink_in_time(&cause)) {
            Some(shrunk) if self.worker.passes(&bug.scenario, &shrunk.plan)? => Ok(Some(shrunk)),
            _ => Ok(None),
        }
    }

    fn reached(&self, bug: &MutantInfo, records: &[SeedRecord]) -> Result<Option<u64>, XtaskError> {
        for record in records {
            if record.failure.is_some() || record.trace_hash != self.clean_hash(bug, record.seed)? {
                return Ok(Some(record.seed));
            }
        }
        Ok(None)
    }

    fn clean_hash(&self, bug: &MutantInfo, seed: u64) -> Result<String, XtaskError> {
        let clean = || self.clean.lock().expect("the lock is not poisoned");
        let key = (bug.scenario.clone(), bug.lane, seed);
        if let Some(hash) = clean().get(&key) {
            return Ok(hash.clone());
        }
        let job = Job {
            mutant: None,
            ..job(bug, seed..seed + 1)
        };
        let hash = self.records(&job)?.remove(0).trace_hash;
        clean().insert(key, hash.clone());
        Ok(hash)
    }

    fn records(&self, job: &Job) -> Result<Vec<SeedRecord>, XtaskError> {
        let mut records = Vec::new();
        self.worker.run(job, |record| records.push(record))?;
        Ok(records)
    }
}

fn job(bug: &MutantInfo, seeds: Range<u64>) -> Job {
    Job {
        scenario: bug.scenario.clone(),
        lane: bug.lane,
        seeds,
        order: Order::Up,
        mutant: Some(bug.name.clone()),
        black_box: false,
        after_failure: AfterFailure::Stop,
    }
}

/// Returns the failure that ended a job, if any.
fn failure(records: &[SeedRecord]) -> Option<Found> {
    let last = records.last()?;
    let failure = last.failure.clone()?;
    Some(Found {
        seed: last.seed,
        property: failure.property,
        message: failure.message,
    })
}
