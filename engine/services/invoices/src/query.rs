//! Multi-row queries, each with bounded cost.

use holdfast_host::{BoxFuture, Host};
use holdfast_invoices_state::{
    interlock::Interlock,
    store::{self, InvoiceRow, TaskRow, word},
    stripe::{self, PROCESSING, account::Progress},
    types::{Status, Summary, TaskState},
};
use holdfast_money::Date;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError, TablesHandle, params};

/// The maximum number of invoices searched, and of summaries decoded, per page.
const SEARCHED: i64 = 40_000;
const DECODED: usize = 1_500;
/// A task that runs for this long raises an alarm.
const SLOW_SECONDS: u64 = 45;
/// The number of half-hourly attempts after which a payment in progress raises an alarm. A SEPA direct debit can take 14
/// business days.
const MAX_PROCESSING_DELAYS: u32 = 21 * 48;

/// The filter for an invoice listing. All conditions must hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    pub status: Option<Status>,
    pub customer: Option<String>,
    pub is_unpaid: bool,
    /// The search text, in lower case and without accents.
    pub search: Option<String>,
    pub since: Option<Date>,
    pub until: Option<Date>,
}

impl Filter {
    fn admits(&self, summary: &Summary) -> bool {
        self.status.is_none_or(|status| status == summary.status)
            && self
                .customer
                .as_ref()
                .is_none_or(|customer| *customer == summary.customer)
            && (!self.is_unpaid || summary.open > 0)
            && self.since.is_none_or(|since| since <= summary.issue_date)
            && self.until.is_none_or(|until| summary.issue_date <= until)
    }

    /// Finds row ids below `before` using the best index, newest first. Returns them and the lowest row id scanned.
    fn candidates(
        &self,
        tables: Reader<'_>,
        before: i64,
        limit: usize,
    ) -> Result<(Vec<i64>, i64), SqlError> {
        let row_id = |row: &holdfast_tables::Row<'_>| row.get(0);
        let limit = limit as i64;
        let mut floor = 0;
        let found: Vec<i64> = if let Some(search) = &self.search {
            floor = (before - SEARCHED).max(0);
            let sql = "SELECT place FROM invoices_words WHERE place < ?1 AND place >= ?4 AND instr(words, ?3) ORDER BY place DESC LIMIT ?2";
            tables.all(sql, params![before, limit, search, floor], row_id)?
        } else if let Some(customer) = &self.customer {
            let sql = "SELECT place FROM invoices WHERE customer = ?3 AND place < ?1 ORDER BY place DESC LIMIT ?2";
            tables.all(sql, params![before, limit, customer], row_id)?
        } else if let Some(status) = &self.status {
            let sql = "SELECT place FROM invoices WHERE status = ?3 AND place < ?1 ORDER BY place DESC LIMIT ?2";
            tables.all(sql, params![before, limit, word(status)], row_id)?
        } else if self.is_unpaid {
            let sql = "SELECT place FROM invoices INDEXED BY invoices_unpaid WHERE open > 0 AND place < ?1 ORDER BY place DESC LIMIT ?2";
            tables.all(sql, [before, limit], row_id)?
        } else {
            tables.all(
                "SELECT place FROM invoices_words WHERE place < ?1 ORDER BY place DESC LIMIT ?2",
                [before, limit],
                row_id,
            )?
        };
        let reached = found
            .last()
            .filter(|_| found.len() as i64 == limit)
            .copied();
        Ok((found, reached.unwrap_or(floor)))
    }
}

/// Reads a page of invoices, newest first. Also returns the exclusive upper row id for the next page. A page may be
/// short.
pub(crate) fn invoices(
    tables: Reader<'_>,
    filter: &Filter,
    before: Option<i64>,
    limit: usize,
) -> Result<(Vec<Summary>, Option<i64>), SqlError> {
    let end: i64 = tables.one(
        "SELECT ifnull(max(place), 0) + 1 FROM invoices",
        [],
        |row| row.get(0),
    )?;
    let (row_ids, reached) =
        filter.candidates(tables, before.unwrap_or(end).clamp(0, end), DECODED)?;
    let mut page = Vec::new();
    for row_id in row_ids {
        let Some(InvoiceRow { summary, .. }) =
            store::at(tables, row_id)?.filter(|found| filter.admits(&found.summary))
        else {
            continue;
        };
        if page.len() == limit {
            return Ok((page, Some(row_id + 1)));
        }
        page.push(summary);
    }
    Ok((page, (reached > 1).then_some(reached)))
}

