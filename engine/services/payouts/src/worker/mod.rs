//! The worker, which performs the service's side effects outside the tables.
//!
//! It needs no lease: each step is either idempotent or first claimed in the log. It is therefore safe for two nodes to
//! act as leader at once.

mod booking;
mod checks;
mod dispatch;
mod drop;
mod error;
mod handover;
mod hooks;
mod inbox;

pub(crate) use checks::{enable_checks, unreserved_in_file, upgrade};
pub(crate) use dispatch::cut;

use crate::{
    PayoutsSection,
    proposer::{Proposer, read},
};
use error::WorkerError;
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_host::{BoxFuture, TaskHandle};
use holdfast_http::{Addresses, Client, ClientConfig, tls::Roots};
use holdfast_money::{Currency, Date};
use holdfast_payouts_state::{store, types::Account};
use holdfast_replica::tasks::{Next, Schedule, Task, TaskResult};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The maximum and minimum interval between polls of the tables.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const WAKE_DELAY: Duration = Duration::from_millis(10);
/// The time after which a poll that is still running counts as one failure.
const HANGING: Duration = Duration::from_secs(20);
/// The timeouts for a webhook response and for a WebDAV request.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(15);
const DAV_TIMEOUT: Duration = Duration::from_secs(120);

/// The ledger operations that this service needs. An error means that the outcome is unknown.
pub trait Books: Send + Sync + 'static {
    /// Opens an account if it does not exist.
    fn open<'a>(&'a self, name: &'a str, currency: Currency) -> BoxFuture<'a, Result<(), Problem>>;

    /// Executes transfers in order. Returns `None` for each that is booked, now or earlier, and the ledger's status for
    /// the others.
    fn book<'a>(
        &'a self,
        movements: &'a [Movement],
    ) -> BoxFuture<'a, Result<Vec<Option<&'static str>>, Problem>>;

    /// Returns true if there is a transfer with this id.
    fn has(&self, id: u128) -> BoxFuture<'_, Result<bool, Problem>>;

    /// Returns the state of each reservation. The default implementation assumes that only this service closes them.
    fn reservations(
        &self,
        ids: Vec<u128>,
    ) -> BoxFuture<'_, Result<Vec<ReservationState>, Problem>> {
        Box::pin(async move { Ok(vec![ReservationState::Open; ids.len()]) })
    }

    /// Returns an account's posted debits minus its posted credits, or 0 if it does not exist.
    fn balance<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<i128, Problem>>;

    /// Returns the reason why `name` is not a valid account name, if any.
    fn fault_of(&self, name: &str) -> Option<&'static str>;

    /// Records the descriptions of transfers, by transfer id. A transfer keeps its first description.
    fn describe(&self, _descriptions: Vec<(u128, String)>) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Like [`describe`](Books::describe), with an accounting date for each transfer. A date in a closed period is
    /// replaced by the first day after that period. The default implementation ignores the dates.
    fn describe_dated(
        &self,
        descriptions: Vec<(u128, String, Date)>,
    ) -> BoxFuture<'_, Result<(), Problem>> {
        self.describe(
            descriptions
                .into_iter()
                .map(|(id, text, _)| (id, text))
                .collect(),
        )
    }
}

/// The state of a reservation in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReservationState {
    /// The amount is reserved.
    Open,
    /// The reservation was posted or voided.
    Closed,
    /// The ledger has no transfer with the reservation's id.
    Missing,
}

/// A transfer between two ledger accounts.
#[derive(Clone, Debug)]
pub struct Movement {
    /// The transfer id.
    pub id: u128,
    /// The transfer's phase.
    pub phase: Phase,
    /// The name of the account that is debited.
    pub debit: String,
    /// The name of the account that is credited.
    pub credit: String,
    /// The amount in minor units.
    pub amount: u64,
    /// The currency.
    pub currency: Currency,
}

