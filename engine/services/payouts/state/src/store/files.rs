//! Storage of payment files.

use super::{column, json};
use crate::{
    rails::Leaving,
    types::{Account, Amount, File, FileState, Format, Scheme, time},
};
use holdfast_money::{Currency, Date};
use holdfast_tables::{
    Change, Reader, Row, SqlError, params,
    rejection::{Applied, not_found},
};
use serde::{Deserialize, Serialize};

/// A payment file, with all inputs for writing it except its attempts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileRow {
    /// The row id.
    #[serde(skip)]
    pub row_id: i64,
    /// The id.
    pub id: String,
    /// The state.
    pub state: FileState,
    /// The time of the last state change.
    pub since: i64,
    /// The time of creation, in seconds since the Unix epoch.
    pub created: i64,
    /// The rail id.
    pub rail: String,
    /// The payment scheme.
    pub scheme: Scheme,
    /// The file format.
    pub format: Format,
    /// The bank account, as it was then.
    pub account: Account,
    /// The currency.
    pub currency: Currency,
    /// The number of payouts.
    pub payouts: u32,
    /// Their total, in minor units.
    pub total: i64,
    /// Its dates.
    pub leaving: Leaving,
    /// Whether the bank is asked to book it as one line.
    pub batch_booking: bool,
    /// The description of its batch.
    pub description: Option<String>,
    /// For a balanced ACH file, the first of the two trace numbers that its offset entries may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_trace: Option<u32>,
    /// Whether a pain.001 has version 03.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_version_3: bool,
    /// The number of ACH files that the account created earlier that day.
    pub modifier: u32,
    /// For a recall, the attempt id and the reason code.
    pub recalls: Option<(i64, String)>,
    /// The file name, once the content is written.
    pub name: Option<String>,
    /// The number of times an operator has reported the file as lost.
    pub round: u32,
    /// The name of the only copy that may be moved into the outbox.
    pub token: Option<String>,
}

impl FileRow {
    /// Reads the columns `place` and `body`.
    pub fn from_row(row: &Row<'_>) -> Result<FileRow, SqlError> {
        Ok(FileRow {
            row_id: row.get(0)?,
            ..column(row, 1)?
        })
    }

    /// Returns the requested payment date: the arrival date for ACH, and the debit date for ISO 20022.
    pub fn date(&self) -> Date {
        if self.scheme.is_ach() {
            self.leaving.arrives
        } else {
            self.leaving.day
        }
    }

    /// Stores a new file, and sets its row id.
    pub fn insert(&mut self, change: &Change<'_>) -> Result<(), SqlError> {
        // Matching by total is needed only for files with several payouts, and for ACH files, whose payouts are rarely
        // identified on statements.
        let awaits_debit = self.recalls.is_none() && (self.payouts > 1 || self.scheme.is_ach());
        let sql =
            "INSERT INTO payouts_files (id, state, awaits_debit, body) VALUES (?1, ?2, ?3, ?4)";
        self.row_id = change.insert(
            sql,
            params![self.id, self.state as i64, awaits_debit, json(self)],
        )?;
        Ok(())
    }

    /// Stores the changes.
    pub fn update(&self, change: &Change<'_>) -> Result<(), SqlError> {
        change
            .execute(
                "UPDATE payouts_files SET state = ?2, body = ?3 WHERE place = ?1",
                params![self.row_id, self.state as i64, json(self)],
            )
            .map(drop)
    }

    /// Converts it to the API's type.
    pub fn view(self) -> File {
        File {
            date: self.date(),
            total: Amount::of(self.total, self.currency),
            created: time(self.created),
            id: self.id,
            state: self.state,
            name: self.name,
            rail: self.rail,
            format: self.format,
            payouts: self.payouts,
            currency: self.currency,
        }
    }
}

/// Reads the file with this row id.
pub fn file(tables: Reader<'_>, row_id: i64) -> Result<FileRow, SqlError> {
    tables.one(
        "SELECT place, body FROM payouts_files WHERE place = ?1",
        [row_id],
        FileRow::from_row,
    )
}

pub(crate) fn file_by_id(tables: Reader<'_>, id: &str) -> Result<Option<FileRow>, SqlError> {
    tables.first(
        "SELECT place, body FROM payouts_files WHERE id = ?1",
        [id.trim().to_ascii_uppercase()],
        FileRow::from_row,
    )
}

/// Reads the file with this id, or rejects the command.
pub fn find_file(tables: Reader<'_>, id: &str) -> Applied<FileRow> {
    file_by_id(tables, id)?.ok_or_else(|| {
        not_found(format!(
            "file `{id}` not found: `engine payouts files` lists the files"
        ))
    })
}

/// Reads the oldest files in a pre-handover state, with row ids above `after`.
pub fn files_in(
    tables: Reader<'_>,
    state: FileState,
    after: i64,
    limit: i64,
) -> Result<Vec<FileRow>, SqlError> {
    // `state < 3` is the condition of the partial index, which SQLite uses only for a literal.
    let sql = "SELECT place, body FROM payouts_files WHERE state < 3 AND state = ?1 AND place > ?2 ORDER BY place LIMIT ?3";
    tables.all(sql, [state as i64, after, limit], FileRow::from_row)
}

/// Reads the compressed content of a written file.
pub fn content(tables: Reader<'_>, row_id: i64) -> Result<Option<Vec<u8>>, SqlError> {
    tables.first(
        "SELECT deflated FROM payouts_contents WHERE file = ?1",
        [row_id],
        |row| row.get(0),
    )
}
