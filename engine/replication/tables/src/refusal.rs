//! A refusal for services whose clients need only its kind and its words.

use crate::{Fault, SqlError};
use serde::{Deserialize, Serialize};

/// The reason why a command was refused, in words for the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// Something that it names is not there.
    NotFound(String),
    /// It is wrong in itself, or together with the records.
    Invalid(String),
    /// It does not go with the present state.
    Conflict(String),
}

impl Refusal {
    /// Returns its words.
    pub fn words(self) -> String {
        let (Refusal::NotFound(words) | Refusal::Invalid(words) | Refusal::Conflict(words)) = self;
        words
    }
}

/// The result of a part of a command.
pub type Applied<T = ()> = Result<T, Fault<Refusal>>;

/// Refuses with [`Refusal::NotFound`].
pub fn not_found(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::NotFound(words.into()))
}

/// Refuses with [`Refusal::Invalid`].
pub fn invalid(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::Invalid(words.into()))
}

/// Refuses with [`Refusal::Conflict`].
pub fn conflict(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::Conflict(words.into()))
}

/// Separates a refusal from a failure of the tables.
pub fn separated<T>(applied: Applied<T>) -> Result<Result<T, Refusal>, SqlError> {
    match applied {
        Ok(value) => Ok(Ok(value)),
        Err(Fault::Refused(refusal)) => Ok(Err(refusal)),
        Err(Fault::Sql(error)) => Err(error),
    }
}
