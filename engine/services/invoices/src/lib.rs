//! Invoicing, from draft to payment.
//!
//! [`Invoices`] is a service built on the replicated tables. A single command changes an invoice, assigns its number,
//! records the event, and writes the resulting *tasks*: a ledger entry, emails, webhook calls, a charge. The leader's
//! [`Worker`] runs tasks through the outbox at least once, with ids that make them idempotent.
//!
//! [`api`] has the client operations. Arithmetic and file formats are in the `holdfast-invoice` crate.

pub mod api;
mod compat;
mod launch;
mod lifecycle;
mod query;
pub mod render;
#[doc(hidden)]
pub mod rows;
mod section;
mod upgrader;
mod worker;

pub use apply::Invoices;
pub use holdfast_invoices_state::recovery::pause_after_recovery;
pub use holdfast_invoices_state::types;
pub use launch::MANIFEST;
#[doc(hidden)]
pub use mutant::GuaranteeMutant;
pub use mutant::{CheckMutant, Mutant};
pub use query::{Backlog, backlog};
pub use section::{InvoicesSection, PdfSection, Secret};
pub use worker::{Books, NotBooked, Outside, Worker, stripe_signature};

use holdfast_invoices_state::{apply, command, interlock, mutant, store, stripe, upgrade};
