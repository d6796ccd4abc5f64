//! A generic error for services whose clients need only an error kind and a message.

use crate::{ApplyError, SqlError};
use serde::{Deserialize, Serialize};

/// The reason that a command was rejected, with a message for the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandError {
    /// The command refers to something that does not exist.
    NotFound(String),
    /// The command is invalid, on its own or in combination with the stored records.
    Invalid(String),
    /// The command conflicts with the current state.
    Conflict(String),
}

impl CommandError {
    /// Returns the message.
    pub fn words(self) -> String {
        let (CommandError::NotFound(message)
        | CommandError::Invalid(message)
        | CommandError::Conflict(message)) = self;
        message
    }
}

/// A state machine's error that the API can report. Every such error converts into a problem document.
pub trait Rejection {
    /// Returns the class of the error, and its message for the client.
    fn classify(self) -> (Class, String);
}

/// The class of a [`Rejection`], which determines the status of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The command refers to something that does not exist.
    NotFound,
    /// The command is invalid.
    Invalid,
    /// The command conflicts with the current state.
    Conflict,
    /// The command would exceed a limit.
    QuotaReached,
    /// Another attempt, or another node, may succeed.
    Unavailable,
}

impl Rejection for CommandError {
    fn classify(self) -> (Class, String) {
        match self {
            CommandError::NotFound(message) => (Class::NotFound, message),
            CommandError::Invalid(message) => (Class::Invalid, message),
            CommandError::Conflict(message) => (Class::Conflict, message),
        }
    }
}

/// The result of one step of a command.
pub type Applied<T = ()> = Result<T, ApplyError<CommandError>>;

/// Rejects the command with [`CommandError::NotFound`].
pub fn not_found(message: impl Into<String>) -> ApplyError<CommandError> {
    ApplyError::Rejected(CommandError::NotFound(message.into()))
}

/// Rejects the command with [`CommandError::Invalid`].
pub fn invalid(message: impl Into<String>) -> ApplyError<CommandError> {
    ApplyError::Rejected(CommandError::Invalid(message.into()))
}

/// Rejects the command with [`CommandError::Conflict`].
pub fn conflict(message: impl Into<String>) -> ApplyError<CommandError> {
    ApplyError::Rejected(CommandError::Conflict(message.into()))
}

/// Separates a rejection from an SQL error.
pub fn separated<T>(applied: Applied<T>) -> Result<Result<T, CommandError>, SqlError> {
    match applied {
        Ok(value) => Ok(Ok(value)),
        Err(ApplyError::Rejected(rejection)) => Ok(Err(rejection)),
        Err(ApplyError::Sql(error)) => Err(error),
    }
}
