//! The worker that performs the effects in the outbox.

mod lease;
mod work_queue;

use crate::{
    CallError, Effect, End, Reader, TablesHandle,
    call::{Call, Reply, Settled},
    outbox,
};
use holdfast_host::{BoxFuture, Execution, Host, Moment, TaskHandle};
use holdfast_planted::planted;
use holdfast_replica::{
    Consistency, Standing,
    tasks::{Next, Schedule, Task, TaskResult},
};
use lease::{ActiveLease, LeaseObserver};
use rand_chacha::rand_core::Rng;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::{mpsc, watch};
pub use work_queue::OutboxBounds;
use work_queue::{Due, WorkQueue};

/// Maximum number of results in one proposal.
const RESULTS_AT_ONCE: usize = 128;
/// Maximum payload bytes of results in one proposal. A single result may be larger.
const RESULT_BYTES_AT_ONCE: usize = 512 << 10;
/// Maximum number of result batches in flight.
const BATCHES_UNDER_WAY: usize = 4;
/// The minimum and maximum backoff after an error.
const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_millis(400);

/// Performs the external effects of one service.
pub trait Performer: Send + Sync + 'static {
    /// Returns the service's name.
    fn service(&self) -> &'static str;

    /// Performs one effect, with at-least-once semantics. An attempt may be interrupted or repeated at any time, on
    /// this node or another, and only one result is recorded. The row's id is stable across attempts, so the external
    /// system can use it for deduplication.
    fn perform(&self, effect: Effect) -> BoxFuture<'static, End>;

    /// Called before this node starts performing effects. Another node may have performed them until now.
    fn takes_over(&self) {}
}

/// The limits and timeouts of a pool.
#[derive(Clone, Debug)]
pub struct PoolSettings {
    /// Maximum number of effects in flight.
    pub in_flight: usize,
    /// Maximum number of effects in flight per lane.
    pub per_lane: usize,
    /// The lease duration: the time after the holder's last renewal before another node may take over. It also
    /// determines the failover time after a crash.
    pub lease: Duration,
    /// The time that a result waits to be batched with others.
    pub linger: Duration,
    /// Limits on the rows that a worker holds in memory.
    pub bounds: OutboxBounds,
}

impl Default for PoolSettings {
    fn default() -> Self {
        PoolSettings {
            in_flight: 256,
            per_lane: 8,
            lease: Duration::from_secs(3),
            linger: Duration::from_millis(2),
            bounds: OutboxBounds::default(),
        }
    }
}

/// The outbox worker of one service on one node. It runs while its node is the leader and holds the service's lease.
/// Dropping it stops it, and the next lease holder repeats the attempts that were in flight.
pub struct Pool {
    task: TaskHandle,
}

impl Pool {
    /// Starts the worker.
    pub fn start(
        host: &Host,
        tables: TablesHandle,
        performer: Arc<dyn Performer>,
        settings: PoolSettings,
    ) -> Pool {
        let mut rng = host.rng("outbox");
        let replica = tables.replica().clone();
        let schedule = Schedule::on_leader(performer.service(), settings.lease)
            .instance("outbox")
            .woken_by(tables.changed_for(performer.service()), Duration::ZERO)
            .backoff(MIN_BACKOFF, MAX_BACKOFF)
            .uncancellable();
        let worker = Worker {
            observer: LeaseObserver::default(),
            host: host.clone(),
            // The id must be nonzero, because zero means that there is no holder.
            holder: rng.next_u64() | 1,
            service: performer.service(),
            standing: tables.standing(),
            tables,
            performer,
            settings,
        };
        Pool {
            task: schedule.spawn(host, &replica, worker),
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Worker {
    host: Host,
    holder: u64,
    observer: LeaseObserver,
    service: &'static str,
    tables: TablesHandle,
    standing: watch::Receiver<Standing>,
    performer: Arc<dyn Performer>,
    settings: PoolSettings,
}

/// An event for a worker that holds the lease.
enum Event {
    /// The tables changed, so there may be new rows.
    Changed,
    /// An attempt ended.
    Ended { id: i64, end: End },
    /// The proposal of a batch of results completed, successfully or not.
    Proposed {
        settled: Vec<Settled>,
        reply: Option<Reply>,
    },
    /// A lease renewal completed, successfully or not.
    Renewed {
        requested_at: Moment,
        reply: Option<Reply>,
    },
}

impl Task for Worker {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let Some(lease) = self.contend().await? else {
                let delay = self
                    .observer
                    .next_check_delay(self.host.now(), &self.settings);
                return Ok(Next::Within(delay));
            };
            let epoch = lease.epoch;
            tracing::debug!(service = self.service, epoch, "lease acquired");
            self.performer.takes_over();
            let result = self.hold(lease).await;

            // If the release is lost, the next holder waits for the lease to expire.
            let service = self.service.to_owned();
            let release = Call::Release { service, epoch };
            let released = self.tables.call(&release);
            let _ = self.host.timeout(self.settings.lease, released).await;
            result?;
            Ok(Next::Now)
        })
    }
}

