//! Parsers for values and components shared by all messages.

use super::xml::Element;
use crate::{Address, Fault, Money, Party, Reason, Refs};
use holdfast_money::{Currency, Date, Number};
use std::str::FromStr;

const PLACEHOLDERS: [&str; 6] = [
    "NOTPROVIDED",
    "NOT PROVIDED",
    "NOTAVAILABLE",
    "NONREF",
    "UNKNOWN",
    "N/A",
];
/// The length at which banks split remittance information.
const PART_LENGTH: usize = 140;

/// Builds the error for a value that is not of the expected kind.
pub(super) fn not_a(element: Element, kind: &str) -> Fault {
    element.fault(format!("`{:.40}` is no {kind}", element.content()))
}

pub(super) fn count<T: FromStr>(element: Element) -> Result<T, Fault> {
    let count = element.content().parse();
    count.map_err(|_| not_a(element, "whole number"))
}

pub(super) fn flag(element: Element) -> Result<bool, Fault> {
    match element.content().to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err(not_a(element, "truth value: expected true or false")),
    }
}

/// Parses a date, or the date part of a timestamp, ignoring its time zone.
pub(super) fn date(element: Element) -> Result<Date, Fault> {
    let read = || {
        let (day, rest) = element.content().split_at_checked(10)?;
        let is_iso = day.as_bytes()[4] == b'-' && day.as_bytes()[7] == b'-';
        let ends = rest.is_empty() || rest.starts_with(['T', ' ', 'Z', '+', '-']);
        day.parse().ok().filter(|_| is_iso && ends)
    };
    read().ok_or_else(|| not_a(element, "date such as 2027-01-31"))
}

pub(super) fn number(element: Element) -> Result<Number, Fault> {
    let number = element.content().parse().ok();
    let number = number.filter(|number| *number >= Number::ZERO);
    number.ok_or_else(|| not_a(element, "amount such as 1234.50, with a point and no sign"))
}

/// Reads the currency attribute of an amount.
pub(super) fn currency(amount: Element) -> Result<Currency, Fault> {
    let code = amount.attributes().find(|(name, _)| *name == "Ccy");
    let (_, code) = code.ok_or_else(|| amount.fault("the attribute Ccy is missing"))?;
    let unknown = |_| amount.fault(format!("`{code:.40}` is no currency of ISO 4217"));
    code.parse().map_err(unknown)
}

pub(super) fn money(element: Element) -> Result<Money, Fault> {
    money_in(element, currency(element)?)
}

/// Reads an amount whose currency is known.
pub(super) fn money_in(element: Element, currency: Currency) -> Result<Money, Fault> {
    let number = number(element)?;
    let amount = currency.exact(number).ok_or_else(|| {
        element.fault(match currency.round(number) {
            Some(_) => format!(
                "{number} has more decimals than {currency}, which has {}",
                currency.exponent()
            ),
            None => format!("{number} is too large"),
        })
    })?;
    Ok(Money { amount, currency })
}

/// Reads a reference, unless it is a placeholder.
pub(super) fn reference(parent: Element, paths: &[&str]) -> Option<String> {
    let text = parent.value(paths)?;
    let is_placeholder = |word: &&str| text.eq_ignore_ascii_case(word);
    (!PLACEHOLDERS.iter().any(is_placeholder)).then(|| text.to_owned())
}

/// Reads the references in `PmtId`, `Refs` or `Btch`.
pub(super) fn refs(parent: Element) -> Refs {
    Refs {
        message: reference(parent, &["MsgId"]),
        batch: reference(parent, &["PmtInfId"]),
        instruction: reference(parent, &["InstrId"]),
        end_to_end: reference(parent, &["EndToEndId"]),
        transaction: reference(parent, &["TxId"]),
        uetr: reference(parent, &["UETR"]).map(|uetr| uetr.to_ascii_lowercase()),
    }
}

/// Reads the reason code and texts from all children called `name`, such as `StsRsnInf`.
pub(super) fn reason(parent: Element, name: &str) -> Reason {
    let codes = [
        "Rsn/Cd",
        "Rsn/Prtry",
        "StsRsn/Cd",
        "StsRsn/Prtry",
        "RtrRsn/Cd",
        "RtrRsn/Prtry",
    ];
    let texts = ["AddtlInf", "AddtlStsRsnInf", "AddtlRtrRsnInf"];
    let texts = parent
        .all(name)
        .flat_map(|element| texts.into_iter().flat_map(move |name| element.all(name)));
    Reason {
        code: parent.all(name).find_map(|element| element.text(&codes)),
        text: Some(one_line(texts.map(Element::content))).filter(|text| !text.is_empty()),
    }
}

/// Joins texts, with one space between words.
pub(super) fn one_line<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let words: Vec<&str> = texts.into_iter().flat_map(str::split_whitespace).collect();
    words.join(" ")
}

