//! Books the refunds, disputes and fees that Stripe reports.

use super::ApplyContext;
use crate::{
    store::{self, InvoiceRow, json},
    stripe::{
        self, Lookup, Notice, SECOND, Tracked, Transaction,
        account::Progress,
        dates::{RECEIVED, REFUND_FAILED, REFUNDED, Times},
    },
    types::{Entry, Method, Payment, Work},
};
use holdfast_money::{Currency, Date};
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, not_found},
};
use std::collections::BTreeMap;

/// The time for which a charge may wait for the event of its payment intent without an alarm.
const GRACE_PERIOD: u64 = 600 * SECOND;
/// The maximum number of payments that one command dismisses.
const MAX_DISMISSED: i64 = 1_000;

/// A total that Stripe has taken from a payment, or returned to it.
struct Movement {
    key: String,
    /// Negative for money that was taken.
    total: i64,
    note: String,
}

fn movements(payment: &Tracked) -> Vec<Movement> {
    let facts = &payment.facts;
    let mut movements = Vec::new();
    let mut add = |key: String, total, note: String| movements.push(Movement { key, total, note });

    if !facts.has_ambiguous_refunds() {
        let failed = facts.failed_refunds();
        let refunded = facts.refunded().min(facts.received.saturating_add(failed));
        add(REFUNDED.to_owned(), -refunded, "Stripe refund".to_owned());
        add(
            REFUND_FAILED.to_owned(),
            failed,
            "Failed Stripe refund".to_owned(),
        );
    }
    for (id, dispute) in &facts.disputes {
        let reinstated = dispute.reinstated.min(dispute.withdrawn);
        add(
            format!("{id}:withdrawn"),
            -dispute.withdrawn,
            format!("Funds withdrawn in Stripe dispute {id}"),
        );
        add(
            format!("{id}:reinstated"),
            reinstated,
            format!("Funds reinstated in Stripe dispute {id}"),
        );
    }
    movements
}

impl ApplyContext<'_, '_> {
    /// Reads the state of a payment, or starts it.
    pub(super) fn stripe_payment(&self, id: &str, currency: Currency) -> Result<Tracked, SqlError> {
        if let Some(known) = stripe::find(self.tables(), id)? {
            return Ok(known);
        }

        let sql =
            "SELECT place, body FROM invoices_payments INDEXED BY invoices_payments_by_stripe_id
                   WHERE substr(id, 1, 7) = 'stripe:' AND id = ?1 ORDER BY rowid LIMIT 1";
        let older = self.tables().first(sql, [format!("stripe:{id}")], |row| {
            Ok((row.get(0)?, store::column::<Payment>(row, 1)?))
        })?;
        let Some((row_id, recorded)) = older else {
            return Ok(Tracked::new(id, currency));
        };

        let mut payment = Tracked::new(id, self.invoice_at(row_id)?.summary.currency);
        payment.paid = Some((row_id, recorded.date));
        payment.predates_fees = true;
        payment.facts.received = recorded.amount;
        Ok(payment)
    }

    fn invoice_at(&self, row_id: i64) -> Result<InvoiceRow, SqlError> {
        store::at(self.tables(), row_id)?.ok_or(SqlError::QueryReturnedNoRows)
    }

    pub(super) fn save_stripe_payment(&self, payment: &Tracked) -> Result<(), SqlError> {
        let sql = "INSERT INTO invoices_stripe (id, charge, place, alarm_at, lookup_at, body) VALUES (?1, ?2, ?3, ?4, ?5, ?6)
                   ON CONFLICT DO UPDATE SET charge = ?2, place = ?3, alarm_at = ?4, lookup_at = ?5, body = ?6";
        let row_id = payment.paid.map(|(row_id, _)| row_id);
        let quiet_until = row_id.map_or(payment.quiet_until, |_| 0);
        let values = params![
            payment.id,
            payment.facts.charge,
            row_id,
            payment.problem().map(|_| quiet_until.cast_signed()),
            payment
                .needs_lookup()
                .then_some(payment.lookup_after.cast_signed()),
            json(payment)
        ];
        self.change.execute(sql, values).map(drop)
    }

    /// Merges an event into the state of its payment, and books the result if the payment has an invoice. Commands
    /// before data version 30 have no `times`.
    pub(super) fn stripe_event(
        &mut self,
        notice: Notice,
        times: Option<Times>,
    ) -> Result<(), SqlError> {
        let mut payment = self.stripe_payment(&notice.payment, notice.facts.currency)?;
        self.change.concerns(&payment.id);

        let quiet_until = if notice.is_preliminary {
            self.now.saturating_add(GRACE_PERIOD)
        } else {
            0
        };
        payment.quiet_until = payment.quiet_until.min(quiet_until);
        payment.time = payment.time.max(notice.time);
        if let Some(times) = times {
            payment.dates.get_or_insert_default().merge(times);
        }

        let before = (payment.facts.totals(), payment.other_currency);
        if notice.facts.currency == payment.facts.currency {
            payment.facts.merge(notice.facts);
        } else {
            payment.other_currency = Some(notice.facts.currency);
        }
        payment.is_dismissed &= before == (payment.facts.totals(), payment.other_currency);
        self.reconcile(payment)
    }

