//! Reads statements as banks and their export tools write them, with or without the mandatory ids.

use super::{
    Collector, message_name,
    statements::{Rules, Statements},
    values::{one_line, unstructured},
    xml::{self, Element, Retention},
};
use crate::{Body, Fault, Statement};
use holdfast_money::Currency;

const NAMES: [&str; 3] = ["camt.052", "camt.053", "camt.054"];
/// The parts of structured remittance information, each with its parent.
const STRUCTURED: [(&str, &str); 4] = [
    ("CdtrRefInf", "Ref"),
    ("CdtrRefInf", "CdtrRef"),
    ("RfrdDocInf", "Nb"),
    ("RfrdDocInf", "RfrdDocNb"),
];

/// The content of a camt.052, camt.053 or camt.054 message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountReport {
    /// The message name without its version, such as `camt.053`.
    pub name: &'static str,
    /// The statements. A missing id or account is empty.
    pub statements: Vec<Statement>,
    /// The texts of each [`Detail`](crate::Detail) of each entry of each statement, in the same order.
    pub remittances: Vec<Remittance>,
}

/// The separate texts of a transaction. Placeholders are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remittance {
    /// The unstructured remittance information.
    pub unstructured: String,
    /// The creditor references, the referred document numbers and the additional remittance information.
    pub structured: Vec<String>,
    /// The end-to-end id, or empty.
    pub end_to_end: String,
    /// The bank's text (`AddtlTxInf`), or empty.
    pub additional: String,
}

/// Like [`read`](crate::read) for statements, but ids and statuses are optional. An entry without a status is booked.
/// An amount without a currency has that of the account, or else `currency`.
///
/// # Errors
/// Rejects the whole message if it is malformed or of another type, or if a count, sum or balance is wrong.
pub fn read_statements(bytes: &[u8], currency: Currency) -> Result<AccountReport, Fault> {
    let mut collector = Statements::new(Rules::Lenient(currency));
    let mut remittances = Vec::new();
    let mut current = None;
    let mut finished = None;
    xml::parse(bytes, |element| {
        if current.is_none() {
            let named = |outer: Element| Some((outer.depth(), message_name(outer)?));
            current = element.lineage().find_map(named);
        }
        let Some((depth, name)) = current else {
            if element.depth() == 0 && finished.is_none() {
                return Err(not_a_statement(element));
            }
            return Ok(Retention::Keep);
        };
        if !NAMES.contains(&name) {
            return Err(not_a_statement(element));
        }
        if finished.is_some() {
            return Err(element.fault("the file holds a second message"));
        }

        match element.depth() - depth {
            0 => {
                finished = Some((name, collector.finish(element)?));
                current = None;
                Ok(Retention::Drop)
            }
            below @ 1..=4 => {
                if element.name() == "TxDtls" {
                    remittances.push(remittance(element));
                }
                let message = (0..below).fold(element, |inner, _| inner.parent());
                collector.visit(element, message)
            }
            _ => Ok(Retention::Keep),
        }
    })?;

    match finished {
        Some((name, Body::Statements(statements))) => Ok(AccountReport {
            name,
            statements,
            remittances,
        }),
        _ => Err(Fault {
            line: 1,
            path: String::new(),
            rule: "the file is empty".into(),
        }),
    }
}

fn not_a_statement(element: Element) -> Fault {
    element.fault("this XML is not a bank statement: expected camt.052, camt.053 or camt.054")
}

fn remittance(transaction: Element) -> Remittance {
    let text = |path| transaction.text(&[path]).unwrap_or_default();
    let free: String = transaction.all("RmtInf").map(unstructured).collect();
    let parts: Vec<Element> = transaction
        .all("RmtInf")
        .flat_map(|information| information.all("Strd"))
        .collect();

    let mut structured = Vec::new();
    for (parent, name) in STRUCTURED {
        let parents = parts.iter().flat_map(|part| part.all(parent));
        structured.extend(parents.flat_map(|parent| parent.all(name)));
    }
    structured.extend(parts.iter().flat_map(|part| part.all("AddtlRmtInf")));
    Remittance {
        unstructured: one_line([free.as_str()]),
        structured: structured
            .into_iter()
            .map(|value| value.content().to_owned())
            .collect(),
        end_to_end: text("Refs/EndToEndId"),
        additional: text("AddtlTxInf"),
    }
}
