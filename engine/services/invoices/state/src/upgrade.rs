//! Switches the service to the rules of data version 20.
//!
//! Replicas must apply a command identically, however often they replay it. A rule that
//! differs from version 19 therefore applies only after the [`Upgrade`] command.

use crate::{store, types::SELLER};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, rejection::CommandError,
};

/// The record kind of the upgrade. Its body is the last row id of the older records that are not indexed yet.
const UPGRADE: &str = "upgrade";

/// The table service whose only command enables the new rules. It also owns the tables that they need, under a
/// name of its own that is stored in the database.
pub struct Upgrade;

impl TableService for Upgrade {
    type Command = ();
    type Outcome = ();
    type Rejection = CommandError;

    const SCHEMA: Schema = Schema {
        name: "invoices-upgrade",
        migrations: &[Migration {
            number: 1,
            name: "payers",
            sql: include_str!("schema/001-upgrade.sql"),
        }],
    };
    const SINCE: u32 = 20;

    fn apply(&self, change: &mut Change<'_>, (): ()) -> Result<(), ApplyError<CommandError>> {
        Ok(record(change)?)
    }
}

/// Records the upgrade, unless it is recorded already.
pub fn record(change: &Change<'_>) -> Result<(), SqlError> {
    let sql = "INSERT OR IGNORE INTO invoices_records (kind, id, body)
               SELECT ?1, ?2, CAST(ifnull(max(rowid), 0) AS TEXT) FROM invoices_records";
    change.execute(sql, [UPGRADE, SELLER]).map(drop)
}

/// Records that the index of payers has all customers after this row id.
pub(crate) fn set_last_old_record(change: &Change<'_>, row: i64) -> Result<(), SqlError> {
    let sql = "UPDATE invoices_records SET body = ?3 WHERE kind = ?1 AND id = ?2";
    change
        .execute(sql, [UPGRADE, SELLER, &row.to_string()])
        .map(drop)
}

/// Returns the last row id of the records that the index of payers lacks, or `None` before the upgrade.
pub(crate) fn last_old_record(tables: Reader<'_>) -> Result<Option<i64>, SqlError> {
    store::any_record(tables, UPGRADE, SELLER)
}

/// Returns whether the rules of data version 20 apply.
pub fn is_upgraded(tables: Reader<'_>) -> Result<bool, SqlError> {
    Ok(last_old_record(tables)?.is_some())
}
