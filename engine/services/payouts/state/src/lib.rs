//! The tables of payouts, their attempts and files, and the commands that change them.
//!
//! These invariants hold after every command:
//! - A payout gets another attempt only if the bank or an operator has reported that all earlier ones failed. A missing
//!   response never counts as a failure.
//! - An attempt is in at most one file, and only after the ledger has confirmed its reservation.
//! - An attempt that fails the final check is not sent until an operator approves it.
//! - The bytes of a file never change.
//! - Each statement line is booked once: against payouts, or into suspense.
//!
//! `holdfast-payouts` has the handlers.

pub mod apply;
pub mod check;
pub mod command;
pub mod fact;
pub mod formats;
pub mod ids;
pub mod interlock;
pub mod plan;
pub mod rails;
pub mod store;
pub mod types;
pub mod upgrade;
pub mod view;

use apply::Payouts;
