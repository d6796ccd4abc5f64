//! The interface between the service and the payment schemes: writes a file from its attempts, and parses a bank
//! response into facts.

mod ach;
mod iso;
pub mod statement;

pub use ach::closest_date;

use crate::{
    fact::Fact,
    select_attempts,
    store::{self, Attempt, FileRow},
    types::{Format, Payee, word},
};
use data_encoding::HEXLOWER;
use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use holdfast_money::Currency;
use holdfast_nacha::WriteError;
use holdfast_statement::{File, Options, StatementError, is_statement};
use holdfast_tables::{Reader, SqlError};
use ring::digest::{SHA256, digest};
use std::io::{self, Read, Write};

/// The remedy for a rejection that identifies no payout.
pub(crate) const UNIDENTIFIED_REMEDY: &str = "Ask the bank which payouts it will not pay, and run `engine payouts resolve ID failed` or \
                                    `resolve-file ID withdrawn`";

/// An attempt as it appears in a file.
pub struct Item {
    /// The attempt.
    pub attempt: Attempt,
    /// The payee.
    pub payee: Payee,
    /// The text for the recipient.
    pub reference: Option<String>,
}

/// All inputs for writing a file.
pub struct Draft {
    /// The file.
    pub file: FileRow,
    /// Its attempts.
    pub items: Vec<Item>,
    /// For a recall, the file that contained the attempt.
    pub original: Option<FileRow>,
}

impl Draft {
    /// Reads the attempts of a file.
    pub fn read(tables: Reader<'_>, file: FileRow) -> Result<Draft, SqlError> {
        let attempts = match &file.recalls {
            Some((attempt, _)) => store::attempt(tables, *attempt)?.into_iter().collect(),
            None => tables.all(
                select_attempts!("WHERE a.file = ?1 ORDER BY a.trace, a.id"),
                [file.row_id],
                Attempt::from_row,
            )?,
        };
        let first = attempts
            .first()
            .and_then(|attempt| attempt.file)
            .filter(|_| file.recalls.is_some());
        let item = |mut attempt: Attempt| {
            let spec = store::ordered(tables, attempt.payout_row_id())?.spec;
            let payee = attempt.more.payee.take().unwrap_or(spec.payee);
            let payee = if file.scheme.is_ach() {
                store::corrected(tables, payee)?
            } else {
                payee
            };
            Ok(Item {
                attempt,
                payee,
                reference: spec.reference,
            })
        };
        let items = attempts
            .into_iter()
            .map(item)
            .collect::<Result<_, SqlError>>()?;
        Ok(Draft {
            original: first
                .map(|row_id| store::file(tables, row_id))
                .transpose()?,
            file,
            items,
        })
    }

    /// Writes the file. Returns its name and its compressed bytes.
    pub fn write(self) -> Result<(String, Vec<u8>), WriteError> {
        let date = self.file.date();
        let scheme = word(&self.file.scheme);
        let format = self.file.format;
        let (bytes, kind, end) = match format {
            Format::Nacha => (ach::write(self)?, scheme.as_str(), "ach"),
            Format::Camt056 => (iso::write(self), "recall", "xml"),
            _ => (iso::write(self), scheme.as_str(), "xml"),
        };
        let mut deflated = DeflateEncoder::new(Vec::new(), Compression::fast());
        let deflated = deflated
            .write_all(&bytes)
            .and_then(|()| deflated.finish())
            .expect("memory takes what is written");
        Ok((format!("{date}-{kind}-{}.{end}", hash(&bytes)), deflated))
    }
}

/// Decompresses the stored content of a file.
pub fn inflate(deflated: &[u8]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    DeflateDecoder::new(deflated)
        .read_to_end(&mut bytes)
        .map(|_| bytes)
}

/// Returns the first 16 hex digits of the SHA-256.
pub fn hash(bytes: &[u8]) -> String {
    HEXLOWER.encode(&digest(&SHA256, bytes).as_ref()[..8])
}

/// A parsed bank response.
pub struct ParsedResponse {
    /// The name of the format, such as pain.002.
    pub format: String,
    /// The facts, in file order.
    pub facts: Vec<Fact>,
    /// The errors of skipped records.
    pub faults: Vec<String>,
}

/// A parsed file from a bank.
pub enum Response {
    /// Status reports, returns or corrections.
    Facts(ParsedResponse),
    /// Statements, which go to the bank book.
    Statements(Vec<File>),
}

/// The reason why a file from a bank cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    /// The file is empty.
    #[error("it is empty")]
    Empty,
    /// The archive has no statements.
    #[error("it is an archive without statements: unpack it first")]
    Archive,
    /// The format is unknown.
    #[error(
        "it is neither an ACH file nor a message of ISO 20022, such as pain.002, nor a statement in camt, MT940, BAI2 or OFX"
    )]
    UnknownFormat,
    /// A statement is too far into its envelope to be recognised.
    #[error("the statement starts too far into its envelope")]
    EmbeddedStatement,
    /// The ACH file is invalid.
    #[error(transparent)]
    Ach(#[from] holdfast_nacha::Fault),
    /// The ISO 20022 message is invalid.
    #[error(transparent)]
    Iso20022(#[from] holdfast_iso20022::Fault),
    /// The statement is invalid.
    #[error(transparent)]
    Statement(#[from] StatementError),
}

/// Parses a file from a bank, detecting the format from the content.
pub fn read(bytes: &[u8]) -> Result<Response, ParseError> {
    if !is_statement(bytes) {
        return read_facts(bytes).map(Response::Facts);
    }
    // Only CSV, which is not accepted here, can lack its currency.
    let files = holdfast_statement::read(bytes, &Options::new(Currency::EUR));
    Ok(Response::Statements(files?))
}

fn read_facts(bytes: &[u8]) -> Result<ParsedResponse, ParseError> {
    if matches!(bytes, [b'P', b'K', 3, 4, ..] | [0x1F, 0x8B, ..]) {
        Err(ParseError::Archive)
    } else if bytes.trim_ascii().is_empty() {
        Err(ParseError::Empty)
    } else if holdfast_iso20022::is_xml(bytes) {
        iso::read(bytes)
    } else if holdfast_nacha::is_nacha(bytes) {
        ach::read(bytes)
    } else {
        Err(ParseError::UnknownFormat)
    }
}
