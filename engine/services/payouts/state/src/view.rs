//! Builds the API views of payouts and events.

use crate::{
    ids::SPAN,
    store::{self, Attempt, Book, Mark, Ordered, Step, kind},
    types::{self, Amount, AttemptView, Event, Payout, Status, day, time},
};
use holdfast_money::Currency;
use holdfast_tables::{Reader, SqlError};

fn attempt(
    tables: Reader<'_>,
    attempt: Attempt,
    currency: Currency,
) -> Result<AttemptView, SqlError> {
    let file_id = |row_id| {
        tables.one(
            "SELECT id FROM payouts_files WHERE place = ?1",
            [row_id],
            |row| row.get(0),
        )
    };
    Ok(AttemptView {
        end_to_end: attempt.end_to_end(),
        reservation: Step::Reserve.transfer(&attempt.end_to_end()).to_string(),
        status: attempt.status,
        fee: Amount::of(attempt.fee, currency),
        approvals_missing: attempt.needs,
        departs: attempt
            .due
            .filter(|_| attempt.status < Status::Batched)
            .map(time),
        arrives: day(attempt.arrives),
        file: attempt.file.map(file_id).transpose()?,
        trace: attempt.trace.map(|trace| format!("{trace:07}")),
        is_debited: attempt.is(Mark::Debited),
        is_credited: attempt.is(Mark::Credited),
        rail: attempt.rail,
        approved_by: attempt.more.approvals,
        reason: attempt.more.reason,
        recall: attempt.more.recall,
        history: Vec::new(),
    })
}

/// Reads a payout with only its current attempt.
pub fn brief(tables: Reader<'_>, counting: Attempt) -> Result<Payout, SqlError> {
    let ordered = store::ordered(tables, counting.payout_row_id())?;
    let payee = counting.payee(&ordered).clone();
    let Ordered { spec, maker, list } = ordered;
    Ok(Payout {
        id: spec.id.unwrap_or_default(),
        status: counting.status,
        amount: Amount::of(spec.amount, spec.currency),
        currency: spec.currency,
        recipient: spec.recipient,
        reference: spec.reference,
        source: spec
            .source
            .unwrap_or_else(|| Book::Owed.of(spec.currency.code())),
        attempts: vec![attempt(tables, counting, spec.currency)?],
        payee,
        list,
        maker,
    })
}

/// Reads the payout with this row id, with all attempts and their history.
pub fn whole(tables: Reader<'_>, row_id: i64) -> Result<Payout, SqlError> {
    let attempts = store::attempts_of(tables, row_id)?;
    let counting = attempts
        .iter()
        .find(|stored| stored.is(Mark::Counts))
        .ok_or(SqlError::QueryReturnedNoRows)?;
    let mut payout = brief(tables, counting.clone())?;
    payout.attempts.clear();
    for stored in attempts {
        let sql = "SELECT time, status FROM payouts_events WHERE attempt = ?1 ORDER BY sequence";
        let history = tables.all(sql, [stored.id], |row| {
            Ok(types::Step {
                time: time(row.get(0)?),
                status: Status::from_row(row, 1)?,
            })
        })?;
        payout.attempts.push(AttemptView {
            history,
            ..attempt(tables, stored, payout.currency)?
        });
    }
    Ok(payout)
}

/// Scans up to `limit` events after `after`. Returns those with a wanted status, and the last sequence number scanned.
pub fn events(
    tables: Reader<'_>,
    after: i64,
    limit: usize,
    is_subscribed: impl Fn(Status) -> bool,
) -> Result<(Vec<Event>, i64), SqlError> {
    let sql = "SELECT sequence, time, attempt, status FROM payouts_events WHERE sequence > ?1 ORDER BY sequence LIMIT ?2";
    let rows: Vec<(i64, i64, i64, Status)> = tables.all(sql, [after, limit as i64], |row| {
        Ok((
            row.get(0)?,
            row.get(1)?,
            row.get(2)?,
            Status::from_row(row, 3)?,
        ))
    })?;
    let last = rows.last().map_or(after, |row| row.0);
    let mut events = Vec::new();
    for (sequence, seconds, id, status) in rows.into_iter().filter(|row| is_subscribed(row.3)) {
        let attempt = store::attempt(tables, id)?.ok_or(SqlError::QueryReturnedNoRows)?;
        let spec = store::ordered(tables, id / SPAN)?.spec;
        events.push(Event {
            time: time(seconds),
            payout: spec.id.unwrap_or_default(),
            end_to_end: attempt.end_to_end(),
            amount: Amount::of(attempt.amount, spec.currency),
            currency: spec.currency,
            rail: attempt.rail,
            reason: attempt.more.reason.filter(|_| status.is_unpaid()),
            sequence,
            status,
        });
    }
    Ok((events, last))
}

/// Describes why an attempt is held, and which commands end the hold.
pub fn describe_hold(tables: Reader<'_>, attempt: &Attempt) -> Result<String, SqlError> {
    let name = attempt.end_to_end();
    let reason: String =
        store::note(tables, kind::HOLD_REASON, &attempt.id.to_string())?.unwrap_or_default();
    let approve = format!("`engine payouts approve {name}` releases it unchanged");

    Ok(match attempt.file {
        None if attempt.status != Status::Settled => format!(
            "{name} is held and awaits an approval: {reason}. {approve}, and `engine payouts cancel {name}` cancels it"
        ),
        Some(row_id) if attempt.status == Status::Batched => format!(
            "{name} is held, and its file is held too: {reason}. {approve}, and `engine payouts resolve-file {} \
             withdrawn` fails all payouts in the file",
            store::file(tables, row_id)?.id
        ),
        // After a restore, the bank may have paid an attempt that is in no file.
        _ => format!(
            "{name} remains settled: {reason}. Unless the funds are returned, ask the bank and run `engine payouts \
             resolve {name} settled` or `failed`"
        ),
    })
}

/// Replaces control characters with spaces.
pub fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}
