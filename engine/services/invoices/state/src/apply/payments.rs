//! Payments, refunds, voiding and write-offs.

use super::{ApplyContext, compose::non_blank, entries::Cause};
use crate::{
    store::{self, InvoiceRow, json, word},
    stripe::Facts,
    types::{Charge, EventKind, Method, PayRequest, Payment, Status, Summary, Work},
};
use holdfast_bank_state::participant::Offer;
use holdfast_money::{Currency, MAX_AMOUNT};
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid},
};

/// The maximum number of payments and refunds that clients can record per invoice.
const MAX_PAYMENTS: usize = 1_000;

/// Rejects a draft, a void invoice or a credit note.
pub(super) fn require_finalized_invoice(summary: &Summary) -> Applied {
    match summary.status {
        Status::Draft => Err(conflict(format!(
            "{} is a draft: finalise it first",
            summary.name()
        ))),
        Status::Void => Err(conflict(format!("{} is void", summary.name()))),
        Status::Issued => Err(conflict(format!(
            "{} is a credit note: specify its invoice instead",
            summary.name()
        ))),
        _ => Ok(()),
    }
}

/// Returns the amount that a payment can settle.
pub(super) fn unsettled(summary: &Summary) -> i64 {
    summary.open + summary.written_off
}

/// Returns whether a payment is a transfer of this amount that a user has recorded.
pub(super) fn is_manual_transfer(payment: &Payment, amount: i64) -> bool {
    payment.amount == amount && payment.method == Method::Bank && !payment.id.starts_with("bank:")
}

/// Returns the payment that a bank line makes.
pub(super) fn bank_payment(offer: &Offer<'_>, amount: i64, note: Option<String>) -> Payment {
    let id = match offer.revision {
        0 => format!("bank:{}", offer.id),
        revision => format!("bank:{}:{revision}", offer.id),
    };
    Payment {
        id,
        amount,
        date: offer.line.date,
        method: Method::Bank,
        note,
    }
}

impl ApplyContext<'_, '_> {
    pub(super) fn pay(&mut self, invoice: &mut InvoiceRow, request: &PayRequest) -> Applied {
        if let Some(payment) = self.checked_payment(invoice, request, 1)? {
            self.take_payment(invoice, payment)?;
        }
        Ok(())
    }

    /// Records a refund of an overpayment, or reverses a payment that was returned or recorded by mistake.
    pub(super) fn refund(&mut self, invoice: &mut InvoiceRow, request: &PayRequest) -> Applied {
        if let Some(refund) = self.checked_payment(invoice, request, -1)? {
            self.check_refund_currency(&invoice.summary, &refund)?;
            self.take_payment(invoice, refund)?;
        }
        Ok(())
    }

    /// Builds and checks the payment for a request, or the refund if `sign` is -1. Returns `None` if it is already
    /// recorded.
    pub(super) fn checked_payment(
        &mut self,
        invoice: &InvoiceRow,
        request: &PayRequest,
        sign: i64,
    ) -> Applied<Option<Payment>> {
        let summary = &invoice.summary;
        if sign < 0 {
            return self.checked_refund(invoice, request);
        }
        let Some(payment) = self.requested_payment(invoice, request, unsettled(summary), 1)? else {
            return Ok(None);
        };
        require_finalized_invoice(summary)?;
        let name = summary.name();
        let owed = summary.currency.show(unsettled(summary));
        if payment.amount == 0 {
            return Err(conflict(format!("{name} has no outstanding amount")));
        }
        if payment.amount > unsettled(summary) && !request.allow_overpayment {
            let paid = summary.currency.show(payment.amount);
            return Err(conflict(format!(
                "{name} has {owed} outstanding, less than {paid}. Use `allow_overpayment` to record an overpayment"
            )));
        }
        if summary.paid + payment.amount > MAX_AMOUNT {
            return Err(invalid(
                "`amount`: the sum of the payments would exceed 15 digits",
            ));
        }
        Ok(Some(payment))
    }

    fn checked_refund(
        &mut self,
        invoice: &InvoiceRow,
        request: &PayRequest,
    ) -> Applied<Option<Payment>> {
        let summary = &invoice.summary;
        let Some(refund) = self.requested_payment(invoice, request, summary.overpaid, -1)? else {
            return Ok(None);
        };
        let name = summary.name();
        let max_amount = summary.overpaid.max(summary.paid - summary.refunded);
        if refund.amount == 0 {
            return Err(conflict(format!(
                "{name} is not overpaid. Specify an `amount` to reverse a payment"
            )));
        }
        if -refund.amount > max_amount {
            return Err(conflict(format!(
                "at most {} can be refunded for {name}",
                summary.currency.show(max_amount)
            )));
        }
        Ok(Some(refund))
    }

