//! Finds entries that the ledger has lost, and has them booked again.
//!
//! A backup has the ledger as of a moment before the tables, and a ledger's folder can be lost or set back. Either way the ledger lacks
//! the entries that were booked last. So each new leader looks backwards, in growing steps, for a run of entries that are all there.

use super::{Books, scheduler::LOOK};
use crate::{
    Invoices,
    command::{Command, Order},
    store,
};
use holdfast_host::Host;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, TablesHandle};
use std::sync::Arc;

/// The length of such a run. It is more than the entries that can be under way, which the ledger may confirm in another order than it
/// has booked them.
const RUN: i64 = 300;

/// Reviews the ledger each time that this node begins to lead.
pub(super) async fn run(host: Host, tables: TablesHandle, books: Arc<dyn Books>) {
    let mut standing = tables.standing();
    while standing.wait_for(|standing| standing.leads).await.is_ok() {
        while standing.borrow().leads && review(&host, &tables, &*books).await.is_none() {
            host.sleep(LOOK).await;
        }
        if standing.wait_for(|standing| !standing.leads).await.is_err() {
            return;
        }
    }
}

/// Returns `None` if it must be tried again.
async fn review(host: &Host, tables: &TablesHandle, books: &dyn Books) -> Option<()> {
    let last = tables
        .read(Consistency::Linearizable, store::last_booked)
        .await
        .ok()?;
    let (mut after, mut step) = (last, RUN);
    while after > 0 && !has_run(tables, books, after).await? {
        (after, step) = (after - step, 2 * step);
    }
    if after < last {
        let command = Command {
            now: host.unix_time().as_nanos(),
            order: Order::BookAgain { after },
        };
        let entries = tables
            .propose::<Invoices>(None, &command)
            .await
            .ok()?
            .outcome
            .ok()?
            .done;
        tracing::warn!(
            entries,
            "the ledger lacks entries of invoices, as after a restore: the last ones are booked again"
        );
    }
    Some(())
}

/// Tells whether the ledger has all entries of the run that ends with this count.
async fn has_run(tables: &TablesHandle, books: &dyn Books, end: i64) -> Option<bool> {
    let ids = move |tables: Reader<'_>| {
        let sql = "SELECT body ->> 'id' FROM invoices_tasks WHERE booked <= ?1 ORDER BY booked DESC LIMIT ?2";
        tables.all(sql, [end, RUN], |row| row.get::<_, String>(0))
    };
    for id in tables.read(Consistency::Stale, ids).await.ok()? {
        if books.postings(&id).await.ok()?.is_none() {
            return Some(false);
        }
    }
    Some(true)
}
