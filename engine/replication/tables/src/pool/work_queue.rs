use crate::{Effect, End, call::Settled, outbox::Waiting};
use holdfast_host::Moment;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of lanes refilled by one read.
const LANES_AT_ONCE: usize = 16;

/// Limits on the outbox rows that a worker holds in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutboxBounds {
    /// The number of rows in memory at which no more are loaded.
    pub rows: usize,
    /// Maximum rows in memory per lane. Further rows stay in the table until these are done.
    pub rows_of_lane: usize,
    /// Maximum rows per read.
    pub at_once: usize,
}

impl Default for OutboxBounds {
    fn default() -> Self {
        OutboxBounds {
            rows: 8192,
            rows_of_lane: 512,
            at_once: 256,
        }
    }
}

/// A request to load rows.
pub(super) struct LoadRequest {
    /// The lane to read, or `None` for all lanes.
    pub lane: Option<String>,
    /// The id after which to read.
    pub after: i64,
}

/// A row that is due.
pub(super) struct Due {
    pub effect: Effect,
}

#[derive(Default)]
struct Lane {
    ready: VecDeque<Effect>,
    under_way: usize,
    /// The id after which this lane may have rows in the table that are not loaded.
    left_at: Option<i64>,
    /// The number of this lane's rows in memory, in any state.
    rows: usize,
}

/// A worker's in-memory queue of outbox rows: ready rows by lane, delayed rows, and rows in flight. Lanes are served
/// round-robin.
#[derive(Default)]
pub(super) struct WorkQueue {
    lanes: BTreeMap<String, Lane>,
    /// The lanes that have ready rows, in round-robin order.
    turns: VecDeque<String>,
    in_turn: BTreeSet<String>,
    later: BTreeMap<(Moment, i64), Effect>,
    under_way: BTreeMap<i64, Effect>,
    /// Rows in flight that may have been revoked, because they have not been seen in the table since the last
    /// revocation.
    suspects: BTreeSet<i64>,
    rows: usize,
    read_to: i64,
    has_all: bool,
    bounds: OutboxBounds,
}

impl WorkQueue {
    /// Creates an empty queue.
    pub fn new(bounds: OutboxBounds) -> WorkQueue {
        WorkQueue {
            bounds,
            ..WorkQueue::default()
        }
    }

    fn wants_refill(&self, lane: &Lane) -> bool {
        lane.left_at.is_some() && lane.rows <= self.bounds.rows_of_lane / 2
    }

    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    pub fn under_way(&self) -> usize {
        self.under_way.len()
    }

    /// Returns the number of a row's attempt in flight.
    pub fn attempt_of(&self, id: i64) -> Option<u32> {
        self.under_way.get(&id).map(|effect| effect.attempts)
    }

    /// Returns whether the table may have unloaded rows for which there is now room.
    pub fn wants_more(&self) -> bool {
        let mut lanes = self.lanes.values();
        (!self.has_all && self.rows < self.bounds.rows) || lanes.any(|lane| self.wants_refill(lane))
    }

    /// Returns the reads to perform next.
    pub fn load_requests(&self) -> Vec<LoadRequest> {
        let mut load_requests = Vec::new();
        for (name, lane) in self
            .lanes
            .iter()
            .filter(|(_, lane)| self.wants_refill(lane))
        {
            if load_requests.len() == LANES_AT_ONCE {
                break;
            }
            load_requests.push(LoadRequest {
                lane: Some(name.clone()),
                after: lane.left_at.expect("a lane to refill has a cursor"),
            });
        }
        if self.rows < self.bounds.rows {
            load_requests.push(LoadRequest {
                lane: None,
                after: self.read_to,
            });
        }
        load_requests
    }

    /// Adds the rows from a read. Fewer than `limit` rows means that there are no more.
    pub fn add(&mut self, now: Moment, request: LoadRequest, rows: Vec<Waiting>, limit: usize) {
        let is_all = rows.len() < limit;
        match &request.lane {
            None => self.has_all = is_all,
            Some(lane) => {
                let lane = self.lanes.entry(lane.clone()).or_default();
                let last = rows.last().map(|row| row.effect.id);
                // The scan of all lanes has only reached `read_to`, so it loads this lane's later rows.
                lane.left_at = last.filter(|last| !is_all && *last < self.read_to);
            }
        }
        for row in rows {
            let id = row.effect.id;
            let is_known = match request.lane {
                // Skip rows that the other kind of read (all lanes or a single lane) is responsible for.
                Some(_) => id > self.read_to,
                None => {
                    let is_old = id <= self.read_to;
                    self.read_to = self.read_to.max(id);
                    is_old
                }
            };
            if self.under_way.contains_key(&id) {
                self.suspects.remove(&id);
                continue;
            }
            if is_known {
                continue;
            }
            let lane = self.lanes.entry(row.effect.lane.clone()).or_default();
            let is_full = lane.rows >= self.bounds.rows_of_lane;
            if request.lane.is_none() && (lane.left_at.is_some() || is_full) {
                lane.left_at.get_or_insert(id - 1);
                continue;
            }
            lane.rows += 1;
            self.rows += 1;
            if row.delay.is_zero() {
                self.make_ready(row.effect);
            } else {
                let at = now.saturating_add(row.delay);
                self.later.insert((at, id), row.effect);
            }
        }
    }

