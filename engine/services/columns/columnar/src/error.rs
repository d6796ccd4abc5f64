//! Converts the errors of the Arrow and Parquet libraries.

use holdfast_sql::{Error, ErrorKind};

pub(crate) fn unreadable(error: impl std::fmt::Display) -> Error {
    ErrorKind::Value.because(format!(
        "cannot read the file: {}",
        holdfast_sql::excerpt(&error.to_string())
    ))
}

pub(crate) fn encode_error(error: impl std::fmt::Display) -> Error {
    ErrorKind::Internal.because(format!("cannot encode rows: {error}"))
}
