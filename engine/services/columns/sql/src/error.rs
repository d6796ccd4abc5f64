use serde::{Deserialize, Serialize};

/// The result of anything that a statement does.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The class that programs tell errors by.
    pub kind: ErrorKind,
    /// The cause, for people.
    pub message: String,
}

/// The classes of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The text is not SQL.
    Syntax,
    /// The statement is SQL that this engine lacks.
    Unsupported,
    /// There is no such table.
    NoTable,
    /// There is no such column.
    NoColumn,
    /// There is no such function.
    NoFunction,
    /// A table or column of that name exists.
    Exists,
    /// The parts of a statement do not fit together.
    Invalid,
    /// A value has the wrong type.
    Type,
    /// A text is no value of the type that is needed.
    Value,
    /// A number or date is too large.
    Range,
    /// A division by zero.
    Division,
    /// A subquery gave several rows where one is needed.
    Cardinality,
    /// A column that is `NOT NULL` was given a null.
    NotNull,
    /// The query needs more memory than it may have.
    Memory,
    /// The statement is beyond a limit other than memory.
    Limit,
    /// The version is no longer kept, or does not exist yet.
    Version,
    /// Another transaction changed the same thing first.
    Conflict,
    /// An idempotency key was used for another request.
    KeyReused,
    /// The client has gone or cancelled, or the time is over.
    Cancelled,
    /// The transaction has failed before.
    Aborted,
    /// The caller may not do this.
    Denied,
    /// The disk refuses, or a file is damaged.
    Storage,
    /// The cluster cannot answer now. Nothing was changed.
    Unavailable,
    /// The change may have been made.
    Unknown,
    /// A fault of this program.
    Internal,
}

impl ErrorKind {
    /// Makes an error of this kind.
    pub fn because(self, message: impl Into<String>) -> Error {
        Error {
            kind: self,
            message: message.into(),
        }
    }

    /// The code of the SQL standard and of PostgreSQL.
    pub fn sqlstate(self) -> &'static str {
        match self {
            Self::Syntax => "42601",
            Self::Unsupported => "0A000",
            Self::NoTable => "42P01",
            Self::NoColumn => "42703",
            Self::NoFunction => "42883",
            Self::Exists => "42P07",
            Self::Invalid | Self::KeyReused => "42000",
            Self::Type => "42804",
            Self::Value => "22P02",
            Self::Range => "22003",
            Self::Division => "22012",
            Self::Cardinality => "21000",
            Self::NotNull => "23502",
            Self::Memory => "53200",
            Self::Limit => "54000",
            Self::Version => "72000",
            Self::Conflict => "40001",
            Self::Cancelled => "57014",
            Self::Aborted => "25P02",
            Self::Denied => "42501",
            Self::Storage => "58030",
            Self::Unavailable => "57P03",
            Self::Unknown => "40003",
            Self::Internal => "XX000",
        }
    }
}

impl Error {
    /// Says that a part of SQL is missing.
    pub fn unsupported(what: impl std::fmt::Display) -> Error {
        ErrorKind::Unsupported.because(format!("{} is not supported", excerpt(&what.to_string())))
    }

    /// Puts the place of the error before its message.
    #[must_use]
    pub fn at(self, place: impl std::fmt::Display) -> Error {
        self.kind.because(format!("{place}: {}", self.message))
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        ErrorKind::Storage.because(error.to_string())
    }
}

/// Shortens a text for a message.
pub fn excerpt(text: &str) -> String {
    let text = text.replace('\0', "\\0");
    match text.char_indices().nth(80) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text,
    }
}