impl Worker {
    /// Tries to acquire the lease, if there is work and the lease is free or has expired.
    async fn contend(&mut self) -> Result<Option<ActiveLease>, CallError> {
        let service = self.service;
        let query = self
            .tables
            .read_as(Execution::Inline, Consistency::Stale, move |reader| {
                Ok((
                    outbox::has_rows(reader, service)?,
                    outbox::lease(reader, service)?,
                ))
            });
        let (has_rows, lease) = query.await?;
        let now = (self.host.now(), self.host.unix_time());
        self.observer.observe(now.0, now.1, lease);
        if !has_rows || !self.observer.may_take(now, &self.settings) {
            return Ok(None);
        }
        let requested_at = self.host.now();
        let acquire = Call::Acquire {
            service: service.to_owned(),
            holder: self.holder,
            seen: lease,
        };
        Ok(match self.tables.call(&acquire).await? {
            (_, Reply::Leased { epoch }) => {
                Some(ActiveLease::new(epoch, requested_at, self.settings.lease))
            }
            _ => None,
        })
    }

    /// Performs effects while the lease is valid and there is work.
    async fn hold(&mut self, lease: ActiveLease) -> Result<(), CallError> {
        let (events, mut queue) = mpsc::unbounded_channel();
        let bounds = self.settings.bounds;
        let watcher = self.host.spawn(self.service, {
            let events = events.clone();
            let mut changed = self.tables.changed_for(self.service);
            async move {
                // There is one event per observed change, so at most one per command.
                while changed.changed().await.is_ok() && events.send(Event::Changed).is_ok() {}
            }
        });
        let mut shift = LeaseHolder {
            worker: self,
            lease,
            work_queue: WorkQueue::new(bounds),
            running: BTreeMap::new(),
            results: Vec::new(),
            oldest_result: None,
            batches: 0,
            renewing: false,
            idle_since: None,
            revocations: None,
            events,
        };
        let result = shift.work(&mut queue).await;
        for task in shift.running.values() {
            task.abort();
        }
        watcher.abort();
        result
    }
}

/// The state of a worker while it holds the lease.
struct LeaseHolder<'a> {
    worker: &'a mut Worker,
    lease: ActiveLease,
    work_queue: WorkQueue,
    running: BTreeMap<i64, TaskHandle>,
    /// Results that have not been proposed yet. Their rows still count as in flight.
    results: Vec<Settled>,
    oldest_result: Option<Moment>,
    batches: usize,
    renewing: bool,
    idle_since: Option<Moment>,
    /// The revocation count at the last read of the outbox.
    revocations: Option<u64>,
    /// The event queue. It is unbounded, but there is only one event per attempt, batch and renewal in flight, and
    /// those are limited.
    events: mpsc::UnboundedSender<Event>,
}

