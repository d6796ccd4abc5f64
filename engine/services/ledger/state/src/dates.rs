//! Lists the transactions that have an accounting date, in the order in which they were described.

use crate::JournalError;
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};

/// The owner of the index that the list needs. Its name is stored in the database.
pub struct Dates;

/// The commands of [`Dates`], which has none.
#[derive(Serialize, Deserialize)]
pub enum NoCommand {}

impl TableService for Dates {
    type Command = NoCommand;
    type Outcome = ();
    type Rejection = JournalError;

    const SINCE: u32 = 30;
    const SCHEMA: Schema = Schema {
        name: "journal-dates",
        migrations: &[Migration {
            number: 1,
            name: "dates",
            sql: include_str!("schema/001-dates.sql"),
        }],
    };

    fn apply(
        &self,
        _: &mut Change<'_>,
        command: NoCommand,
    ) -> Result<(), ApplyError<JournalError>> {
        match command {}
    }
}

/// A description that has an accounting date. Its transfers may not exist yet, or ever.
#[derive(Clone, Debug)]
pub struct Dated {
    /// The id of the transaction's first transfer.
    pub id: u128,
    /// The transaction id that the client chose.
    pub name: String,
    /// The accounting date, in days since 1970.
    pub day: u32,
    /// Whether it is a closing entry.
    pub ends_period: bool,
    /// The log's time, which never decreases.
    pub described_at: i64,
}

/// Returns up to `limit` dated descriptions that follow the given time and id.
pub fn dated_after(
    reader: Reader<'_>,
    (time, id): (i64, u128),
    limit: usize,
) -> Result<Vec<Dated>, SqlError> {
    reader.all(
        "SELECT id, name, day, ends_period, described_at FROM ledger_transactions INDEXED BY ledger_transactions_by_time
         WHERE day IS NOT NULL AND (described_at, id) > (?1, ?2) ORDER BY described_at, id LIMIT ?3",
        params![time, id.to_be_bytes(), limit as i64],
        |row| {
            Ok(Dated {
                id: u128::from_be_bytes(row.get(0)?),
                name: row.get(1)?,
                day: row.get(2)?,
                ends_period: row.get(3)?,
                described_at: row.get(4)?,
            })
        },
    )
}
