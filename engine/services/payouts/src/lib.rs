//! Payouts that are sent exactly once, despite failures.
//!
//! [`Payouts`](holdfast_payouts_state::apply::Payouts) is a table service. A payout has one or more *attempts*, each on
//! one *rail*. An attempt is reserved in the ledger, put into a *file*, and handed to the bank. Bank responses are
//! parsed into *facts*, which may arrive in any order and any number of times. The [`Worker`] performs all side effects
//! outside the tables.
//!
//! [`api`] contains the client operations. Formats and calendars are in the crates `holdfast-nacha`,
//! `holdfast-iso20022` and `holdfast-banking`.

pub mod api;
mod health;
mod launch;
mod lifecycle;
mod positions;
mod proposer;
pub mod rows;
mod section;
mod worker;

pub use health::{Backlog, backlog};
pub use launch::MANIFEST;
pub use positions::positions;
pub use section::{DropSection, PayoutsSection};
pub use worker::{Books, Movement, Outside, Phase, ReservationState, Worker, WorkerFailures};
