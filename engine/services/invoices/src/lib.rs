//! Invoicing, from draft to payment.
//!
//! [`Invoices`] is a service built on the replicated tables. A single command changes an invoice, assigns its number,
//! records the event, and writes the resulting *tasks*: a ledger entry, emails, webhook calls, a charge. The leader's
//! [`Worker`] runs tasks through the outbox at least once, with ids that make them idempotent.
//!
//! These invariants hold after every command:
//! - The numbers of a series have no gaps or duplicates.
//! - The document of a finalised invoice never changes.
//! - `payable - paid + refunded - credited - written_off = open - overpaid`, and an invoice's entries add up to these amounts.
//!
//! [`api`] has the client operations. Arithmetic and file formats are in the `holdfast-invoice` crate.

pub mod api;
mod apply;
mod command;
mod compat;
mod course;
mod launch;
mod lifecycle;
mod mutant;
mod query;
pub mod render;
#[doc(hidden)]
pub mod rows;
mod section;
mod store;
mod stripe;
pub mod types;
mod upgrade;
mod worker;

pub use apply::Invoices;
pub use course::pause_after_recovery;
pub use launch::MANIFEST;
pub use mutant::{CheckMutant, Mutant};
pub use query::{Backlog, backlog};
pub use section::{InvoicesSection, PdfSection, Secret};
pub use worker::{Books, NotBooked, Outside, Worker, stripe_signature};
