//! The bank's parser for pain.001, pacs.008 and camt.056.

use super::Instruction;
use crate::payouts::expect::{Checked, expect_equal};
use serde_json::{Value, json};

const PROPERTY: &str = "file-format";

/// Returns the contents of the elements with this name. No such element may contain another.
fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    let close = format!("</{name}>");
    let content = |part: &'a str| {
        let rest = part
            .strip_prefix(name)
            .filter(|rest| rest.starts_with(['>', ' ']))?;
        let offset = rest.as_ptr() as usize - xml.as_ptr() as usize;
        let (_, content) = xml[offset..].split_once('>')?;
        Some(content.split_once(&close)?.0)
    };
    xml.split('<').filter_map(content).collect()
}

/// Returns the content of the first element at the end of a path of descendants, or an empty string.
fn find<'a>(xml: &'a str, path: &str) -> &'a str {
    path.split('/').fold(xml, |xml, name| {
        elements(xml, name).first().copied().unwrap_or_default()
    })
}

fn find_either<'a>(xml: &'a str, first: &str, second: &str) -> &'a str {
    Some(find(xml, first))
        .filter(|text| !text.is_empty())
        .unwrap_or_else(|| find(xml, second))
}

fn minor_units(amount: &str) -> i64 {
    amount.replace('.', "").parse().unwrap_or(-1)
}

fn currency(xml: &str) -> &str {
    xml.split_once("Ccy=\"")
        .and_then(|(_, rest)| rest.get(..3))
        .unwrap_or_default()
}

/// Checks that elements nest properly, and that none is empty.
fn check_structure(xml: &str) -> Checked {
    let mut open = Vec::new();
    for part in xml.split('<').skip(2) {
        let name = part.split(['>', ' ']).next().unwrap_or_default();
        match name.strip_prefix('/') {
            Some(name) => expect_equal(PROPERTY, "end tag", open.pop(), Some(name))?,
            None => open.push(name),
        }
    }
    expect_equal(PROPERTY, "unclosed elements", Vec::new(), open)?;

    let mut tags = xml.split('<').zip(xml.split('<').skip(1));
    let empty = tags
        .find(|(tag, next)| !tag.starts_with('/') && tag.ends_with('>') && next.starts_with('/'));
    expect_equal(PROPERTY, "empty element", None, empty)
}

/// Returns the fields of a camt.056, or `None` for another message.
pub(super) fn parse_recall(xml: &str) -> Checked<Option<Value>> {
    if !xml.contains("camt.056.001.08") {
        return Ok(None);
    }
    check_structure(xml)?;
    Ok(Some(json!({
        "file": find(xml, "OrgnlMsgId"),
        "format": find(xml, "OrgnlMsgNmId").get(..8),
        "end_to_end": find(xml, "OrgnlEndToEndId"),
        "uetr": find(xml, "OrgnlUETR"),
        "amount": find(xml, "OrgnlIntrBkSttlmAmt"),
        "currency": currency(xml),
        "date": find(xml, "OrgnlIntrBkSttlmDt"),
        "account": find_either(xml, "CdtrAcct/IBAN", "CdtrAcct/Othr/Id"),
        "reason": find(xml, "CxlRsnInf/Cd"),
    })))
}

pub(super) fn parse_payments(xml: &str) -> Checked<Vec<Instruction>> {
    check_structure(xml)?;
    let is_initiation = xml.contains("xsd:pain.001.001.09");
    let is_known = is_initiation || xml.contains("xsd:pacs.008.001.08");
    expect_equal(PROPERTY, "whether the namespace is known", true, is_known)?;

    let transactions = elements(xml, "CdtTrfTxInf");
    let amount = |transaction| find_either(transaction, "IntrBkSttlmAmt", "InstdAmt");
    let total: i64 = transactions
        .iter()
        .map(|transaction| minor_units(amount(transaction)))
        .sum();
    let is_sepa = find(xml, "SvcLvl/Cd") == "SEPA";
    let (levels, sum, sums) = if is_initiation {
        (2, "CtrlSum", 2)
    } else {
        (1, "TtlIntrBkSttlmAmt", usize::from(is_sepa))
    };
    let numbers = |name| Vec::from_iter(elements(xml, name).into_iter().map(minor_units));
    expect_equal(
        PROPERTY,
        "NbOfTxs",
        vec![transactions.len() as i64; levels],
        numbers("NbOfTxs"),
    )?;
    expect_equal(PROPERTY, sum, vec![total; sums], numbers(sum))?;

    let instruction = |transaction| {
        // A pain.001 has these once for all transactions.
        let shared = if is_initiation { xml } else { transaction };
        let fields = json!({
            "file": find(xml, "MsgId"),
            "format": if is_initiation { "pain.001" } else { "pacs.008" },
            "service": [find(shared, "SvcLvl/Cd"), find(shared, "LclInstrm/Cd"), find(shared, "ChrgBr")],
            "batch_booking": find(xml, "BtchBookg") == "true",
            "date": find_either(xml, "ReqdExctnDt/Dt", "IntrBkSttlmDt"),
            "payer": [find(shared, "Dbtr/Nm"), find_either(shared, "DbtrAcct/IBAN", "DbtrAcct/Othr/Id")],
            "end_to_end": find(transaction, "EndToEndId"),
            "uetr": find(transaction, "UETR"),
            "has_uetr": find(transaction, "UETR").len() == 36,
            "amount": amount(transaction),
            "currency": currency(transaction),
            "name": find(transaction, "Cdtr/Nm").replace("&amp;", "&"),
            "address": [find(transaction, "Cdtr/TwnNm"), find(transaction, "Cdtr/Ctry")],
            "account": find_either(transaction, "CdtrAcct/IBAN", "CdtrAcct/Othr/Id"),
            "bank": find_either(transaction, "CdtrAgt/BICFI", "CdtrAgt/MmbId"),
            "reference": find(transaction, "RmtInf/Ustrd"),
            "creditor_reference": find(transaction, "CdtrRefInf/Ref"),
        });
        Instruction {
            fields,
            ach_records: None,
        }
    };
    Ok(transactions.iter().copied().map(instruction).collect())
}
