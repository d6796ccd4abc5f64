//! Starts the archive's [jobs](super::job), and puts their results in place.

use super::{
    Archive,
    job::{Job, Output, PendingJob, Work},
    merge::{self, MERGE_FAN_IN},
};
use holdfast_host::Disk;
use holdfast_ledger::Memory;
use holdfast_segments::SegmentsError;
use std::sync::Arc;
use tokio::sync::mpsc;

/// The maximum number of parts that wait in memory for their jobs. Beyond it, a command writes the oldest one itself.
const MAX_FROZEN: usize = 3;

/// A complete part of the history that is not on disk yet.
#[derive(Debug)]
pub(super) struct Frozen {
    pub history: Arc<Memory>,
    /// The global position of its first record.
    base: u64,
    job: PendingJob,
}

/// A merge in progress.
#[derive(Debug)]
pub(super) struct Merging {
    /// The position of the first record that the inputs cover.
    base: u64,
    job: PendingJob,
}

impl Archive {
    /// Returns the queue of jobs for the caller to run. Until then, each job runs in the command that starts it.
    pub fn background_jobs(&self) -> mpsc::UnboundedReceiver<Job> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.runner.set(sender).expect("the jobs have one runner");
        receiver
    }

    /// Adds a part to the history, and starts to write it.
    pub fn add(&mut self, disk: &mut dyn Disk, history: Memory) -> Result<(), SegmentsError> {
        let base = match (self.frozen.back(), self.parts.last()) {
            (Some(last), _) => last.base + last.history.counts().iter().sum::<usize>() as u64,
            (None, Some(last)) => last.info.base + last.len(),
            (None, None) => 0,
        };
        let history = Arc::new(history);
        let (job, pending) = self.flush_job(disk, &history, base)?;
        self.frozen.push_back(Frozen {
            history,
            base,
            job: pending,
        });
        self.start(disk, job);
        self.maintain(disk)
    }

    /// Adopts the results of finished jobs, and starts the merges that are due.
    pub fn maintain(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        self.adopt_parts(disk, MAX_FROZEN)?;
        loop {
            self.adopt_merges(disk)?;
            if !self.start_merge(disk)? {
                return Ok(());
            }
        }
    }

    /// Adopts the parts that are written, in order, and writes others until at most `limit` are left in memory. It cannot
    /// wait for their jobs, because the thread that applies commands never blocks on a task.
    pub(super) fn adopt_parts(
        &mut self,
        disk: &mut dyn Disk,
        limit: usize,
    ) -> Result<(), SegmentsError> {
        while let Some(oldest) = self.frozen.front_mut() {
            let Ok(result) = oldest.job.result.try_recv() else {
                if self.frozen.len() <= limit {
                    break;
                }
                self.write_oldest(disk)?;
                continue;
            };
            let Output { part, run } = result?;
            let part = part.expect("a flush writes a part");
            let path = oldest.job.part.as_ref().expect("a flush writes a part");
            self.segments.adopt(disk, path, part.segment)?;
            self.segments.adopt(disk, &oldest.job.index, run.segment)?;
            self.parts.push(part);
            self.runs.push(Arc::new(run));
            self.frozen.pop_front();
        }
        Ok(())
    }

    /// Replaces the job of the oldest part in memory with one that runs at once.
    fn write_oldest(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let history = self.frozen[0].history.clone();
        let (job, pending) = self.flush_job(disk, &history, self.frozen[0].base)?;
        std::mem::replace(&mut self.frozen[0].job, pending).discard(disk);
        job.run(disk).deliver();
        Ok(())
    }

    fn flush_job(
        &mut self,
        disk: &mut dyn Disk,
        history: &Arc<Memory>,
        base: u64,
    ) -> Result<(Job, PendingJob), SegmentsError> {
        let part = self.segments.create(disk)?;
        let index = match self.segments.create(disk) {
            Ok(index) => index,
            Err(error) => {
                self.segments.abandon(disk, part);
                return Err(error);
            }
        };
        let work = Work::Flush {
            history: history.clone(),
            base,
            part,
        };
        Ok(Job::new(work, index))
    }

    fn adopt_merges(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        let mut number = 0;
        while let Some(merge) = self.merges.get_mut(number) {
            let Ok(result) = merge.job.result.try_recv() else {
                number += 1;
                continue;
            };
            let Merging { base, job } = self.merges.remove(number);
            let merged = result?.run;
            self.segments.adopt(disk, &job.index, merged.segment)?;

            // The inputs are found by their base, because other merges shift the indexes in `runs`.
            let first = self.runs.iter().position(|run| run.info.base == base);
            let first = first.expect("indexes stay until they are merged");
            let inputs = self
                .runs
                .splice(first..first + MERGE_FAN_IN, [Arc::new(merged)]);
            inputs.for_each(|run| self.segments.forget(run.segment));
        }
        Ok(())
    }

    /// Starts a merge if there are enough indexes of the same size. Returns whether it did.
    fn start_merge(&mut self, disk: &mut dyn Disk) -> Result<bool, SegmentsError> {
        // The runner ends when the node stops, which a merge must not delay.
        if self.runner.get().is_some_and(|runner| runner.is_closed()) {
            return Ok(false);
        }
        let bases: Vec<_> = self.runs.iter().map(|run| run.info.base).collect();
        let mergeable = &self.runs[merge::count_final(&bases)..];
        let sizes: Vec<_> = mergeable.iter().map(|run| run.info.parts).collect();
        let is_started = |first: usize| {
            let base = mergeable[first].info.base;
            self.merges.iter().any(|merge| merge.base == base)
        };
        let Some(first) = merge::next_due(&sizes, is_started) else {
            return Ok(false);
        };

        let base = mergeable[first].info.base;
        let work = Work::Merge {
            runs: mergeable[first..first + MERGE_FAN_IN].to_vec(),
            directory: self.segments.directory().to_owned(),
        };
        let (job, pending) = Job::new(work, self.segments.create(disk)?);
        self.merges.push(Merging { base, job: pending });
        self.start(disk, job);
        Ok(true)
    }

    fn start(&self, disk: &mut dyn Disk, job: Job) {
        let unsent = match self.runner.get() {
            Some(runner) => runner.send(job).err().map(|error| error.0),
            None => Some(job),
        };
        if let Some(job) = unsent {
            job.run(disk).deliver();
        }
    }

    /// Gives up all jobs, and the parts that are only in memory.
    pub(super) fn discard_jobs(&mut self, disk: &mut dyn Disk) {
        let flushes = self.frozen.drain(..).map(|frozen| frozen.job);
        let merges = self.merges.drain(..).map(|merge| merge.job);
        flushes.chain(merges).for_each(|job| job.discard(disk));
    }
}