    pub(super) fn stripe_lookup(&mut self, lookup: Lookup) -> Applied {
        let mut payment = self.known_stripe_payment(&lookup.payment)?;
        payment.facts.merge(lookup.facts);
        payment.unavailable.extend(lookup.unavailable);

        if lookup.error.is_some() {
            payment.failed_lookups += 1;
            payment.lookup_after = self.now.saturating_add(payment.lookup_backoff());
        } else {
            payment.failed_lookups = 0;
            payment.lookup_after = 0;
        }
        payment.lookup_error = lookup.error;
        Ok(self.reconcile(payment)?)
    }

    /// Makes the lookups that are waiting for a retry due. Returns the count.
    pub(super) fn wake_lookups(&self) -> Result<usize, SqlError> {
        let sql = "UPDATE invoices_stripe SET lookup_at = 0 WHERE lookup_at > 0";
        self.change.execute(sql, [])
    }

    fn known_stripe_payment(&self, id: &str) -> Applied<Tracked> {
        stripe::find(self.tables(), id)?
            .ok_or_else(|| not_found(format!("Stripe payment `{id}` not found")))
    }

    pub(super) fn assign_stripe_payment(&mut self, invoice: &mut InvoiceRow, id: &str) -> Applied {
        let payment = self.known_stripe_payment(id)?;
        let facts = &payment.facts;
        match payment.paid {
            Some((row_id, _)) if row_id == invoice.row_id => Ok(()),
            Some((row_id, _)) => Err(conflict(format!(
                "Stripe payment {id} already pays {}",
                self.invoice_at(row_id)?.summary.name()
            ))),
            None if facts.received == 0 => Err(conflict(format!(
                "the amount of Stripe payment {id} is unknown: resend its payment_intent.succeeded event from Stripe"
            ))),
            None => self.reported(invoice, &payment.id, facts.received, facts.currency),
        }
    }

    /// Ends the alarm for one payment, or for a batch of all that raise it. Returns the count.
    pub(super) fn dismiss_stripe_payments(&mut self, id: Option<&str>) -> Applied<usize> {
        let sql = "SELECT body FROM invoices_stripe WHERE alarm_at <= ?1 ORDER BY alarm_at, sequence LIMIT ?2";
        let mut payments = match id {
            Some(id) => vec![self.known_stripe_payment(id)?],
            None => self
                .tables()
                .all(sql, [self.now.cast_signed(), MAX_DISMISSED], store::body)?,
        };

        payments.retain(|payment| payment.problem().is_some());
        for payment in &mut payments {
            payment.is_dismissed = true;
            self.save_stripe_payment(payment)?;
        }
        Ok(payments.len())
    }

    fn reconcile(&mut self, payment: Tracked) -> Result<(), SqlError> {
        match payment.paid {
            Some((row_id, _)) => self.book_stripe_payment(&mut self.invoice_at(row_id)?, payment),
            None => self.save_stripe_payment(&payment),
        }
    }

    /// Books what Stripe has reported about a payment of this invoice, unless it is booked already.
    pub(super) fn book_stripe_payment(
        &mut self,
        invoice: &mut InvoiceRow,
        mut payment: Tracked,
    ) -> Result<(), SqlError> {
        for Movement { key, total, note } in movements(&payment) {
            let booked = payment.booked.get(&key).copied().unwrap_or(0);
            if total.abs() <= booked.abs() {
                continue;
            }

            let mut unmatched = if key == REFUNDED {
                self.unmatched_refunds(invoice.row_id)?
            } else {
                0
            };
            let mut sum = booked.abs();
            for (date, part) in
                self.divide_by_date(&mut payment, &key, total.abs(), total.abs() - sum)
            {
                let recorded = unmatched.min(part);
                unmatched -= recorded;
                payment.recorded_by_user += recorded;
                sum += part;
                if part > recorded {
                    let movement = Payment {
                        id: format!("stripe:{}:{key}:{sum}", payment.id),
                        amount: total.signum() * (part - recorded),
                        date,
                        method: Method::Stripe,
                        note: Some(note.clone()),
                    };
                    self.take_described_payment(invoice, movement, &note)?;
                }
            }
            payment.booked.insert(key, total);
        }

        let transactions = payment
            .transactions()
            .map(|(id, amount)| (id.clone(), amount));
        for (id, amount) in Vec::from_iter(transactions) {
            let Some(transaction) = payment.facts.transactions.get(&id).copied() else {
                continue;
            };
            if payment.booked_transactions.insert(id.clone()) {
                self.book_transaction(invoice, &payment, (&id, transaction), amount)?;
            }
            // An older version may have booked it without the mark.
            if payment.dates.is_some() || Progress::read(self.tables())?.since.is_some() {
                self.mark_booked(&id)?;
            }
        }
        self.save_stripe_payment(&payment)
    }