    /// Discards all rows that are not in flight, so that those still in the table are reloaded. A row in flight is not
    /// retried unless it is seen in the table again.
    pub fn forget_waiting(&mut self) {
        self.suspects.extend(self.under_way.keys());
        for effect in std::mem::take(&mut self.later).into_values() {
            let lane = self.lanes.get_mut(&effect.lane);
            lane.expect("every loaded row has a lane").rows -= 1;
            self.rows -= 1;
        }
        for lane in self.lanes.values_mut() {
            lane.rows -= lane.ready.len();
            self.rows -= lane.ready.len();
            lane.ready.clear();
            lane.left_at = None;
        }
        self.lanes.retain(|_, lane| lane.rows > 0);
        self.turns.clear();
        self.in_turn.clear();
        self.read_to = 0;
        self.has_all = false;
    }

    /// Returns the next row to start, from a lane that is below its concurrency limit.
    pub fn next(&mut self, now: Moment, per_lane: usize) -> Option<Due> {
        while let Some(first) = self.later.first_entry()
            && first.key().0 <= now
        {
            let effect = first.remove();
            self.make_ready(effect);
        }
        for _ in 0..self.turns.len() {
            let name = self.turns.pop_front()?;
            let lane = self.lanes.get_mut(&name).expect("every queued lane exists");
            if lane.under_way >= per_lane {
                // The lane rejoins the rotation when one of its rows completes.
                self.in_turn.remove(&name);
                continue;
            }
            let effect = lane.ready.pop_front().expect("every queued lane has rows");
            lane.under_way += 1;
            if lane.ready.is_empty() {
                self.in_turn.remove(&name);
            } else {
                self.turns.push_back(name);
            }
            self.under_way.insert(effect.id, effect.clone());
            return Some(Due { effect });
        }
        None
    }

    /// Returns the earliest time at which `next` returns a row, unless a row completes before then.
    pub fn next_at(&self, per_lane: usize) -> Option<Moment> {
        let has_turn = self.turns.iter().any(|name| {
            let lane = self.lanes.get(name);
            lane.is_some_and(|lane| lane.under_way < per_lane)
        });
        if has_turn {
            Some(Moment::from_nanos(0))
        } else {
            self.later.keys().next().map(|(at, _)| *at)
        }
    }

    /// Handles a recorded result: the row is either removed or scheduled for its next attempt.
    pub fn settled(&mut self, now: Moment, settled: &Settled) {
        let Some(mut effect) = self.under_way.remove(&settled.id) else {
            return;
        };
        let is_suspect = self.suspects.remove(&settled.id);
        let name = effect.lane.clone();
        let lane = self
            .lanes
            .get_mut(&name)
            .expect("every in-flight row has a lane");
        lane.under_way -= 1;
        match &settled.end {
            End::Retry { after, reason }
                if !is_suspect && effect.attempts + 1 < crate::MAX_ATTEMPTS =>
            {
                effect.attempts += 1;
                effect.last_reason.clone_from(reason);
                let at = now.saturating_add(*after);
                self.later.insert((at, effect.id), effect);
            }
            _ => {
                lane.rows -= 1;
                self.rows -= 1;
            }
        }
        let lane = self.lanes.get_mut(&name).expect("the lane was found above");
        if !lane.ready.is_empty() {
            self.take_turn(name);
        } else if lane.rows == 0 && lane.left_at.is_none() {
            self.lanes.remove(&name);
        }
    }

    fn make_ready(&mut self, effect: Effect) {
        let name = effect.lane.clone();
        let lane = self.lanes.entry(name.clone()).or_default();
        lane.ready.push_back(effect);
        self.take_turn(name);
    }