/// The role of a transfer in a two-phase reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Posts immediately.
    Single,
    /// Reserves the amount.
    Reserve,
    /// Posts the reservation with this id.
    Post(u128),
    /// Releases the reservation with this id.
    Void(u128),
}

/// The ongoing failures of one node's worker, keyed by the failing component. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct WorkerFailures(Arc<Mutex<BTreeMap<String, (String, u32)>>>);

impl WorkerFailures {
    /// The number of consecutive failures after which a failure is reported.
    const REPORT_THRESHOLD: u32 = 3;

    fn record(&self, subject: &str, reason: &str) {
        let mut all = self.0.lock().expect("no holder panics");
        let times = all
            .get(subject)
            .map_or(1, |(_, times)| times.saturating_add(1));
        all.insert(subject.to_owned(), (reason.to_owned(), times));
    }

    fn clear(&self, subject: &str) {
        self.0.lock().expect("no holder panics").remove(subject);
    }

    pub(crate) fn all(&self) -> Vec<String> {
        let all = self.0.lock().expect("no holder panics");
        let reported = all
            .iter()
            .filter(|(_, (_, times))| *times >= Self::REPORT_THRESHOLD);
        reported
            .map(|(subject, (reason, _))| format!("{subject} fails: {reason}"))
            .collect()
    }
}

/// The service's dependencies on one node, other than the tables.
#[derive(Clone)]
pub struct Outside {
    /// The configuration.
    pub section: PayoutsSection,
    /// The ledger, if it is enabled on this node.
    pub books: Option<Arc<dyn Books>>,
    /// The addresses that webhooks may connect to.
    pub addresses: Addresses,
    /// The trusted root certificates.
    pub roots: Roots,
    /// The worker's failures.
    pub failures: WorkerFailures,
}

/// A task that is aborted on drop.
struct AbortOnDrop(TaskHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The worker of one node. It stops when it is dropped.
pub struct Worker {
    _task: AbortOnDrop,
}

/// State shared by all worker tasks.
#[derive(Clone)]
struct WorkerContext {
    backend: Arc<Backend>,
    books: Arc<dyn Books>,
    failures: WorkerFailures,
}

impl Worker {
    /// Starts the worker, unless payouts or the ledger are disabled on this node.
    ///
    /// # Errors
    /// Returns a message if the root certificates cannot be used.
    pub fn start(backend: &Arc<Backend>, outside: &Outside) -> Result<Option<Worker>, String> {
        let Some(books) = outside.books.clone().filter(|_| outside.section.enabled) else {
            return Ok(None);
        };
        let client = |addresses, timeout| {
            let user_agent = format!("holdfast/{}", env!("CARGO_PKG_VERSION"));
            let mut config = ClientConfig {
                addresses,
                user_agent,
                ..ClientConfig::default()
            };
            config.timeouts.total = timeout;
            Client::new(&backend.host, config, &outside.roots).map_err(|error| error.to_string())
        };
        let webhooks = client(outside.addresses, WEBHOOK_TIMEOUT)?;
        let dav = client(Addresses::Any, DAV_TIMEOUT)?;
        let context = WorkerContext {
            backend: backend.clone(),
            books,
            failures: outside.failures.clone(),
        };
        let supervisor = Supervisor {
            context,
            section: outside.section.clone(),
            dav,
            client: webhooks,
            tasks: Vec::new(),
            webhooks: BTreeMap::new(),
        };
        let schedule = Schedule::on_every_node("payouts", POLL_INTERVAL);
        Ok(Some(Worker {
            _task: AbortOnDrop(schedule.spawn(&backend.host, backend.tables.replica(), supervisor)),
        }))
    }
}

/// Starts the other tasks once an account exists. Runs one task per webhook, so that a slow webhook does not delay the
/// others.
struct Supervisor {
    context: WorkerContext,
    section: PayoutsSection,
    dav: Client,
    client: Client,
    tasks: Vec<AbortOnDrop>,
    webhooks: BTreeMap<String, AbortOnDrop>,
}

impl Task for Supervisor {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let backend = self.context.backend.clone();
            if self.tasks.is_empty() {
                let accounts = read(&backend, Consistency::Stale, |tables| {
                    Ok(store::records::<Account>(tables, "", 1)?)
                });
                if accounts.await?.is_empty() {
                    return Ok(Next::Idle);
                }
                self.start_tasks();
            }

            hooks::reconcile(&self.context, &self.client, &mut self.webhooks).await?;
            Ok(Next::Idle)
        })
    }
}

