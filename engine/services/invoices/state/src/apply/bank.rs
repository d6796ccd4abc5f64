//! The service's part in the bank book's commands.

use super::{
    ApplyContext, conversion,
    evidence::{Decision, index_payer},
    payments::{bank_payment, is_manual_transfer, require_finalized_invoice, unsettled},
};
use crate::{
    Invoices,
    store::{self, InvoiceRow},
    types::{BankLine, Customer, LineState, Payment, Record, SELLER, Seller, SellerOptions},
    upgrade,
};
use holdfast_bank_state::{
    account::Account,
    participant::{Context, KnownAccount, Match, Offer, OldLine, Participant, Review, Verdict},
};
use holdfast_money::Currency;
use holdfast_statement::Line;
use holdfast_tables::{
    Change, Reader, SqlError, TableService, params,
    rejection::{Applied, conflict, invalid},
};
use std::collections::BTreeMap;

/// The number of old records, or of old lines, that one command migrates.
const MIGRATED: i64 = 1_000;
/// The number of recent payments, and of days around a line, among which a payment recorded by hand may be that line.
const RECENT_PAYMENTS: i64 = 2_000;
const DAYS_AROUND: i64 = 14;

/// The invoice with this number no longer has the money of a payment.
#[derive(Debug, thiserror::Error)]
#[error("the payment of {number} has been refunded or carried forward, so it cannot be undone")]
struct Irreversible {
    number: String,
}

/// Returns the ledger account that payments by bank are debited to.
fn clearing_account(currency: Currency) -> String {
    format!("assets:bank:{currency}")
}

fn to_match(items: Vec<(String, i64)>, currency: Currency) -> Match {
    let amount = items.iter().map(|(_, amount)| amount).sum();
    let noun = if amount < 0 { "Refund" } else { "Payment" };
    let numbers = Vec::from_iter(items.iter().map(|(number, _)| number.as_str()));
    Match {
        description: format!("{noun} for invoice {}", numbers.join(", ")),
        postings: vec![(clearing_account(currency), amount)],
        items,
        is_provisional: false,
    }
}

