//! The bank book: the lines of all bank statements, each stored and booked once.
//!
//! [`Bank`] is a table service. It recognises lines that another file has already reported, and offers each new line
//! to its [participants](participant), invoices and payouts, in the same command. Lines that none of them matches wait
//! in the review queue.
//!
//! These invariants hold after every command:
//! - An account's ledger entries add up to its opening balance plus its booked lines, however they are matched.
//! - A line has at most one match, whose postings add up to the line's amount.
//! - Entries are only added. A change to a line is booked as the difference to its earlier entries.
//!
//! The interface for users is HTTP. The items of this crate connect it to the other services, and are not stable.
#![doc(hidden)]

mod account;
pub mod api;
mod apply;
mod command;
mod duplicates;
mod entries;
mod importer;
mod launch;
mod line;
pub mod participant;
pub mod text;
mod upgrade;
mod worker;

pub use account::{Account, Balance, Totals, totals};
pub use apply::{Bank, Mutant};
pub use command::{AccountRef, Command, Imported, Operation, Target};
pub use entries::{Entry, has_pending_entries};
pub use holdfast_statement as statement;
pub use importer::{Import, Importer, Trust};
pub use launch::{BankLauncher, MANIFEST};
pub use line::{Filter, Row, State, count_open, find, lines, row};
pub use worker::{Books, Position};

/// The data version that introduced the bank book.
pub const SINCE: u32 = 20;

fn json(value: &impl serde::Serialize) -> String {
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
