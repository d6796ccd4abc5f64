//! Errors from reading a statement.

use crate::{Format, MAX_LINES, MAX_UNPACKED_BYTES};
use holdfast_iso20022::Fault;
use holdfast_money::{Currency, table::SheetError};

/// An error that causes a whole file or archive to be rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// An XML file is invalid.
    #[error(transparent)]
    Camt(#[from] Fault),
    /// An MT940, BAI2 or OFX file is invalid.
    #[error("line {line}: {cause}")]
    Text {
        /// The format. MT942 is reported as MT940.
        format: Format,
        /// The 1-based line number.
        line: usize,
        /// The cause and the expected input.
        cause: String,
    },
    /// An MT940, BAI2 or OFX file is not text in one encoding.
    #[error(transparent)]
    Encoding(#[from] holdfast_text::DecodeError),
    /// A file in any other format is invalid as a table.
    #[error(transparent)]
    Table(#[from] SheetError),
    /// A table has a symbol such as `$` that denotes several currencies, but not the default one.
    #[error("{cause}")]
    AmbiguousCurrency {
        /// The location and the cause.
        cause: SheetError,
        /// One of the currencies that the symbol denotes.
        possible: Option<Currency>,
    },
    /// A member of an archive is invalid.
    #[error("{name}: {cause}")]
    Member {
        /// The member's path in the archive.
        name: String,
        /// The error in the member.
        cause: Box<StatementError>,
    },
    /// An archive is corrupt or unsupported.
    #[error("cannot unpack the file: {0}")]
    Archive(String),
    /// No member of an archive is a statement.
    #[error("the archive contains no bank statement: expected camt, MT940, BAI2, OFX or CSV")]
    NoStatement,
    /// An archive exceeds [`MAX_UNPACKED_BYTES`].
    #[error("the file exceeds {MAX_UNPACKED_BYTES} bytes when decompressed: split it")]
    TooLarge,
    /// There are more than [`MAX_LINES`] lines.
    #[error("the statement has more than {MAX_LINES} lines: export a shorter period")]
    TooLong,
}

impl StatementError {
    /// Returns a default currency with which an ambiguous symbol would be accepted.
    pub fn possible_currency(&self) -> Option<Currency> {
        match self {
            StatementError::AmbiguousCurrency { possible, .. } => *possible,
            StatementError::Member { cause, .. } => cause.possible_currency(),
            _ => None,
        }
    }
}
