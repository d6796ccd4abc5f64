//! Detects entries missing from the ledger and rebooks them.
//!
//! A backup captures the ledger slightly earlier than the tables, and a ledger's directory can be lost or rolled back.
//! In both cases the most recently booked entries are missing. Each new leader therefore searches backwards, in
//! doubling steps, for a run of entries that are all present.

use super::{Books, NotBooked, scheduler::POLL_INTERVAL};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_invoices_state::{
    apply::Invoices,
    command::{Command, Order},
    store,
};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskError, TaskResult},
};
use holdfast_tables::{Reader, TablesHandle, rejection::CommandError};
use std::sync::Arc;

/// The length of such a run. It exceeds the number of entries that can be in flight, which the ledger may confirm in a
/// different order than it booked them.
const RUN: i64 = 1_500;

/// Checks the ledger once per term in which this node is the leader.
pub(super) fn spawn(host: &Host, tables: &TablesHandle, books: Arc<dyn Books>) -> TaskHandle {
    let review = Review {
        host: host.clone(),
        tables: tables.clone(),
        books,
    };
    Schedule::on_leader("invoices-review", POLL_INTERVAL).spawn(host, tables.replica(), review)
}

struct Review {
    host: Host,
    tables: TablesHandle,
    books: Arc<dyn Books>,
}

impl Task for Review {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let last = self
                .tables
                .read(Consistency::Linearizable, store::last_booked);
            let last = last.await?;
            let mut after = last;
            let mut step = RUN;
            while after > 0 && !self.has_run(after).await? {
                after -= step;
                step *= 2;
            }

            if after < last {
                let command = Command {
                    now: self.host.unix_time().as_nanos(),
                    order: Order::BookAgain { after },
                };
                let proposed = self.tables.propose::<Invoices>(None, &command).await?;
                let entries = proposed.outcome.map_err(CommandError::words)?.done;
                tracing::warn!(
                    entries,
                    "the ledger is missing invoice entries, possibly after a restore: rebooking the most recent ones"
                );
            }
            Ok(Next::OnWakeup)
        })
    }
}

impl Review {
    /// Returns whether the ledger has all entries of the run that ends at booking sequence number `end`.
    async fn has_run(&self, end: i64) -> Result<bool, TaskError> {
        let ids = move |tables: Reader<'_>| {
            let sql = "SELECT body ->> 'id' FROM invoices_tasks WHERE booked <= ?1 ORDER BY booked DESC LIMIT ?2";
            tables.all(sql, [end, RUN], |row| row.get::<_, String>(0))
        };
        let ids = self.tables.read(Consistency::Stale, ids).await?;
        let has_all = self.books.has_all(&ids).await;
        Ok(has_all.map_err(|NotBooked(reason)| reason)?)
    }
}
