//! Decides which invoices a bank line pays.
//!
//! The evidence is the reference, the payer and the amount. A line pays the candidate with which it agrees in at least
//! two of them, and in more than with any other.

use super::{
    ApplyContext,
    payments::unsettled,
    references::{MAX_SUGGESTED, keys},
    unknown_numbers::{is_date, other_number},
};
use crate::{
    store::{self, InvoiceRow, word},
    types::Customer,
};
use holdfast_bank_state::{
    participant::Review,
    text::{folded_key, key, name_words},
};
use holdfast_money::Currency;
use holdfast_statement::Line;
use holdfast_tables::{Change, SqlError, params};
use std::cmp::Reverse;

/// The maximum number of customers with one name or IBAN, and of their invoices with one amount, that are compared.
const MAX_COMPARED: usize = 50;

/// The decision about a line.
pub(super) enum Decision {
    Pay(Vec<InvoiceRow>),
    Review(Review),
    /// Neither the reference nor the payer points to an invoice.
    Suggest(Review),
    Unrelated,
}

/// One invoice, or all that a line names, with the number of details in which they agree with the line.
struct Candidate {
    invoices: Vec<InvoiceRow>,
    is_payers: bool,
    score: usize,
}

fn review<'a>(
    reason: impl Into<String>,
    likely: impl IntoIterator<Item = &'a InvoiceRow>,
) -> Decision {
    let mut candidates = Vec::new();
    for invoice in likely {
        let name = invoice.summary.name().to_owned();
        if candidates.len() < MAX_SUGGESTED && !candidates.contains(&name) {
            candidates.push(name);
        }
    }
    Decision::Review(Review {
        reason: reason.into(),
        candidates,
    })
}

/// Returns the keys of a name in the index of payers: as it is, and regardless of word order and legal form.
fn name_keys(name: &str) -> [String; 2] {
    [
        format!("name {}", folded_key(name)),
        format!("words {}", name_words(name).join(" ")),
    ]
}

fn iban_key(iban: &str) -> String {
    format!("iban {}", key(iban))
}

/// Adds a customer to the index of payers. Earlier names stay, since invoices keep them.
pub(super) fn index_payer(
    change: &Change<'_>,
    old_iban: Option<&str>,
    customer: &Customer,
) -> Result<(), SqlError> {
    if let Some(iban) = old_iban {
        let sql = "DELETE FROM invoices_payers WHERE key = ?1 AND customer = ?2";
        change.execute(sql, [&iban_key(iban), &customer.id])?;
    }

    let names = customer.name.iter().flat_map(|name| name_keys(name));
    let keys = names.chain(customer.iban.as_deref().map(iban_key));
    for key in keys.filter(|key| !key.ends_with(' ')) {
        let sql = "INSERT OR IGNORE INTO invoices_payers VALUES (?1, ?2)";
        change.execute(sql, [&key, &customer.id])?;
    }
    Ok(())
}

impl ApplyContext<'_, '_> {
    pub(super) fn decide(&self, line: &Line, currency: Currency) -> Result<Decision, SqlError> {
        let mut named = self.referenced(line)?;
        if line.amount < 0 {
            named.retain(|invoice| invoice.summary.paid > invoice.summary.refunded);
            return Ok(if !named.is_empty() {
                let reason = "money went out, and it names an invoice that was paid: `assign` records it as a refund";
                review(reason, &named)
            } else if line.returned.is_some() {
                let reason = "the bank has reversed a payment that cannot be identified: `assign` records it as a refund";
                review(reason, [])
            } else {
                Decision::Unrelated
            });
        }
        if line.returned.is_some() {
            return Ok(review(
                "the bank marks it as the return of a payment of yours",
                &named,
            ));
        }

        let payers = self.payers(line)?;
        let mut candidates = self.candidates(line, currency, named, &payers)?;
        candidates.sort_by_key(|candidate| Reverse(candidate.score));
        let likely = candidates.iter().flat_map(|candidate| &candidate.invoices);
        let reason = match &candidates[..] {
            [] => {
                return Ok(match self.suggest_by_amount(line, currency)? {
                    Decision::Review(review) => Decision::Suggest(review),
                    decision => decision,
                });
            }
            [best, ..]
                if best
                    .invoices
                    .iter()
                    .any(|candidate| candidate.summary.currency != currency) =>
            {
                format!("the invoice is not in {currency}")
            }
            [best, ..] if best.score < 2 => {
                "it names an invoice, but neither the payer nor the amount agrees".to_owned()
            }
            [best, next, ..] if next.score == best.score => {
                "it may be for more than one invoice".to_owned()
            }
            _ if payers.len() >= MAX_COMPARED && candidates[0].score == 2 => {
                "too many customers have the payer's name".to_owned()
            }
            [best, ..] if !best.is_payers && !payers.is_empty() => {
                format!(
                    "it is from customer `{}`, whose invoice this is not",
                    payers[0]
                )
            }
            [best, ..] => match self.payment_rejection(&best.invoices, line.amount)? {
                Some(reason) => reason,
                None => return Ok(Decision::Pay(candidates.swap_remove(0).invoices)),
            },
        };
        Ok(review(reason, likely))
    }

    /// Holds back a payment that rests on the payer and the amount, if the line names an invoice that does not exist.
    pub(super) fn check_unknown_number(
        &self,
        line: &Line,
        decision: Decision,
    ) -> Result<Decision, SqlError> {
        if let Decision::Pay(invoices) = &decision
            && let [invoice] = &invoices[..]
            && let Some(number) = other_number(line, invoice.summary.name())
            && self.referenced(line)?.is_empty()
        {
            let reason = format!("it names `{number:.60}`, which is not the number of an invoice");
            return Ok(review(reason, invoices));
        }
        Ok(decision)
    }

