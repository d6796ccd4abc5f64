//! Detects stuck work. Every waiting item has a deadline, and this module checks them.

use crate::WorkerFailures;
use holdfast_bank_state::line::{Filter, State};
use holdfast_host::{BoxFuture, Host};
use holdfast_payouts_state::{
    interlock::{ControlState, DAY, now},
    rails::{self, MAX_RECORDS, Terms},
    select_attempts,
    store::{self, Attempt, kind, line_state},
    types::{Account, FileState, Status, Webhook, time},
    view::describe_hold,
};
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError, TablesHandle, params};

/// The seconds allowed for the node's own work, and the seconds by which a webhook may lag.
const SLOW: i64 = 60;
const SLOW_HOOK: i64 = 300;
/// The maximum number of held payouts reported.
const MAX_HOLDS: i64 = 10;

/// The outstanding work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The numbers of pending entries, files, findings and lines, each capped at 10,000.
    pub waiting: Vec<(&'static str, u64)>,
    /// The problems that need an operator, each with its remedy, most urgent first.
    pub warnings: Vec<String>,
}

/// Reads the backlog from this node's local state.
pub fn backlog<'a>(
    host: &Host,
    tables: &'a TablesHandle,
    worker_failures: &WorkerFailures,
) -> BoxFuture<'a, Option<Backlog>> {
    let now = now(host);
    let worker_failures = worker_failures.all();
    Box::pin(async move {
        tables
            .read(Consistency::Stale, move |tables| {
                read(tables, now, worker_failures)
            })
            .await
            .ok()
    })
}

pub(crate) fn read(
    tables: Reader<'_>,
    now: i64,
    worker_failures: Vec<String>,
) -> Result<Backlog, SqlError> {
    let control = ControlState::read(tables)?;
    let count = |sql| {
        tables
            .one(sql, [], |row| row.get::<_, i64>(0))
            .map(i64::cast_unsigned)
    };
    let findings = count(
        "SELECT count(*) FROM (SELECT 1 FROM payouts_findings WHERE is_open = 1 LIMIT 10000)",
    )?;
    let entries = (store::last_entry(tables)? - control.booked)
        .clamp(0, 10_000)
        .cast_unsigned();
    // The bounds on `state` are those of the partial indexes, which SQLite uses only for literals.
    let waiting = vec![
        ("entries", entries),
        (
            "files",
            count(
                "SELECT count(*) FROM (SELECT 1 FROM payouts_files WHERE state < 3 LIMIT 10000)",
            )?,
        ),
        ("findings", findings),
        (
            "lines",
            count(
                "SELECT count(*) FROM (SELECT 1 FROM payouts_lines WHERE state < 2 LIMIT 10000)",
            )?
            .saturating_add(holdfast_bank_state::line::count_open(tables, "payouts")?)
            .min(10_000),
        ),
    ];
    let mut warnings: Vec<String> = control
        .pause_reason(now)
        .into_iter()
        .chain(worker_failures)
        .collect();
    let first = tables.first(
        "SELECT text FROM payouts_findings WHERE is_open = 1 ORDER BY place LIMIT 1",
        [],
        |row| row.get::<_, String>(0),
    )?;
    warnings.extend(first.map(|text| {
        format!("{text}. `engine payouts findings` lists all {findings} findings, and `dismiss` closes them")
    }));
    if let Some(entry) = store::entries(tables, control.booked, 1)?
        .pop()
        .filter(|entry| entry.time < now - SLOW)
    {
        warnings.push(format!("ledger entries have been pending since {}. Check that ledger.enabled and payouts.enabled are set on all members", time(entry.time)));
    }
    let sql =
        "SELECT id, body ->> 1 FROM payouts_records WHERE kind = ?1 AND body ->> 0 < ?2 LIMIT 1";
    warnings.extend(tables.first(sql, params![kind::UNFINISHED, now - SLOW], |row| <(String, i64)>::try_from(row))?.map(|(list, left)| {
        format!("the import of list {list} was interrupted with {left} rows remaining. Import it again, or run `dismiss all`")
    }));
    warnings.extend(of_holds(tables)?);
    warnings.extend(of_files(tables, now)?);
    for terms in rails::read(tables)?.values() {
        warnings.extend(of_rail(tables, terms, now)?);
    }
    warnings.extend(of_statements(tables)?);
    for Webhook { id, .. } in store::records(tables, "", MAX_RECORDS)? {
        let delivered: i64 = store::note(tables, kind::DELIVERED, &id)?.unwrap_or_default();
        let next = tables.first(
            "SELECT time FROM payouts_events WHERE sequence = ?1",
            [delivered + 1],
            |row| row.get::<_, i64>(0),
        )?;
        warnings.extend(
            next.filter(|next| *next < now - SLOW_HOOK)
                .map(|next| format!("webhook `{id}` has undelivered events since {}", time(next))),
        );
    }
    Ok(Backlog { waiting, warnings })
}

