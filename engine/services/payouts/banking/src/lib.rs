//! Bank account validation, banking days, cut-off times and CSV payment lists.
//!
//! The account validators return the normalized form, or a message that quotes the input and gives the cause. [`Hours`]
//! schedules when a file is sent to the bank, and [`list`] parses user-supplied payment lists.

pub mod list;

mod accounts;
mod calendar;
mod countries;
mod hours;

pub use accounts::{account_number, bic, iban, routing};
pub use calendar::Calendar;
pub use countries::{country, is_in_sepa, needs_address};
pub use hours::{Departure, Flow, Hours, TimeOfDay};
