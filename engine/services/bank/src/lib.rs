//! The bank book: the lines of all bank statements, each stored and booked once.
//!
//! [`Bank`] is a table service. It recognises lines that another file has already reported, and offers each new line
//! to its [participants](participant), invoices and payouts, in the same command. Lines that neither they nor a
//! [rule](Rules) match wait in the review queue.
//!
//! The interface for users is HTTP. The items of this crate connect it to the other services, and are not stable.
#![doc(hidden)]

pub mod api;
mod importer;
mod launch;
mod service;
mod upgrade;
mod worker;

pub use account::{Account, Balance, Totals, totals};
pub use apply::Mutant;
pub use command::{AccountRef, Command, Imported, Operation, Target};
pub use entries::{Entry, has_pending_entries};
pub use holdfast_bank_state::{SINCE, participant, rules::Rules, text};
pub use holdfast_statement as statement;
pub use importer::{Import, Importer, Trust};
pub use launch::{BankLauncher, MANIFEST};
pub use line::{Filter, Row, State, count_open, find, lines, row};
pub use service::Bank;
pub use worker::{Books, Position, ProviderPositions};

use holdfast_bank_state::{EXTENDED_SINCE, account, apply, command, entries, json, line, rules};