/// Joins the unstructured parts of `RmtInf`. A part of the maximum length continues without a space.
pub(super) fn unstructured(information: Element) -> String {
    let mut text = String::new();
    for part in information.all("Ustrd").map(Element::content) {
        let was_cut = part.chars().count() == PART_LENGTH;
        text.extend([part, if was_cut { "" } else { " " }]);
    }
    text
}

/// Joins the unstructured and the structured remittance information of a transaction, and the bank's text.
pub(super) fn remittance(transaction: Element) -> String {
    let mut text = String::new();
    for information in transaction.all("RmtInf") {
        text += &unstructured(information);
        for part in information.all("Strd") {
            let reference = part.leaf(&["CdtrRefInf/Ref", "CdtrRefInf/CdtrRef"]);
            let documents = part
                .all("RfrdDocInf")
                .filter_map(|element| element.find("Nb"));
            let values = reference.into_iter().chain(documents);
            for value in values.chain(part.all("AddtlRmtInf")) {
                text.extend([" ", value.content()]);
            }
        }
    }
    one_line([&text, transaction.value(&["AddtlTxInf"]).unwrap_or("")])
}

/// The element paths of a party, its account and its bank.
pub(super) type Role = [&'static str; 3];
pub(super) const DEBTOR: Role = ["Dbtr", "DbtrAcct", "DbtrAgt/FinInstnId"];
pub(super) const CREDITOR: Role = ["Cdtr", "CdtrAcct", "CdtrAgt/FinInstnId"];

pub(super) fn party(parent: Element, role: Role) -> Party {
    let [holder, account, bank] = role.map(|path| parent.find(path));
    let holder = holder.map(|holder| holder.find("Pty").unwrap_or(holder));
    let member = bank.and_then(|bank| bank.find("ClrSysMmbId"));
    let member = member.filter(|member| member.value(&["ClrSysId/Cd"]) == Some("USABA"));
    let text = |parent: Option<Element>, paths: &[&str]| parent?.text(paths);
    Party {
        name: text(holder, &["Nm", "Agt/FinInstnId/Nm"]).unwrap_or_default(),
        iban: text(account, &["Id/IBAN"]),
        account: text(account, &["Id/Othr/Id", "Id/BBAN", "Id/PrtryAcct/Id"]),
        bic: text(bank, &["BICFI", "BIC"]),
        routing: text(member, &["MmbId"]),
        address: holder
            .and_then(|element| element.find("PstlAdr"))
            .map(address),
    }
}

/// Reads an address. Free-text address lines are appended to the street.
fn address(address: Element) -> Address {
    let lines = ["StrtNm", "BldgNb", "AdrLine"].into_iter();
    let street = one_line(lines.flat_map(|name| address.all(name).map(Element::content)));
    Address {
        street: Some(street).filter(|street| !street.is_empty()),
        postcode: address.text(&["PstCd"]),
        town: address.text(&["TwnNm"]).unwrap_or_default(),
        region: address.text(&["CtrySubDvsn"]),
        country: address.text(&["Ctry"]).unwrap_or_default(),
    }
}

/// Checks the declared count, if any, against the actual count.
pub(super) fn check_count(stated: Option<Element>, found: usize) -> Result<(), Fault> {
    match stated {
        Some(stated) if count::<usize>(stated)? != found => Err(stated.fault(format!(
            "the count is {}, but there are {found}",
            stated.content()
        ))),
        _ => Ok(()),
    }
}

/// Checks the declared sum, if any, against the amounts. A control sum ignores currencies and signs.
pub(super) fn check_sum(
    stated: Option<Element>,
    amounts: impl Iterator<Item = Money>,
) -> Result<(), Fault> {
    let Some(stated) = stated else { return Ok(()) };
    let sum = amounts.fold(Number::ZERO, |sum, money| {
        let amount = money.currency.major(money.amount.abs());
        Number(sum.0.saturating_add(amount.0))
    });
    match number(stated)? {
        claim if claim == sum => Ok(()),
        claim => Err(stated.fault(format!(
            "the sum is {claim}, but the amounts add up to {sum}"
        ))),
    }
}

/// Checks `NbOfTxs`, `CtrlSum` and the total settlement amount in a header.
pub(super) fn check_totals(
    header: Element,
    amounts: impl ExactSizeIterator<Item = Money> + Clone,
) -> Result<(), Fault> {
    check_count(header.leaf(&["NbOfTxs"]), amounts.len())?;
    check_sum(header.leaf(&["CtrlSum"]), amounts.clone())?;
    let Some(total) = header.leaf(&["TtlIntrBkSttlmAmt", "TtlRtrdIntrBkSttlmAmt"]) else {
        return Ok(());
    };
    let currency = currency(total)?;
    if amounts.clone().any(|money| money.currency != currency) {
        return Err(total.fault(format!("not all transactions are in {currency}")));
    }
    check_sum(Some(total), amounts)
}
