//! Reads camt.053, camt.054 and camt.052.

use super::{
    Collector,
    values::{self, CREDITOR, DEBTOR, count, date, flag, money_in, not_a, reference},
    xml::{Element, Retention},
};
use crate::{Balance, Body, Detail, Entry, Fault, Money, Party, Refs, Statement};
use holdfast_money::Currency;
use std::mem::take;

const ACCOUNT: [&str; 2] = ["Acct/Id/IBAN", "Acct/Id/Othr/Id"];
/// Bank transaction code sub-families for returns and for fees.
const RETURNS: [&str; 5] = ["RRTN", "ARET", "UPDD", "UPCQ", "RPCR"];
const CHARGES: [&str; 4] = ["CHRG", "FEES", "COMM", "COMT"];

/// Whether mandatory elements may be missing.
#[derive(Clone, Copy, Default)]
pub(super) enum Rules {
    #[default]
    Strict,
    /// Ids and statuses are optional, and an amount without a currency has that of the account, or else this one.
    Lenient(Currency),
}

impl Rules {
    /// Returns a mandatory value, or `default` if it may be missing.
    fn need<'a>(
        self,
        parent: Element<'a>,
        paths: &[&str],
        default: &'a str,
    ) -> Result<&'a str, Fault> {
        match self {
            Rules::Strict => Ok(parent.need(paths)?.content()),
            Rules::Lenient(_) => Ok(parent.value(paths).unwrap_or(default)),
        }
    }

    fn currency(self, amount: Element) -> Result<Currency, Fault> {
        match self {
            Rules::Lenient(default) if amount.attributes().all(|(name, _)| name != "Ccy") => {
                let code = amount
                    .lineage()
                    .find_map(|outer| outer.value(&["Acct/Ccy"]));
                Ok(code.and_then(|code| code.parse().ok()).unwrap_or(default))
            }
            _ => values::currency(amount),
        }
    }
}

/// The completed statements, and the partial state of the current statement and entry.
#[derive(Default)]
pub(super) struct Statements {
    rules: Rules,
    statements: Vec<Statement>,
    entries: Vec<Entry>,
    batches: Vec<(Refs, Option<u64>)>,
    details: Vec<Detail>,
}

impl Collector for Statements {
    fn visit(&mut self, element: Element, message: Element) -> Result<Retention, Fault> {
        match element.name() {
            "TxDtls" => self.details.push(detail(element, self.rules)?),
            "Btch" => {
                let count = element.optional(&["NbOfTxs"], count)?;
                self.batches.push((values::refs(element), count));
            }
            "NtryDtls" => {}
            "Ntry" => {
                let entry = self.entry(element)?;
                self.entries.push(entry);
            }
            "Stmt" | "Ntfctn" | "Rpt" => {
                let entries = take(&mut self.entries);
                self.statements
                    .push(statement(element, message, entries, self.rules)?);
            }
            _ => return Ok(Retention::Keep),
        }
        Ok(Retention::Drop)
    }

    fn finish(&mut self, message: Element) -> Result<Body, Fault> {
        if self.statements.is_empty() || !self.entries.is_empty() {
            return Err(message.fault("Stmt, Ntfctn or Rpt is missing"));
        }
        Ok(Body::Statements(take(&mut self.statements)))
    }
}

impl Statements {
    pub fn new(rules: Rules) -> Statements {
        Statements {
            rules,
            ..Statements::default()
        }
    }

    fn entry(&mut self, entry: Element) -> Result<Entry, Fault> {
        let status = self
            .rules
            .need(entry, &["Sts", "Sts/Cd", "Sts/Prtry"], "BOOK")?;
        let is_booked = status.eq_ignore_ascii_case("BOOK");
        let days = ["BookgDt/Dt", "BookgDt/DtTm", "ValDt/Dt", "ValDt/DtTm"];
        let date = entry.optional(&days, date)?;
        if is_booked && date.is_none() {
            return Err(entry.fault("a booked entry needs BookgDt or ValDt"));
        }
        let mut details = take(&mut self.details);
        details.shrink_to_fit();
        let are_returns =
            !details.is_empty() && details.iter().all(|detail| detail.returned.is_some());
        // If an entry books several batches, the references of any single one would be misleading.
        let mut batches = take(&mut self.batches);
        let only = batches.pop().filter(|_| batches.is_empty());
        let (refs, count) = only.unwrap_or_default();
        let own_code = entry.value(&["BkTxCd/Prtry/Cd"]).unwrap_or_default();
        Ok(Entry {
            money: signed(entry, self.rules)?,
            is_booked,
            is_reversal: entry.optional(&["RvslInd"], flag)?.unwrap_or(false),
            is_return: are_returns || has_code(entry, &RETURNS),
            is_charge: has_code(entry, &CHARGES) || own_code.starts_with("NCHG"),
            date,
            reference: reference(entry, &["AcctSvcrRef"]),
            refs,
            count,
            text: values::one_line(entry.value(&["AddtlNtryInf"])),
            details,
        })
    }
}