    /// Builds the payment for a request, or the refund if `sign` is -1. Returns `None` if it is already recorded.
    fn requested_payment(
        &mut self,
        invoice: &InvoiceRow,
        request: &PayRequest,
        default: i64,
        sign: i64,
    ) -> Applied<Option<Payment>> {
        let amount = request
            .amount
            .map(|amount| amount.minor(invoice.summary.currency, "amount"));
        let amount = amount.transpose().map_err(invalid)?;
        if amount == Some(0) {
            return Err(invalid("`amount` must be greater than 0"));
        }
        let earlier = store::payments(self.tables(), invoice.row_id)?;
        if let Some(known) = earlier
            .iter()
            .find(|known| Some(&known.id) == request.id.as_ref())
        {
            return if amount.map_or(known.amount.signum() == sign, |amount| {
                known.amount == sign * amount
            }) {
                Ok(None)
            } else {
                Err(conflict(format!(
                    "`id`: `{}` is already used by a payment of {}",
                    known.id,
                    invoice.summary.currency.show(known.amount)
                )))
            };
        }
        self.check_unambiguous(invoice, request.amount)?;
        if earlier.len() >= MAX_PAYMENTS {
            return Err(conflict(format!(
                "an invoice can have at most {MAX_PAYMENTS} payments"
            )));
        }
        Ok(Some(Payment {
            id: request.id.clone().unwrap_or_else(|| self.new_id("pay")),
            amount: sign * amount.unwrap_or(default),
            date: self.plausible("date", request.date.unwrap_or(self.today), 31)?,
            method: request.method.unwrap_or_default(),
            note: non_blank(&request.note),
        }))
    }

    /// Records a payment or a refund, unless the invoice already has one with its id.
    pub(super) fn take_payment(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: Payment,
    ) -> Result<(), SqlError> {
        let cause = Cause::money(&invoice.summary, &payment);
        let detail = invoice.summary.currency.show(payment.amount.abs());
        self.book_payment(invoice, &payment, cause, detail)
    }

    /// Records a payment or a refund like [`Self::take_payment`], and names its reason in the event and the entry.
    pub(super) fn take_described_payment(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: Payment,
        reason: &str,
    ) -> Result<(), SqlError> {
        let summary = &invoice.summary;
        let cause = Cause {
            description: format!("{reason} for invoice {}", summary.name()),
            ..Cause::money(summary, &payment)
        };
        let detail = format!("{}: {reason}", summary.currency.show(payment.amount.abs()));
        self.book_payment(invoice, &payment, cause, detail)
    }

    pub(super) fn book_payment(
        &mut self,
        invoice: &mut InvoiceRow,
        payment: &Payment,
        cause: Cause,
        detail: String,
    ) -> Result<(), SqlError> {
        let sql = "INSERT INTO invoices_payments (place, id, body) VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING";
        let values = params![invoice.row_id, payment.id, json(payment)];
        if self.change.execute(sql, values)? == 0 {
            return Ok(());
        }

        let amount = payment.amount;
        let kind = if amount < 0 {
            EventKind::Refunded
        } else if amount < unsettled(&invoice.summary) {
            EventKind::PartlyPaid
        } else {
            EventKind::Paid
        };
        self.record(invoice, kind, Some(detail), Some(cause), |summary| {
            summary.paid += amount.max(0);
            summary.refunded -= amount.min(0);
        })
    }

    pub(super) fn void(&mut self, invoice: &mut InvoiceRow, reason: Option<String>) -> Applied {
        let summary = &invoice.summary;
        if summary.status == Status::Void {
            return Ok(());
        }
        if summary.status == Status::Draft {
            return Err(conflict(format!(
                "{} is a draft: delete it instead",
                summary.name()
            )));
        }
        require_finalized_invoice(summary)?;
        if summary.paid != summary.refunded || summary.credited != 0 {
            return Err(conflict(format!(
                "{} has payments or credit notes: issue a credit note for the remainder",
                summary.name()
            )));
        }
        // A charge that is not prepared yet can be ignored: it will find no outstanding amount.
        if self
            .running_charge(invoice)?
            .is_some_and(|charge| charge.intent.is_some())
        {
            return Err(conflict(format!(
                "{} has a charge in progress that may already have succeeded: run `prove` to see its status",
                summary.name()
            )));
        }
        let document = store::full_document(self.tables(), invoice.row_id)?;
        let cause = Cause::sale(&document, -1, format!("Invoice {} is void", summary.name()));
        let cause = Cause {
            date: self.today.max(summary.issue_date),
            ..cause
        };
        Ok(self.record(
            invoice,
            EventKind::Voided,
            non_blank(&reason),
            Some(cause),
            |summary| (summary.status, summary.payable) = (Status::Void, 0),
        )?)
    }

