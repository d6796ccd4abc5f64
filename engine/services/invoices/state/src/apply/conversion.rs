//! Payments in another currency than that of their invoice.
//!
//! An entry has one currency, so the money passes through `equity:conversion` in each. The exchange difference is booked
//! in the home currency: the value of the money on its day, minus the value of the settled amount on the invoice's date.

use super::{
    ApplyContext,
    entries::Cause,
    payments::{bank_payment, require_finalized_invoice, unsettled},
    settlement::CurrencyPayment,
};
use crate::{
    store::{self, InvoiceRow, word},
    types::{Entry, Money, PayRequest, Payment, Summary, Work},
};
use holdfast_bank_state::participant::Offer;
use holdfast_ledger_state::rates::{Converter, home_currency, require_home};
use holdfast_money::{Currency, Date, MAX_AMOUNT, allocate};
use holdfast_tables::{
    Reader, SqlError,
    rejection::{Applied, conflict, invalid},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The kind of the record that lists the conversions of an invoice, under its id.
const CONVERSIONS: &str = "conversions";
const CONVERSION_ACCOUNT: &str = "equity:conversion";
/// The prefix of the item of an assignment that gives the settled amount instead of an invoice.
const SETTLES: &str = "settles:";
/// The percentage by which money may differ from the value of an amount, and still settle it automatically.
/// More than that is unlikely to be an exchange difference.
const TOLERANCE: i128 = 5;

/// The exchange behind a payment. The amounts are negative for a refund.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Conversion {
    /// The id of the payment.
    payment: String,
    /// The amount in the invoice's currency.
    pub settled: i64,
    /// The money that has moved, and its currency.
    amount: i64,
    currency: Currency,
    /// The gain in the home currency, or the loss if it is negative.
    gain: i64,
    home: Currency,
    /// Whether it undoes an earlier conversion, as opposed to being a refund.
    #[serde(default)]
    is_undo: bool,
}

impl Conversion {
    /// Returns the postings other than those of the invoice's own entry.
    fn postings(&self, payment: &Payment) -> [(Currency, String, i64); 4] {
        // A refund takes back the difference on the account of the payment that it mirrors.
        let difference = if self.gain.signum() == self.amount.signum() {
            "income:exchange-gains"
        } else {
            "expenses:exchange-losses"
        };
        let money = format!("assets:{}", word(&payment.method));
        [
            (self.currency, &*money, self.amount),
            (self.currency, CONVERSION_ACCOUNT, -self.amount),
            (self.home, CONVERSION_ACCOUNT, self.gain),
            (self.home, difference, -self.gain),
        ]
        .map(|(currency, account, amount)| (currency, format!("{account}:{currency}"), amount))
    }
}

fn conversions(tables: Reader<'_>, invoice: &Summary) -> Result<Vec<Conversion>, SqlError> {
    Ok(store::any_record(tables, CONVERSIONS, &invoice.id)?.unwrap_or_default())
}

/// Returns the money that has moved for a payment, with its currency.
pub(super) fn money_of(
    tables: Reader<'_>,
    invoice: &Summary,
    payment: &Payment,
) -> Result<(i64, Currency), SqlError> {
    let mut conversions = conversions(tables, invoice)?.into_iter();
    let conversion = conversions.find(|conversion| conversion.payment == payment.id);
    Ok(
        conversion.map_or((payment.amount, invoice.currency), |conversion| {
            (conversion.amount, conversion.currency)
        }),
    )
}

/// Returns the conversion that a line undoes, if the invoice's share of the match was in another currency.
pub(super) fn to_undo(
    tables: Reader<'_>,
    invoice: &Summary,
    offer: &Offer<'_>,
    (share, currency): (i64, Currency),
) -> Result<Option<Conversion>, SqlError> {
    if invoice.currency == currency {
        return Ok(None);
    }
    let id_prefix = format!("bank:{}:", offer.id);
    let mut of_line = None;
    let mut standing: Vec<Conversion> = Vec::new();
    for conversion in conversions(tables, invoice)? {
        if conversion.currency != currency || !conversion.payment.starts_with("bank:") {
            continue;
        }
        let is_undone = |earlier: &Conversion| {
            (earlier.settled, earlier.gain) == (-conversion.settled, -conversion.gain)
        };
        if conversion.amount == share {
            if format!("{}:", conversion.payment).starts_with(&id_prefix) {
                of_line = Some(conversion.clone());
            }
            standing.push(conversion);
        } else if conversion.is_undo && conversion.amount == -share {
            // Of conversions with equal amounts, any one may stand for the undone one.
            if let Some(index) = standing.iter().rposition(is_undone) {
                standing.remove(index);
            }
        }
    }

    // The reversal of another line may already have undone this line's conversion.
    let of_line = of_line.filter(|own| {
        (standing.iter()).any(|other| (other.settled, other.gain) == (own.settled, own.gain))
    });
    // A reversal by the bank is a line of its own, and takes the latest payment of its amount that is not undone.
    Ok(of_line.or(standing.pop()))
}

