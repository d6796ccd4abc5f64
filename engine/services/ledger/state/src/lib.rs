//! The ledger's metadata tables: account names, and transaction dates and descriptions. The amounts are in the ledger
//! itself.
//!
//! `holdfast-ledger-service` serves them.

mod batches;
mod command;
mod dates;
mod entry_dates;
pub mod rates;
mod service;

pub use batches::{Batches, Outcome};
pub use command::{Class, Command, Description, JournalError};
pub use dates::{Dated, Dates, dated_after};
pub use entry_dates::{LATE_SUFFIXES, Periods, date_of, number_of};
pub use service::Journal;
pub use service::{DAY, Named, Naming, chart, closed_until, described, id_of, names, naming};