/// The scheduler's pending work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Due {
    /// Whether a task, an invoice or a subscription is due.
    pub is_due: bool,
    pub has_waiting: bool,
    pub has_on_hold: bool,
}

pub(crate) fn due(tables: Reader<'_>, now: u64) -> Result<Due, SqlError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM invoices WHERE next_day <= ?1)
                   OR EXISTS (SELECT 1 FROM invoices_subscriptions WHERE next_day <= ?1)
                   OR EXISTS (SELECT 1 FROM invoices_tasks WHERE retry_at <= ?2),
                  EXISTS (SELECT 1 FROM invoices_tasks WHERE retry_at IS NOT NULL),
                  EXISTS (SELECT 1 FROM invoices_tasks WHERE state <> 'done' AND state = 'held')";
    let Interlock {
        billing_state,
        today,
        pause_reason,
        ..
    } = Interlock::read(tables, now)?;
    let is_new = billing_state.is_some_and(|billing_state| billing_state.day < today);
    tables.one(
        sql,
        params![
            pause_reason.is_none().then(|| today.number()),
            now.cast_signed()
        ],
        |row| {
            Ok(Due {
                is_due: is_new || row.get(0)?,
                has_waiting: row.get(1)?,
                has_on_hold: row.get(2)?,
            })
        },
    )
}

/// A summary of unfinished work for operators. Each count is capped at 10,000.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The number of tasks in each state except `done`.
    pub tasks: Vec<(&'static str, u64)>,
    /// The most urgent problem that needs operator action.
    pub warning: Option<String>,
}

/// Reads the backlog from this node's local state.
pub fn backlog<'a>(host: &Host, tables: &'a TablesHandle) -> BoxFuture<'a, Option<Backlog>> {
    let now = host.unix_time().as_nanos();
    let read = move |tables: Reader<'_>| {
        let mut backlog = Backlog {
            tasks: Vec::new(),
            warning: top_warning(tables, now)?,
        };
        for state in ["queued", "running", "waiting", "held", "failed"] {
            let sql = "SELECT count(*) FROM (SELECT 1 FROM invoices_tasks WHERE state <> 'done' AND state = ?1 LIMIT 10000)";
            backlog.tasks.push((
                state,
                tables
                    .one(sql, [state], |row| row.get::<_, i64>(0))?
                    .cast_unsigned(),
            ));
        }
        Ok(backlog)
    };
    Box::pin(async move { tables.read(Consistency::Stale, read).await.ok() })
}

/// Returns the most urgent problem that needs operator action.
fn top_warning(tables: Reader<'_>, now: u64) -> Result<Option<String>, SqlError> {
    if let Some(pause_reason) = Interlock::read(tables, now)?.pause_reason {
        return Ok(Some(pause_reason));
    }
    let sql = "SELECT id, body ->> 'fault' FROM invoices_subscriptions WHERE is_stuck LIMIT 1";
    if let Some((id, fault)) = tables.first(sql, [], |row| {
        Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
    })? {
        return Ok(Some(format!(
            "subscription `{id}` cannot be billed: {fault}"
        )));
    }
    for state in [TaskState::Waiting, TaskState::Running, TaskState::Failed] {
        let sql = "SELECT id, place, lane, body FROM invoices_tasks WHERE state <> 'done' AND state = ?1
                   AND NOT (state = 'waiting' AND instr(ifnull(body ->> 'reason', ''), ?2) = 1 AND body ->> 'delays' < ?3)
                   ORDER BY id LIMIT 1";
        let values = params![word(&state), PROCESSING, MAX_PROCESSING_DELAYS];
        let Some(TaskRow {
            invoice_row_id,
            task,
            ..
        }) = tables.first(sql, values, store::task_row)?
        else {
            continue;
        };
        let seconds = now.saturating_sub(task.since) / 1_000_000_000;
        let reason = task.reason.unwrap_or_default();
        let description = match state {
            TaskState::Running if seconds < SLOW_SECONDS => continue,
            TaskState::Running => format!(
                "has been running for {seconds} s. Check that its server responds and that all members have the same \
                 [invoices] and [ledger] settings."
            ),
            TaskState::Waiting => format!("waits: {reason}."),
            _ => format!("has failed: {reason}. Run `retry` or `drop-tasks` for the invoice."),
        };
        let subject = store::at(tables, invoice_row_id)?
            .map_or(task.id, |found| format!("invoice {}", found.summary.name()));
        return Ok(Some(format!(
            "the {} for {subject} {description} `engine invoices tasks` lists all tasks",
            task.work.name()
        )));
    }
    Ok(stripe::warning(tables, now)?.or(Progress::read(tables)?.warning()))
}
