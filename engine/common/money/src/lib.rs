//! Amounts, currencies, dates and IBANs, for all crates that handle money.
//!
//! Amounts are integers in a currency's minor unit, and rounding is half away from zero. [`table`] reads CSV exported
//! by spreadsheets and banks, and [`text`] transliterates names.

pub mod table;
pub mod text;

mod amount;
mod date;
mod iban;

pub use amount::{Currency, MAX_AMOUNT, Number, allocate, rounded, whole};
pub use date::{Date, Interval, Period};
pub use iban::{InvalidValue, parse_iban};
pub use iban::{iban, is_creditor_reference, mod_97};
