//! Invoices from draft to paid.
//!
//! [`Invoices`] is a service of tables. One command changes an invoice, draws its number, records the event, and writes the *tasks*
//! that follow from it: an entry for the ledger, mail, webhooks, a charge. The leader's [`Worker`] performs tasks through the outbox,
//! at least once, under ids that make a repetition harmless.
//!
//! These hold after every command:
//! - The numbers of a series have no gaps, and none is given twice.
//! - The document of a finalised invoice never changes.
//! - `payable - paid + refunded - credited - written_off = open - overpaid`, and an invoice's entries add up to these amounts.
//!
//! [`api`] has the operations for clients. Arithmetic and file formats are in the crate `holdfast-invoice`.

pub mod api;
mod apply;
mod command;
mod course;
mod launch;
mod lifecycle;
mod mutant;
mod query;
pub mod render;
mod section;
mod store;
pub mod types;
mod worker;

pub use apply::Invoices;
pub use course::pause_after_recovery;
pub use launch::MANIFEST;
pub use mutant::{CheckMutant, Mutant};
pub use query::{Backlog, backlog};
pub use section::{InvoicesSection, Secret};
pub use worker::{Books, NotBooked, Outside, Worker, stripe_signature};
