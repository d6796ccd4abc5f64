//! A generic error for services whose clients need only an error kind and a message.

use crate::{Fault, SqlError};
use serde::{Deserialize, Serialize};

/// The reason that a command was rejected, with a message for the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The command refers to something that does not exist.
    NotFound(String),
    /// The command is invalid, on its own or in combination with the stored records.
    Invalid(String),
    /// The command conflicts with the current state.
    Conflict(String),
}

impl Refusal {
    /// Returns the message.
    pub fn words(self) -> String {
        let (Refusal::NotFound(words) | Refusal::Invalid(words) | Refusal::Conflict(words)) = self;
        words
    }
}

/// The result of one step of a command.
pub type Applied<T = ()> = Result<T, Fault<Refusal>>;

/// Rejects the command with [`Refusal::NotFound`].
pub fn not_found(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::NotFound(words.into()))
}

/// Rejects the command with [`Refusal::Invalid`].
pub fn invalid(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::Invalid(words.into()))
}

/// Rejects the command with [`Refusal::Conflict`].
pub fn conflict(words: impl Into<String>) -> Fault<Refusal> {
    Fault::Refused(Refusal::Conflict(words.into()))
}

/// Separates a rejection from an SQL error.
pub fn separated<T>(applied: Applied<T>) -> Result<Result<T, Refusal>, SqlError> {
    match applied {
        Ok(value) => Ok(Ok(value)),
        Err(Fault::Refused(refusal)) => Ok(Err(refusal)),
        Err(Fault::Sql(error)) => Err(error),
    }
}