/// Returns the amount that a payment settles by default, or a refund if `sign` is -1.
fn default_settled(invoice: &Summary, sign: i64) -> i64 {
    if sign > 0 {
        unsettled(invoice)
    } else if invoice.overpaid == 0 {
        invoice.paid - invoice.refunded
    } else {
        invoice.overpaid
    }
}

impl ApplyContext<'_, '_> {
    /// Records a payment that names its currency, or a refund if `sign` is -1.
    pub(super) fn pay_in_currency(
        &mut self,
        invoice: &mut InvoiceRow,
        CurrencyPayment {
            request,
            currency,
            settles,
        }: &CurrencyPayment,
        sign: i64,
    ) -> Applied {
        let summary = invoice.summary.clone();
        if *currency == summary.currency {
            if settles.is_some() {
                let name = summary.name();
                return Err(invalid(format!(
                    "`settles`: {name} is in {currency} itself"
                )));
            }
            let payment = self.checked_payment(invoice, request, sign)?;
            return Ok(payment.map_or(Ok(()), |payment| self.take_payment(invoice, payment))?);
        }

        let amount = request
            .amount
            .ok_or_else(|| invalid(format!("`amount` is required for a payment in {currency}")))?;
        let amount = positive(amount, *currency, "amount")?;
        let settles = settles.map(|settles| positive(settles, summary.currency, "settles"));
        let settles = settles.transpose()?;
        if self.is_recorded(invoice, request, (sign * amount, *currency), settles)? {
            return Ok(());
        }

        require_finalized_invoice(&summary)?;
        let settled = settles.unwrap_or_else(|| default_settled(&summary, sign));
        let request = PayRequest {
            amount: (settled != 0).then(|| Money::Major(summary.currency.major(settled))),
            ..request.clone()
        };
        let Some(payment) = self.checked_payment(invoice, &request, sign)? else {
            return Ok(());
        };
        if settles.is_none() {
            let settled = (settled, summary.currency);
            self.check_value((amount, *currency), settled, payment.date)?;
        }
        self.convert(invoice, &payment, (sign * amount, *currency))
    }

    /// Returns whether the invoice has this payment already, and rejects another one with the same id.
    fn is_recorded(
        &self,
        invoice: &InvoiceRow,
        request: &PayRequest,
        money: (i64, Currency),
        settles: Option<i64>,
    ) -> Applied<bool> {
        let mut payments = store::payments(self.tables(), invoice.row_id)?.into_iter();
        let Some(known) = payments.find(|known| Some(&known.id) == request.id.as_ref()) else {
            return Ok(false);
        };
        let (amount, currency) = money_of(self.tables(), &invoice.summary, &known)?;
        if (amount, currency) == money
            && settles.is_none_or(|settles| settles == known.amount.abs())
        {
            return Ok(true);
        }
        Err(conflict(format!(
            "`id`: `{}` is already used by a payment of {} that settles {}",
            known.id,
            currency.show(amount),
            invoice.summary.currency.show(known.amount)
        )))
    }

    /// Rejects a refund that names no currency, if it would return money that came in another currency than the invoice's.
    pub(super) fn check_refund_currency(&self, invoice: &Summary, refund: &Payment) -> Applied {
        let conversions = conversions(self.tables(), invoice)?;
        let converted: i64 = conversions
            .iter()
            .map(|conversion| conversion.settled)
            .sum();
        match conversions.last() {
            Some(last)
                if converted > 0
                    && -refund.amount > invoice.paid - invoice.refunded - converted =>
            {
                Err(conflict(format!(
                    "{} was paid in {}: specify the `currency` of the refund",
                    invoice.name(),
                    last.currency
                )))
            }
            _ => Ok(()),
        }
    }

