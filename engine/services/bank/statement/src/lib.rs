//! Reads bank statements of any supported format into one model.

mod archive;
mod bai2;
mod camt;
mod csv;
mod detect;
mod error;
mod legacy;
mod mt940;
mod ofx;
mod values;

pub use archive::{is_statement, read};
pub use error::StatementError;
pub use legacy::InvoiceKey;

use holdfast_money::{Currency, Date};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The maximum number of lines in a file, or in all members of an archive.
pub const MAX_LINES: usize = 1_000_000;
/// The maximum decompressed size of an archive.
pub const MAX_UNPACKED_BYTES: u64 = 256 << 20;
/// The maximum length of a line's text, in characters.
pub const MAX_TEXT: usize = 2_000;

/// The format of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Format {
    /// An ISO 20022 intraday report.
    #[serde(rename = "camt.052")]
    Camt052,
    /// An ISO 20022 statement.
    #[serde(rename = "camt.053")]
    Camt053,
    /// An ISO 20022 notification.
    #[serde(rename = "camt.054")]
    Camt054,
    /// A SWIFT statement.
    #[serde(rename = "mt940")]
    Mt940,
    /// A SWIFT intraday report.
    #[serde(rename = "mt942")]
    Mt942,
    /// A BAI2 balance report.
    #[serde(rename = "bai2")]
    Bai2,
    /// OFX 1 or 2, including QFX and QBO.
    #[serde(rename = "ofx")]
    Ofx,
    /// A table exported from online banking.
    #[serde(rename = "csv")]
    Csv,
}

impl Format {
    /// Returns the name that is also used in JSON, such as `camt.053`.
    pub fn name(self) -> &'static str {
        match self {
            Format::Camt052 => "camt.052",
            Format::Camt053 => "camt.053",
            Format::Camt054 => "camt.054",
            Format::Mt940 => "mt940",
            Format::Mt942 => "mt942",
            Format::Bai2 => "bai2",
            Format::Ofx => "ofx",
            Format::Csv => "csv",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// How to read a file that does not say so itself.
#[derive(Clone, Debug)]
pub struct Options {
    /// The currency of amounts for which the file names none.
    pub currency: Currency,
    /// The layout of a CSV file, including the column mapping.
    pub table: holdfast_tabular::Options,
}

impl Options {
    /// Creates options that detect the layout.
    pub fn new(currency: Currency) -> Options {
        Options {
            currency,
            table: holdfast_tabular::Options::default(),
        }
    }
}

/// A file, or one member of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// A hash of the content.
    pub hash: u128,
    /// The format.
    pub format: Format,
    /// The statements, in file order.
    pub statements: Vec<Statement>,
    /// The number of entries that moved no money, such as pending or rejected ones.
    pub skipped: u32,
}

impl File {
    fn new(format: Format) -> File {
        File {
            hash: 0,
            format,
            statements: Vec::new(),
            skipped: 0,
        }
    }
}

/// The bookings of one account in one currency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The IBAN or account number, as the file gives it.
    pub account: Option<String>,
    /// The currency of all amounts.
    pub currency: Currency,
    /// Whether this is a notification or an intraday report, whose lines a later statement repeats.
    pub is_provisional: bool,
    /// The bank's statement number.
    pub sequence: Option<u64>,
    /// The booked balance before the first line.
    pub opening: Option<Balance>,
    /// The booked balance after the last line.
    pub closing: Option<Balance>,
    /// The booked lines, in file order. None has the amount 0.
    pub lines: Vec<Line>,
}

impl Statement {
    fn new(account: &str, currency: Currency) -> Statement {
        Statement {
            account: values::non_empty(account),
            currency,
            is_provisional: false,
            sequence: None,
            opening: None,
            closing: None,
            lines: Vec::new(),
        }
    }
}

/// The balance of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Balance {
    /// The amount in minor units, negative if the account is overdrawn.
    pub amount: i64,
    /// The date that the file gives.
    pub date: Date,
}

/// A payment that the bank has booked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The booking date.
    pub date: Date,
    /// The amount in minor units, negative for a debit.
    pub amount: i64,
    /// The bank's own reference, unless it is a placeholder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The end-to-end ids of the payments that the line covers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub end_to_end: Vec<String>,
    /// The id of the payment file or batch that the line refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// The counterparty's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The counterparty's IBAN or account number, without spaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The remittance information and the bank's text, on one line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// Whether the bank marks the line as its own fee.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_charge: bool,
    /// Set if the bank marks the line as a return or a reversal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<Return>,
    /// For camt, the id under which payouts stored the line before data version 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legacy_id: Option<String>,
    /// For camt, MT940 and CSV, how invoices identified the line before data version 20. Not serialized.
    #[serde(skip)]
    pub invoice_key: Option<InvoiceKey>,
    /// For camt, the booking of which the line is one of several parts. Not serialized.
    #[serde(skip)]
    pub part_of: Option<BatchEntry>,
}

/// A booking that gives several lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchEntry {
    /// Its number among the file's batches.
    pub number: u32,
    /// The bank's reference for the whole booking.
    pub reference: Option<String>,
}

impl Line {
    /// Creates a line without references or text.
    pub fn new(date: Date, amount: i64) -> Line {
        Line {
            date,
            amount,
            reference: None,
            end_to_end: Vec::new(),
            batch: None,
            name: None,
            account: None,
            text: String::new(),
            is_charge: false,
            returned: None,
            legacy_id: None,
            invoice_key: None,
            part_of: None,
        }
    }
}

/// The reason for a return, as far as the bank gives one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Return {
    /// The ISO 20022 reason code, such as AC04.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The bank's explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}
