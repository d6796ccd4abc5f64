//! The errors of request validation.

use super::payee::{MAX_ID, MAX_TEXT};

/// An invalid request or record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// A field is invalid.
    #[error("`{field}`: {cause}")]
    Field {
        /// The name of the field.
        field: &'static str,
        /// The reason.
        cause: FieldError,
    },
    /// The id is malformed.
    #[error(
        "`{0}` is not a valid id: it must begin with a letter or a digit, and have at most {MAX_ID} characters \
         from letters, digits and - _ . : / @ # +"
    )]
    Id(String),
    /// The name cannot be transliterated.
    #[error("`name` must be written in Latin letters, because banks accept no others")]
    NameNotLatin,
    /// A field is missing, or conflicts with another.
    #[error("{0}")]
    Inconsistent(&'static str),
}

impl ValidationError {
    /// Attributes an error to a field.
    pub fn field(field: &'static str, cause: impl Into<FieldError>) -> Self {
        Self::Field {
            field,
            cause: cause.into(),
        }
    }
}

/// [`Record::tidy`](super::Record::tidy), rejected commands and API problems carry only the message.
impl From<ValidationError> for String {
    fn from(error: ValidationError) -> String {
        error.to_string()
    }
}

/// The reason why a field's value is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The text has this many characters, which is too many.
    #[error("it has {0} characters, but banks accept at most {MAX_TEXT}")]
    TooLong(usize),
    /// The country code is unknown.
    #[error("`{0}` is not a valid country code such as DE")]
    Country(String),
    /// The ACH identification is malformed.
    #[error("`{0}` must be nine digits, or ten letters and digits")]
    AchId(String),
    /// The ACH description is malformed.
    #[error("ACH allows at most ten ASCII characters, including at least one letter or digit")]
    AchDescription,
    /// The URL is malformed.
    #[error("it must be a URL such as https://example.org/hooks")]
    Url,
    /// The webhook secret is malformed.
    #[error("it must be whsec_ followed by at least 24 bytes in Base64")]
    Secret,
    /// The message from a parser of amounts or bank details.
    #[error("{0}")]
    Unparsable(String),
}

impl From<String> for FieldError {
    fn from(message: String) -> FieldError {
        FieldError::Unparsable(message)
    }
}
