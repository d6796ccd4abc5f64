//! The work that runs beside the commands: writing a part with its index, and merging indexes.
//!
//! A job writes only to files that the archive has opened for it, and never changes a name. A job that outlives its
//! archive therefore cannot harm the next one.

use super::{
    merge::merge,
    part::Part,
    run::{Builder, Kind, Run},
    unsorted::Unsorted,
};
use holdfast_host::Disk;
use holdfast_ledger::Memory;
use holdfast_planted::planted;
use holdfast_segments::{SegmentsError, Writer};
use std::{path::PathBuf, sync::Arc};
use tokio::sync::oneshot;

/// The files that a job has written and synced. They still have their temporary names.
#[derive(Debug)]
pub(super) struct Output {
    /// `None` for a merge.
    pub part: Option<Part>,
    pub run: Run,
}

type JobResult = Result<Output, SegmentsError>;

#[derive(Debug)]
pub(super) enum Work {
    /// Writes a part whose first record has the position `base`, and its index.
    Flush {
        history: Arc<Memory>,
        base: u64,
        part: Writer,
    },
    /// Merges indexes, whose files are in `directory`.
    Merge {
        runs: Vec<Arc<Run>>,
        directory: PathBuf,
    },
}

/// Work of the [`Books`](crate::Books) that may run on any thread.
#[derive(Debug)]
pub struct Job {
    work: Work,
    index: Writer,
    sender: oneshot::Sender<JobResult>,
}

/// A job that has run.
#[derive(Debug)]
#[must_use]
pub struct FinishedJob(oneshot::Sender<JobResult>, JobResult);

/// The archive's side of a job. Dropping it cancels a merge.
#[derive(Debug)]
pub(super) struct PendingJob {
    pub result: oneshot::Receiver<JobResult>,
    /// The temporary files of the part, if any, and of the index.
    pub part: Option<PathBuf>,
    pub index: PathBuf,
}

impl Job {
    pub(super) fn new(work: Work, index: Writer) -> (Job, PendingJob) {
        let (sender, result) = oneshot::channel();
        let pending = PendingJob {
            result,
            part: match &work {
                Work::Flush { part, .. } => Some(part.path().to_owned()),
                Work::Merge { .. } => None,
            },
            index: index.path().to_owned(),
        };
        let job = Job {
            work,
            index,
            sender,
        };
        (job, pending)
    }

    /// Does the work, and closes its files.
    pub fn run(mut self, disk: &mut dyn Disk) -> FinishedJob {
        let result = match self.work {
            Work::Flush {
                history,
                base,
                mut part,
            } => {
                let written = Part::write(disk, &mut part, base, &history);
                part.close(disk);
                written.and_then(|part| {
                    let run = write_index(disk, &mut self.index, base, &history)?;
                    let part = Some(part);
                    Ok(Output { part, run })
                })
            }
            Work::Merge { runs, directory } => {
                let is_cancelled = || self.sender.is_closed();
                merge(disk, &mut self.index, &directory, &runs, is_cancelled)
                    .map(|run| Output { part: None, run })
            }
        };
        self.index.close(disk);
        FinishedJob(self.sender, result)
    }
}

impl FinishedJob {
    /// Hands the result to the books, which use it from their next command on.
    pub fn deliver(self) {
        // The books may have closed, or may have done the work themselves.
        let _ = self.0.send(self.1);
    }
}

impl PendingJob {
    /// Gives up the job's result, and removes its files.
    pub fn discard(self, disk: &mut dyn Disk) {
        for path in self.part.iter().chain([&self.index]) {
            // If removal fails, the next start removes the file.
            let _ = disk.remove(path);
        }
    }
}

/// Writes the index of one part.
fn write_index(
    disk: &mut dyn Disk,
    writer: &mut Writer,
    base: u64,
    history: &Memory,
) -> Result<Run, SegmentsError> {
    let mut pairs = Unsorted::with_capacity(history.counts().iter().sum());
    let mut position = 0;
    let mut ids = 0;
    let mut smallest = u128::MAX;
    let mut largest = 0;
    let mut note = |id: u128| {
        smallest = id.min(smallest);
        largest = id.max(largest);
        ids += 1;
    };
    // Positions must follow the order of the records in the part: transfers, expiries, burnt ids.
    for event in history.packed_transfers() {
        note(pairs.add_event(event, position));
        position += 1;
    }
    for event in history.packed_expiries() {
        pairs.add_event(event, position);
        position += 1;
    }
    for id in history.burnt() {
        note(*id);
        if !planted!("burnt-ids-forgotten") {
            pairs.add(Kind::Id, 0, *id, position);
        }
        position += 1;
    }

    let indexed = position - u32::from(planted!("last-not-indexed"));
    let mut builder = Builder::begin(writer, (base, 1), ids, smallest..=largest);
    for pair in pairs.sorted().filter(|pair| pair.1 < indexed) {
        builder.add(disk, pair)?;
    }
    builder.finish(disk)
}
