//! The part of the service that acts outside the tables.
//!
//! It needs no lease. Each step is harmless when it is done twice, or is first claimed in the log. So two nodes that both believe to lead
//! do no harm.

mod booking;
mod checks;
mod dispatch;
mod drop;
mod handover;
mod hooks;
mod inbox;

pub(crate) use checks::{enable_checks, unreserved_in_file};
pub(crate) use dispatch::cut;

use crate::{
    Mutant, PayoutsSection,
    proposer::{Proposer, read},
    store,
    types::Account,
};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_host::{BoxFuture, TaskHandle};
use holdfast_http::{Addresses, Client, ClientConfig, tls::Roots};
use holdfast_money::Currency;
use holdfast_replica::tasks::{Next, Schedule, Task, TaskError, TaskResult};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The longest and the shortest time between two looks at the tables.
const LOOK: Duration = Duration::from_secs(1);
const BREATH: Duration = Duration::from_millis(10);
/// The time after which a look that goes on counts as one failure.
const HANGING: Duration = Duration::from_secs(20);
/// The longest time for the answer of a webhook, and for a request to a WebDAV server.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(15);
const DAV_TIMEOUT: Duration = Duration::from_secs(120);

/// The ledger, as this service needs it. An error says that the outcome is not known.
pub trait Books: Send + Sync + 'static {
    /// Opens an account, unless it is there.
    fn open<'a>(&'a self, name: &'a str, currency: Currency) -> BoxFuture<'a, Result<(), Problem>>;

    /// Makes transfers in their order. Returns `None` for each that is booked, now or before, and else the ledger's status.
    fn book<'a>(
        &'a self,
        movements: &'a [Movement],
    ) -> BoxFuture<'a, Result<Vec<Option<&'static str>>, Problem>>;

    /// Returns true if there is a transfer with this id.
    fn has(&self, id: u128) -> BoxFuture<'_, Result<bool, Problem>>;

    /// Returns the state of each of these reservations. The default suits a ledger in which only this service closes them.
    fn reservations(
        &self,
        ids: Vec<u128>,
    ) -> BoxFuture<'_, Result<Vec<ReservationState>, Problem>> {
        Box::pin(async move { Ok(vec![ReservationState::Open; ids.len()]) })
    }

    /// Returns the posted debits less the posted credits of an account, or 0 if there is none.
    fn balance<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<i128, Problem>>;

    /// Says why a text cannot name an account.
    fn fault_of(&self, name: &str) -> Option<&'static str>;
}

/// The state of a reservation in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReservationState {
    /// The amount is reserved.
    Open,
    /// It was posted or voided.
    Closed,
    /// The ledger has no transfer with its id.
    Missing,
}

/// A transfer between two accounts of the ledger.
#[derive(Clone, Debug)]
pub struct Movement {
    /// Its id.
    pub id: u128,
    /// Its part in a reservation.
    pub phase: Phase,
    /// The name of the account that is debited.
    pub debit: String,
    /// The name of the account that is credited.
    pub credit: String,
    /// Minor units.
    pub amount: u64,
    /// The currency.
    pub currency: Currency,
}

/// The part of a transfer in a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It is posted at once.
    Single,
    /// It reserves.
    Reserve,
    /// It posts the reservation with this id.
    Post(u128),
    /// It releases the reservation with this id.
    Void(u128),
}

/// The failures of one node's worker that go on, by the thing that fails. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct WorkerFailures(Arc<Mutex<BTreeMap<String, (String, u32)>>>);

impl WorkerFailures {
    /// A failure is told once it has happened so many times in a row.
    const TOLD_AT: u32 = 3;

    fn note(&self, subject: &str, outcome: Result<(), String>) {
        let mut all = self.0.lock().expect("no holder panics");
        let previous = all.remove(subject);
        if let Err(why) = outcome {
            let times = previous.map_or(1, |(_, times)| times.saturating_add(1));
            all.insert(subject.to_owned(), (why, times));
        }
    }

    pub(crate) fn all(&self) -> Vec<String> {
        let all = self.0.lock().expect("no holder panics");
        let told = all.iter().filter(|(_, (_, times))| *times >= Self::TOLD_AT);
        told.map(|(subject, (why, _))| format!("{subject} fails: {why}"))
            .collect()
    }
}

/// Everything beyond the tables that the service uses at one node.
#[derive(Clone)]
pub struct Outside {
    /// The configuration.
    pub section: PayoutsSection,
    /// The ledger, if the node keeps one.
    pub books: Option<Arc<dyn Books>>,
    /// The addresses that webhooks may have.
    pub addresses: Addresses,
    /// The certificates that are trusted.
    pub roots: Roots,
    /// The worker's failures.
    pub troubles: WorkerFailures,
    /// A planted bug.
    pub mutant: Option<Mutant>,
}

/// A task that ends when this is dropped.
struct Owned(TaskHandle);

