//! Books the entries in the ledger, on the leader.

use crate::Importer;
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_bank_state::{
    command::Operation,
    entries::{self, Entry},
};
use holdfast_host::{BoxFuture, Moment, TaskHandle};
use holdfast_money::Currency;
use holdfast_replica::tasks::{Next, Schedule, Task, TaskError, TaskResult};
use holdfast_tables::Reader;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

/// The maximum number of entries in one ledger request.
const BATCH: i64 = 1_000;
/// The interval at which entries that the ledger has rejected are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum interval between two runs that changes to the tables cause.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// The ledger, and the other services' view of it.
pub trait Books: Send + Sync + 'static {
    /// Opens an account if it does not exist, and checks that it is in this currency.
    fn open<'a>(&'a self, name: &'a str, currency: Currency) -> BoxFuture<'a, Result<(), Problem>>;

    /// Books entries, opening accounts as needed, and returns the result of each. Idempotent for a given id.
    fn book<'a>(&'a self, entries: &'a [Entry]) -> BoxFuture<'a, Vec<Result<(), Problem>>>;

    /// Returns whether the ledger has the entry with this id.
    fn has<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<bool, Problem>>;

    /// Returns an account's debits minus its credits, or 0 if it does not exist.
    fn balance<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<i64, Problem>>;

    /// Returns the balances that the participants' own records imply.
    fn positions(&self) -> BoxFuture<'_, Result<Vec<Position>, Problem>>;

    /// Reads the payment provider's records, which may book payments, and returns its balances.
    fn provider_positions(&self) -> BoxFuture<'_, Result<ProviderPositions, Problem>> {
        Box::pin(std::future::ready(Ok(ProviderPositions::default())))
    }
}

/// The balance that a ledger account should have.
#[derive(Clone, Debug)]
pub struct Position {
    /// The ledger account.
    pub account: String,
    /// The records that give the balance, such as "open invoices".
    pub source: &'static str,
    /// The currency.
    pub currency: Currency,
    /// Debits minus credits.
    pub amount: i64,
}

/// The balances that a payment provider reports.
#[derive(Clone, Debug, Default)]
pub struct ProviderPositions {
    /// The balance in each currency.
    pub positions: Vec<Position>,
    /// Whether its records could not all be read, so that an equal balance proves nothing.
    pub is_incomplete: bool,
}

/// The number of consecutive runs of this node's worker that have failed.
pub(crate) type Failures = Arc<AtomicU32>;

pub(crate) fn spawn(
    backend: Arc<Backend>,
    books: Arc<dyn Books>,
    failures: Failures,
) -> TaskHandle {
    let host = backend.host.clone();
    let tables = backend.tables.clone();
    let booking = Booking {
        backend,
        books,
        failures,
        is_verified: false,
        last_retry: None,
    };
    Schedule::on_leader("bank-booking", RETRY_INTERVAL)
        .woken_by(tables.changed_for("bank"), MIN_INTERVAL)
        .backoff(Duration::from_millis(250), Duration::from_secs(5))
        .spawn(&host, tables.replica(), booking)
}

struct Booking {
    backend: Arc<Backend>,
    books: Arc<dyn Books>,
    failures: Failures,
    /// Whether this term has checked that the ledger has the earlier entries.
    is_verified: bool,
    last_retry: Option<Moment>,
}

impl Task for Booking {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            match self.step().await {
                Ok(next) => {
                    self.failures.store(0, Ordering::Relaxed);
                    Ok(next)
                }
                Err(problem) => {
                    self.failures.fetch_add(1, Ordering::Relaxed);
                    Err(TaskError::from(problem.detail))
                }
            }
        })
    }

    fn end_term(&mut self) {
        self.is_verified = false;
        self.failures.store(0, Ordering::Relaxed);
    }
}

impl Booking {
    async fn step(&mut self) -> Result<Next, Problem> {
        if !self.is_verified {
            self.verify().await?;
        }

        let now = self.backend.host.now();
        let is_retry_due = (self.last_retry).is_none_or(|last| now.since(last) >= RETRY_INTERVAL);
        let due = move |tables: Reader<'_>| {
            let mut due = entries::pending(tables, BATCH)?;
            if is_retry_due {
                let sql = "SELECT sequence, body FROM bank_entries WHERE error IS NOT NULL
                           ORDER BY sequence LIMIT ?1";
                due.extend(tables.all(sql, [BATCH - due.len() as i64], entries::from_row)?);
            }
            Ok(due)
        };
        let due = self.backend.read_tables(Consistency::Stale, due).await?;
        if is_retry_due {
            self.last_retry = Some(now);
        }
        if due.is_empty() {
            return Ok(Next::Idle);
        }

        let (sequences, entries): (Vec<i64>, Vec<Entry>) = due.into_iter().unzip();
        let mut results = Vec::new();
        for (sequence, result) in sequences.into_iter().zip(self.books.book(&entries).await) {
            match result {
                Ok(()) => results.push((sequence, None)),
                Err(problem) if is_permanent(&problem) => {
                    results.push((sequence, Some(problem.detail)));
                }
                Err(problem) => return Err(problem),
            }
        }
        self.propose(Operation::Booked(results)).await?;
        Ok(Next::Now)
    }

    /// Books all entries again if the ledger lacks the last one, which means that it was lost or is older than the
    /// tables.
    async fn verify(&mut self) -> Result<(), Problem> {
        let last = self.backend.read_tables(Consistency::Stale, |tables| {
            let sql = "SELECT sequence, body FROM bank_entries WHERE is_booked ORDER BY sequence DESC LIMIT 1";
            tables.first(sql, [], entries::from_row)
        });
        if let Some((_, last)) = last.await?
            && !self.books.has(&last.id).await?
        {
            tracing::warn!(
                last.id,
                "the ledger is missing bank entries: rebooking all of them"
            );
            self.propose(Operation::BookAgain).await?;
        }
        self.is_verified = true;
        Ok(())
    }

    async fn propose(&self, operation: Operation) -> Result<(), Problem> {
        let importer = Importer::new(&self.backend, None, BTreeMap::new());
        importer.propose(operation).await.map(drop)
    }
}

/// Returns whether the ledger has rejected an entry, as opposed to being unavailable or overloaded.
fn is_permanent(problem: &Problem) -> bool {
    matches!(problem.kind.status().as_u16(), 400 | 404 | 409 | 422)
}