impl Participant for Invoices {
    fn name(&self) -> &'static str {
        Invoices::SCHEMA.name
    }

    fn accounts(&self, tables: Reader<'_>) -> Result<Vec<KnownAccount>, SqlError> {
        let seller = store::seller(tables)?;
        let old_line = tables.first("SELECT 1 FROM invoices_bank_lines", [], |_| Ok(()))?;
        if seller.name.is_none() && old_line.is_none() {
            return Ok(Vec::new());
        }

        let options: Option<SellerOptions> = store::any_record(tables, Seller::KIND, SELLER)?;
        Ok(vec![KnownAccount {
            id: None,
            number: seller
                .iban
                .or(options.and_then(|options| options.account_number)),
            currency: seller.currency.unwrap_or(Currency::EUR),
            totals: None,
            has_unbooked_history: old_line.is_some(),
        }])
    }

    fn migrate(
        &self,
        change: &mut Change<'_>,
        account: &Account,
    ) -> Result<Option<Vec<OldLine>>, SqlError> {
        // The bank book needs the rules of data version 20.
        upgrade::record(change)?;
        if let Some(last) = upgrade::last_old_record(**change)?.filter(|last| *last > 0) {
            let first = (last - MIGRATED).max(0);
            let sql = "SELECT body FROM invoices_records NOT INDEXED WHERE rowid > ?1 AND rowid <= ?2 AND kind = ?3";
            for customer in change.all(sql, params![first, last, Customer::KIND], store::body)? {
                index_payer(change, None, &customer)?;
            }
            upgrade::set_last_old_record(change, first)?;
            return Ok(Some(Vec::new()));
        }

        let iban = store::seller(**change)?.iban;
        let is_sellers = iban.is_some_and(|iban| account.has_number(&iban));
        if !is_sellers && account.id != account.currency.code() {
            return Ok(None);
        }
        let sql = "SELECT body FROM invoices_bank_lines WHERE body ->> 'currency' = ?1 ORDER BY place LIMIT ?2";
        let mut lines = Vec::new();
        for line in change.all(sql, params![account.currency.code(), MIGRATED], store::body)? {
            lines.push(hand_over(change, line, account.currency)?);
        }
        Ok((!lines.is_empty()).then_some(lines))
    }

    fn match_lines(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        lines: &[Offer<'_>],
    ) -> Result<Vec<Verdict>, SqlError> {
        let currency = context.account.currency;
        let is_legacy = context.is_legacy;
        let mut context = ApplyContext::new(change, context.now)?;
        let verdict = |offer: &Offer<'_>| {
            // A fee may repeat the text of the payment that it was charged for.
            if !is_legacy && offer.line.is_charge {
                return Ok(Verdict::Unrelated);
            }

            let mut decision = context.decide(offer.line, currency)?;
            if !is_legacy {
                decision = context.check_unknown_number(offer.line, decision)?;
            }
            Ok(match decision {
                Decision::Pay(invoices) => {
                    Verdict::Matched(to_match(context.share(offer, invoices)?, currency))
                }
                Decision::Review(review) => Verdict::Review(review),
                Decision::Suggest(review) => Verdict::Suggestion(review),
                Decision::Unrelated => Verdict::Unrelated,
            })
        };
        lines.iter().map(verdict).collect()
    }

    fn assign(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        offer: &Offer<'_>,
        items: &[String],
    ) -> Applied<Match> {
        let currency = context.account.currency;
        let mut context = ApplyContext::new(change, context.now)?;
        if let Some(shares) = context.assign_converted(offer, items, currency)? {
            return Ok(to_match(shares, currency));
        }
        let invoices = context.assignable(items, currency.major(offer.line.amount), currency)?;
        Ok(to_match(context.share(offer, invoices)?, currency))
    }

    fn outstanding(
        &self,
        tables: Reader<'_>,
        currency: Currency,
        items: &[String],
    ) -> Applied<i64> {
        let mut amounts = BTreeMap::new();
        for name in items {
            let invoice = store::find(tables, name)?;
            let summary = &invoice.summary;
            require_finalized_invoice(summary)?;
            if summary.currency != currency {
                return Err(invalid(format!(
                    "{name} is not in {currency}: give the amounts of the ledger accounts in `split`"
                )));
            }
            if unsettled(summary) == 0 {
                return Err(conflict(format!("{name} has no outstanding amount")));
            }
            amounts.insert(invoice.row_id, unsettled(summary));
        }
        Ok(amounts.values().sum())
    }

    fn unmatch(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        offer: &Offer<'_>,
        matched: &Match,
    ) -> Applied {
        let currency = context.account.currency;
        let mut context = ApplyContext::new(change, context.now)?;
        match context.take_back(
            offer,
            (matched, currency),
            "The match with the bank line was undone",
        )? {
            Ok(_) => Ok(()),
            Err(error) => Err(conflict(error.to_string())),
        }
    }

    fn reverse(
        &self,
        change: &mut Change<'_>,
        context: &Context<'_>,
        offer: &Offer<'_>,
        original: &Match,
    ) -> Result<Option<Match>, SqlError> {
        let currency = context.account.currency;
        let mut context = ApplyContext::new(change, context.now)?;
        let items = context.take_back(offer, (original, currency), "Reversed by the bank")?;
        Ok(items.ok().map(|items| to_match(items, currency)))
    }

    fn booked_by_hand(
        &self,
        tables: Reader<'_>,
        currency: Currency,
        line: &Line,
    ) -> Result<Option<String>, SqlError> {
        let sql = "SELECT place, body FROM invoices_payments ORDER BY rowid DESC LIMIT ?1";
        let read = |row: &holdfast_tables::Row<'_>| Ok((row.get(0)?, store::column(row, 1)?));
        let payments: Vec<(i64, Payment)> = tables.all(sql, [RECENT_PAYMENTS], read)?;
        for (row_id, payment) in payments {
            let is_near = (payment.date.number() - line.date.number()).abs() <= DAYS_AROUND;
            if is_near
                && is_manual_transfer(&payment, payment.amount)
                && let Some(invoice) = store::at(tables, row_id)?
                && conversion::money_of(tables, &invoice.summary, &payment)?
                    == (line.amount, currency)
            {
                return Ok(Some(clearing_account(currency)));
            }
        }
        Ok(None)
    }
}

