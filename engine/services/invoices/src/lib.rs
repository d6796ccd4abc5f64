//! Invoicing, from draft to payment.
//!
//! [`Invoices`](holdfast_invoices_state::apply::Invoices) is a service built on the replicated tables. A single command
//! changes an invoice, assigns its number, records the event, and writes the resulting *tasks*: a ledger entry, emails,
//! webhook calls, a charge. The leader's [`Worker`] runs tasks through the outbox at least once, with ids that make
//! them idempotent.
//!
//! [`api`] has the client operations. Arithmetic and file formats are in the `holdfast-invoice` crate.

pub mod api;
mod launch;
mod lifecycle;
mod query;
pub mod render;
pub mod rows;
mod section;
mod upgrader;
mod worker;

pub use launch::MANIFEST;
pub use query::{Backlog, backlog};
pub use section::{InvoicesSection, PdfSection, Secret};
pub use worker::{Books, NotBooked, Outside, Worker, check_signature, mime, stripe_signature};
