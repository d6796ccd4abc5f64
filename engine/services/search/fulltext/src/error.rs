use holdfast_segments::SegmentsError;
use serde::{Deserialize, Serialize};
use tantivy::{TantivyError, directory::error::OpenReadError};

/// The reason why a command or a search was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Its kind.
    pub kind: ErrorKind,
    /// An explanation for people.
    pub message: String,
    /// The index that it is about, if that is known.
    pub index: Option<String>,
}

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The request is malformed, or over a limit.
    Invalid,
    /// The text of a query cannot be read.
    Syntax,
    /// A document does not fit the fields of its index.
    Document,
    /// There is no such index.
    NoIndex,
    /// There is no such document.
    NoDocument,
    /// There is no such pin.
    NoPin,
    /// The version is no longer kept.
    Expired,
    /// The name is taken.
    Exists,
    /// The document is not in the expected version.
    Conflict,
    /// The disk has failed, or a file is damaged.
    Storage,
}

impl ErrorKind {
    /// Makes an error of this kind.
    pub fn because(self, message: impl ToString) -> Error {
        Error {
            kind: self,
            message: message.to_string(),
            index: None,
        }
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
