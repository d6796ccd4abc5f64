//! The request queue of one version, and its batching policy. It owns no clock or task.

use crate::{Mutant, Tuning};
use holdfast_host::Moment;
use holdfast_planted::planted;
use std::{collections::BTreeMap, time::Duration};

/// The maximum total size of one version's queued inputs, in bytes.
const MAX_BYTES: usize = 256 << 20;

/// A request in the queue.
pub(crate) struct Waiting<T> {
    pub item: T,
    /// The priority; lower values run first.
    pub priority: u64,
    pub rows: usize,
    pub bytes: usize,
    /// The row shapes. Requests with equal shapes can be batched; a request with `None` runs alone.
    pub kind: Option<Vec<usize>>,
    pub arrived: Moment,
    /// The time from which the request is dropped instead of run.
    pub deadline: Moment,
}

/// The next action for a worker.
pub(crate) enum Step<T> {
    /// Run these requests as one batch.
    Run(Vec<Waiting<T>>),
    /// Wait for more requests, until this time at the latest.
    Wait(Moment),
    /// The queue is empty.
    Rest,
}

pub(crate) struct Queue<T> {
    /// The queued requests, ordered by priority and then by arrival.
    waiting: BTreeMap<(u64, u64), Waiting<T>>,
    arrivals: u64,
    bytes: usize,
    mutant: Option<Mutant>,
}

impl<T> Queue<T> {
    pub fn new(mutant: Option<Mutant>) -> Self {
        Queue {
            waiting: BTreeMap::new(),
            arrivals: 0,
            bytes: 0,
            mutant,
        }
    }

    pub fn len(&self) -> usize {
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
        (self.arrivals, self.bytes) = (self.arrivals + 1, self.bytes + request.bytes);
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
                    dead.extend(planted!(self.mutant, OverflowLost).then_some(*key));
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
        (self.rows, self.due) = (self.rows + rows, self.due.min(due));
        self.is_full = self.kind.is_none()
            || self.rows >= tuning.batch_rows
            || self.keys.len() >= tuning.queue;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: Tuning = Tuning {
        batch_rows: 4,
        delay_micros: 10_000,
        queue: 5,
        instances: 1,
        log_percent: 0.0,
        log_bytes: 0,
    };

    fn at(millis: u64) -> Moment {
        Moment::from_nanos(millis * 1_000_000)
    }

    fn request(item: char, rows: usize, width: usize) -> Waiting<char> {
        Waiting {
            item,
            priority: 5,
            rows,
            bytes: 1,
            kind: Some(vec![width]),
            arrived: at(0),
            deadline: at(1_000),
        }
    }

    /// Returns the refused requests, and then the steps at a time until the queue waits or rests.
    fn steps(requests: Vec<Waiting<char>>, millis: u64) -> String {
        let mut queue = Queue::new(None);
        let is_live = |item: &char| *item != 'x';
        let rejected = requests
            .into_iter()
            .flat_map(|request| queue.push(request, &TUNING, is_live));
        let mut trace: String = rejected.map(|item| format!("-{item} ")).collect();
        loop {
            match queue.next(at(millis), &TUNING, is_live) {
                Step::Run(batch) => {
                    trace.extend(batch.iter().map(|request| request.item).chain([' ']))
                }
                Step::Wait(until) => return format!("{trace}until {:?}", until.since(at(0))),
                Step::Rest => {
                    assert_eq!(queue.bytes, 0);
                    return trace + "rest";
                }
            }
        }
    }

    #[test]
    fn full_batches_run_immediately_and_partial_batches_after_the_delay() {
        let requests = || {
            vec![
                request('a', 1, 7),
                request('b', 3, 8),
                request('c', 2, 7),
                request('d', 2, 8),
                request('e', 9, 9),
            ]
        };
        assert_eq!(steps(requests(), 9), "b e until 10ms");
        assert_eq!(steps(requests(), 10), "ac b d e rest");
        let unbatched = |item| Waiting {
            kind: None,
            ..request(item, 1, 7)
        };
        assert_eq!(steps(vec![unbatched('a'), unbatched('b')], 0), "a b rest");
    }

    #[test]
    fn urgent_requests_go_first_and_displace_others() {
        let mut requests = Vec::from_iter("abcdef".chars().map(|item| request(item, 2, 7)));
        requests.push(Waiting {
            priority: 1,
            ..request('u', 2, 7)
        });
        assert_eq!(steps(requests, 10), "-f -e ua bc d rest");
    }

    #[test]
    fn expired_and_abandoned_requests_never_run_and_free_queue_capacity() {
        let requests = || {
            vec![
                Waiting {
                    deadline: at(6),
                    ..request('a', 1, 7)
                },
                request('x', 1, 7),
                request('b', 1, 7),
            ]
        };
        assert_eq!(steps(requests(), 0), "until 3ms");
        assert_eq!(steps(requests(), 3), "ab rest");
        assert_eq!(steps(requests(), 10), "b rest");
        let requests = "xxxxxa".chars().map(|item| request(item, 1, 7));
        assert_eq!(steps(requests.collect(), 10), "a rest");
    }
}
