//! Bank responses that break one rule of their format. The service must not act on any part of them.

use super::{
    nacha,
    xml::{self, Entry},
};
use crate::{catalog::Account, model::Statement};

/// A change to an ACH file: the record, the column counted from 0, and the new text.
type Edit = (usize, usize, &'static str);

const ACH_DEFECTS: &[(&str, &[Edit])] = &[
    ("a letter in the destination", &[(0, 6, "X")]),
    ("a short origin", &[(0, 13, "     ")]),
    ("an invalid creation date", &[(0, 25, "13")]),
    ("an invalid file modifier", &[(0, 33, "*")]),
    ("another record size", &[(0, 34, "095")]),
    ("another blocking factor", &[(0, 37, "11")]),
    ("another format code", &[(0, 39, "2")]),
    ("a long file header", &[(0, 94, "X")]),
    ("an unknown service class", &[(1, 1, "221"), (4, 1, "221")]),
    ("a credit among debits", &[(1, 1, "225"), (4, 1, "225")]),
    ("an unknown entry class", &[(1, 50, "XYZ")]),
    (
        "a letter in the batch number",
        &[(1, 90, "X"), (4, 90, "X")],
    ),
    ("a long batch header", &[(1, 94, "X")]),
    ("an unknown transaction code", &[(2, 1, "20")]),
    ("a prenotification with an amount", &[(2, 1, "23")]),
    ("a wrong check digit", &[(2, 11, "5")]),
    ("a wrong addenda indicator", &[(2, 78, "0")]),
    ("a letter in the trace number", &[(2, 90, "X")]),
    ("a long entry", &[(2, 94, "X")]),
    ("an unknown addenda type", &[(3, 1, "77")]),
    ("a return without its addenda", &[(3, 1, "05")]),
    ("an invalid return code", &[(3, 3, "X01")]),
    ("a letter in the original trace number", &[(3, 10, "X")]),
    ("long addenda", &[(3, 94, "X")]),
    ("another class in the batch control", &[(4, 1, "200")]),
    ("a wrong record count of the batch", &[(4, 9, "3")]),
    ("a wrong hash of the batch", &[(4, 10, "1")]),
    ("wrong debits of the batch", &[(4, 20, "1")]),
    ("wrong credits of the batch", &[(4, 32, "1")]),
    ("another company in the batch control", &[(4, 44, "9")]),
    ("another bank in the batch control", &[(4, 79, "9")]),
    ("another number in the batch control", &[(4, 93, "2")]),
    ("a long batch control", &[(4, 94, "X")]),
    ("a wrong batch count", &[(5, 6, "2")]),
    ("a wrong block count", &[(5, 12, "3")]),
    ("a long file control", &[(5, 94, "X")]),
    ("a wrong record count", &[(5, 20, "3")]),
    ("a wrong hash", &[(5, 21, "1")]),
    ("wrong debits", &[(5, 31, "1")]),
    ("wrong credits", &[(5, 43, "1")]),
];

/// Replacements in a camt.053 or a pacs.004.
const ISO_DEFECTS: &[(&str, &str, &str)] = &[
    ("a wrong entry count", "<NbOfNtries>2", "<NbOfNtries>3"),
    (
        "a wrong sum of credits",
        "<TtlCdtNtries><Sum>",
        "<TtlCdtNtries><Sum>1",
    ),
    (
        "a wrong sum of debits",
        "<TtlDbtNtries><Sum>",
        "<TtlDbtNtries><Sum>1",
    ),
    (
        "a wrong closing balance",
        "CRDT</CdtDbtInd><Dt>",
        "DBIT</CdtDbtInd><Dt>",
    ),
    ("an unknown direction", "<CdtDbtInd>DBIT", "<CdtDbtInd>DEBT"),
    (
        "an invalid booking date",
        "<BookgDt><Dt>20",
        "<BookgDt><Dt>X",
    ),
    ("an unknown currency", "Ccy=\"", "Ccy=\"Q"),
    ("a missing end tag", "</Document>", ""),
    ("a wrong transaction count", "<NbOfTxs>1", "<NbOfTxs>2"),
    (
        "a wrong control sum",
        "</NbOfTxs>",
        "</NbOfTxs><CtrlSum>1</CtrlSum>",
    ),
    (
        "a total in another currency",
        "</NbOfTxs>",
        "</NbOfTxs><TtlRtrdIntrBkSttlmAmt Ccy=\"SEK\">5.00</TtlRtrdIntrBkSttlmAmt>",
    ),
];

/// The original trace number in [`ach_return`], which no payout has.
pub const UNKNOWN_TRACE: &str = "121042889999999";

/// Builds a valid ACH return.
pub fn ach_return() -> String {
    let records = [
        format!("101 12104288212345678902601020930A094101{:54}", "BANK"),
        format!(
            "5220{:36}1234567890PPD{:16}260102   1121042880000001",
            "MEADOW", "PAYMENT"
        ),
        format!(
            "622231380104{:17}0000000500{:15}{:24}0{UNKNOWN_TRACE}",
            "1001", "", "ADA"
        ),
    ];
    nacha::response(&records, "R03", "")
}

/// Returns all corrupt responses about an account, each with a description of its defect.
pub fn responses(account: Account, day: i64) -> Vec<(&'static str, String)> {
    let valid = ach_return();
    let ach = ACH_DEFECTS.iter().map(|(defect, edits)| {
        let mut records = Vec::from_iter(valid.lines().map(|record| format!("{record:95}")));
        for (record, column, text) in *edits {
            records[*record].replace_range(*column..column + text.len(), text);
        }
        let records = records
            .iter()
            .map(|record| format!("{:94}", record.trim_end()));
        (*defect, Vec::from_iter(records).join("\n"))
    });

    let original = xml::element("OrgnlEndToEndId", "unknown");
    let messages = [
        statement(account, day),
        xml::pacs_004(&original, 500, account.currency, "MS03"),
    ];
    let iso = ISO_DEFECTS.iter().map(|(defect, valid, corrupt)| {
        let message = messages.iter().find(|message| message.contains(valid));
        let message = message.expect("a message has this text");
        (*defect, message.replacen(valid, corrupt, 1))
    });
    ach.chain(iso).collect()
}

fn statement(account: Account, day: i64) -> String {
    let amounts = [700, -200];
    let entries = amounts.map(|amount| {
        let entry = Entry {
            reference: format!("C{amount}"),
            amount,
            ..Entry::default()
        };
        entry.to_xml(account.currency, day)
    });
    let statement = Statement {
        account,
        number: 9_999,
        day,
        opening: 1_000,
        closing: 1_500,
        payments: Vec::new(),
        others: Vec::new(),
    };
    xml::camt_053(&statement, day, &amounts, &entries.concat())
}
