//! Bank statements as a flat list of lines with ids. [`holdfast_statement`] reads the files.

use crate::ReadError;
use holdfast_money::{Currency, Date, Number, iban, table::SheetError};
use holdfast_statement::{self as reader, Format, InvoiceKey, Options, Statement};
use std::collections::BTreeMap;

/// The maximum number of lines in a statement.
pub const MAX_LINES: usize = 100_000;

/// A payment that the bank has booked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// An id that is stable across all files of this format that contain the booking. At most 40 ASCII characters.
    pub id: String,
    /// The booking date.
    pub date: Date,
    /// The amount in major currency units. Positive for incoming payments.
    pub amount: Number,
    /// The currency, if the file specifies it.
    pub currency: Option<Currency>,
    /// The counterparty's name: the payer of an incoming payment, or the payee of an outgoing one.
    pub payer: Option<String>,
    /// The counterparty's IBAN, without spaces.
    pub iban: Option<String>,
    /// All remittance information and references, on one line.
    pub text: String,
}

/// An error reading a statement.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// An XML file is invalid.
    #[error(transparent)]
    Camt(#[from] ReadError),
    /// An MT940 file is invalid.
    #[error("line {line}: {cause}")]
    Mt940 {
        /// The 1-based line number.
        line: usize,
        /// The cause and the expected format.
        cause: String,
    },
    /// A file in any other format is invalid.
    #[error(transparent)]
    Csv(#[from] SheetError),
    /// The statement has more than [`MAX_LINES`] lines.
    #[error("the statement has more than {MAX_LINES} lines: export a shorter period")]
    TooLong,
}

impl From<reader::StatementError> for StatementError {
    fn from(error: reader::StatementError) -> StatementError {
        match error {
            reader::StatementError::Camt(fault) => StatementError::Camt(ReadError {
                line: u32::try_from(fault.line).unwrap_or(u32::MAX),
                element: fault
                    .path
                    .rsplit('/')
                    .next()
                    .and_then(|step| step.split('[').next())
                    .filter(|name| !name.is_empty())
                    .map(str::to_owned),
                cause: fault.rule,
            }),
            reader::StatementError::Text {
                format: Format::Mt940,
                line,
                cause,
            } => StatementError::Mt940 { line, cause },
            reader::StatementError::Table(error) => StatementError::Csv(error),
            reader::StatementError::TooLong => StatementError::TooLong,
            other => StatementError::Csv(SheetError::of_file(other.to_string())),
        }
    }
}

/// Reads the booked payments of a statement. The format is detected from the content.
///
/// # Errors
/// The file is not a bank statement, a date or an amount is invalid or ambiguous, or the balances do not add up.
pub fn read(bytes: &[u8]) -> Result<Vec<Line>, StatementError> {
    // The caller decides on the currency of a line that names none, so any that fits the file's symbols will do.
    let mut default = Currency::EUR;
    let mut files = reader::read(bytes, &Options::new(default));
    if let Some(currency) = files
        .as_ref()
        .err()
        .and_then(reader::StatementError::possible_currency)
    {
        default = currency;
        files = reader::read(bytes, &Options::new(default));
    }

    let mut lines = Vec::new();
    for file in files? {
        let mut seen: BTreeMap<u128, usize> = BTreeMap::new();
        for statement in &file.statements {
            for line in &statement.lines {
                let key = InvoiceKey::of(statement, line);
                let equal_before = seen
                    .entry(key.hash)
                    .and_modify(|count| *count += 1)
                    .or_default();
                let id = format!("{:032x}-{equal_before}", key.hash);
                // A currency other than the default one can only come from the file.
                let currency = key
                    .currency
                    .or(Some(statement.currency).filter(|stated| *stated != default));
                lines.push(convert(statement, line, id, currency));
            }
        }
        if lines.len() > MAX_LINES {
            return Err(StatementError::TooLong);
        }
    }
    Ok(lines)
}

fn convert(
    statement: &Statement,
    line: &reader::Line,
    id: String,
    currency: Option<Currency>,
) -> Line {
    let mut text = line.text.clone();
    for end_to_end in line.end_to_end.iter().filter(|id| !line.text.contains(*id)) {
        text.extend([if text.is_empty() { "" } else { " " }, end_to_end]);
    }
    Line {
        id,
        date: line.date,
        amount: statement.currency.major(line.amount),
        currency,
        payer: line.name.clone(),
        iban: line
            .account
            .as_deref()
            .and_then(|account| iban(account).ok()),
        text,
    }
}
