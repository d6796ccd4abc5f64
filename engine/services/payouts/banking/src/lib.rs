//! Bank accounts, banking days, cut-off times, and lists of payments in CSV.
//!
//! The checks of accounts return the normal form, or a message that quotes the input and names the cause. [`Hours`] plans when a file
//! leaves for the bank, and [`list`] reads payments as people save them.

pub mod list;

mod accounts;
mod calendar;
mod countries;
mod hours;

pub use accounts::{account_number, bic, iban, routing};
pub use calendar::Calendar;
pub use countries::{country, is_in_sepa, needs_address};
pub use hours::{Departure, Flow, Hours, TimeOfDay};
