//! The accounting dates of entries, which reports follow instead of the dates of documents.
//!
//! The ledger moves an entry that is dated in a closed period to the first open day. Its tables are read here, so that a
//! report has each amount on the same day as the ledger, and so in exactly one period.

use holdfast_api::{Backend, Consistency, Problem, ProblemKind};
use holdfast_invoices_state::{
    store::{column, word},
    types::{EventKind, TaskState},
};
use holdfast_ledger_state::Periods;
use holdfast_money::Date;
use holdfast_tables::{Reader, Row, SqlError, params};
use std::{ops::RangeBounds, time::Duration};

/// Longer than the lease that a crashed leader may hold on an entry.
pub(super) const BOOKING_TIMEOUT: Duration = Duration::from_secs(6);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The parts of an entry's task that decide its accounting date.
pub(super) struct DatedEntry {
    pub id: String,
    pub state: TaskState,
    /// The date of the document or the payment.
    pub date: Date,
}

impl DatedEntry {
    /// Decodes a row that starts with `body ->> 'id', body -> 'state', body -> '$.work.entry.date'`.
    pub fn from_row(row: &Row<'_>) -> Result<DatedEntry, SqlError> {
        Ok(DatedEntry {
            id: row.get(0)?,
            state: column(row, 1)?,
            date: column(row, 2)?,
        })
    }

    /// Finds the entry of an invoice's event, unless the event had no amounts. `detail` tells credit notes apart.
    pub fn of_event(
        tables: Reader<'_>,
        invoice: i64,
        kind: EventKind,
        detail: Option<&str>,
    ) -> Result<Option<DatedEntry>, SqlError> {
        let sql = "SELECT t.body ->> 'id', t.body -> 'state', t.body -> '$.work.entry.date'
                   FROM invoices_events e CROSS JOIN invoices_tasks t ON t.place = e.place
                   WHERE e.place = ?1 AND e.body ->> 'type' = ?2 AND (?3 IS NULL OR e.body ->> 'detail' = ?3)
                       AND t.body ->> 'id' = 'invoice:' || (e.body ->> 'invoice') || ':' || (e.body ->> 'version')";
        tables.first(sql, params![invoice, word(&kind), detail], Self::from_row)
    }

    /// Returns the day on which the ledger has the entry, or will have it unless another period is closed first.
    pub fn accounting_date(&self, periods: &Periods<'_>) -> Result<Date, SqlError> {
        if self.state == TaskState::Done {
            periods.booked_date(&self.id, self.date)
        } else {
            Ok(periods.pending_dates(&self.id, self.date)?[0])
        }
    }
}

/// Finds an entry that was being booked when its period was closed, and may end up inside or outside of `days`.
fn undecided(
    tables: Reader<'_>,
    days: &impl RangeBounds<Date>,
) -> Result<Option<String>, SqlError> {
    let periods = Periods::read(tables)?;
    let Some(closed) = periods.closed_until else {
        return Ok(None);
    };
    let sql = "SELECT body ->> 'id', body -> 'state', body -> '$.work.entry.date' FROM invoices_tasks INDEXED BY invoices_tasks_left
               WHERE state <> 'done' AND body ->> '$.work.entry.date' <= ?1";
    for entry in tables.all(sql, [closed.to_string()], DatedEntry::from_row)? {
        let [earliest, latest] = periods.pending_dates(&entry.id, entry.date)?;
        if days.contains(&earliest) != days.contains(&latest) {
            return Ok(Some(entry.id));
        }
    }
    Ok(None)
}

/// Waits until it is known of every entry whether it belongs to `days`. Otherwise a closed period's report could change.
pub(super) async fn wait_until_decided(
    backend: &Backend,
    consistency: Consistency,
    days: impl RangeBounds<Date> + Clone + Send + 'static,
) -> Result<(), Problem> {
    let start = backend.host.now();
    loop {
        let days = days.clone();
        let read = move |tables: Reader<'_>| undecided(tables, &days);
        let Some(id) = backend.read_tables(consistency, read).await? else {
            return Ok(());
        };
        if backend.host.now().since(start) >= BOOKING_TIMEOUT {
            let detail = format!(
                "the ledger has not confirmed the entry {id}, which was being booked when its period was closed, so its date \
                 is not known yet. See `engine invoices tasks`, and run `engine invoices retry-all`"
            );
            return Err(Problem::new(ProblemKind::WrongStatus, detail));
        }
        backend.host.sleep(POLL_INTERVAL).await;
    }
}
