//! The errors of request validation.

use super::{MAX_LINES, catalog::MAX_DAYS, input::MAX_ID};
use holdfast_invoice::{Currency, Date};

/// An invalid field of a request or a record.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    #[error(
        "`id` must be a single line of 1 to {MAX_ID} bytes, without leading or trailing spaces"
    )]
    Id,
    #[error("`id` cannot be `{0}`: it must not contain a colon or be a reserved API path segment")]
    ReservedId(String),
    #[error(
        "`{field}` must not be negative, and has at most 15 digits and {} decimals in {currency}",
        currency.exponent()
    )]
    Amount { field: String, currency: Currency },
    #[error(
        "`{field}`: `{address}` is not a single valid email address such as billing@example.org"
    )]
    Email { field: String, address: String },
    #[error(
        "`{field}`: BR-CL-14: `{country}` is not a valid ISO 3166 country code. Use two letters, such as {hint}"
    )]
    Country {
        field: String,
        country: String,
        hint: &'static str,
    },
    #[error(
        "`{field}`: BR-CL-23: `{unit}` is not a valid unit. Use a word such as piece, hour, day or kg, or a code \
         from UN/ECE Recommendation 20"
    )]
    Unit { field: String, unit: String },
    #[error(
        "`{field}`: BR-CO-09: `{id}` must begin with a two-letter country prefix, as in DE123456789"
    )]
    VatId { field: String, id: String },
    #[error("`due_days` must be at most {MAX_DAYS}")]
    DueDays,
    #[error("`{field}`: {rule}: the period must not end ({end}) before it starts ({start})")]
    Period {
        field: String,
        rule: &'static str,
        start: Date,
        end: Date,
    },
    #[error("`lines`: at most {MAX_LINES} are allowed, got {0}")]
    TooManyLines(usize),
    #[error("`{field}`: at most {limit} are allowed")]
    TooMany { field: String, limit: usize },
    #[error("specify `{0}` or `{1}`, not both")]
    Exclusive(&'static str, &'static str),
    /// `line` is the line's path, with a trailing dot.
    #[error(
        "`{line}tax` also applies to the line's discounts and charges: they must not have their own `tax`"
    )]
    AdjustmentTax { line: String },
    #[error("`{field}` must {requirement}")]
    Unmet { field: String, requirement: String },
    #[error("`{field}`: {reason}")]
    Invalid { field: String, reason: String },
}

impl ValidationError {
    pub(super) fn unmet(field: &str, requirement: impl Into<String>) -> Self {
        Self::Unmet {
            field: field.to_owned(),
            requirement: requirement.into(),
        }
    }

    pub(super) fn invalid(field: &str, reason: impl Into<String>) -> Self {
        Self::Invalid {
            field: field.to_owned(),
            reason: reason.into(),
        }
    }
}

/// [`Record::tidy`](super::Record::tidy), rejected commands and API problems carry only the message.
impl From<ValidationError> for String {
    fn from(error: ValidationError) -> String {
        error.to_string()
    }
}
