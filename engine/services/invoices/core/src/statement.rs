//! Bank statements in camt.053, camt.054, MT940 or CSV.

mod camt;
mod csv;
mod mt940;

use crate::{Currency, Date, Number, ReadError, table::SheetError, text::decode};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_128;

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
    /// A file in any other format is invalid as CSV.
    #[error(transparent)]
    Csv(#[from] SheetError),
    /// The statement has more than [`MAX_LINES`] lines.
    #[error("the statement has more than {MAX_LINES} lines: export a shorter period")]
    TooLong,
}

/// Reads the booked payments of a statement, in file order. The format is detected from the content.
///
/// # Errors
/// The file is not a bank statement, or a date or an amount is invalid or ambiguous.
pub fn read(bytes: &[u8]) -> Result<Vec<Line>, StatementError> {
    let text = decode(bytes);
    let bookings = if text.trim_start().starts_with('<') {
        camt::read(bytes)?
    } else if mt940::is_mt940(&text) {
        mt940::read(&text)?
    } else {
        csv::read(bytes)?
    };
    if bookings.len() > MAX_LINES {
        return Err(StatementError::TooLong);
    }
    let mut seen: BTreeMap<u128, usize> = BTreeMap::new();
    let lines = bookings.into_iter().map(|booking| {
        let hash = booking.hash();
        let equal_before = seen
            .entry(hash)
            .and_modify(|count| *count += 1)
            .or_default();
        Line {
            id: format!("{hash:032x}-{equal_before}"),
            date: booking.date,
            amount: booking.amount,
            currency: booking.currency,
            payer: booking.payer,
            iban: booking.iban,
            text: booking.text,
        }
    });
    Ok(lines.collect())
}

/// A statement line that has not been assigned an id yet.
struct Booking {
    /// The statement's account, or empty if the file does not specify it.
    account: String,
    /// The bank's own reference.
    reference: Option<String>,
    date: Date,
    amount: Number,
    currency: Option<Currency>,
    payer: Option<String>,
    iban: Option<String>,
    text: String,
}

impl Booking {
    /// Hashes the identifying fields. Ids are persisted, so neither the fields nor their encoding may change.
    ///
    /// The date and amount are included even if there is a reference, because banks reuse references, for example for
    /// reversals.
    fn hash(&self) -> u128 {
        let (date, amount) = (self.date.to_string(), self.amount.trimmed().to_string());
        let mut facts = vec![self.account.as_str(), &date, &amount];
        match &self.reference {
            Some(reference) => facts.push(reference),
            None => facts.extend([
                self.currency.map_or("", Currency::code),
                self.payer.as_deref().unwrap_or_default(),
                self.iban.as_deref().unwrap_or_default(),
                &self.text,
            ]),
        }
        xxh3_128(facts.join("\0").as_bytes())
    }
}

/// Returns false for the placeholders that banks write instead of a reference.
fn is_reference(text: &str) -> bool {
    let placeholders = ["NONREF", "NOTPROVIDED", "NOT PROVIDED", "N/A"];
    !text.trim_matches(['0', ' ']).is_empty()
        && !placeholders
            .iter()
            .any(|word| text.eq_ignore_ascii_case(word))
}

/// Joins texts into one line with single spaces.
fn one_line(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut line = String::new();
    for text in texts {
        for word in text.as_ref().split_whitespace() {
            line.extend([if line.is_empty() { "" } else { " " }, word]);
        }
    }
    line
}
