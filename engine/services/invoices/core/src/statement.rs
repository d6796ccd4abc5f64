//! Bank statements in camt.053, camt.054, MT940 or CSV.

mod camt;
mod csv;
mod mt940;

use crate::{Currency, Date, Number, ReadError, table::SheetError, text::decode};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_128;

/// The most lines that a statement may have.
pub const MAX_LINES: usize = 100_000;

/// A payment that the bank has booked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// An id that is the same whenever this booking comes in a file of this format. It has at most 40 ASCII characters.
    pub id: String,
    /// The day of the booking.
    pub date: Date,
    /// The amount in the currency's main unit. It is positive if money came in.
    pub amount: Number,
    /// The currency, if the file names it.
    pub currency: Option<Currency>,
    /// The name of the other party: the payer of money that came in, or the payee of money that went out.
    pub payer: Option<String>,
    /// The other party's IBAN, without spaces.
    pub iban: Option<String>,
    /// All remittance information and references, on one line.
    pub text: String,
}

/// A statement cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// A file in XML is wrong.
    #[error(transparent)]
    Camt(#[from] ReadError),
    /// A file in MT940 is wrong.
    #[error("line {line}: {cause}")]
    Mt940 {
        /// The line, counted from 1.
        line: usize,
        /// The cause, and what would be right.
        cause: String,
    },
    /// Any other file is taken as CSV, and is wrong.
    #[error(transparent)]
    Csv(#[from] SheetError),
    /// It has more than [`MAX_LINES`] lines.
    #[error("the statement has more than {MAX_LINES} lines: export a shorter period")]
    TooLong,
}

/// Reads the booked payments of a statement, in the order of the file. The content tells the format.
///
/// # Errors
/// The file is no statement, or a date or an amount is wrong or has more than one reading.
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

/// A line before it has its id.
struct Booking {
    /// The account of the statement, or nothing if the file does not name it.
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
    /// Hashes the facts that identify it. Ids are stored, so neither these facts nor their spelling may change.
    ///
    /// The date and the amount count even beside a reference, since banks use references again, as for a payment's reversal.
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

/// Returns false for the words that banks write in place of a reference.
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
