//! Reads ISO 20022 statements, notifications and reports of any version.

use super::{Booking, is_reference, one_line};
use crate::{
    Currency, Number, ReadError,
    xml::{self, Element},
};
use rust_decimal::Decimal;

/// The parts of camt.053, camt.054 and camt.052 that hold the entries of one account.
const ACCOUNTS: [&str; 3] = [
    "BkToCstmrStmt/Stmt",
    "BkToCstmrDbtCdtNtfctn/Ntfctn",
    "BkToCstmrAcctRpt/Rpt",
];
/// The paths of the transaction texts used to match a payment.
const TEXTS: [&str; 7] = [
    "RmtInf/Strd/CdtrRefInf/Ref",
    "RmtInf/Strd/CdtrRefInf/CdtrRef",
    "RmtInf/Strd/RfrdDocInf/Nb",
    "RmtInf/Strd/RfrdDocInf/RfrdDocNb",
    "RmtInf/Strd/AddtlRmtInf",
    "Refs/EndToEndId",
    "AddtlTxInf",
];
/// The length at which banks split remittance information.
const PART_LENGTH: usize = 140;

pub(super) fn read(bytes: &[u8]) -> Result<Vec<Booking>, ReadError> {
    xml::parse(bytes, |root| {
        let document = root.find("Document").unwrap_or(root);
        let statements: Vec<Element> = ACCOUNTS
            .iter()
            .flat_map(|path| document.all(path))
            .collect();
        if statements.is_empty() {
            return Err(root
                .error("this XML is not a bank statement: expected camt.053 or camt.054".into()));
        }
        let mut bookings = Vec::new();
        for statement in statements {
            let account = statement.first_text(&["Acct/Id/IBAN", "Acct/Id/Othr/Id"]);
            let account = account.unwrap_or_default();
            for entry in statement.all("Ntry") {
                if entry
                    .first_text(&["Sts/Cd", "Sts/Prtry", "Sts"])
                    .is_none_or(|status| status == "BOOK")
                {
                    bookings.extend(payments(entry, &account)?);
                }
            }
        }
        Ok(bookings)
    })
}

/// Returns the payments of an entry: its transactions if they add up to its amount, otherwise the entry itself.
fn payments(entry: Element, account: &str) -> Result<Vec<Booking>, ReadError> {
    let direction = entry.need("CdtDbtInd")?;
    let (amount, currency) = signed(entry.need("Amt")?, direction)?;
    let mut days = ["BookgDt/Dt", "BookgDt/DtTm", "ValDt/Dt", "ValDt/DtTm"].into_iter();
    let day = days.find_map(|path| entry.find(path));
    let date = day
        .ok_or_else(|| entry.error("BookgDt is missing".into()))?
        .date()?;
    // A reversal's direction already reflects the flow of money, but its parties keep their original roles.
    let is_reversal = entry
        .optional("RvslInd", Element::boolean)?
        .unwrap_or(false);
    let booking = |details: &[Element], amount: Number, reference| {
        let roles: &[&str] = match (amount >= Number::ZERO, is_reversal) {
            (true, false) => &["Dbtr"],
            (false, false) => &["Cdtr"],
            (true, true) => &["Cdtr", "Dbtr"],
            (false, true) => &["Dbtr", "Cdtr"],
        };
        let (payer, iban) = match details {
            [only] => roles
                .iter()
                .find_map(|role| party(*only, role))
                .unwrap_or_default(),
            _ => (None, None),
        };
        Booking {
            account: account.to_owned(),
            reference,
            date,
            amount,
            currency,
            payer,
            iban,
            text: one_line(details.iter().flat_map(|one| texts(*one))),
        }
    };
    let details: Vec<Element> = entry.all("NtryDtls/TxDtls").collect();
    let of_entry = reference(entry, "AcctSvcrRef");
    let Some(amounts) = parts(&details, direction, (amount, currency))? else {
        let own = || reference(*details.first()?, "Refs/AcctSvcrRef");
        let mut whole = booking(&details, amount, of_entry.or_else(own));
        whole.text = one_line([whole.text, entry.text("AddtlNtryInf").unwrap_or_default()]);
        return Ok(vec![whole]);
    };
    let bookings = details.iter().zip(amounts).map(|(one, amount)| {
        let within_entry = || {
            let end_to_end = one.text("Refs/EndToEndId").unwrap_or_default();
            Some(format!("{}/{end_to_end}", of_entry.as_ref()?))
        };
        booking(
            &[*one],
            amount,
            reference(*one, "Refs/AcctSvcrRef").or_else(within_entry),
        )
    });
    Ok(bookings.collect())
}

type Money = (Number, Option<Currency>);

/// Returns the amounts of a batch's transactions, if all have one and they add up to `whole`.
fn parts(
    details: &[Element],
    direction: Element,
    whole: Money,
) -> Result<Option<Vec<Number>>, ReadError> {
    if details.len() < 2 {
        return Ok(None);
    }
    let mut amounts = Vec::new();
    for one in details {
        let Some(amount) = one.find("Amt").or_else(|| one.find("AmtDtls/TxAmt/Amt")) else {
            return Ok(None);
        };
        let (amount, currency) = signed(amount, one.find("CdtDbtInd").unwrap_or(direction))?;
        if currency != whole.1 {
            return Ok(None);
        }
        amounts.push(amount);
    }
    let sum = amounts
        .iter()
        .try_fold(Decimal::ZERO, |sum, amount| sum.checked_add(amount.0));
    Ok((sum == Some(whole.0.0)).then_some(amounts))
}

fn signed(amount: Element, direction: Element) -> Result<Money, ReadError> {
    let size: Number = amount.value()?;
    let currency = amount.attribute("Ccy").map(str::parse).transpose();
    let currency = currency.map_err(|cause| amount.error(cause))?;
    match direction.content().as_str() {
        "CRDT" => Ok((size, currency)),
        "DBIT" => Ok((-size, currency)),
        other => Err(direction.error(format!("`{other}` is neither CRDT nor DBIT"))),
    }
}

fn reference(parent: Element, path: &str) -> Option<String> {
    parent.text(path).filter(|text| is_reference(text))
}

/// Returns the name and the IBAN of the debtor or the creditor, if either is given.
fn party(transaction: Element, role: &str) -> Option<(Option<String>, Option<String>)> {
    let parties = transaction.find("RltdPties")?;
    let name = parties
        .find(role)
        .and_then(|party| party.first_text(&["Nm", "Pty/Nm"]));
    let iban = parties.text(&format!("{role}Acct/Id/IBAN"));
    (name.is_some() || iban.is_some()).then_some((name, iban))
}

fn texts(transaction: Element) -> impl Iterator<Item = String> {
    let mut unstructured = String::new();
    for part in transaction.texts("RmtInf/Ustrd") {
        let was_cut = part.chars().count() == PART_LENGTH;
        unstructured.extend([part.as_str(), if was_cut { "" } else { " " }]);
    }
    let others = TEXTS.iter().flat_map(move |path| transaction.texts(path));
    [unstructured]
        .into_iter()
        .chain(others.filter(|text| is_reference(text)))
}