    /// Returns the reason why invoices cannot take a payment, if there is one.
    fn payment_rejection(
        &self,
        invoices: &[InvoiceRow],
        amount: i64,
    ) -> Result<Option<String>, SqlError> {
        let [invoice] = invoices else {
            return Ok(None);
        };
        let summary = &invoice.summary;
        Ok(match unsettled(summary) {
            0 => Some(format!("the invoice is {} already", word(&summary.status))),
            _ if self.has_payment_by_hand(invoice, amount)? => {
                Some("a payment of this amount was recorded by hand".to_owned())
            }
            owed if owed < amount => Some(format!(
                "the invoice that it names has {} open",
                summary.currency.show(owed)
            )),
            _ => None,
        })
    }

    /// Finds the invoices whose numbers a line mentions. A date counts only as a number that is written the same way.
    fn referenced(&self, line: &Line) -> Result<Vec<InvoiceRow>, SqlError> {
        let mut words = Vec::from_iter(line.text.split_whitespace());
        words.extend(line.end_to_end.iter().map(String::as_str));
        let text = words.join(" ");
        let mut named = self.named(&text, line.amount.abs())?;

        if !named.is_empty() && words.iter().any(|word| is_date(word)) {
            let masked = words
                .iter()
                .map(|word| if is_date(word) { "DATE" } else { word });
            let keys = keys(&Vec::from_iter(masked).join(" "));
            named.retain(|invoice| {
                let number = invoice.summary.name();
                let is_literal = is_date(number) && text.contains(number);
                is_literal || keys.contains(&key(number))
            });
        }
        Ok(named)
    }

    /// Finds the customers with the payer's IBAN or name, or else with a similar name.
    fn payers(&self, line: &Line) -> Result<Vec<String>, SqlError> {
        let [name, words] = name_keys(line.name.as_deref().unwrap_or_default());
        let iban = iban_key(line.account.as_deref().unwrap_or_default());
        let sql = "SELECT DISTINCT customer FROM invoices_payers WHERE key IN (?1, ?2) LIMIT ?3";
        let find = |key: &str, other: &str| {
            let values = params![key, other, MAX_COMPARED as i64];
            self.tables().all(sql, values, |row| row.get(0))
        };
        let exact = find(&iban, &name)?;
        if exact.is_empty() {
            find(&words, &words)
        } else {
            Ok(exact)
        }
    }

    fn candidates(
        &self,
        line: &Line,
        currency: Currency,
        named: Vec<InvoiceRow>,
        payers: &[String],
    ) -> Result<Vec<Candidate>, SqlError> {
        let payer = line.name.as_deref().map(folded_key);
        let is_payers = |invoice: &InvoiceRow| {
            let summary = &invoice.summary;
            payers.contains(&summary.customer) || payer == Some(folded_key(&summary.customer_name))
        };
        let referenced = |invoices: Vec<InvoiceRow>| {
            let owed = invoices.iter().map(|invoice| unsettled(&invoice.summary));
            let has_amount = owed.fold(0, i64::saturating_add) == line.amount;
            let is_payers = invoices.iter().all(is_payers);
            Candidate {
                score: 1 + usize::from(has_amount) + usize::from(is_payers),
                is_payers,
                invoices,
            }
        };

        let mut candidates = Vec::new();
        let owing = named
            .iter()
            .filter(|invoice| unsettled(&invoice.summary) > 0);
        let together = referenced(owing.cloned().collect());
        if together.invoices.len() > 1 && together.score == 2 + usize::from(together.is_payers) {
            candidates.push(together);
        }
        candidates.extend(
            named
                .iter()
                .map(|invoice| referenced(vec![invoice.clone()])),
        );
        if candidates.iter().any(|candidate| candidate.score == 3) {
            return Ok(candidates);
        }

        let sql = "SELECT place, summary FROM invoices INDEXED BY invoices_by_open
                   WHERE open = ?1 AND open > 0 AND customer = ?2 ORDER BY place LIMIT ?3";
        for customer in payers {
            let values = params![line.amount, customer, MAX_COMPARED as i64];
            for invoice in self.tables().all(sql, values, store::placed)? {
                let summary = &invoice.summary;
                let is_named = named.iter().any(|other| other.row_id == invoice.row_id);
                if !is_named && summary.currency == currency && summary.issue_date <= line.date {
                    candidates.push(Candidate {
                        invoices: vec![invoice],
                        is_payers: true,
                        score: 2,
                    });
                }
            }
        }
        Ok(candidates)
    }

    fn suggest_by_amount(&self, line: &Line, currency: Currency) -> Result<Decision, SqlError> {
        let sql = "SELECT place, summary FROM invoices INDEXED BY invoices_by_open
                   WHERE open = ?1 AND open > 0 ORDER BY customer, place LIMIT ?2";
        let mut equal =
            (self.tables()).all(sql, [line.amount, MAX_SUGGESTED as i64], store::placed)?;
        equal.retain(|invoice| invoice.summary.currency == currency);
        Ok(if equal.is_empty() {
            review("it names no invoice, and none has this amount open", [])
        } else {
            review(
                "it names no invoice, and the payer has none with this amount open",
                &equal,
            )
        })
    }
}
