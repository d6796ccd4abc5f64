use holdfast_segments::SegmentsError;
use serde::{Deserialize, Serialize};
use tantivy::{TantivyError, directory::error::OpenReadError};

/// An error from a command or a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The kind of error.
    pub kind: ErrorKind,
    /// A human-readable explanation.
    pub message: String,
    /// The affected index, if known.
    pub index: Option<String>,
}

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The request is malformed or exceeds a limit.
    Invalid,
    /// The query string cannot be parsed.
    Syntax,
    /// A document does not match the mapping of its index.
    Document,
    /// There is no such index.
    NoIndex,
    /// There is no such document.
    NoDocument,
    /// There is no such pin.
    NoPin,
    /// The version is no longer retained.
    Expired,
    /// The name is already in use.
    Exists,
    /// The document does not have the expected version.
    Conflict,
    /// A disk operation failed, or a file is corrupt.
    Storage,
}

impl ErrorKind {
    /// Creates an error of this kind.
    pub fn because(self, message: impl ToString) -> Error {
        Error {
            kind: self,
            message: message.to_string(),
            index: None,
        }
    }
}

/// The prefixes that act as error codes. [`Error`] and [`ErrorKind`] are exhaustive and are serialized in the outcome of a
/// command, so neither can get a new field or variant.
const CLOSED: &str = "closed index";
const BLOCKED: &str = "blocked index";

impl Error {
    /// Returns the error for an operation on a closed index.
    pub fn closed(name: &str) -> Error {
        Error {
            index: Some(name.to_owned()),
            ..format!("{CLOSED} [{name}]: open it first").into()
        }
    }

    pub(crate) fn blocked(name: &str, block: &str) -> Error {
        Error {
            index: Some(name.to_owned()),
            ..format!("{BLOCKED} [{name}]: [index.blocks.{block}] is set").into()
        }
    }

    /// Returns whether the request failed because its index is closed.
    pub fn is_closed(&self) -> bool {
        self.kind == ErrorKind::Invalid && self.message.starts_with(CLOSED)
    }

    /// Returns whether a write failed because a setting blocks it.
    pub fn is_blocked(&self) -> bool {
        self.kind == ErrorKind::Invalid && self.message.starts_with(BLOCKED)
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        ErrorKind::Invalid.because(message)
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        ErrorKind::Storage.because(error)
    }
}

impl From<SegmentsError> for Error {
    fn from(error: SegmentsError) -> Error {
        ErrorKind::Storage.because(error)
    }
}

impl From<TantivyError> for Error {
    fn from(error: TantivyError) -> Error {
        match error {
            TantivyError::IoError(io_error)
            | TantivyError::OpenReadError(OpenReadError::IoError { io_error, .. }) => {
                ErrorKind::Storage.because(io_error)
            }
            _ => ErrorKind::Storage.because(error),
        }
    }
}
