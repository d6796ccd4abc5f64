//! Runs the ledger's background jobs at random points between its commands.

use crate::world::World;
use holdfast_ledger_books::{Books, FinishedJob, Job};
use tokio::sync::mpsc::UnboundedReceiver;

/// The jobs of one process.
pub(crate) struct Jobs {
    queue: UnboundedReceiver<Job>,
    waiting: Vec<Job>,
    finished: Vec<FinishedJob>,
}

impl World {
    /// Takes over the jobs of a process that has just started, unless this seed runs them in the commands.
    pub(crate) fn take_jobs(&mut self, books: &Books) {
        self.jobs = (self.rates.job > 0.0).then(|| Jobs {
            queue: books.background_jobs(),
            waiting: Vec::new(),
            finished: Vec::new(),
        });
    }

    /// Runs some jobs and delivers some results, in any order. A job may meet an I/O error.
    pub(crate) fn advance_jobs(&mut self) {
        let (Some(jobs), Some(_)) = (&mut self.jobs, &self.books) else {
            return;
        };
        let rate = self.rates.job;
        let rng = &mut self.machine.rng;
        let disk = &mut self.machine.disk;
        jobs.waiting
            .extend(std::iter::from_fn(|| jobs.queue.try_recv().ok()));

        for job in Vec::from_iter(jobs.waiting.extract_if(.., |_| rng.chance(rate))) {
            if rng.chance(self.rates.io_error / 4.0) {
                disk.fail_after(Some(rng.magnitude(1, 20) - 1));
            }
            jobs.finished.push(job.run(disk));
            disk.fail_after(None);
            disk.repair();
        }
        let delivered = jobs.finished.extract_if(.., |_| rng.chance(rate));
        delivered.for_each(FinishedJob::deliver);
        if !jobs.waiting.is_empty() {
            self.machine.note("job-delayed");
        }
    }
}