    pub(super) fn write_off(
        &mut self,
        invoice: &mut InvoiceRow,
        reason: Option<String>,
    ) -> Applied {
        let summary = &invoice.summary;
        require_finalized_invoice(summary)?;
        if summary.status == Status::Uncollectible {
            return Ok(());
        }
        if summary.open == 0 {
            return Err(conflict(format!(
                "{} has no outstanding amount",
                summary.name()
            )));
        }
        let description = format!("Invoice {} is written off", summary.name());
        let cause = Cause {
            date: self.today.max(summary.issue_date),
            description,
            postings: Vec::new(),
        };
        Ok(self.record(
            invoice,
            EventKind::Uncollectible,
            non_blank(&reason),
            Some(cause),
            |summary| summary.written_off += summary.open,
        )?)
    }

    fn running_charge(&self, invoice: &InvoiceRow) -> Result<Option<Charge>, SqlError> {
        let mut tasks = store::tasks(self.tables(), invoice.row_id)?.into_iter();
        Ok(tasks.find_map(|row| match row.task.work {
            Work::Charge(charge) if !row.task.state.has_ended() => Some(charge),
            _ => None,
        }))
    }

    /// Charges the outstanding amount through the provider, unless a charge is in progress. A draft is finalised first.
    pub(super) fn collect(&mut self, invoice: &mut InvoiceRow) -> Applied {
        let was_draft = invoice.summary.status == Status::Draft;
        self.finalize(invoice)?;
        let summary = &invoice.summary;
        require_finalized_invoice(summary)?;
        if was_draft && summary.paid > 0 && summary.open == 0 {
            // The customer's credit has paid it.
            return Ok(());
        }
        if summary.open == 0 {
            return Err(conflict(format!(
                "{} is {} and has no outstanding amount",
                summary.name(),
                word(&summary.status)
            )));
        }
        if self.running_charge(invoice)?.is_some() {
            return Ok(());
        }
        let charge = self.charge(&summary.customer, summary.open, summary.currency)?;
        let id = self.new_id("charge");
        Ok(self.add_task(invoice.row_id, id, Work::Charge(charge))?)
    }

    pub(super) fn charge(
        &self,
        customer: &str,
        amount: i64,
        currency: Currency,
    ) -> Applied<Charge> {
        let known = self.customer(customer)?;
        let unknown = || {
            invalid(format!(
                "`customer.stripe_customer`: customer `{customer}` has no id at Stripe"
            ))
        };
        let customer = known.stripe_customer.ok_or_else(unknown)?;
        Ok(Charge {
            amount,
            currency,
            customer,
            method: known.stripe_payment_method,
            intent: None,
        })
    }

    /// Applies a payment reported by the provider.
    pub(super) fn reported(
        &mut self,
        invoice: &mut InvoiceRow,
        intent: &str,
        amount: i64,
        currency: Currency,
    ) -> Applied {
        // An operator may have assigned the payment to another invoice than the one that it names.
        if self.is_upgraded && self.stripe_payment(intent, currency)?.paid.is_some() {
            return Ok(());
        }
        self.finalize(invoice)?;
        let summary = &invoice.summary;
        if summary.status == Status::Issued
            || summary.currency != currency
            || !(1..=MAX_AMOUNT - summary.paid).contains(&amount)
        {
            return Err(conflict(format!(
                "{} cannot accept a payment of {}",
                summary.name(),
                currency.show(amount)
            )));
        }
        if planted!("provider-event-again") {
            Ok(self.charged(invoice, &format!("{intent}:{}", self.now), amount)?)
        } else {
            Ok(self.charged(invoice, intent, amount)?)
        }
    }

    /// Records money that the provider has collected. Never rejected, because the money has moved regardless of the
    /// invoice's status.
    pub(super) fn charged(
        &mut self,
        invoice: &mut InvoiceRow,
        intent: &str,
        amount: i64,
    ) -> Result<(), SqlError> {
        let payment = Payment {
            id: format!("stripe:{intent}"),
            amount,
            date: self.today,
            method: Method::Stripe,
            note: None,
        };
        if !self.is_upgraded {
            return self.take_payment(invoice, payment);
        }

        let currency = invoice.summary.currency;
        let mut tracked = self.stripe_payment(intent, currency)?;
        if tracked.paid.is_some() {
            return Ok(());
        }
        if tracked.facts.currency != currency {
            tracked.other_currency = Some(tracked.facts.currency);
            tracked.facts = Facts::new(currency);
        }
        let payment = Payment {
            date: self.received_on(&tracked),
            ..payment
        };
        tracked.paid = Some((invoice.row_id, payment.date));
        tracked.facts.received = amount;
        tracked.is_dismissed = false;
        self.take_payment(invoice, payment)?;
        self.book_stripe_payment(invoice, tracked)
    }
}
