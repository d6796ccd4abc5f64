//! The bank book's tables and commands.
//!
//! These invariants hold after every command:
//! - An account's ledger entries add up to its opening balance plus its booked lines, however they are matched.
//! - A line has at most one match, whose postings and split parts add up to the line's amount.
//! - Entries are only added. A change to a line is booked as the difference to its earlier entries.
//!
//! `holdfast-bank` has the handlers.

pub mod account;
pub mod apply;
pub mod command;
mod duplicates;
pub mod entries;
pub mod line;
pub mod participant;
pub mod rules;
pub mod text;

use account::{Account, Balance, Totals};

use command::{AccountRef, Command, Imported, Operation, Target};
use line::{Row, State};

/// The data version that introduced the bank book.
pub const SINCE: u32 = 20;
/// The data version that introduced splits, rules and batches.
pub const EXTENDED_SINCE: u32 = 30;

/// Encodes a value as JSON.
pub fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("plain data encodes")
}

/// Decodes a JSON column.
fn column<T: serde::de::DeserializeOwned>(
    row: &holdfast_tables::Row<'_>,
    index: usize,
) -> Result<T, holdfast_tables::SqlError> {
    let value = row.get_ref(index)?;
    serde_json::from_str(value.as_str()?).map_err(|error| {
        holdfast_tables::SqlError::FromSqlConversionFailure(index, value.data_type(), error.into())
    })
}
