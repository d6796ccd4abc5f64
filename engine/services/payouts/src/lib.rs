//! Payouts that are sent exactly once, despite failures.
//!
//! [`Payouts`] is a table service. A payout has one or more *attempts*, each on one *rail*. An attempt is reserved in
//! the ledger, put into a *file*, and handed to the bank. Bank responses are parsed into *facts*, which may arrive in
//! any order and any number of times. The [`Worker`] performs all side effects outside the tables.
//!
//! [`api`] contains the client operations. Formats and calendars are in the crates `holdfast-nacha`,
//! `holdfast-iso20022` and `holdfast-banking`.

pub mod api;
mod compat;
mod health;
mod launch;
mod lifecycle;
mod positions;
mod proposer;
#[doc(hidden)]
pub mod rows;
mod section;
mod worker;

pub use apply::Payouts;
pub use compat::*;
#[doc(hidden)]
pub use guarantee_mutant::GuaranteeMutant;
pub use health::{Backlog, backlog};
pub use holdfast_payouts_state::types;
pub use interlock::pause_after_recovery;
pub use launch::MANIFEST;
#[doc(hidden)]
pub use launch::participant;
pub use mutant::{CheckMutant, Mutant};
#[doc(hidden)]
pub use positions::positions;
pub use section::{DropSection, PayoutsSection};
pub use worker::{Books, Movement, Outside, Phase, ReservationState, Worker, WorkerFailures};

use holdfast_payouts_state::{
    apply, check, command, fact, formats, guarantee_mutant, ids, interlock, mutant, plan, rails,
    store, upgrade, view,
};
