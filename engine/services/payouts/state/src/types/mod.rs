//! Requests, replies and records.

mod amount;
mod bank;
mod error;
mod payee;
mod payout;
mod records;

pub use amount::Amount;
pub use bank::{
    BankLine, Candidate, File, FileState, FileVerdict, Finding, ImportedResponse, Reconciliation,
};
pub use payee::Payee;
pub use payout::{
    AttemptView, CreateRequest, Event, Outcome, Payout, Reason, RecallState, Speed, Status, Step,
};
pub use records::{
    Account, Format, Notice, Rail, RailOptions, RailRecord, Recipient, Record, Rule, Scheme,
    Webhook,
};

pub use error::{FieldError, ValidationError};
pub(crate) use payee::with_payee;
pub use payee::{check_id, normalize_field, normalize_text};

use serde::Serialize;

/// Returns the JSON name of an enum variant.
pub fn word(value: &impl Serialize) -> String {
    let value = serde_json::to_value(value).expect("a variant encodes");
    value.as_str().unwrap_or_default().to_owned()
}

/// Formats a Unix time in seconds as RFC 3339.
pub fn time(seconds: i64) -> String {
    let nanos = seconds.max(0).cast_unsigned().saturating_mul(1_000_000_000);
    holdfast_units::time::format(nanos)
}

/// Returns the date `number` days after 1970-01-01.
pub(crate) fn day(number: i64) -> holdfast_money::Date {
    holdfast_money::Date::new(1970, 1, 1)
        .expect("a day")
        .plus(number)
}
