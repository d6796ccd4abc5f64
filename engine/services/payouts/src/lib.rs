//! Payouts that are sent exactly once, despite failures.
//!
//! [`Payouts`] is a table service. A payout has one or more *attempts*, each on one *rail*. An attempt is reserved in
//! the ledger, put into a *file*, and handed to the bank. Bank responses are parsed into *facts*, which may arrive in
//! any order and any number of times. The [`Worker`] performs all side effects outside the tables.
//!
//! These invariants hold after every command:
//! - A payout gets another attempt only if the bank or an operator has reported that all earlier ones failed. A missing
//!   response never counts as a failure.
//! - An attempt is in at most one file, and only after the ledger has confirmed its reservation.
//! - An attempt that fails the final check is not sent until an operator approves it.
//! - The bytes of a file never change.
//! - Each statement line is booked once: against payouts, or into suspense.
//!
//! [`api`] contains the client operations. Formats and calendars are in the crates `holdfast-nacha`,
//! `holdfast-iso20022` and `holdfast-banking`.

pub mod api;
mod apply;
mod check;
mod command;
mod compat;
mod course;
mod fact;
mod formats;
mod health;
mod ids;
mod launch;
mod lifecycle;
mod mutant;
mod plan;
mod positions;
mod proposer;
mod rails;
#[doc(hidden)]
pub mod rows;
mod section;
mod store;
pub mod types;
mod view;
mod worker;

pub use apply::Payouts;
pub use compat::*;
pub use course::pause_after_recovery;
pub use health::{Backlog, backlog};
pub use launch::MANIFEST;
pub use mutant::{CheckMutant, Mutant};
#[doc(hidden)]
pub use positions::positions;
pub use section::{DropSection, PayoutsSection};
pub use worker::{Books, Movement, Outside, Phase, ReservationState, Worker, WorkerFailures};
