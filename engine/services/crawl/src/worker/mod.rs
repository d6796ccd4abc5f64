//! The crawler, which fetches the URLs of running jobs while its node is the leader.
//!
//! A [`Session`] lasts from a `Begin` in the log until a proposal fails or the leader changes. It starts a [`visit`]
//! for each queue that is ready. The [`pacer`] rate-limits every request, and the [`recorder`] proposes the results in
//! batches.
//!
//! Each accepted batch allows the session to send requests for [`LEASE`], measured on its own clock from before the
//! proposal. A node that takes over waits longer than that, so two nodes never send requests at the same time.

mod archive;
mod capture;
mod error;
mod exchange;
mod memory;
mod outage;
mod pacer;
mod read;
mod reconcile;
mod recorder;
mod references;
mod render;
mod robots;
mod visit;

pub use archive::Archives;
pub use references::{imports, session_parameters};

use crate::{
    Chromium, Command, CrawlError, Crawls, Done, Index,
    command::RobotsCopy,
    decode,
    frontier::{self, Entry, NEW, Queue},
    job::Job,
    millis,
    page::Page,
    rules::Rules,
    unreadable,
};
use holdfast_host::{
    BoxFuture, Host, Moment, TaskHandle,
    race::{First, first},
};
use holdfast_http::{Client, ClientConfig, ConfigError, tls::Roots};
use holdfast_planted::planted;
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{CallError, Reader, SqlError, TablesHandle};
use holdfast_web::robots::ProductToken;
use memory::Memory;
use pacer::Pacer;
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use recorder::Recorded;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{Semaphore, mpsc, watch};

const LEASE: Duration = Duration::from_secs(4);
/// The delay before a new crawler starts: the lease, plus a margin for a clock that runs 25% fast.
const TAKEOVER: Duration = Duration::from_secs(5);
/// The interval between lease renewals while there are no results.
const RENEWAL: Duration = Duration::from_secs(1);
/// The delays before a new session and between sweep batches.
const AGAIN: Duration = Duration::from_millis(200);
const SWEEP_PAUSE: Duration = Duration::from_millis(5);
/// The maximum number of queues visited concurrently, in addition to one per allowed in-flight request.
const VISITS: usize = 256;
/// The maximum numbers of URLs per visit and across all visits that start together.
const URLS: (usize, usize) = (32, 2048);
/// The maximum number of pages parsed concurrently, each on its own thread.
const READERS: usize = 8;
/// The maximum number of results queued for the recorder.
const WAITING: usize = 512;

/// The settings of a [`Worker`].
#[derive(Clone)]
pub struct WorkerSettings {
    /// The crawler's product token for robots.txt.
    pub product: ProductToken,
    /// The HTTP client configuration.
    pub client: ClientConfig,
    /// The trusted root certificates.
    pub roots: Roots,
    /// The maximum number of requests in flight.
    pub in_flight: usize,
    /// The location of the jobs' archives.
    pub archives: Archives,
    /// Receives the pages of jobs that specify a search index.
    pub index: Option<Arc<dyn Index>>,
}

/// The kind of program that a worker runs in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Server,
    /// A command. It stores all links that it follows, so that its sitemap can omit the pages that have lost theirs.
    Standalone,
}

/// The crawler of one node. Clones share the same state.
#[derive(Clone)]
pub struct Worker {
    host: Host,
    client: Client,
    settings: Arc<WorkerSettings>,
    chromium: Option<Arc<Chromium>>,
    mode: Mode,
    ids: Arc<Mutex<ChaCha8Rng>>,
    /// The number of visits in progress.
    visits: watch::Sender<usize>,
}

/// The reason why a session has ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Rejected(#[from] CrawlError),
    #[error("{0}")]
    Other(String),
}

/// Runs one [`Session`] after another. The next one repeats the requests that were in flight.
struct Crawler<'a> {
    worker: &'a Worker,
    tables: &'a TablesHandle,
}

