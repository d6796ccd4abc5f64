//! Detects the format of an unpacked file, and passes it to its reader.

use crate::{
    File, MAX_TEXT, Options, StatementError, bai2, camt, csv, mt940, ofx, values::truncate,
};
use holdfast_text::{Charset, decode, is_invisible};
use xxhash_rust::xxh3::xxh3_128;

/// The number of bytes that identify a format.
pub(crate) const HEAD_BYTES: usize = 64 << 10;
/// The beginnings of the names of camt message elements.
const CAMT: [&str; 6] = [
    "BkToCstmrStmt",
    "BkToCstmrAcctRpt",
    "BkToCstmrDbtCdtNtfctn",
    "camt.052",
    "camt.053",
    "camt.054",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Camt,
    Mt940,
    Bai2,
    Ofx,
    OtherXml,
    /// A table, or no statement at all.
    Other,
}

impl Kind {
    pub fn of(bytes: &[u8]) -> Kind {
        // This also reads XML in UTF-16 without a byte order mark.
        let head = holdfast_xml::decode_lenient(&bytes[..bytes.len().min(HEAD_BYTES)]);
        let head = head.trim_start_matches(|c: char| c.is_whitespace() || is_invisible(c));
        if head.starts_with("OFXHEADER") {
            Kind::Ofx
        } else if head.starts_with('<') {
            head.split('<')
                .find_map(Kind::of_tag)
                .unwrap_or(Kind::OtherXml)
        } else if bai2::is_bai2(head) {
            Kind::Bai2
        } else if mt940::is_mt940(head) {
            Kind::Mt940
        } else {
            Kind::Other
        }
    }

    fn of_tag(tag: &str) -> Option<Kind> {
        let name = tag
            .split(['>', ' ', '\t', '\r', '\n'])
            .next()?
            .rsplit(':')
            .next()?;
        if name.eq_ignore_ascii_case("OFX") {
            return Some(Kind::Ofx);
        }
        CAMT.iter()
            .any(|root| name.starts_with(root))
            .then_some(Kind::Camt)
    }

    pub fn is_statement(self) -> bool {
        !matches!(self, Kind::OtherXml | Kind::Other)
    }
}

pub(crate) fn read(bytes: &[u8], options: &Options) -> Result<File, StatementError> {
    let text = || decode(bytes, Charset::Western);
    let mut file = match Kind::of(bytes) {
        Kind::Camt | Kind::OtherXml => camt::read(bytes, options)?,
        Kind::Mt940 => mt940::read(&text()?, options)?,
        Kind::Bai2 => bai2::read(&text()?)?,
        Kind::Ofx => ofx::read(&text()?, options)?,
        Kind::Other => csv::read(bytes, options)?,
    };

    file.hash = xxh3_128(bytes);
    for statement in &mut file.statements {
        statement.lines.retain_mut(|line| {
            truncate(&mut line.text, MAX_TEXT);
            file.skipped += u32::from(line.amount == 0);
            line.amount != 0
        });
    }
    Ok(file)
}
