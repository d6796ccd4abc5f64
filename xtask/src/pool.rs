//! Runs jobs on parallel workers: jobs are taken on demand, one process per CPU, and records are delivered as they
//! arrive.

use crate::XtaskError;
use crate::worker::{Job, Worker};
use holdfast_record::SeedRecord;
use std::sync::Mutex;
use std::sync::mpsc::channel;

/// Runs all jobs, `parallel` at a time, and passes each record to `on_record` with the index of its job. A job is taken from
/// `jobs` when a worker is free. Records of one job arrive in order; those of different jobs are interleaved. The first
/// error stops the run.
pub fn run(
    worker: &Worker,
    jobs: impl IntoIterator<Item = Job, IntoIter: Send>,
    parallel: usize,
    mut on_record: impl FnMut(usize, SeedRecord),
) -> Result<(), XtaskError> {
    let queue = Mutex::new(Some(jobs.into_iter().enumerate()));
    let next = || {
        let mut queue = queue.lock().expect("no iterator of jobs panics");
        queue.as_mut().and_then(Iterator::next)
    };
    let (sender, results) = channel();
    std::thread::scope(|scope| {
        for _ in 0..parallel.max(1) {
            let sender = sender.clone();
            scope.spawn(move || {
                while let Some((index, job)) = next() {
                    // The receiver is dropped after an error, and later records are then discarded.
                    let done = worker.run(&job, |record| {
                        let _ = sender.send(Ok((index, record)));
                    });
                    if let Err(error) = done {
                        let _ = sender.send(Err(error));
                    }
                }
            });
        }
        drop(sender);
        for result in results {
            match result {
                Ok((index, record)) => on_record(index, record),
                Err(error) => {
                    *queue.lock().expect("no iterator of jobs panics") = None;
                    return Err(error);
                }
            }
        }
        Ok(())
    })
}

/// Applies `work` to all items, `parallel` at a time, and returns the results in input order.
pub fn map<I: Sync, T: Send>(
    items: &[I],
    parallel: usize,
    work: impl Fn(&I) -> Result<T, XtaskError> + Sync,
) -> Result<Vec<T>, XtaskError> {
    let mut results: Vec<_> = items.iter().map(|_| None).collect();
    let queue = Mutex::new(items.iter().zip(&mut results));
    let next = || queue.lock().expect("taking an item cannot panic").next();
    std::thread::scope(|scope| {
        for _ in 0..parallel.max(1) {
            scope.spawn(|| {
                while let Some((item, result)) = next() {
                    *result = Some(work(item));
                }
            });
        }
    });
    results.into_iter().flatten().collect()
}
