//! Row types and queries for the tables.

mod attempts;
mod entries;
mod files;

pub use attempts::{
    Attempt, Mark, More, Ordered, Waiting, attempt, attempt_by_end_to_end, attempts_of, find,
    on_hold_in_file, ordered, row_id_of, waiting,
};
pub use entries::{Book, Entry, Step, entries};
pub(crate) use files::file_by_id;
pub use files::{FileRow, content, file, files_in, find_file};

use crate::types::{Notice, Payee, Record};
use holdfast_bank_state::account::Totals;
use holdfast_tables::{Change, Reader, Row, SqlError, params};
use serde::{Serialize, de::DeserializeOwned};

/// The kinds of internal notes that the service stores alongside client records.
pub mod kind {
    /// Marks a rail or an account as used. Keyed by `rail:<id>` or `account:<id>`.
    pub const USED: &str = "used";
    /// The last day on which a rail sent payouts, and that day's total.
    pub const SENT: &str = "sent";
    /// The last day on which an account sent an ACH file, and that day's file count.
    pub const ACH_FILES: &str = "ach-files";
    /// The [`Statements`](super::Statements) of an account.
    pub const STATEMENTS: &str = "statements";
    /// The last event delivered to a webhook.
    pub const DELIVERED: &str = "delivered";
    /// An attempt that the bank reported but a restore has lost.
    pub const FORGOTTEN: &str = "forgotten";
    /// The time at which a list's latest chunk was imported, and the number of remaining rows.
    pub const UNFINISHED: &str = "unfinished";
    /// The ids and names of the latest files that were withdrawn after they may have reached an outbox.
    pub const WITHDRAWN: &str = "withdrawn";
    /// The row ids of the latest payouts with the same key from `check::bill_keys`.
    pub const BILL: &str = "bill";
    /// The reason why an attempt is held, keyed by attempt id.
    pub const HOLD_REASON: &str = "held";
}

/// States of a statement line.
pub mod line_state {
    /// It refers to a payout or a file, but does not match it.
    pub const SUSPECT: i64 = 0;
    /// It is unmatched for any other reason.
    pub const FOREIGN: i64 = 1;
    /// It is matched or assigned. Statements select the states below it with the literal `state < 2`, so that SQLite uses
    /// the partial index.
    pub const MATCHED: i64 = 2;
    /// A notification line that has been resolved. The corresponding statement line is still booked.
    pub const DISMISSED: i64 = 3;
}

/// A summary of the statements of an account that were imported before data version 20.
#[derive(Clone, Copy, Debug, Default, Serialize, serde::Deserialize)]
pub struct Statements {
    /// The opening balance of the earliest statement.
    pub opening: Option<holdfast_bank_state::account::Balance>,
    /// The closing balance of the latest statement.
    pub closing: Option<holdfast_bank_state::account::Balance>,
    /// The sum of all lines.
    pub lines: i64,
}

impl From<Statements> for Totals {
    fn from(old: Statements) -> Totals {
        Totals {
            opening: old.opening,
            closing: old.closing,
            lines: old.lines,
        }
    }
}

/// Returns the summary of an account's statements, and the sum of the lines after its latest closing balance.
pub fn totals(tables: Reader<'_>, account: &str) -> Result<(Totals, i64), SqlError> {
    match holdfast_bank_state::account::totals(tables, account)? {
        Some(totals) => Ok(totals),
        None => {
            let old: Option<Statements> = note(tables, kind::STATEMENTS, account)?;
            Ok((old.unwrap_or_default().into(), 0))
        }
    }
}

/// An unmatched statement line.
#[derive(Clone, Debug, Serialize, serde::Deserialize)]
pub struct OpenLine {
    /// The id of our account.
    pub account: String,
    /// The booking.
    pub line: crate::fact::Line,
    /// The reason why it is unmatched.
    #[serde(rename = "why")]
    pub reason: String,
}

/// Encodes a value as JSON.
pub fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data encodes")
}

/// Reads a JSON column.
pub fn column<T: DeserializeOwned>(row: &Row<'_>, at: usize) -> Result<T, SqlError> {
    let value = row.get_ref(at)?;
    let failed = |error: Box<dyn std::error::Error + Send + Sync>| {
        SqlError::FromSqlConversionFailure(at, value.data_type(), error)
    };
    serde_json::from_str(value.as_str().map_err(|error| failed(error.into()))?)
        .map_err(|error| failed(error.into()))
}

/// Reads a note or a record of any kind.
pub fn note<T: DeserializeOwned>(
    tables: Reader<'_>,
    kind: &str,
    id: &str,
) -> Result<Option<T>, SqlError> {
    tables.first(
        "SELECT body FROM payouts_records WHERE kind = ?1 AND id = ?2",
        [kind, id],
        |row| column(row, 0),
    )
}

pub(crate) fn write_note(
    change: &Change<'_>,
    kind: &str,
    id: &str,
    body: &impl Serialize,
) -> Result<(), SqlError> {
    change
        .execute(
            "INSERT OR REPLACE INTO payouts_records VALUES (?1, ?2, ?3)",
            [kind, id, &json(body)],
        )
        .map(drop)
}

/// Deletes a note or a record. Returns true if it existed.
pub(crate) fn delete_note(change: &Change<'_>, kind: &str, id: &str) -> Result<bool, SqlError> {
    Ok(change.execute(
        "DELETE FROM payouts_records WHERE kind = ?1 AND id = ?2",
        [kind, id],
    )? > 0)
}

/// Reads a record.
pub fn record<R: Record>(tables: Reader<'_>, id: &str) -> Result<Option<R>, SqlError> {
    note(tables, R::KIND, id)
}

/// Reads the records with ids greater than `after`.
pub fn records<R: Record>(
    tables: Reader<'_>,
    after: &str,
    limit: usize,
) -> Result<Vec<R>, SqlError> {
    let sql = "SELECT body FROM payouts_records WHERE kind = ?1 AND id > ?2 ORDER BY id LIMIT ?3";
    tables.all(sql, params![R::KIND, after, limit as i64], |row| {
        column(row, 0)
    })
}

/// Returns the sequence number of the last event.
pub(crate) fn last_event(tables: Reader<'_>) -> Result<i64, SqlError> {
    tables.one(
        "SELECT coalesce(max(sequence), 0) FROM payouts_events",
        [],
        |row| row.get(0),
    )
}

/// Returns the sequence number of the last entry.
pub fn last_entry(tables: Reader<'_>) -> Result<i64, SqlError> {
    tables.one(
        "SELECT coalesce(max(sequence), 0) FROM payouts_entries",
        [],
        |row| row.get(0),
    )
}

/// Returns the payee with its bank's corrections applied.
pub(crate) fn corrected(tables: Reader<'_>, payee: Payee) -> Result<Payee, SqlError> {
    let notice = record::<Notice>(tables, &payee.key())?;
    Ok(payee.with(
        notice
            .and_then(|notice| notice.corrected)
            .unwrap_or_default(),
    ))
}
