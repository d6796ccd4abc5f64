//! Amounts, currencies, dates and IBANs, for all crates that handle money.
//!
//! Amounts are integers in a currency's minor unit, and rounding is half away from zero. [`table`] reads CSV exported
//! by spreadsheets and banks, and [`text`] detects its encoding.

pub mod table;
pub mod text;

mod amount;
mod compat;
mod date;
mod iban;

pub use amount::{Currency, MAX_AMOUNT, Number, allocate, rounded, whole};
pub use date::{Date, Interval, Period};
#[doc(hidden)]
pub use iban::{InvalidValue, parse_iban};
pub use iban::{iban, is_creditor_reference, mod_97};