impl Task for Crawler<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            if !self.tables.read(Consistency::Stale, has_work).await? {
                return Ok(Next::OnWakeup);
            }

            let result = self.worker.lead(self.tables).await;
            self.worker.visits.send_replace(0);
            result?;
            Ok(Next::After(AGAIN))
        })
    }

    fn end_term(&mut self) {
        self.worker.close_browsers();
        self.worker.visits.send_replace(0);
    }
}

fn has_work(reader: Reader<'_>) -> Result<bool, SqlError> {
    Ok(!Job::running(reader)?.is_empty() || frontier::has_garbage(reader)?)
}

impl Worker {
    /// Creates a crawler that is idle until it is [run](Worker::run).
    ///
    /// # Errors
    /// Fails if the HTTP client configuration is invalid.
    pub fn new(host: &Host, mut settings: WorkerSettings) -> Result<Worker, ConfigError> {
        let limits = &mut settings.client.limits;
        (limits.max_per_origin, limits.max_idle) =
            (pacer::PER_HOST as usize, 2 * settings.in_flight);
        limits.max_connections = 3 * settings.in_flight;
        Ok(Worker {
            client: Client::new(host, settings.client.clone(), &settings.roots)?,
            ids: Arc::new(Mutex::new(host.rng("crawl"))),
            host: host.clone(),
            settings: Arc::new(settings),
            chromium: None,
            mode: Mode::Server,
            visits: watch::Sender::new(0),
        })
    }

    /// Sets the browser for jobs that render their pages.
    #[must_use]
    pub fn with_chromium(self, chromium: Option<Arc<Chromium>>) -> Worker {
        Worker { chromium, ..self }
    }

    /// Prepares the worker for the only job of a command, which writes its archive, if any, to this file.
    #[must_use]
    pub fn standalone(mut self, archive: Option<PathBuf>) -> Worker {
        if let Some(file) = archive {
            Arc::make_mut(&mut self.settings).archives = Archives::File(file);
        }
        self.mode = Mode::Standalone;
        self
    }

    fn close_browsers(&self) {
        self.chromium
            .iter()
            .for_each(|chromium| chromium.close_idle());
    }

    /// Crawls whenever this replica is the leader, until the replica stops.
    pub fn run(&self, tables: TablesHandle) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut task = Crawler {
                worker: self,
                tables: &tables,
            };
            Schedule::on_leader("crawl-worker", AGAIN)
                .woken_by(tables.changed(), Duration::ZERO)
                .run(&self.host, tables.replica(), &mut task)
                .await;
        })
    }

    /// Waits until no request is in flight and all results are recorded. Pause the jobs first.
    pub async fn rested(&self) {
        let _ = self
            .visits
            .subscribe()
            .wait_for(|visits| *visits == 0)
            .await;
    }

    async fn lead(&self, tables: &TablesHandle) -> Result<(), Ended> {
        let node = tables.standing().borrow().id;
        let wall = millis(self.host.unix_time());
        let Done::Begun {
            epoch,
            clock,
            must_wait,
        } = propose(tables, &Command::Begin { node, wall }).await?
        else {
            return Err(stopped());
        };
        let began = self.host.now();
        let is_hasty = planted!("crawl-takeover-at-once");
        if must_wait && !is_hasty {
            self.host.sleep(TAKEOVER).await;
        }
        let (results, waiting) = mpsc::channel(WAITING);
        let session = Arc::new(Session {
            pacer: Pacer::new(
                &self.host,
                tables,
                (epoch > 1 && !is_hasty).then(|| self.host.now()),
            ),
            in_flight: Semaphore::new(self.settings.in_flight),
            readers: Semaphore::new(READERS),
            lease: watch::Sender::new(Moment::ORIGIN),
            running: watch::Sender::default(),
            worker: self.clone(),
            tables: tables.clone(),
            start: SessionStart {
                node,
                epoch,
                clock,
                at: began,
            },
            results,
        });
        let (First::One(ended) | First::Other(ended)) =
            first(recorder::run(&session, waiting), session.dispatch()).await;
        ended
    }

    fn draw(&self) -> u128 {
        let mut ids = self.ids.lock().expect("no panic under this lock");
        u128::from(ids.next_u64()) << 64 | u128::from(ids.next_u64())
    }
}

