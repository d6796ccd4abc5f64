//! Starts the worker, and raises the alarm.

use crate::{
    Bank, Books,
    api::{Parts, SERVICE},
    worker::{self, Failures},
};
use holdfast_api::{
    Backend,
    launch::{Launcher, Manifest, StartContext, Step},
    lifecycle::{HealthCheck, Lifecycle},
};
use holdfast_bank_state::{
    entries,
    line::{Filter, State, lines},
};
use holdfast_host::BoxFuture;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError};
use std::sync::{Arc, atomic::Ordering};

/// The number of consecutive failures of the worker that raises the alarm.
const MAX_FAILURES: u32 = 10;

/// The service's routes and alarm. The node adds its tables, since they depend on the participants.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

/// Starts the service. It takes a [`Bank`] from the node's resources, and [`Books`] if the node has a ledger.
pub struct BankLauncher;

impl Launcher for BankLauncher {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        let resources = &mut context.setup.resources;
        let bank: Bank = resources.remove().expect("the node has inserted it");
        let books: Option<Arc<dyn Books>> = resources.remove();

        let failures = Failures::default();
        if let Some(books) = books.clone() {
            let worker = worker::spawn(context.backend(), books, failures.clone());
            context.tasks.push(worker);
        }
        let backend = context.backend();
        context
            .services
            .push(Arc::new(Monitor { backend, failures }));
        context.add_part(bank.clone());
        context.add_part(Parts { bank, books });
        Box::pin(std::future::ready(Ok(())))
    }
}

struct Monitor {
    backend: Arc<Backend>,
    failures: Failures,
}

impl Lifecycle for Monitor {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let is_failing = self.failures.load(Ordering::Relaxed) >= MAX_FAILURES;
            let read = self.backend.tables.read(Consistency::Stale, move |tables| {
                let mut alarms = alarms(tables)?;
                if is_failing && entries::has_pending_entries(tables)? {
                    alarms.push("the ledger does not accept the bank's entries: see the task `bank-booking` in `engine status`".to_owned());
                }
                Ok(alarms)
            });
            // Tables that cannot be read raise their own alarm.
            if let Some(Ok(alarms)) = check.read_disk(Box::pin(read)).await {
                check.raise(alarms);
            }
        })
    }
}

fn alarms(tables: Reader<'_>) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT body ->> 'id', error FROM bank_entries WHERE error IS NOT NULL ORDER BY sequence LIMIT 1";
    let rejected = tables.first(sql, [], |row| <(String, String)>::try_from(row))?;
    let rejected = rejected.map(|(id, error)| {
        format!(
            "the ledger rejects entry {id}: {error}. It is retried until the account accepts it"
        )
    });

    let duplicate = lines(tables, Filter::In(State::PossibleDuplicate), 0, 1)?.pop();
    let duplicate = duplicate.and_then(|row| {
        let reason = row.review?.reason;
        Some(format!("bank line {} is not booked: {reason}", row.id))
    });
    Ok(rejected.into_iter().chain(duplicate).collect())
}