impl Drop for Owned {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The worker of one node. It stops when it is dropped.
pub struct Worker {
    _task: Owned,
}

/// The things that all of its tasks use.
#[derive(Clone)]
struct WorkerContext {
    backend: Arc<Backend>,
    books: Arc<dyn Books>,
    failures: WorkerFailures,
    mutant: Option<Mutant>,
}

impl Worker {
    /// Starts it, unless the configuration says not to, or the node keeps no ledger.
    ///
    /// # Errors
    /// The reason why the certificates cannot be used.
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
        let (webhooks, dav) = (
            client(outside.addresses, WEBHOOK_TIMEOUT)?,
            client(Addresses::Any, DAV_TIMEOUT)?,
        );
        let context = WorkerContext {
            backend: backend.clone(),
            books,
            failures: outside.troubles.clone(),
            mutant: outside.mutant,
        };
        let starter = Starter {
            context,
            section: outside.section.clone(),
            dav,
            client: webhooks,
            tasks: Vec::new(),
            webhooks: BTreeMap::new(),
        };
        let schedule = Schedule::on_every_node("payouts", LOOK);
        Ok(Some(Worker {
            _task: Owned(schedule.spawn(&backend.host, backend.tables.replica(), starter)),
        }))
    }
}

/// Starts the other tasks once there is an account, and keeps one for each webhook, so that a slow one delays no other.
struct Starter {
    context: WorkerContext,
    section: PayoutsSection,
    dav: Client,
    client: Client,
    tasks: Vec<Owned>,
    webhooks: BTreeMap<String, Owned>,
}

impl Task for Starter {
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

impl Starter {
    fn start_tasks(&mut self) {
        let (context, host) = (&self.context, &self.context.backend.host);
        let mut tasks = vec![
            host.spawn("payouts-booking", booking::run(context.clone())),
            host.spawn("payouts-checks", checks::run(context.clone())),
            host.spawn("payouts-dispatch", dispatch::run(context.clone())),
        ];
        for (account, place) in self.section.drops() {
            let open = |location: &Option<String>| {
                Some(drop::Place::new(
                    host,
                    &self.dav,
                    location.as_ref()?,
                    &place,
                ))
            };
            let instance = account.as_deref().unwrap_or("default").to_owned();
            if let Some(outbox) = open(&place.outbox) {
                let serves = handover::Serves {
                    account,
                    others: self.section.accounts.keys().cloned().collect(),
                };
                let task = handover::run(context.clone(), instance.clone(), outbox, serves);
                tasks.push(host.spawn("payouts-outbox", task));
            }
            if let Some(inbox) = open(&place.inbox) {
                tasks.push(host.spawn(
                    "payouts-inbox",
                    inbox::run(context.clone(), instance, inbox),
                ));
            }
        }
        self.tasks = tasks.into_iter().map(Owned).collect();
    }
}

impl WorkerContext {
    fn proposer(&self) -> Proposer<'_> {
        Proposer::new(&self.backend, None)
    }

    fn leads(&self) -> bool {
        self.backend.tables.standing().borrow().leads
    }

    /// The schedule of a task that follows the tables on the leader.
    fn on_leader(&self, name: &'static str) -> Schedule {
        Schedule::on_leader(name, LOOK).woken_by(self.backend.tables.changed(), BREATH)
    }

    /// Drives a task. Its repeated failures raise an alarm about `subject`.
    async fn run(&self, schedule: Schedule, subject: &str, task: &mut dyn Task) {
        let mut task = Alarmed {
            failures: &self.failures,
            subject,
            task,
        };
        let replica = self.backend.tables.replica();
        schedule.run(&self.backend.host, replica, &mut task).await;
    }

    /// Runs a look, and tells of it for as long as it hangs. It cannot be given up, since a disk would go on with it.
    async fn watched<T>(&self, subject: &str, look: impl Future<Output = T>) -> T {
        let mut look = std::pin::pin!(look);
        loop {
            match self.backend.host.timeout(HANGING, &mut look).await {
                Ok(outcome) => return outcome,
                Err(_) => self.failures.note(subject, Err("it has been blocked for a minute or more. Check for a hung disk or server, or a named pipe among its files".to_owned())),
            }
        }
    }
}

/// A task whose results are noted in the [`WorkerFailures`].
struct Alarmed<'a> {
    failures: &'a WorkerFailures,
    subject: &'a str,
    task: &'a mut dyn Task,
}

impl Task for Alarmed<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let result = self.task.run().await;
            let message = |error: &TaskError| error.message().to_owned();
            let outcome = result.as_ref().map(drop).map_err(message);
            self.failures.note(self.subject, outcome);
            result
        })
    }

    fn end_term(&mut self) {
        self.failures.note(self.subject, Ok(()));
        self.task.end_term();
    }
}

/// Runs a task again at once while it finds work.
fn again_if(has_worked: bool) -> Next {
    if has_worked { Next::Now } else { Next::Idle }
}

/// Returns the words of a problem.
fn words(problem: Problem) -> String {
    problem.detail
}
