//! Corrupt files are read or rejected, and never cause a panic.

use crate::{config, documents, sheets, statements};
use holdfast_invoice::{cii, read, sheet, statement, ubl, unit_code};
use holdfast_money::iban;
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
};

const FRAGMENTS: [&str; 18] = [
    "",
    "\"",
    "\n",
    ";",
    ",",
    ".",
    "-",
    "0",
    "%",
    "é",
    "€",
    "<",
    "/",
    "?",
    ":61:",
    "R",
    "79228162514264337593543950335",
    "0.0000000000000000000000000001",
];

/// Replaces a few short runs of a sample with pieces of syntax or with any byte.
fn corrupted(samples: Vec<String>) -> impl Strategy<Value = Vec<u8>> {
    let fragment =
        prop_oneof![4 => select(&FRAGMENTS[..]).prop_map(Vec::from), 1 => vec(any::<u8>(), 1)];
    (
        select(samples),
        vec((any::<Index>(), 0..6_usize, fragment), 1..4),
    )
        .prop_map(|(sample, changes)| {
            let mut bytes = sample.into_bytes();
            for (at, length, fragment) in changes {
                let start = at.index(bytes.len());
                bytes.splice(start..bytes.len().min(start + length), fragment);
            }
            bytes
        })
}

fn invoices() -> Vec<String> {
    let document = documents::document(documents::usual_basis());
    vec![ubl::write(&document), cii::write(&document)]
}

proptest! {
    #![proptest_config(config(3_000))]

    #[test]
    fn a_corrupt_invoice_that_is_read_can_be_written(bytes in corrupted(invoices())) {
        if let Ok(document) = read(&bytes) {
            assert!(!ubl::write(&document).is_empty() && !cii::write(&document).is_empty());
        }
    }

    #[test]
    fn a_corrupt_sheet_has_lines_or_is_rejected(bytes in corrupted(vec![sheets::GERMAN.into(), "Name,Qty,Discount,VAT,Total\nA,3,5%,19,100".into()])) {
        assert!(sheet::read(&bytes).ok().is_none_or(|sheet| !sheet.rows.is_empty()));
    }

    #[test]
    fn a_corrupt_statement_has_short_ids_or_is_rejected(bytes in corrupted([statements::CAMT, statements::MT940, statements::CSV].map(String::from).into())) {
        assert!(statement::read(&bytes).unwrap_or_default().iter().all(|line| line.id.len() <= 40));
    }

    #[test]
    fn iban_and_unit_parsers_do_not_panic_on_arbitrary_text(text in "(DE89)?\\PC{0,24}") {
        assert!(iban(&text).ok().is_none_or(|compact| compact.is_ascii()));
        assert!(unit_code(&text).is_none_or(|code| code.len() <= 3));
    }
}
