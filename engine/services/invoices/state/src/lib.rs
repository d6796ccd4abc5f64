//! The tables of invoices, their records and tasks, and the commands that change them.
//!
//! These invariants hold after every command:
//! - The numbers of a series have no gaps or duplicates.
//! - The document of a finalised invoice never changes.
//! - `payable - paid + refunded - credited - written_off = open - overpaid`, and an invoice's entries add up to these amounts.
//!
//! `holdfast-invoices` has the handlers.

pub mod apply;
pub mod command;
pub mod interlock;
pub mod recovery;
pub mod store;
pub mod stripe;
pub mod types;
pub mod upgrade;

use apply::Invoices;