    /// Rejects money that is too far from the value of the amount that it would settle.
    fn check_value(
        &self,
        (amount, currency): (i64, Currency),
        (settled, billed_in): (i64, Currency),
        date: Date,
    ) -> Applied {
        let home = require_home(self.tables())?;
        let received = Converter::on(self.tables(), currency, home, date)?.convert(amount)?;
        let expected = Converter::on(self.tables(), billed_in, home, date)?.convert(settled)?;
        if i128::from(received - expected).abs() * 100 <= i128::from(expected) * TOLERANCE {
            return Ok(());
        }
        Err(conflict(format!(
            "{} is worth {} on {date}, so {} is more than {TOLERANCE} % off. Specify in `settles` the amount in {billed_in} \
             that it settles",
            billed_in.show(settled),
            home.show(expected),
            currency.show(amount)
        )))
    }

    /// Records a payment whose money has moved in another currency, with its exchange difference.
    fn convert(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: &Payment,
        (amount, currency): (i64, Currency),
    ) -> Applied {
        let tables = self.tables();
        let summary = &invoice.summary;
        let home = require_home(tables)?;
        let billed = Converter::on(tables, summary.currency, home, summary.issue_date)?;
        let received = Converter::on(tables, currency, home, payment.date)?;
        let conversion = Conversion {
            payment: payment.id.clone(),
            settled: payment.amount,
            amount,
            currency,
            gain: received.convert(amount)? - billed.convert(payment.amount)?,
            home,
            is_undo: false,
        };
        Ok(self.book_conversion(invoice, payment, conversion)?)
    }

    /// Records the opposite of a conversion, whatever the rates are now.
    pub(super) fn undo_conversion(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: Payment,
        original: &Conversion,
    ) -> Result<(), SqlError> {
        let conversion = Conversion {
            payment: payment.id.clone(),
            settled: -original.settled,
            amount: -original.amount,
            gain: -original.gain,
            is_undo: true,
            ..*original
        };
        let payment = Payment {
            amount: conversion.settled,
            ..payment
        };
        self.book_conversion(invoice, &payment, conversion)
    }

    fn book_conversion(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: &Payment,
        conversion: Conversion,
    ) -> Result<(), SqlError> {
        let billed_in = invoice.summary.currency;
        let detail = format!(
            "{} as {}",
            billed_in.show(payment.amount.abs()),
            conversion.currency.show(conversion.amount.abs())
        );
        let cause = Cause::money(&invoice.summary, payment);
        let description = format!("{}: {detail}", cause.description);
        let cause = Cause {
            description: description.clone(),
            postings: vec![(format!("{CONVERSION_ACCOUNT}:{billed_in}"), payment.amount)],
            ..cause
        };
        let version = invoice.summary.version + 1;
        self.book_payment(invoice, payment, cause, detail)?;

        let mut entries = BTreeMap::new();
        for (currency, account, amount) in conversion.postings(payment) {
            let entry = entries.entry(currency.code()).or_insert_with(|| Entry {
                date: payment.date,
                description: description.clone(),
                customer: invoice.summary.customer.clone(),
                currency,
                postings: BTreeMap::new(),
            });
            *entry.postings.entry(account).or_insert(0) += amount;
        }
        for (code, mut entry) in entries {
            entry.postings.retain(|_, amount| *amount != 0);
            if !entry.postings.is_empty() {
                let id = format!("invoice:{}:{version}:{code}", invoice.summary.id);
                self.add_task(invoice.row_id, id, Work::Entry(entry))?;
            }
        }

        let mut conversions = conversions(self.tables(), &invoice.summary)?;
        conversions.push(conversion);
        self.write_record(CONVERSIONS, &invoice.summary.id, &conversions)
    }

