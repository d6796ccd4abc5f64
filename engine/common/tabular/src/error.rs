//! Errors from reading a table.

use crate::MAX_ROW_BYTES;
use holdfast_text::DecodeError;
use std::io;

/// An error reading a table. The message suggests a fix.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Reading the source failed. Invalid text or gzip data in a stream has the kind [`io::ErrorKind::InvalidData`].
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The text cannot be decoded.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The file has a recognised but unsupported format.
    #[error("this is {0}, which is not supported: {1}")]
    Unsupported(&'static str, &'static str),
    /// A zip archive or a workbook is corrupt.
    #[error("cannot read the .xlsx or zip file ({0}): save the table as CSV")]
    Corrupt(String),
    /// A zip archive does not contain exactly one file.
    #[error("the zip archive has {0} files: include only the table, or save it as CSV or .xlsx")]
    NotOneFile(usize),
    /// An archive or its content exceeds a limit.
    #[error("the file exceeds {0} bytes when decompressed: split it")]
    TooLarge(u64),
    /// The sheet is ambiguous or not found. The string lists the non-empty sheets.
    #[error("the workbook has the sheets {0}: set `sheet` to one of them")]
    Sheet(String),
    /// A quote opened on this line is not closed.
    #[error("line {0}: a quote is not closed")]
    OpenQuote(u64),
    /// The row that starts on this line exceeds a limit.
    #[error(
        "line {0}: the row has more than {MAX_ROW_BYTES} bytes or a million cells; check for an unclosed quote"
    )]
    RowTooLong(u64),
    /// An option, its invalid value, and the expected values.
    #[error("`{0}` must be {2}, not `{1}`")]
    InvalidOption(&'static str, String, &'static str),
    /// An option, and the kind of file to which it does not apply.
    #[error("`{0}` does not apply to {1}: remove the option")]
    Inapplicable(&'static str, &'static str),
    /// `columns` names a column that the file lacks.
    #[error("`columns` names the column `{0}`, which the file does not have")]
    UnknownColumn(String),
    /// `columns` names a field that the importer does not read.
    #[error("`columns` names the unknown field `{0}`: use the name of a known column")]
    UnknownField(String),
}
