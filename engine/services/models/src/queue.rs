//! The request queue of one version, and its batching policy. It owns no clock or task.

use holdfast_host::Moment;
use holdfast_models_state::record::Tuning;
use holdfast_planted::planted;
use std::{collections::BTreeMap, time::Duration};

/// The maximum total size of one version's queued inputs, in bytes.
const MAX_BYTES: usize = 256 << 20;

/// A request in the queue.
pub struct Waiting<T> {
    /// The request itself.
    pub item: T,
    /// The priority; lower values run first.
    pub priority: u64,
    /// The number of rows.
    pub rows: usize,
    /// The size of the inputs.
    pub bytes: usize,
    /// The row shapes. Requests with equal shapes can be batched; a request with `None` runs alone.
    pub kind: Option<Vec<usize>>,
    /// The time at which it was queued.
    pub arrived: Moment,
    /// The time from which the request is dropped instead of run.
    pub deadline: Moment,
}

/// The next action for a worker.
pub enum Step<T> {
    /// Run these requests as one batch.
    Run(Vec<Waiting<T>>),
    /// Wait for more requests, until this time at the latest.
    Wait(Moment),
    /// The queue is empty.
    Rest,
}

/// The requests that wait for one version.
pub struct Queue<T> {
    /// The queued requests, ordered by priority and then by arrival.
    waiting: BTreeMap<(u64, u64), Waiting<T>>,
    arrivals: u64,
    bytes: usize,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Queue {
            waiting: BTreeMap::new(),
            arrivals: 0,
            bytes: 0,
        }
    }
}

impl<T> Queue<T> {
    /// Returns the total size of the queued inputs.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Adds a request. Returns the requests shed on overflow: the lowest-priority ones, newest first.
    pub fn push(
        &mut self,
        request: Waiting<T>,
        tuning: &Tuning,
        is_live: impl Fn(&T) -> bool,
    ) -> Vec<T> {
        let now = request.arrived;
        self.arrivals += 1;
        self.bytes += request.bytes;
        self.waiting
            .insert((request.priority, self.arrivals), request);
        let is_over = |queue: &Self| {
            queue.len() > tuning.queue || (queue.len() > 1 && queue.bytes > MAX_BYTES)
        };
        if is_over(self) {
            self.waiting.retain(|_, request| {
                let stays = now < request.deadline && is_live(&request.item);
                self.bytes -= if stays { 0 } else { request.bytes };
                stays
            });
        }
        let mut rejected = Vec::new();
        while is_over(self)
            && let Some((_, last)) = self.waiting.pop_last()
        {
            self.bytes -= last.bytes;
            rejected.push(last.item);
        }
        rejected
    }

    fn take(&mut self, key: (u64, u64)) -> Waiting<T> {
        let request = self.waiting.remove(&key).expect("the key was just seen");
        self.bytes -= request.bytes;
        request
    }

    /// Takes the highest-priority batch that is full or has waited long enough. Drops expired and cancelled requests.
    pub fn next(&mut self, now: Moment, tuning: &Tuning, is_live: impl Fn(&T) -> bool) -> Step<T> {
        let delay = Duration::from_micros(tuning.delay_micros);
        let mut batches = Vec::<PendingBatch<'_>>::new();
        let mut dead = Vec::new();
        for (key, request) in &self.waiting {
            if now >= request.deadline || !is_live(&request.item) {
                dead.push(*key);
                continue;
            }
            // A request waits for its batch to fill for at most half of its timeout.
            let due = request
                .arrived
                .saturating_add(delay.min(request.deadline.since(request.arrived) / 2));
            let kind = request.kind.as_deref();
            match batches
                .iter_mut()
                .find(|batch| kind.is_some() && batch.kind == kind)
            {
                Some(batch) if batch.is_full => {}
                Some(batch) if batch.rows + request.rows > tuning.batch_rows => {
                    dead.extend(planted!("overflow-lost").then_some(*key));
                    batch.is_full = true;
                }
                Some(batch) => batch.add(*key, request.rows, due, tuning),
                None => {
                    let mut batch = PendingBatch {
                        kind,
                        keys: Vec::new(),
                        rows: 0,
                        due,
                        is_full: false,
                    };
                    batch.add(*key, request.rows, due, tuning);
                    batches.push(batch);
                }
            }
            if batches[0].is_full {
                break;
            }
        }
        let ready = batches
            .iter()
            .position(|batch| batch.is_full || batch.due <= now);
        let due = batches.iter().map(|batch| batch.due).min();
        let keys = ready.map(|at| batches.swap_remove(at).keys);
        dead.into_iter().for_each(|key| drop(self.take(key)));
        match (keys, due) {
            (Some(keys), _) => Step::Run(keys.into_iter().map(|key| self.take(key)).collect()),
            (None, Some(due)) => Step::Wait(due),
            (None, None) => Step::Rest,
        }
    }
}

/// A batch being assembled from requests with the same row shapes.
struct PendingBatch<'a> {
    kind: Option<&'a [usize]>,
    keys: Vec<(u64, u64)>,
    rows: usize,
    due: Moment,
    is_full: bool,
}

impl PendingBatch<'_> {
    fn add(&mut self, key: (u64, u64), rows: usize, due: Moment, tuning: &Tuning) {
        self.keys.push(key);
        self.rows += rows;
        self.due = self.due.min(due);
        self.is_full = self.kind.is_none()
            || self.rows >= tuning.batch_rows
            || self.keys.len() >= tuning.queue;
    }
}