    /// Divides the unsigned amount by which a total has grown among the days on which Stripe moved it.
    fn divide_by_date(
        &self,
        payment: &mut Tracked,
        key: &str,
        total: i64,
        mut growth: i64,
    ) -> BTreeMap<Date, i64> {
        let latest = self.stripe_date(payment, payment.time);
        let Some(mut dates) = payment.dates.take() else {
            return BTreeMap::from([(latest, growth)]);
        };

        let mut moved = BTreeMap::new();
        let mut before = 0;
        for (time, total) in dates.history(&payment.facts, key, total) {
            *moved
                .entry(self.stripe_date(payment, Some(time)))
                .or_insert(0) += total - before;
            before = total;
        }

        let mut parts = BTreeMap::new();
        // Growth belongs to the latest days: `booked` lacks the amounts that were booked before their dates were known.
        for (date, amount) in moved.into_iter().rev() {
            let booked = dates.booked.entry(format!("{key}:{date}")).or_insert(0);
            let part = (amount - *booked).clamp(0, growth);
            *booked += part;
            growth -= part;
            parts.insert(date, part);
        }
        *parts.entry(latest).or_insert(0) += growth;
        parts.retain(|_, part| *part > 0);
        payment.dates = Some(dates);
        parts
    }

    /// Returns the day on which Stripe took a payment, or today if no event has reported it.
    pub(super) fn received_on(&self, payment: &Tracked) -> Date {
        let time = payment
            .dates
            .as_ref()
            .and_then(|dates| dates.times.get(RECEIVED));
        self.stripe_date(payment, time.copied())
    }

    /// Returns the Stripe refunds that users have recorded for an invoice, and that Stripe has not reported yet.
    fn unmatched_refunds(&self, invoice_row_id: i64) -> Result<i64, SqlError> {
        let payments = store::payments(self.tables(), invoice_row_id)?.into_iter();
        let recorded: i64 = payments
            .filter(|payment| {
                payment.method == Method::Stripe && !payment.id.starts_with("stripe:")
            })
            .map(|payment| -payment.amount)
            .sum();
        let sql = "SELECT ifnull(sum(body ->> 'recorded_by_user'), 0) FROM invoices_stripe WHERE place = ?1";
        let matched: i64 = self.tables().one(sql, [invoice_row_id], |row| row.get(0))?;
        Ok((recorded - matched).max(0))
    }

    /// Returns the date of a time at Stripe, but none before the payment or in the future.
    fn stripe_date(&self, payment: &Tracked, seconds: Option<u64>) -> Date {
        let date = seconds.map_or(self.today, |seconds| {
            self.seller
                .day(seconds.saturating_mul(SECOND).min(self.now))
        });
        let paid_on = payment.paid.map_or(date, |(_, paid_on)| paid_on);
        date.min(self.today).max(paid_on)
    }

    /// Books the fee of a balance transaction. If Stripe has converted `original`, it also moves that amount to the
    /// settlement currency.
    fn book_transaction(
        &self,
        invoice: &InvoiceRow,
        payment: &Tracked,
        (id, transaction): (&str, Transaction),
        original: i64,
    ) -> Result<(), SqlError> {
        let summary = &invoice.summary;
        let debit =
            |suffix: &str, description: &str, account: &str, currency: Currency, amount: i64| {
                if amount == 0 {
                    return Ok(());
                }
                let entry = Entry {
                    date: self.stripe_date(payment, transaction.created),
                    description: format!("{description} for invoice {}", summary.name()),
                    customer: summary.customer.clone(),
                    currency,
                    postings: BTreeMap::from([
                        (format!("{account}:{currency}"), amount),
                        (format!("assets:stripe:{currency}"), -amount),
                    ]),
                };
                let id = format!("stripe:{}:{id}:{suffix}", payment.id);
                self.add_task(invoice.row_id, id, Work::Entry(entry))
            };

        let settled = transaction.currency;
        if settled != summary.currency {
            let original = transaction.amount.signum() * original;
            let description = format!(
                "Stripe's conversion of {} to {}",
                summary.currency.show(original),
                settled.show(transaction.amount)
            );
            debit(
                "from",
                &description,
                "equity:conversion",
                summary.currency,
                original,
            )?;
            debit(
                "to",
                &description,
                "equity:conversion",
                settled,
                -transaction.amount,
            )?;
        }
        debit(
            "fee",
            "Stripe fee",
            "expenses:stripe-fees",
            settled,
            transaction.fee,
        )
    }
}