impl Supervisor {
    fn start_tasks(&mut self) {
        let context = &self.context;
        let host = &self.context.backend.host;
        let mut tasks = vec![
            host.spawn("payouts-booking", booking::run(context.clone())),
            host.spawn("payouts-checks", checks::run(context.clone())),
            host.spawn("payouts-dispatch", dispatch::run(context.clone())),
        ];
        for (account, drop_section) in self.section.drops() {
            let open = |location: &Option<String>| {
                Some(drop::DropDir::new(
                    host,
                    &self.dav,
                    location.as_ref()?,
                    &drop_section,
                ))
            };
            let instance = account.as_deref().unwrap_or("default").to_owned();
            if let Some(outbox) = open(&drop_section.outbox) {
                let serves = handover::OutboxAccounts {
                    account,
                    others: self.section.accounts.keys().cloned().collect(),
                };
                let task = handover::run(context.clone(), instance.clone(), outbox, serves);
                tasks.push(host.spawn("payouts-outbox", task));
            }
            if let Some(inbox) = open(&drop_section.inbox) {
                tasks.push(host.spawn(
                    "payouts-inbox",
                    inbox::run(context.clone(), instance, inbox),
                ));
            }
        }
        self.tasks = tasks.into_iter().map(AbortOnDrop).collect();
    }
}

impl WorkerContext {
    fn proposer(&self) -> Proposer<'_> {
        Proposer::new(&self.backend, None)
    }

    fn is_leader(&self) -> bool {
        self.backend.tables.standing().borrow().leads
    }

    /// Returns the schedule for a leader-only task that wakes on table changes.
    fn on_leader(&self, name: &'static str) -> Schedule {
        Schedule::on_leader(name, POLL_INTERVAL)
            .woken_by(self.backend.tables.changed_for("payouts"), WAKE_DELAY)
    }

    /// Drives a task. Its repeated failures raise an alarm about `subject`.
    async fn run(&self, schedule: Schedule, subject: &str, task: &mut dyn Task) {
        let mut task = MonitoredTask {
            failures: &self.failures,
            subject,
            task,
        };
        let replica = self.backend.tables.replica();
        schedule.run(&self.backend.host, replica, &mut task).await;
    }

    /// Runs a poll, and records failures while it hangs. It is not cancelled, since the disk operation would continue
    /// anyway.
    async fn watched<T>(&self, subject: &str, poll: impl Future<Output = T>) -> T {
        let mut poll = std::pin::pin!(poll);
        loop {
            match self.backend.host.timeout(HANGING, &mut poll).await {
                Ok(outcome) => return outcome,
                Err(_) => self.failures.record(subject, "it has been blocked for a minute or more. Check for a hung disk or server, or a named pipe among its files"),
            }
        }
    }
}

/// A task whose results are recorded in [`WorkerFailures`].
struct MonitoredTask<'a> {
    failures: &'a WorkerFailures,
    subject: &'a str,
    task: &'a mut dyn Task,
}

impl Task for MonitoredTask<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let result = self.task.run().await;
            match &result {
                Ok(_) => self.failures.clear(self.subject),
                Err(error) => self.failures.record(self.subject, error.message()),
            }
            result
        })
    }

    fn end_term(&mut self) {
        self.failures.clear(self.subject);
        self.task.end_term();
    }
}

/// Reruns a task immediately while it finds work.
fn rerun_if(has_worked: bool) -> Next {
    if has_worked { Next::Now } else { Next::Idle }
}