fn of_holds(tables: Reader<'_>) -> Result<Vec<String>, SqlError> {
    // If a held attempt's file reached the bank anyway, the attempt keeps its note until the bank responds.
    let sql = "SELECT a.id FROM payouts_records r CROSS JOIN payouts_attempts a ON a.id = CAST(r.id AS INTEGER) \
               WHERE r.kind = ?1 AND a.status NOT IN (?3, ?4) LIMIT ?2";
    let ids: Vec<i64> = tables.all(
        sql,
        params![
            kind::HOLD_REASON,
            MAX_HOLDS,
            Status::Sent as i64,
            Status::Accepted as i64
        ],
        |row| row.get(0),
    )?;

    let mut warnings = Vec::new();
    for id in ids {
        if let Some(attempt) = store::attempt(tables, id)? {
            warnings.push(describe_hold(tables, &attempt)?);
        }
    }
    Ok(warnings)
}

fn of_files(tables: Reader<'_>, now: i64) -> Result<Vec<String>, SqlError> {
    let mut warnings = Vec::new();
    for state in [FileState::Staged, FileState::Written, FileState::Cut] {
        let Some(file) = store::files_in(tables, state, 0, 1)?
            .pop()
            .filter(|file| file.since < now - SLOW)
        else {
            continue;
        };
        let id = &file.id;
        let name = file.name.as_deref().unwrap_or("not written");
        warnings.push(match state {
            FileState::Cut => format!("file {id} has not been written: see the leader's log for the cause"),
            FileState::Written => format!("file {id} has not been sent. If a member has an outbox, run `check` on that member for the cause. \
             Otherwise, run `engine payouts take {id}` and upload it to the bank"),
            _ => format!(
                "it is unknown whether the bank received file {id} ({name}). Start the node that was delivering it, or \
                 ask the bank and run `engine payouts resolve-file {id} arrived` or `lost`"
            ),
        });
    }
    Ok(warnings)
}

/// Finds the longest-overdue attempt with this status on a rail, among those due in the given range.
fn overdue(
    tables: Reader<'_>,
    terms: &Terms,
    status: Status,
    (from, until): (i64, i64),
) -> Result<Option<Attempt>, SqlError> {
    let sql = select_attempts!(
        "WHERE a.status = ?1 AND a.rail = ?2 AND a.due >= ?3 AND a.due < ?4 ORDER BY a.due LIMIT 1"
    );
    tables.first(
        sql,
        params![status as i64, terms.rail.id, from, until],
        Attempt::from_row,
    )
}

fn of_rail(tables: Reader<'_>, terms: &Terms, now: i64) -> Result<Vec<String>, SqlError> {
    let rail = &terms.rail.id;
    let mut warnings = Vec::new();
    for (status, grace) in [
        (Status::Sent, SLOW),
        (Status::Accepted, SLOW),
        (Status::Approved, SLOW),
        (Status::AwaitingApproval, DAY),
    ] {
        let Some(attempt) = overdue(tables, terms, status, (i64::MIN, now - grace))? else {
            continue;
        };
        let name = attempt.end_to_end();
        let due = time(attempt.due.unwrap_or_default());
        warnings.push(match status {
            Status::AwaitingApproval => format!("{name} was due to be sent at {due}, but still awaits an approval: approve or cancel it"),
            Status::Approved if !terms.is_enabled() => format!("{name} was due to be sent at {due}, but rail `{rail}` is disabled"),
            Status::Approved => format!("{name} was due to be sent on rail `{rail}` at {due}, but is not in a file"),
            _ => format!("the bank was to settle or reject {name} by {due}, but has not. Ask the bank, then run `engine payouts \
             resolve`. The payout is not retried until then"),
        });
    }
    // A line can only be missing on days that statements cover.
    let (statements, _) = store::totals(tables, &terms.account.id)?;
    if let Some((first, last)) = statements.opening.zip(statements.closing) {
        let covered = ((first.date.number() + 6) * DAY, last.date.number() * DAY);
        for status in [
            Status::Settled,
            Status::Returned,
            Status::Failed,
            Status::Cancelled,
            Status::Rerouted,
        ] {
            warnings.extend(overdue(tables, terms, status, covered)?.map(|attempt| {
                let verb = if attempt.is(store::Mark::Debited) { "come back" } else { "leave" };
                format!("{} is {status}, but no bank statement shows the funds {verb}. See `engine payouts unmatched`, or ask the bank", attempt.end_to_end())
            }));
        }
    }
    Ok(warnings)
}

fn of_statements(tables: Reader<'_>) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT id, body ->> 'why' FROM payouts_lines WHERE state < 2 AND state = ?1 ORDER BY place LIMIT 1";
    let suspect = tables.first(sql, [line_state::SUSPECT], |row| {
        <(String, String)>::try_from(row)
    })?;
    let in_book =
        holdfast_bank_state::line::lines(tables, Filter::In(State::Contradictory), 0, 1)?.pop();
    let mut warnings: Vec<String> = suspect
        .or(in_book.and_then(|row| Some((row.id, row.review?.reason))))
        .map(|(id, reason)| {
            format!(
                "bank statement line {id} does not match: {reason}. See `engine payouts unmatched`"
            )
        })
        .into_iter()
        .collect();
    for Account { id, currency, .. } in store::records(tables, "", MAX_RECORDS)? {
        let (statements, _) = store::totals(tables, &id)?;
        if let (Some(first), Some(last), Some(currency)) =
            (statements.opening, statements.closing, currency)
            && let gap = statements.gap()
            && gap != 0
        {
            let gap = currency.show(gap);
            warnings.push(format!("the statements of `{id}` from {} to {} have a gap of {gap}: a statement is missing", first.date, last.date));
        }
    }
    Ok(warnings)
}
