//! Amounts, currencies, days and IBANs, for all crates that deal with money.
//!
//! Amounts are whole numbers of a currency's minor unit, and halves are rounded away from zero. [`table`] reads CSV as people and banks
//! save it, and [`text`] finds its encoding.

pub mod table;
pub mod text;

mod amount;
mod date;
mod iban;

pub use amount::{Currency, MAX_AMOUNT, Number, allocate, rounded, whole};
pub use date::{Date, Interval, Period};
pub use iban::{iban, is_creditor_reference, mod_97};
