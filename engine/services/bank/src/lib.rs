//! The bank book: the lines of all bank statements, each stored and booked once.
//!
//! [`Bank`] is a table service. It recognises lines that another file has already reported, and offers each new line to
//! its [participants](holdfast_bank_state::participant), invoices and payouts, in the same command. Lines that neither
//! they nor a [rule](holdfast_bank_state::rules::Rules) match wait in the review queue.
//!
//! The interface for users is HTTP. The items of this crate connect it to the other services.

pub mod api;
mod importer;
mod launch;
mod legacy;
mod service;
mod worker;

pub use importer::{Import, Importer, Trust};
pub use launch::{BankLauncher, MANIFEST};
pub use service::Bank;
pub use worker::{Books, Position, ProviderPositions};
