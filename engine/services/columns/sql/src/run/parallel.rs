//! Runs the parts of a pipeline on several threads.
//!
//! A part is one row group of a scan, with the filters, projections and join probes above it. Results are consumed in the
//! order of the parts, so they do not depend on the number of threads. The consumer runs every part that no worker has
//! taken, so it needs no workers to make progress.

use super::{
    context::{Context, Scanned},
    key_set::KeySet,
    memory::Budget,
    step::{Input, Part, Step},
};
use crate::{Batch, ErrorKind, Files, Result};
use std::{
    collections::VecDeque,
    sync::{Arc, Condvar, Mutex, MutexGuard},
};

/// The maximum number of steps for which a part runs before it is handed to the consumer, which can be cancelled.
const MAX_STEPS: usize = 256;
/// The size of the output at which a part is handed to the consumer.
const MAX_BYTES: usize = 8 << 20;

pub(super) type Work<T> = Box<dyn FnOnce(&mut Context<'_>) -> Result<T> + Send>;

enum Slot<T> {
    Waiting(Work<T>),
    Running,
    Done(Result<T>, Scanned),
}

struct Queue<T> {
    slots: VecDeque<Slot<T>>,
    /// The number of slots that have been removed.
    removed: usize,
    /// The number of workers that have been spawned and have not finished.
    workers: usize,
}

struct Shared<T> {
    queue: Mutex<Queue<T>>,
    has_result: Condvar,
}

/// Work whose results are returned in order.
pub(super) struct Pool<T> {
    shared: Arc<Shared<T>>,
    /// The number of parts to keep in flight. It starts at one, so that a query with a small `LIMIT` reads little.
    window: usize,
}

/// A slot that is being computed. Dropping it stores the result, which is an error after a panic.
struct Claim<'a, T> {
    shared: &'a Shared<T>,
    number: usize,
    result: Option<(Result<T>, Scanned)>,
}

impl<T> Drop for Claim<'_, T> {
    fn drop(&mut self) {
        let failed = || {
            (
                Err(ErrorKind::Internal.because("internal error or malformed file")),
                Scanned::default(),
            )
        };
        let (result, scanned) = self.result.take().unwrap_or_else(failed);
        let queue = &mut *self.shared.lock();
        if let Some(slot) = queue.slots.get_mut(self.number - queue.removed) {
            *slot = Slot::Done(result, scanned);
        }
        self.shared.has_result.notify_one();
    }
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.queue.lock().expect("no panic under this lock")
    }

    /// Runs the first waiting slot. If there is none, returns the lock.
    fn run_next<'q>(
        &'q self,
        mut queue: MutexGuard<'q, Queue<T>>,
        files: &mut dyn Files,
        budget: &Budget,
    ) -> Option<MutexGuard<'q, Queue<T>>> {
        let Some(at) = queue
            .slots
            .iter()
            .position(|slot| matches!(slot, Slot::Waiting(_)))
        else {
            return Some(queue);
        };
        let Slot::Waiting(work) = std::mem::replace(&mut queue.slots[at], Slot::Running) else {
            unreachable!("it was found")
        };
        let mut claim = Claim {
            shared: self,
            number: queue.removed + at,
            result: None,
        };
        drop(queue);

        let mut context = Context {
            files,
            budget,
            should_continue: &|| true,
            scanned: Scanned::default(),
        };
        claim.result = Some((work(&mut context), context.scanned));
        None
    }
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        let queue = Mutex::new(Queue {
            slots: VecDeque::new(),
            removed: 0,
            workers: 0,
        });
        Pool {
            shared: Arc::new(Shared {
                queue,
                has_result: Condvar::new(),
            }),
            window: 1,
        }
    }
}

impl<T> Drop for Pool<T> {
    fn drop(&mut self) {
        let _abandoned = std::mem::take(&mut self.shared.lock().slots);
    }
}