fn stopped() -> Ended {
    Ended::Other("the replica has stopped".to_owned())
}

async fn propose(tables: &TablesHandle, command: &Command) -> Result<Done, Ended> {
    Ok(tables.propose::<Crawls>(None, command).await?.outcome?)
}

#[derive(Clone, Copy)]
struct SessionStart {
    node: u64,
    epoch: i64,
    /// The crawler's clock, and the node's monotonic clock at the same instant.
    clock: i64,
    at: Moment,
}

/// The state that the tasks of one session share.
struct Session {
    worker: Worker,
    tables: TablesHandle,
    start: SessionStart,
    pacer: Pacer,
    in_flight: Semaphore,
    readers: Semaphore,
    /// The lease expiry, until which requests may be in flight.
    lease: watch::Sender<Moment>,
    /// The numbers of the running jobs.
    running: watch::Sender<Vec<i64>>,
    results: mpsc::Sender<Recorded>,
}

/// The view of a running job that its visits share.
struct Running {
    number: i64,
    id: String,
    /// The first start URL.
    start: String,
    renders: bool,
    reconciles: bool,
    mode: Mode,
    roots: usize,
    rules: Rules,
    memory: Arc<Memory>,
}

/// The next URLs of a queue.
struct Batch {
    job: Arc<Running>,
    queue: Queue,
    robots: Option<RobotsCopy>,
    entries: Vec<(Entry, Option<Page>)>,
}

/// A queue that is being visited.
#[derive(Clone, Copy)]
struct ActiveQueue {
    job: i64,
    /// The number of its URLs that will count against the job's budget.
    new: usize,
}

/// The pending work, as read from the tables.
#[derive(Default)]
struct Plan {
    jobs: BTreeMap<i64, Arc<Running>>,
    batches: Vec<Batch>,
    /// The time on the crawler's clock at which the next queue becomes ready.
    next: Option<i64>,
    /// Whether any job can end without another result: it has a time limit, or was paused before its last result.
    may_end: bool,
    must_sweep: bool,
}