    /// Pays invoices of another currency from a bank line, and returns each one's number and share of the line. Returns
    /// `None` if the assignment needs no conversion, or there is no home currency.
    pub(super) fn assign_converted(
        &mut self,
        offer: &Offer<'_>,
        items: &[String],
        currency: Currency,
    ) -> Applied<Option<Vec<(String, i64)>>> {
        // Only data version 30 can set a home currency, so older commands replay as before.
        if home_currency(self.tables())?.is_none() {
            return Ok(None);
        }
        let Some((mut invoices, settles)) = self.foreign_invoices(items, currency)? else {
            return Ok(None);
        };
        let amount = offer.line.amount;
        let sign = offer.line.amount.signum();
        let parts = settled_parts(&invoices, settles, sign)?;
        if settles.is_none() {
            let settled = parts
                .iter()
                .fold(0, |sum: i64, part| sum.saturating_add(*part));
            let settled = (settled, invoices[0].summary.currency);
            self.check_value((amount.abs(), currency), settled, offer.line.date)?;
        }

        let weights = Vec::from_iter(parts.iter().map(|part| part.unsigned_abs()));
        let mut shares = Vec::new();
        for ((invoice, part), share) in invoices
            .iter_mut()
            .zip(parts)
            .zip(allocate(amount, &weights))
        {
            let name = invoice.summary.name().to_owned();
            if share == 0 {
                return Err(conflict(format!("nothing of the line would go to {name}")));
            }
            let payment = bank_payment(offer, sign * part, offer.line.name.clone());
            self.convert(invoice, &payment, (share, currency))?;
            shares.push((name, share));
        }
        Ok(Some(shares))
    }

    /// Returns the invoices of an assignment and its settled amount, unless all are in the line's currency.
    fn foreign_invoices(
        &self,
        items: &[String],
        currency: Currency,
    ) -> Applied<Option<(Vec<InvoiceRow>, Option<i64>)>> {
        let mut invoices: Vec<InvoiceRow> = Vec::new();
        let mut settles = None;
        for item in items {
            if let Some(amount) = item.strip_prefix(SETTLES) {
                settles = Some(Money::Major(amount.parse().map_err(invalid)?));
                continue;
            }
            let invoice = store::find(self.tables(), item)?;
            require_finalized_invoice(&invoice.summary)?;
            if invoices.iter().all(|known| known.row_id != invoice.row_id) {
                invoices.push(invoice);
            }
        }

        let currencies = || invoices.iter().map(|invoice| invoice.summary.currency);
        let Some(billed_in) = currencies().find(|billed_in| *billed_in != currency) else {
            return settles.map_or(Ok(None), |_| {
                Err(invalid(format!(
                    "`settles` needs an invoice that is not in {currency}"
                )))
            });
        };
        if currencies().any(|other| other != billed_in) {
            return Err(invalid(
                "the invoices of one line must be in the same currency",
            ));
        }
        let settles = settles.map(|settles| positive(settles, billed_in, "settles"));
        Ok(Some((invoices, settles.transpose()?)))
    }
}

fn positive(amount: Money, currency: Currency, field: &str) -> Applied<i64> {
    match amount.minor(currency, field).map_err(invalid)? {
        0 => Err(invalid(format!("`{field}` must be greater than 0"))),
        amount => Ok(amount),
    }
}

/// Splits the settled amount of a bank line. Each invoice takes what is outstanding, and the last takes the remainder.
fn settled_parts(invoices: &[InvoiceRow], settles: Option<i64>, sign: i64) -> Applied<Vec<i64>> {
    let mut left = settles;
    let mut parts = Vec::new();
    for (index, InvoiceRow { summary, .. }) in invoices.iter().enumerate() {
        let part = match left {
            Some(left) if index + 1 == invoices.len() => left,
            Some(left) => left.min(default_settled(summary, sign)),
            None => default_settled(summary, sign),
        };
        left = left.map(|left| left - part);

        let name = summary.name();
        let received = summary.paid - summary.refunded;
        if sign < 0 && (invoices.len() > 1 || part > received || part <= 0) {
            return Err(conflict(format!(
                "a refund must apply to a single invoice and not exceed its payments, which are {} for {name}",
                summary.currency.show(received)
            )));
        }
        if part == 0 {
            return Err(conflict(format!(
                "the line would settle nothing of {name}, which has {} outstanding",
                summary.currency.show(unsettled(summary))
            )));
        }
        if summary.paid + part > MAX_AMOUNT {
            return Err(invalid(format!(
                "the sum of the payments for {name} would exceed 15 digits"
            )));
        }
        parts.push(part);
    }
    Ok(parts)
}