/// Deletes a line that was imported before data version 20, and converts it for the bank book.
fn hand_over(change: &Change<'_>, old: BankLine, currency: Currency) -> Result<OldLine, SqlError> {
    change.execute("DELETE FROM invoices_bank_lines WHERE id = ?1", [&old.id])?;
    let mut line = Line::new(old.date, currency.round(old.amount).unwrap_or_default());
    line.name = old.payer;
    line.account = old.iban;
    line.text = old.text;

    let verdict = match old.state {
        LineState::Matched => {
            let sql =
                "SELECT p.body ->> 'amount' FROM invoices i JOIN invoices_payments p USING (place)
                       WHERE i.number = ?1 AND p.id = 'bank:' || ?2";
            let mut items = Vec::new();
            for number in old.invoices {
                let amount = change.one(sql, [&number, &old.id], |row| row.get(0))?;
                items.push((number, amount));
            }
            Verdict::Matched(to_match(items, currency))
        }
        LineState::Unmatched => Verdict::Review(Review {
            reason: old.reason.unwrap_or_default(),
            candidates: old.invoices,
        }),
        LineState::Dismissed => Verdict::Unrelated,
    };
    Ok(OldLine {
        id: old.id,
        line,
        verdict,
    })
}

impl ApplyContext<'_, '_> {
    /// Pays invoices from a line, in order. The last one receives the remainder. Returns each one's number and share.
    pub(super) fn share(
        &mut self,
        offer: &Offer<'_>,
        mut invoices: Vec<InvoiceRow>,
    ) -> Result<Vec<(String, i64)>, SqlError> {
        let mut left = offer.line.amount;
        let mut shares = Vec::new();
        let last = invoices.len() - 1;
        for (index, invoice) in invoices.iter_mut().enumerate() {
            let amount = if index == last {
                left
            } else {
                left.min(unsettled(&invoice.summary))
            };
            if amount != 0 {
                left -= amount;
                self.take_payment(
                    invoice,
                    bank_payment(offer, amount, offer.line.name.clone()),
                )?;
                shares.push((invoice.summary.name().to_owned(), amount));
            }
        }
        Ok(shares)
    }

    /// Records the opposite of a match's payments, and returns the shares. If an invoice no longer has the money, it
    /// changes nothing.
    fn take_back(
        &mut self,
        offer: &Offer<'_>,
        (matched, currency): (&Match, Currency),
        note: &str,
    ) -> Result<Result<Vec<(String, i64)>, Irreversible>, SqlError> {
        let mut invoices = Vec::new();
        for (number, amount) in &matched.items {
            let invoice = store::by_number(self.tables(), number)?;
            let invoice = invoice.expect("a finalised invoice is never deleted");
            let converted =
                conversion::to_undo(self.tables(), &invoice.summary, offer, (*amount, currency))?;
            let settled = converted
                .as_ref()
                .map_or(*amount, |converted| converted.settled);
            if invoice.summary.paid - invoice.summary.refunded < settled {
                return Ok(Err(Irreversible {
                    number: number.clone(),
                }));
            }
            invoices.push((invoice, converted));
        }

        let mut shares = Vec::new();
        for ((invoice, converted), (number, amount)) in invoices.iter_mut().zip(&matched.items) {
            let payment = bank_payment(offer, -amount, Some(note.to_owned()));
            match converted {
                Some(converted) => self.undo_conversion(invoice, payment, converted)?,
                None => self.take_payment(invoice, payment)?,
            }
            shares.push((number.clone(), -amount));
        }
        Ok(Ok(shares))
    }
}
