use serde::{Deserialize, Serialize};

/// The result of a SQL operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of a failed statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The machine-readable error class.
    pub kind: ErrorKind,
    /// The human-readable message.
    pub message: String,
}

/// The classes of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The text is not valid SQL.
    Syntax,
    /// The statement uses an unsupported SQL feature.
    Unsupported,
    /// The table does not exist.
    NoTable,
    /// The column does not exist.
    NoColumn,
    /// The function does not exist.
    NoFunction,
    /// A table or column with that name already exists.
    Exists,
    /// The statement is semantically invalid.
    Invalid,
    /// A value has the wrong type.
    Type,
    /// A string is not a valid value of the required type.
    Value,
    /// A number or date is out of range.
    Range,
    /// A division by zero.
    Division,
    /// A scalar subquery returned more than one row.
    Cardinality,
    /// A row violates a constraint, such as `NOT NULL`.
    NotNull,
    /// The query exceeds its memory limit.
    Memory,
    /// The statement exceeds a limit other than memory.
    Limit,
    /// The version is no longer retained, or does not exist yet.
    Version,
    /// A concurrent transaction committed a conflicting change.
    Conflict,
    /// The idempotency key was already used for a different request.
    KeyReused,
    /// The client disconnected or cancelled, or the statement timed out.
    Cancelled,
    /// An earlier error aborted the transaction.
    Aborted,
    /// The caller lacks permission.
    Denied,
    /// A disk operation failed, or a file is corrupt.
    Storage,
    /// The cluster is temporarily unavailable. Nothing was changed.
    Unavailable,
    /// The outcome is unknown: the change may have been committed.
    Unknown,
    /// An internal error.
    Internal,
}

impl ErrorKind {
    /// Creates an error of this kind.
    pub fn because(self, message: impl Into<String>) -> Error {
        Error {
            kind: self,
            message: message.into(),
        }
    }

    /// Returns the SQLSTATE code, as defined by the SQL standard and PostgreSQL.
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

/// An error condition that is more specific than its [`ErrorKind`].
///
/// [`Error`] and [`ErrorKind`] are stored and sent between members, so neither can grow. The start of the message encodes the
/// condition instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// A row duplicates a unique key.
    UniqueViolation,
    /// A row fails a `CHECK` constraint.
    CheckViolation,
    /// A string exceeds the length of its type.
    StringTooLong,
    /// Other relations depend on the one that is dropped or changed.
    DependentObjects,
    /// The cursor does not exist.
    NoCursor,
    /// The prepared statement does not exist.
    NoPreparedStatement,
}

impl Condition {
    /// Returns the kind, the message prefix and the SQLSTATE code.
    fn definition(self) -> (ErrorKind, &'static str, &'static str) {
        match self {
            Self::UniqueViolation => (ErrorKind::NotNull, "duplicate key value", "23505"),
            Self::CheckViolation => (ErrorKind::NotNull, "new row for relation", "23514"),
            Self::StringTooLong => (ErrorKind::Value, "value too long", "22001"),
            Self::DependentObjects => (ErrorKind::Invalid, "cannot drop", "2BP01"),
            Self::NoCursor => (ErrorKind::Invalid, "cursor", "34000"),
            Self::NoPreparedStatement => (ErrorKind::Invalid, "prepared statement", "26000"),
        }
    }

    /// Creates an error whose message is this condition's prefix, a space and `rest`.
    pub fn error(self, rest: impl std::fmt::Display) -> Error {
        let (kind, prefix, _) = self.definition();
        kind.because(format!("{prefix} {rest}"))
    }

    fn of(error: &Error) -> Option<Condition> {
        let all = [
            Self::UniqueViolation,
            Self::CheckViolation,
            Self::StringTooLong,
            Self::DependentObjects,
            Self::NoCursor,
            Self::NoPreparedStatement,
        ];
        all.into_iter().find(|condition| {
            let (kind, prefix, _) = condition.definition();
            let rest = error.message.strip_prefix(prefix);
            error.kind == kind && rest.is_some_and(|rest| rest.starts_with(' '))
        })
    }
}

/// The phrase that marks an aggregate or window function in a clause that forbids it. As with [`Condition`], only the
/// message can carry this.
pub(crate) const MISPLACED: &str = "not allowed here";

impl Error {
    /// Creates an error for an unsupported SQL feature.
    pub fn unsupported(feature: impl std::fmt::Display) -> Error {
        ErrorKind::Unsupported.because(format!(
            "{} is not supported",
            excerpt(&feature.to_string())
        ))
    }

    /// Returns the SQLSTATE code. It is more specific than that of the kind for messages that PostgreSQL has too.
    pub fn sqlstate(&self) -> &'static str {
        match Condition::of(self).map(Condition::definition) {
            Some((.., sqlstate)) => sqlstate,
            None => self.kind.sqlstate(),
        }
    }

    /// Returns whether an aggregate or window function is in a clause that forbids it.
    pub(crate) fn is_misplaced_function(&self) -> bool {
        self.message.contains(MISPLACED)
    }

    /// Prefixes the message with the location of the error.
    #[must_use]
    pub fn at(self, location: impl std::fmt::Display) -> Error {
        self.kind.because(format!("{location}: {}", self.message))
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        ErrorKind::Storage.because(error.to_string())
    }
}

/// Truncates a string for use in a message.
pub fn excerpt(text: &str) -> String {
    let text = text.replace('\0', "\\0");
    match text.char_indices().nth(80) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text,
    }
}
