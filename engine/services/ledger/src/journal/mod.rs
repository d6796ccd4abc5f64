//! The words of the books, as tables: names of accounts, and the dates and descriptions of transactions. The amounts are in the ledger.

mod command;
mod service;

pub use command::{Class, Command, Description, JournalError};
pub use service::Journal;
pub(crate) use service::{
    DAY, Moved, Named, Naming, chart, closed_until, described, id_of, moved, names, naming,
};