    fn take_turn(&mut self, name: String) {
        if self.in_turn.insert(name.clone()) {
            self.turns.push_back(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use std::time::Duration;

    const NOW: Moment = Moment::from_nanos(1_000);

    fn row(id: i64, lane: &str) -> Waiting {
        Waiting {
            effect: Effect {
                id,
                lane: lane.into(),
                attempts: 0,
                last_reason: String::new(),
                payload: Bytes::new(),
            },
            delay: Duration::ZERO,
        }
    }

    fn all() -> LoadRequest {
        LoadRequest {
            lane: None,
            after: 0,
        }
    }

    fn done(id: i64) -> Settled {
        Settled {
            id,
            attempt: 0,
            end: End::Done(Bytes::new()),
        }
    }

    fn started(work_queue: &mut WorkQueue, per_lane: usize) -> Vec<i64> {
        std::iter::from_fn(|| work_queue.next(NOW, per_lane).map(|due| due.effect.id)).collect()
    }

    #[test]
    fn lanes_are_served_round_robin_with_bounded_concurrency() {
        let mut work_queue = WorkQueue::default();
        let rows = vec![row(1, "a"), row(2, "a"), row(3, "a"), row(4, "b")];
        work_queue.add(NOW, all(), rows, 256);
        assert_eq!(started(&mut work_queue, 2), [1, 4, 2]);
        work_queue.settled(NOW, &done(1));
        assert_eq!(started(&mut work_queue, 2), [3]);
        for id in [2, 3, 4] {
            work_queue.settled(NOW, &done(id));
        }
        assert!(work_queue.is_empty());
        assert!(
            work_queue.lanes.is_empty(),
            "nothing is remembered of what is done"
        );
    }

    #[test]
    fn retry_waits_for_its_delay() {
        let mut work_queue = WorkQueue::default();
        work_queue.add(NOW, all(), vec![row(1, "a")], 256);
        assert_eq!(started(&mut work_queue, 2), [1]);
        let end = End::Retry {
            after: Duration::from_nanos(5),
            reason: String::new(),
        };
        let retry = Settled {
            id: 1,
            attempt: 0,
            end,
        };
        work_queue.settled(NOW, &retry);
        assert_eq!(started(&mut work_queue, 2), [] as [i64; 0]);
        let later = NOW.saturating_add(Duration::from_nanos(5));
        assert_eq!(work_queue.next_at(2), Some(later));
        let due = work_queue.next(later, 2).expect("its time has come");
        assert_eq!((due.effect.id, due.effect.attempts), (1, 1));
    }

    #[test]
    fn cancelled_rows_are_not_started_or_retried() {
        let mut work_queue = WorkQueue::default();
        let rows = vec![row(1, "a"), row(2, "a"), row(3, "a"), row(4, "b")];
        work_queue.add(NOW, all(), rows, 256);
        assert_eq!(started(&mut work_queue, 1), [1, 4]);
        let end = End::Retry {
            after: Duration::from_nanos(5),
            reason: String::new(),
        };
        work_queue.settled(
            NOW,
            &Settled {
                id: 4,
                attempt: 0,
                end,
            },
        );
        work_queue.forget_waiting();
        assert!(work_queue.wants_more());
        // 2 and 4 are gone; 1 is still under way.
        work_queue.add(NOW, all(), vec![row(1, "a"), row(3, "a")], 256);
        assert_eq!(started(&mut work_queue, 1), [] as [i64; 0]);
        work_queue.settled(NOW, &done(1));
        assert_eq!(started(&mut work_queue, 1), [3]);
        // 3 is taken back while it is under way: it is not tried again.
        work_queue.forget_waiting();
        work_queue.add(NOW, all(), Vec::new(), 256);
        let end = End::Retry {
            after: Duration::ZERO,
            reason: String::new(),
        };
        work_queue.settled(
            NOW,
            &Settled {
                id: 3,
                attempt: 0,
                end,
            },
        );
        assert_eq!(started(&mut work_queue, 1), [] as [i64; 0]);
        assert!(work_queue.is_empty() && work_queue.lanes.is_empty());
    }

    #[test]
    fn long_lane_is_loaded_incrementally_and_does_not_starve_others() {
        let mut work_queue = WorkQueue::default();
        let count = 2_000;
        let table: Vec<Waiting> = (1..=count).map(|id| row(id, "long")).collect();
        let mut table = table;
        table.push(row(count + 1, "short"));
        let mut done_ids = Vec::new();
        for _ in 0..10_000 {
            for request in work_queue.load_requests() {
                let rows: Vec<Waiting> = table
                    .iter()
                    .filter(|row| {
                        let lane = request.lane.as_ref();
                        row.effect.id > request.after && lane.is_none_or(|l| *l == row.effect.lane)
                    })
                    .take(100)
                    .cloned()
                    .collect();
                work_queue.add(NOW, request, rows, 100);
            }
            assert!(work_queue.rows <= OutboxBounds::default().rows_of_lane + 1);
            for id in started(&mut work_queue, 3) {
                work_queue.settled(NOW, &done(id));
                table.retain(|row| row.effect.id != id);
                done_ids.push(id);
            }
            if work_queue.is_empty() && table.is_empty() {
                break;
            }
        }
        let short = done_ids.iter().position(|id| *id == count + 1);
        assert!(
            short.expect("it was done") < 1_000,
            "before the long lane's end"
        );
        done_ids.sort_unstable();
        assert_eq!(done_ids, (1..=count + 1).collect::<Vec<_>>(), "each once");
    }
}