fn has_code(parent: Element, codes: &[&str]) -> bool {
    let code = parent.value(&["BkTxCd/Domn/Fmly/SubFmlyCd"]);
    code.is_some_and(|code| codes.contains(&code))
}

fn sign(parent: Element) -> Result<i64, Fault> {
    let direction = parent.need(&["CdtDbtInd"])?;
    match direction.content() {
        "CRDT" => Ok(1),
        "DBIT" => Ok(-1),
        _ => Err(not_a(direction, "direction: expected CRDT or DBIT")),
    }
}

fn signed(parent: Element, rules: Rules) -> Result<Money, Fault> {
    let amount = parent.need(&["Amt"])?;
    let mut money = money_in(amount, rules.currency(amount)?)?;
    money.amount *= sign(parent)?;
    Ok(money)
}

fn detail(detail: Element, rules: Rules) -> Result<Detail, Fault> {
    let entry = detail.parent().parent();
    let direction = detail.leaf(&["CdtDbtInd"]).map_or(entry, |_| detail);
    let sign = sign(direction)?;
    let currency = rules.currency(entry.need(&["Amt"])?)?;
    let mut amounts = ["Amt", "AmtDtls/TxAmt/Amt", "AmtDtls/InstdAmt/Amt"]
        .into_iter()
        .filter_map(|path| detail.leaf(&[path]));
    let amount = amounts.find(|amount| rules.currency(*amount).is_ok_and(|its| its == currency));
    let is_return = detail
        .find("RtrInf")
        .and_then(Element::last_child)
        .is_some()
        || has_code(detail, &RETURNS)
        || has_code(entry, &RETURNS);
    // A return or reversal has the direction of the money movement, but the parties keep their original roles.
    let is_undoing = is_return || entry.optional(&["RvslInd"], flag)? == Some(true);
    let roles = if (sign > 0) == is_undoing {
        [CREDITOR, DEBTOR]
    } else {
        [DEBTOR, CREDITOR]
    };
    let other = other_party(detail, roles, entry.parent()).unwrap_or_default();
    Ok(Detail {
        refs: detail.find("Refs").map(values::refs).unwrap_or_default(),
        reference: reference(detail, &["Refs/AcctSvcrRef"]),
        amount: amount
            .map(|amount| money_in(amount, currency))
            .transpose()?
            .map(|its| sign * its.amount),
        name: Some(other.name).filter(|name| !name.is_empty()),
        account: other.iban.or(other.account),
        text: values::remittance(detail),
        returned: is_return.then(|| values::reason(detail, "RtrInf")),
    })
}

/// Finds the counterparty in the expected role. Some banks swap the roles, which is detected from the IBANs.
fn other_party(
    detail: Element,
    [expected, opposite]: [values::Role; 2],
    statement: Element,
) -> Option<Party> {
    let parties = detail.find("RltdPties")?;
    let party = values::party(parties, expected);
    let Some(own) = statement.value(&["Acct/Id/IBAN"]) else {
        return Some(party);
    };
    let is_own = party.iban.as_deref() == Some(own);
    if !is_own && party != Party::default() {
        return Some(party);
    }
    let party = values::party(parties, opposite);
    let is_foreign = party.iban.as_deref().is_some_and(|iban| iban != own);
    (is_own || is_foreign).then_some(party)
}

fn statement(
    element: Element,
    message: Element,
    entries: Vec<Entry>,
    rules: Rules,
) -> Result<Statement, Fault> {
    let pages = ["StmtPgntn", "NtfctnPgntn", "RptPgntn"];
    let pages = pages.into_iter().find_map(|name| element.find(name));
    let (page, is_last) = match pages.or_else(|| message.find("GrpHdr/MsgPgntn")) {
        Some(pages) => (
            pages.optional(&["PgNb"], count)?,
            pages.optional(&["LastPgInd"], flag)?,
        ),
        None => (None, None),
    };
    let balances = Balances::read(element, rules)?;
    balances.check(&entries)?;
    // The summary of a report or of a page may cover entries of other messages.
    if element.name() != "Rpt" && page.unwrap_or(1) <= 1 && is_last != Some(false) {
        check_summary(element, &entries)?;
    }
    let stated = element
        .leaf(&["Acct/Ccy"])
        .filter(|code| code.content() != "XXX");
    let stated = stated.map(|code| {
        let currency = code.content().parse();
        currency.map_err(|_| not_a(code, "currency of ISO 4217"))
    });
    let of_balances = balances.0.first().map(|first| first.currency);
    let final_balance = |codes: &[&str]| {
        let found = balances
            .find(codes)
            .find(|candidate| !candidate.is_intermediate);
        found.map(|candidate| candidate.balance)
    };
    Ok(Statement {
        id: rules.need(element, &["Id"], "")?.to_owned(),
        sequence: element.optional(&["ElctrncSeqNb", "LglSeqNb"], count)?,
        page,
        account: rules.need(element, &ACCOUNT, "")?.to_owned(),
        currency: stated.transpose()?.or(of_balances),
        opening: final_balance(&OPENING),
        closing: final_balance(&CLOSING),
        entries,
    })
}

