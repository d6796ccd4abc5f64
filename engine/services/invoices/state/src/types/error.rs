//! The errors of request validation.

use super::{MAX_LINES, catalog::MAX_DAYS, input::MAX_ID};
use holdfast_money::{Currency, Date};

/// An invalid field of a request or a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// The id is malformed.
    #[error(
        "`id` must be a single line of 1 to {MAX_ID} bytes, without leading or trailing spaces"
    )]
    Id,
    /// The id is reserved.
    #[error("`id` cannot be `{0}`: it must not contain a colon or be a reserved API path segment")]
    ReservedId(String),
    /// An amount is negative or has too many digits.
    #[error(
        "`{field}` must not be negative, and has at most 15 digits and {} decimals in {currency}",
        currency.exponent()
    )]
    Amount {
        /// The name of the field.
        field: String,
        /// The currency.
        currency: Currency,
    },
    /// An email address is malformed.
    #[error(
        "`{field}`: `{address}` is not a single valid email address such as billing@example.org"
    )]
    Email {
        /// The name of the field.
        field: String,
        /// The value.
        address: String,
    },
    /// A country code is unknown.
    #[error(
        "`{field}`: BR-CL-14: `{country}` is not a valid ISO 3166 country code. Use two letters, such as {hint}"
    )]
    Country {
        /// The name of the field.
        field: String,
        /// The value.
        country: String,
        /// An example of a valid code.
        hint: &'static str,
    },
    /// A unit is unknown.
    #[error(
        "`{field}`: BR-CL-23: `{unit}` is not a valid unit. Use a word such as piece, hour, day or kg, or a code \
         from UN/ECE Recommendation 20"
    )]
    Unit {
        /// The name of the field.
        field: String,
        /// The value.
        unit: String,
    },
    /// A VAT id lacks its country prefix.
    #[error(
        "`{field}`: BR-CO-09: `{id}` must begin with a two-letter country prefix, as in DE123456789"
    )]
    VatId {
        /// The name of the field.
        field: String,
        /// The value.
        id: String,
    },
    /// The payment term is too long.
    #[error("`due_days` must be at most {MAX_DAYS}")]
    DueDays,
    /// A period ends before it starts.
    #[error("`{field}`: {rule}: the period must not end ({end}) before it starts ({start})")]
    Period {
        /// The name of the field.
        field: String,
        /// The rule of EN 16931.
        rule: &'static str,
        /// The first day.
        start: Date,
        /// The last day.
        end: Date,
    },
    /// There are too many lines.
    #[error("`lines`: at most {MAX_LINES} are allowed, got {0}")]
    TooManyLines(usize),
    /// A list is too long.
    #[error("`{field}`: at most {limit} are allowed")]
    TooMany {
        /// The name of the field.
        field: String,
        /// The maximum number of items.
        limit: usize,
    },
    /// Two fields exclude each other.
    #[error("specify `{0}` or `{1}`, not both")]
    Exclusive(&'static str, &'static str),
    /// `line` is the line's path, with a trailing dot.
    #[error(
        "`{line}tax` also applies to the line's discounts and charges: they must not have their own `tax`"
    )]
    AdjustmentTax {
        /// The line's path.
        line: String,
    },
    /// A field does not meet a requirement.
    #[error("`{field}` must {requirement}")]
    Unmet {
        /// The name of the field.
        field: String,
        /// The requirement.
        requirement: String,
    },
    /// A field is invalid for another reason.
    #[error("`{field}`: {reason}")]
    Invalid {
        /// The name of the field.
        field: String,
        /// The reason.
        reason: String,
    },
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