impl<T: Send + 'static> Pool<T> {
    /// Adds work until enough is in flight, or `next` has no more.
    pub fn fill(
        &mut self,
        context: &mut Context<'_>,
        mut next: impl FnMut(&mut Context<'_>) -> Option<Work<T>>,
    ) {
        let workers = context.files.workers();
        while self.shared.lock().slots.len() < self.window
            && let Some(work) = next(context)
        {
            self.shared.lock().slots.push_back(Slot::Waiting(work));
        }
        self.window = (2 * self.window).min(1 + 3 * workers);

        let mut queue = self.shared.lock();
        let waiting = queue
            .slots
            .iter()
            .filter(|slot| matches!(slot, Slot::Waiting(_)))
            .count();
        let missing = workers
            .min(waiting.saturating_sub(1))
            .saturating_sub(queue.workers);
        queue.workers += missing;
        drop(queue);
        for _ in 0..missing {
            let shared = self.shared.clone();
            let budget = context.budget.clone();
            context.files.spawn(Box::new(move |files| {
                loop {
                    if let Some(mut queue) = shared.run_next(shared.lock(), files, &budget) {
                        return queue.workers -= 1;
                    }
                }
            }));
        }
    }

    /// Returns the oldest result, or `None` if no work is in flight.
    pub fn pop(&mut self, context: &mut Context<'_>) -> Result<Option<T>> {
        loop {
            context.check()?;
            let mut queue = self.shared.lock();
            if let Some(Slot::Done(result, scanned)) = queue
                .slots
                .pop_front_if(|slot| matches!(slot, Slot::Done(..)))
            {
                queue.removed += 1;
                context.scanned.row_groups += scanned.row_groups;
                context.scanned.rows += scanned.rows;
                return result.map(Some);
            }
            if queue.slots.is_empty() {
                return Ok(None);
            }
            if let Some(queue) = self.shared.run_next(queue, context.files, context.budget) {
                drop(self.shared.has_result.wait(queue));
            }
        }
    }
}

/// Runs work on all threads, and returns the results in order.
pub(super) fn run_all<T: Send + 'static>(
    mut work: impl Iterator<Item = Work<T>>,
    context: &mut Context<'_>,
) -> Result<Vec<T>> {
    let mut pool = Pool::default();
    pool.window = usize::MAX / 2;
    pool.fill(context, |_| work.next());
    std::iter::from_fn(|| pool.pop(context).transpose()).collect()
}

/// Passes the batches of a part to `take`, which returns their memory. Returns the part if it has not finished.
pub(super) fn drain(
    mut part: Part,
    context: &mut Context<'_>,
    mut take: impl FnMut(Batch) -> Result<usize>,
) -> Result<Option<Part>> {
    let mut bytes = 0;
    for _ in 0..MAX_STEPS {
        match part.next(context)? {
            None => return Ok(None),
            Some(batch) if batch.rows > 0 => bytes += take(batch)?,
            Some(_) => {}
        }
        if bytes > MAX_BYTES {
            break;
        }
    }
    Ok(Some(part))
}

/// Returns the rows of its input in order, and computes them ahead of time if the input has parts.
struct Gather {
    input: Input,
    /// `None` before the first batch.
    is_parallel: Option<bool>,
    pool: Pool<(Vec<Batch>, Option<Part>)>,
    ready: std::vec::IntoIter<Batch>,
    unfinished: Option<Part>,
}

impl Input {
    /// Lets other threads compute the rows.
    pub(super) fn gathered(self) -> Input {
        let columns = self.columns.clone();
        let step = Gather {
            input: self,
            is_parallel: None,
            pool: Pool::default(),
            ready: Vec::new().into_iter(),
            unfinished: None,
        };
        Input {
            step: Box::new(step),
            columns,
        }
    }
}

impl Step for Gather {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.is_parallel.is_none() {
            self.is_parallel = Some(self.input.step.fork(context)?);
        }
        if self.is_parallel == Some(false) {
            return self.input.step.next(context);
        }
        if let Some(batch) = self.ready.next() {
            return Ok(Some(batch));
        }
        if let Some(part) = &mut self.unfinished
            && let Some(batch) = part.next(context)?
        {
            return Ok(Some(batch));
        }

        self.pool.fill(context, |context| {
            let part = self.input.step.next_part(context)?;
            Some(Box::new(move |context| {
                let mut batches = Vec::new();
                let unfinished = drain(part, context, |batch| Ok(batches.push_mut(batch).size()))?;
                Ok((batches, unfinished))
            }))
        });
        self.unfinished = None;
        Ok(self.pool.pop(context)?.map(|(batches, unfinished)| {
            self.ready = batches.into_iter();
            self.unfinished = unfinished;
            Batch::default()
        }))
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        self.input.step.restrict(column, keys);
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        Ok(self.is_parallel.is_none() && self.input.step.fork(context)?)
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        self.input.step.next_part(context)
    }
}