impl LeaseHolder<'_> {
    async fn work(&mut self, queue: &mut mpsc::UnboundedReceiver<Event>) -> Result<(), CallError> {
        self.refill().await?;
        loop {
            let now = self.worker.host.now();
            if !self.lease.holds(now) || !self.worker.standing.borrow().leads {
                return Ok(());
            }
            self.start_due(now);
            self.propose_results(now);
            self.renew_if_due(now);
            if self.has_been_idle(now) {
                return Ok(());
            }
            let deadline = self.next_deadline(now);
            let timeout = deadline.since(now);
            let mut event = self.worker.host.timeout(timeout, queue.recv()).await.ok();
            let mut changed = false;
            while let Some(Some(next)) = event {
                match next {
                    Event::Changed => changed = true,
                    Event::Ended { id, end } => self.ended(id, end),
                    Event::Proposed { settled, reply } => {
                        if !self.proposed(settled, reply) {
                            return Ok(());
                        }
                    }
                    Event::Renewed {
                        requested_at,
                        reply,
                    } => {
                        if !self.renewed(requested_at, reply) {
                            return Ok(());
                        }
                    }
                }
                event = queue.try_recv().ok().map(Some);
            }
            if changed || self.work_queue.wants_more() {
                self.refill().await?;
            }
        }
    }

    /// Loads new rows while there is room for them. If any row may have been revoked, also reloads all rows that have
    /// not started.
    async fn refill(&mut self) -> Result<(), CallError> {
        let service = self.worker.service;
        let at_once = self.worker.settings.bounds.at_once;
        loop {
            let load_requests = self.work_queue.load_requests();
            let read = move |reader: Reader<'_>| {
                let read = |request: work_queue::LoadRequest| {
                    let rows = match &request.lane {
                        None => outbox::rows(reader, service, request.after, at_once)?,
                        Some(lane) => {
                            let after = request.after;
                            outbox::rows_of_lane(reader, service, lane, after, at_once)?
                        }
                    };
                    Ok((request, rows))
                };
                load_requests
                    .into_iter()
                    .map(read)
                    .collect::<Result<Vec<_>, _>>()
            };
            let query =
                self.worker
                    .tables
                    .with_tables(Consistency::Stale, move |tables, disk, now| {
                        let results = tables.read(disk, now, read);
                        results.map(|results| (tables.revocations(), results))
                    });
            let (revocations, results) = query.await??;
            let before = self.revocations.replace(revocations);
            if before.is_some_and(|before| before != revocations) && !planted!("revoked-performed")
            {
                self.work_queue.forget_waiting();
                continue;
            }
            let now = self.worker.host.now();
            let mut is_all = true;
            for (request, rows) in results {
                is_all &= rows.len() < at_once;
                self.work_queue.add(now, request, rows, at_once);
            }
            if is_all {
                return Ok(());
            }
        }
    }

    fn start_due(&mut self, now: Moment) {
        let settings = &self.worker.settings;
        while self.work_queue.under_way() < settings.in_flight {
            let Some(Due { effect }) = self.work_queue.next(now, settings.per_lane) else {
                return;
            };
            let id = effect.id;
            tracing::debug!(
                service = self.worker.service,
                id,
                lane = effect.lane,
                attempt = effect.attempts + 1,
                "outbox effect started"
            );
            if planted!("outbox-row-forgotten") {
                let tables = self.worker.tables.clone();
                let ids = vec![id];
                self.worker.host.spawn(self.worker.service, async move {
                    let _ = tables.call(&Call::Forget { ids }).await;
                });
            }
            let attempt = self.worker.performer.perform(effect);
            let report = Report {
                id,
                events: self.events.clone(),
                end: None,
            };
            let task = self.worker.host.spawn(self.worker.service, async move {
                let end = attempt.await;
                report.complete(end);
            });
            self.running.insert(id, task);
        }
    }

    fn ended(&mut self, id: i64, end: End) {
        let service = self.worker.service;
        match &end {
            End::Done(_) => tracing::debug!(service, id, "outbox effect completed"),
            End::Retry { reason, .. } => {
                tracing::debug!(service, id, reason, "outbox effect will be retried")
            }
            End::Dead { reason } => {
                tracing::debug!(service, id, reason, "outbox effect failed permanently")
            }
        }
        self.running.remove(&id);
        if let Some(attempt) = self.work_queue.attempt_of(id) {
            self.results.push(Settled { id, attempt, end });
            let now = self.worker.host.now();
            self.oldest_result.get_or_insert(now);
        }
    }

    fn propose_results(&mut self, now: Moment) {
        let linger = self.worker.settings.linger;
        while self.batches < BATCHES_UNDER_WAY
            && let Some(oldest) = self.oldest_result
            && (self.results.len() >= RESULTS_AT_ONCE
                || now >= oldest.saturating_add(linger)
                || self.running.is_empty())
        {
            let rest = self.results.split_off(batch_len(&self.results));
            let settled = std::mem::replace(&mut self.results, rest);
            self.oldest_result = (!self.results.is_empty()).then_some(now);
            self.batches += 1;
            let tables = self.worker.tables.clone();
            let events = self.events.clone();
            let call = Call::Settle {
                service: self.worker.service.to_owned(),
                epoch: self.lease.epoch,
                settled: settled.clone(),
            };
            let host = self.worker.host.clone();
            self.worker.host.spawn(self.worker.service, async move {
                let reply = tables.call(&call).await.ok().map(|(_, reply)| reply);
                if reply.is_none() {
                    host.sleep(MIN_BACKOFF).await;
                }
                let _ = events.send(Event::Proposed { settled, reply });
            });
        }
    }

    /// Handles the response to a batch of results. Returns whether the worker should continue.
    fn proposed(&mut self, settled: Vec<Settled>, reply: Option<Reply>) -> bool {
        self.batches -= 1;
        let now = self.worker.host.now();
        match reply {
            Some(Reply::Settled) => {
                for settled in &settled {
                    self.work_queue.settled(now, settled);
                }
                true
            }
            // The outcome is unknown. Proposing the results again is safe, because results that were already recorded
            // are ignored.
            None => {
                self.results.extend(settled);
                self.oldest_result.get_or_insert(now);
                true
            }
            Some(reply) => {
                if reply != Reply::Fenced {
                    tracing::error!(
                        service = self.worker.service,
                        ?reply,
                        "outbox results were rejected"
                    );
                }
                false
            }
        }
    }

    fn renew_if_due(&mut self, now: Moment) {
        if self.renewing || now < self.lease.renew_at() {
            return;
        }
        self.renewing = true;
        let tables = self.worker.tables.clone();
        let events = self.events.clone();
        let call = Call::Renew {
            service: self.worker.service.to_owned(),
            epoch: self.lease.epoch,
        };
        let host = self.worker.host.clone();
        self.worker.host.spawn(self.worker.service, async move {
            let requested_at = host.now();
            let reply = tables.call(&call).await.ok().map(|(_, reply)| reply);
            if reply.is_none() {
                host.sleep(MIN_BACKOFF).await;
            }
            let _ = events.send(Event::Renewed {
                requested_at,
                reply,
            });
        });
    }

    /// Handles the response to a lease renewal. Returns whether the worker should continue.
    fn renewed(&mut self, requested_at: Moment, reply: Option<Reply>) -> bool {
        self.renewing = false;
        match reply {
            Some(Reply::Leased { .. }) => {
                self.lease.renewed(requested_at);
                true
            }
            None => true,
            Some(_) => false,
        }
    }

    /// Returns whether the worker has been idle for a full lease duration. It then releases the lease instead of
    /// renewing it.
    fn has_been_idle(&mut self, now: Moment) -> bool {
        if !self.work_queue.is_empty() {
            self.idle_since = None;
            return false;
        }
        let since = *self.idle_since.get_or_insert(now);
        now >= since.saturating_add(self.worker.settings.lease)
    }

    fn next_deadline(&self, now: Moment) -> Moment {
        let mut deadline = self.lease.until();
        if !self.renewing {
            deadline = deadline.min(self.lease.renew_at());
        }
        if self.batches < BATCHES_UNDER_WAY
            && let Some(oldest) = self.oldest_result
        {
            deadline = deadline.min(oldest.saturating_add(self.worker.settings.linger));
        }
        if self.work_queue.under_way() < self.worker.settings.in_flight
            && let Some(at) = self.work_queue.next_at(self.worker.settings.per_lane)
        {
            deadline = deadline.min(at);
        }
        if let Some(since) = self.idle_since {
            deadline = deadline.min(since.saturating_add(self.worker.settings.lease));
        }
        deadline.max(now)
    }
}

/// Returns the number of results in the next batch.
fn batch_len(results: &[Settled]) -> usize {
    let mut bytes = 0;
    let fits = |settled: &&Settled| {
        let size = match &settled.end {
            End::Done(result) => result.len(),
            End::Retry { reason, .. } | End::Dead { reason } => reason.len(),
        };
        let is_first = bytes == 0;
        bytes += size + 16;
        is_first || bytes <= RESULT_BYTES_AT_ONCE
    };
    results
        .iter()
        .take(RESULTS_AT_ONCE)
        .take_while(fits)
        .count()
}

/// A guard that reports the result of an attempt, even if it panics.
struct Report {
    id: i64,
    events: mpsc::UnboundedSender<Event>,
    end: Option<End>,
}

impl Report {
    fn complete(mut self, end: End) {
        self.end = Some(end);
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        let end = self.end.take().unwrap_or(End::Retry {
            after: Duration::from_secs(1),
            reason: "the attempt was cut short".into(),
        });
        let _ = self.events.send(Event::Ended { id: self.id, end });
    }
}