/// Aborts a task on drop.
struct AbortOnDrop(TaskHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Session {
    /// Returns the crawler's clock. It continues from the previous session, and wall clock changes cannot move it
    /// backwards.
    fn clock(&self) -> i64 {
        let host = &self.worker.host;
        if planted!("wall-clock-schedule") {
            millis(host.unix_time())
        } else {
            self.start.clock + host.now().since(self.start.at).as_millis() as i64
        }
    }

    /// Logs the jobs that have started or stopped running.
    async fn log_changes(&self, running: &[i64]) -> Result<(), Ended> {
        let before = self.running.borrow().clone();
        let all = before.iter().chain(running).copied();
        for number in all
            .filter(|number| before.contains(number) != running.contains(number))
            .collect::<Vec<_>>()
        {
            let job = self
                .tables
                .read(Consistency::Stale, move |reader| {
                    Job::by_number(reader, number)
                })
                .await?;
            if let Some(Job { info, .. }) = job {
                tracing::info!(
                    job = info.id,
                    url = info.url,
                    reason = info.reason,
                    results = info.totals(),
                    "a crawl job is {}",
                    info.status
                );
            }
        }
        Ok(())
    }

    /// Pauses a job because of an error on this node.
    async fn pause(&self, job: &Running, reason: String) -> Result<(), Ended> {
        tracing::warn!(
            job = job.id,
            reason,
            "crawl job paused; resume it with `engine crawl resume`"
        );
        let pause = Command::Pause {
            job: job.id.clone(),
            reason: Some(reason),
        };
        // It is rejected if the job has ended or was deleted.
        let _ = self.tables.propose::<Crawls>(None, &pause).await?;
        Ok(())
    }

    /// Keeps one task for each running job that reconciles an index.
    fn supervise(
        self: &Arc<Self>,
        tasks: &mut BTreeMap<i64, AbortOnDrop>,
        jobs: &BTreeMap<i64, Arc<Running>>,
    ) {
        tasks.retain(|number, _| jobs.contains_key(number));
        for job in jobs.values().filter(|job| job.reconciles) {
            tasks.entry(job.number).or_insert_with(|| {
                let session = self.clone();
let job = job.clone();
                AbortOnDrop(self.worker.host.spawn("crawl-index", async move {
                    loop {
                        if let Err(error) = reconcile::run(&session, &job).await {
                            tracing::debug!(job = job.id, %error, "the index will be reconciled again");
                        }
                        session.worker.host.sleep(RENEWAL).await;
                    }
                }))
            });
        }
    }

    /// Starts visits as queues become ready, until a table operation fails.
    async fn dispatch(self: &Arc<Self>) -> Result<(), Ended> {
        let host = &self.worker.host;
        let mut changed = self.tables.changed();
        let (ended, mut left) = mpsc::unbounded_channel();
        let mut visits = BTreeMap::<i64, (ActiveQueue, AbortOnDrop)>::new();
        let mut jobs = BTreeMap::new();
        let mut renewed = None;
        let mut reconcilers = BTreeMap::new();
        loop {
            changed.mark_unchanged();
            while let Ok(queue) = left.try_recv() {
                visits.remove(&queue);
            }
            let active = visits
                .iter()
                .map(|(queue, (active, _))| (*queue, *active))
                .collect();
            let now = self.clock();
            let limit = VISITS + self.worker.settings.in_flight;
            let mode = self.worker.mode;
            let read =
                move |reader: Reader<'_>| Plan::read(reader, jobs, &active, now, limit, mode);
            // Count this read as a visit, so that a caller that paused a job does not see the worker as idle.
            self.worker.visits.send_replace(visits.len() + 1);
            let plan = self.tables.read(Consistency::Stale, read).await?;
            jobs = plan.jobs;
            self.supervise(&mut reconcilers, &jobs);
            if !jobs.values().any(|job| job.renders) {
                self.worker.close_browsers();
            }
            let running: Vec<i64> = jobs.keys().copied().collect();
            self.log_changes(&running).await?;
            self.running
                .send_if_modified(|known| std::mem::replace(known, running) != *known);
            for batch in plan.batches {
                let queue = batch.queue.id;
                let session = self.clone();
                let ended = ended.clone();
                let active = batch.active_queue();
                let task = host.spawn("crawl-visit", async move {
                    visit::run(&session, batch).await;
                    let _ = ended.send(queue);
                });
                visits.insert(queue, (active, AbortOnDrop(task)));
            }
            self.worker.visits.send_replace(visits.len());
            let mut wait = plan
                .next
                .map(|next| Duration::from_millis((next - self.clock()).max(1) as u64));
            if !visits.is_empty() || plan.may_end {
                if renewed.is_none_or(|renewed| host.now().since(renewed) >= RENEWAL) {
                    // If the recorder's queue is full, its next batch renews the lease anyway.
                    let _ = self.results.try_send(Recorded::default());
                    renewed = Some(host.now());
                }
                wait = Some(wait.map_or(RENEWAL, |wait| wait.min(RENEWAL)));
            }
            if plan.must_sweep {
                host.sleep(SWEEP_PAUSE).await;
                propose(&self.tables, &Command::Sweep).await?;
                continue;
            }
            let event = first(left.recv(), changed.changed());
            match host
                .timeout(wait.unwrap_or(Duration::from_secs(86_400)), event)
                .await
            {
                Ok(First::One(Some(queue))) => drop(visits.remove(&queue)),
                Ok(First::Other(Err(_))) => return Err(stopped()),
                _ => {}
            }
        }
    }
}

impl Batch {
    fn active_queue(&self) -> ActiveQueue {
        let new = self.entries.iter().filter(|(entry, _)| entry.state == NEW);
        ActiveQueue {
            job: self.job.number,
            new: new.count(),
        }
    }
}

impl Plan {
    /// Reads the work for up to `limit` visits. Jobs are scheduled by highest priority, then by fewest visits.
    fn read(
        reader: Reader<'_>,
        mut known: BTreeMap<i64, Arc<Running>>,
        active: &BTreeMap<i64, ActiveQueue>,
        now: i64,
        limit: usize,
        mode: Mode,
    ) -> Result<Plan, SqlError> {
        let mut plan = Plan {
            must_sweep: frontier::has_garbage(reader)?,
            ..Plan::default()
        };
        let active_in = |job: i64| active.values().filter(move |active| active.job == job);
        let mut jobs = Job::running(reader)?;
        let mut urls = 0;
        jobs.sort_by_cached_key(|job| {
            (-i64::from(job.info.priority), active_in(job.number).count())
        });
        for job in jobs {
            let running = Running::of(reader, &job, known.remove(&job.number), mode)?;
            plan.jobs.insert(job.number, running.clone());
            plan.may_end |= job.info.options.max_time.is_some()
                || frontier::next_after(reader, job.number, -1)?.is_none();
            if job.is_ending() {
                continue;
            }
            if job.reopening.is_some() {
                plan.must_sweep = true;
                continue;
            }
            plan.next = plan
                .next
                .into_iter()
                .chain(frontier::next_after(reader, job.number, now)?)
                .min();
            let capacity = limit.saturating_sub(active.len() + plan.batches.len());
            let mut in_flight = active_in(job.number).map(|active| active.new).sum();
            let ripe = Queue::ripe(
                reader,
                job.number,
                now,
                capacity + active_in(job.number).count(),
            )?;
            for queue in ripe
                .into_iter()
                .filter(|queue| !active.contains_key(&queue.id))
                .take(capacity)
            {
                if urls >= URLS.1 {
                    plan.next = Some(now);
                    break;
                }
                let entries =
                    queue.next(reader, now, URLS.0, job.remaining_budget(&queue, in_flight))?;
                // Visits in progress may leave some budget unused. Once the budget is exhausted, an empty visit
                // deactivates the queue.
                if entries.is_empty() && job.remaining_budget(&queue, 0) > 0 {
                    continue;
                }
                let sql = "SELECT copy FROM crawl_robots WHERE queue = ?1";
                let robots =
                    reader.first(sql, [queue.id], |row| decode(row.get_ref(0)?.as_blob()?))?;
                let with_page =
                    |entry: Entry| Page::find(reader, entry.page).map(|page| (entry, page));
                let entries = entries
                    .into_iter()
                    .map(with_page)
                    .collect::<Result<_, _>>()?;
                let batch = Batch {
                    job: running.clone(),
                    queue,
                    robots,
                    entries,
                };
                (in_flight, urls) = (
                    in_flight + batch.active_queue().new,
                    urls + batch.entries.len(),
                );
                plan.batches.push(batch);
            }
        }
        Ok(plan)
    }
}

impl Running {
    /// Compiles a job's rules, or reuses the previous ones if they are still valid.
    fn of(
        reader: Reader<'_>,
        job: &Job,
        before: Option<Arc<Running>>,
        mode: Mode,
    ) -> Result<Arc<Running>, SqlError> {
        let options = &job.info.options;
        let memory = before.as_ref().map(|known| known.memory.clone());
        if let Some(before) = before.filter(|known| {
            known.roots == job.roots
                && known.rules.options == *options
                && (known.renders, known.reconciles) == (job.renders(), job.reconciles())
        }) {
            return Ok(before);
        }
        let rules = Rules::new(options.clone(), &job.root_urls(reader)?);
        let rules = rules.map_err(|reason| unreadable(std::io::Error::other(reason)))?;
        Ok(Arc::new(Running {
            number: job.number,
            id: job.info.id.clone(),
            start: job.info.url.clone(),
            renders: job.renders(),
            reconciles: job.reconciles(),
            mode,
            roots: job.roots,
            rules,
            memory: memory.unwrap_or_default(),
        }))
    }
}