/// Checks the entry count and the credit and debit sums. Banks may exclude unbooked entries from them.
fn check_summary(statement: Element, entries: &[Entry]) -> Result<(), Fault> {
    let Some(summary) = statement.find("TxsSummry") else {
        return Ok(());
    };
    let check = |counts: fn(&&Entry) -> bool| {
        let amounts = entries.iter().filter(counts).map(|entry| entry.money);
        let credits = amounts.clone().filter(|money| money.amount > 0);
        let debits = amounts.clone().filter(|money| money.amount < 0);
        values::check_count(summary.leaf(&["TtlNtries/NbOfNtries"]), amounts.count())?;
        values::check_sum(summary.leaf(&["TtlCdtNtries/Sum"]), credits)?;
        values::check_sum(summary.leaf(&["TtlDbtNtries/Sum"]), debits)
    };
    check(|entry| entry.is_booked).or_else(|_| check(|_| true))
}

const OPENING: [&str; 2] = ["OPBD", "PRCD"];
const CLOSING: [&str; 1] = ["CLBD"];
const INTERIM: [&str; 1] = ["ITBD"];

/// A booked balance as reported in a statement.
struct Stated<'a> {
    element: Element<'a>,
    code: &'a str,
    is_intermediate: bool,
    balance: Balance,
    currency: Currency,
}

struct Balances<'a>(Vec<Stated<'a>>);

impl<'a> Balances<'a> {
    fn read(statement: Element<'a>, rules: Rules) -> Result<Balances<'a>, Fault> {
        let mut balances = Vec::new();
        for element in statement.all("Bal") {
            let code = element.value(&["Tp/CdOrPrtry/Cd"]).unwrap_or_default();
            // Older statements mark page boundaries with interim balances. In a report, interim balances are
            // point-in-time balances.
            let ends_page = INTERIM.contains(&code) && statement.name() == "Stmt";
            if ends_page || OPENING.contains(&code) || CLOSING.contains(&code) {
                let Money { amount, currency } = signed(element, rules)?;
                let date = date(element.need(&["Dt/Dt", "Dt/DtTm"])?)?;
                balances.push(Stated {
                    element,
                    code,
                    is_intermediate: element.value(&["Tp/SubTp/Cd"]) == Some("INTM"),
                    balance: Balance { amount, date },
                    currency,
                });
            }
        }
        Ok(Balances(balances))
    }

    /// Returns the balances with the given codes, in the order of `codes`.
    fn find(&self, codes: &[&str]) -> impl Iterator<Item = &Stated<'a>> {
        let of_code = |code| self.0.iter().filter(move |stated| stated.code == code);
        codes.iter().copied().flat_map(of_code)
    }

    /// Checks that this page's first balance plus the booked entries equals its last balance.
    fn check(&self, entries: &[Entry]) -> Result<(), Fault> {
        let of_page = |codes: &[&str]| {
            self.find(codes)
                .min_by_key(|stated| !stated.is_intermediate)
        };
        let mut interim = self.find(&INTERIM);
        let first = of_page(&OPENING).or_else(|| interim.next());
        let last = of_page(&CLOSING).or_else(|| interim.last());
        let (Some(first), Some(last)) = (first, last) else {
            return Ok(());
        };
        let currency = first.currency;
        let booked = entries.iter().filter(|entry| entry.is_booked);
        let mut currencies = booked.clone().map(|entry| entry.money.currency);
        if last.currency != currency || currencies.any(|its| its != currency) {
            let rule = format!("the balances and the booked entries are not all in {currency}");
            return Err(first.element.fault(rule));
        }
        let moved: i128 = booked.map(|entry| i128::from(entry.money.amount)).sum();
        let start = first.balance.amount;
        let end = last.balance.amount;
        if moved == i128::from(end - start) {
            return Ok(());
        }
        let moved = i64::try_from(moved).map_or("too much".into(), |sum| currency.show(sum));
        Err(last.element.fault(format!(
            "the opening balance of {} and booked entries of {moved} do not give the closing balance of {}",
            currency.show(start),
            currency.show(end)
        )))
    }
}
