//! Subscriptions: one invoice per period, and mid-period changes.

use super::{
    ApplyContext, BATCH_SIZE,
    compose::COUNT_UNIT,
    credit_lines::{as_given, whole_tax},
    drafts::draft_summary,
};
use crate::{
    store::{self, FullDocument, fingerprint, json},
    types::{
        ChangeRequest, CreditRequest, Draft, Mail, Status as InvoiceStatus, SubscribeRequest,
        Subscription, SubscriptionStatus as Status, Summary, Work,
    },
};
use holdfast_invoice::{Document, Line, NamedRate};
use holdfast_money::{Currency, Date, Number, Period};
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid, separated},
};

/// The maximum number of already started periods for a new subscription.
const MAX_BACKLOG: u32 = 12;
/// The maximum number of proration lines pending for the next invoice.
const MAX_PENDING: usize = 1_000;

fn draft(terms: &SubscribeRequest, period: Period) -> Draft {
    Draft {
        customer: terms.customer.clone(),
        lines: terms.lines.clone(),
        currency: terms.currency,
        prices_include_tax: terms.prices_include_tax,
        period: Some(period),
        ..Draft::default()
    }
}

/// Returns the first `count` lines of a document, each with its VAT exemption reason restored.
fn first_lines(document: &Document, count: usize) -> Vec<Line> {
    let lines = document.lines.iter().take(count);
    lines
        .map(|line| Line {
            tax: whole_tax(document, &line.tax),
            ..line.clone()
        })
        .collect()
}

/// Builds prorated lines for the rest of a period of `days` days. Amounts are multiplied by a fraction, which is
/// negative for a credit.
fn prorated(
    lines: &[Line],
    rest: Period,
    days: i64,
    currency: Currency,
    words: &str,
    (part, whole): (i64, i64),
) -> Vec<Line> {
    let part = |line: &Line| {
        let amount = currency.major(as_given(line)).share(part, whole, 8)?;
        let price = currency
            .round(amount.share(rest.days(), days, 8)?)
            .filter(|price| *price != 0)?;
        Some(Line {
            name: format!("{words}: {} × {}", line.quantity.trimmed(), line.name),
            product: line.product.clone(),
            quantity: Number::ONE,
            unit: COUNT_UNIT.to_owned(),
            price: currency.major(price),
            period: Some(rest),
            tax: line.tax.clone(),
            ..Line::default()
        })
    };
    lines.iter().filter_map(part).collect()
}

impl ApplyContext<'_, '_> {
    pub(super) fn subscribe(&mut self, mut terms: SubscribeRequest) -> Applied {
        self.change.concerns(format!("subscription {}", terms.id));
        let request = fingerprint(&terms);
        let sql = "SELECT request FROM invoices_subscriptions WHERE id = ?1";
        match self
            .tables()
            .first(sql, [&terms.id], |row| row.get::<_, i64>(0))?
        {
            Some(_) if planted!("subscribed-again") => {}
            Some(known) if known == request => return Ok(()),
            Some(_) => {
                return Err(conflict(format!(
                    "subscription `{}` already exists with different terms. Use `change` to replace its lines",
                    terms.id
                )));
            }
            None => {}
        }
        let start = terms.start.unwrap_or(self.today);
        if terms.interval.period(start, MAX_BACKLOG).start <= self.today {
            return Err(invalid(format!(
                "`start`: more than {MAX_BACKLOG} periods have begun since {start}, and each would be billed"
            )));
        }
        terms.currency = Some(
            self.preview(&terms, terms.interval.period(start, 0))?
                .currency,
        );
        let sql = "INSERT INTO invoices_subscriptions (id, request, is_stuck, body) VALUES (?1, ?2, 0, '') ON CONFLICT DO NOTHING";
        self.change.execute(sql, params![terms.id, request])?;
        let mut subscription = Subscription {
            terms,
            status: Status::Active,
            start,
            periods: 0,
            current: None,
            last_invoice: None,
            billed_by: None,
            billed: Vec::new(),
            pending: Vec::new(),
            fault: None,
        };
        self.catch_up(&mut subscription)?;
        Ok(self.save_subscription(&subscription)?)
    }

    /// Builds the document for a period, and checks all preconditions for invoicing it. Writes nothing.
    fn preview(&self, terms: &SubscribeRequest, period: Period) -> Applied<FullDocument> {
        let document = self.compose(&draft(terms, period))?;
        self.check(&document, terms.series.as_deref())?;
        if terms.send {
            self.check_sender()?;
            self.mail_address(&terms.customer)?;
        }
        if terms.collect {
            self.charge(&terms.customer, 0, document.currency)?;
        }
        Ok(document)
    }

    /// Loads a subscription and bills any due periods, so that its current period includes today.
    fn running(&mut self, id: &str) -> Applied<Subscription> {
        self.change.concerns(format!("subscription {id}"));
        let mut subscription = store::subscription(self.tables(), id)?;
        // A subscription that cannot be billed can still be corrected or cancelled.
        separated(self.catch_up(&mut subscription))?.ok();
        Ok(subscription)
    }

    pub(super) fn change_lines(&mut self, request: ChangeRequest) -> Applied {
        let mut subscription = self.running(&request.id)?;
        if subscription.status == Status::Ended {
            return Err(conflict(format!("subscription `{}` has ended", request.id)));
        }
        if subscription.terms.lines != request.lines {
            subscription.terms.lines = request.lines;
            let document = self.preview(
                &subscription.terms,
                subscription.current.unwrap_or(subscription.next_period()),
            )?;
            if let Some(rest) = self
                .rest(&subscription, request.from)?
                .filter(|_| !request.no_proration)
            {
                let lines = first_lines(&document, document.lines.len());
                self.prorate(&mut subscription, rest, lines)?;
            }
        }
        subscription.fault = None;
        Ok(self.save_subscription(&subscription)?)
    }

    /// Cancels a subscription effective `from`, and credits the unused time. Without a date, it ends with its period.
    pub(super) fn cancel(&mut self, id: &str, from: Option<Date>) -> Applied {
        let mut subscription = self.running(id)?;
        if subscription.status != Status::Ended {
            subscription.status = Status::Ending;
            subscription.fault = None;
            let rest = from
                .map(|from| self.rest(&subscription, Some(from)))
                .transpose()?
                .flatten();
            if let Some(rest) = rest {
                self.prorate(&mut subscription, rest, Vec::new())?;
            }
            if rest.is_some() || subscription.current.is_none() {
                self.bill(&mut subscription)?;
            }
        }
        Ok(self.save_subscription(&subscription)?)
    }

    /// Returns the rest of the current period starting at `from` or today, if any days remain.
    fn rest(&self, subscription: &Subscription, from: Option<Date>) -> Applied<Option<Period>> {
        let Some(Period { start, end }) = subscription.current else {
            return Ok(None);
        };
        match from {
            Some(from) if from < start || from > end.plus(1) => Err(invalid(format!(
                "`from` must be from {start} to {}: within the current period, and not before the last change",
                end.plus(1)
            ))),
            from => Ok(Some(Period {
                start: from.unwrap_or(self.today.max(start)),
                end,
            })
            .filter(|rest| rest.days() > 0)),
        }
    }

    /// Credits the billed lines for the rest of the period, and charges `lines` instead.
    fn prorate(&self, subscription: &mut Subscription, rest: Period, lines: Vec<Line>) -> Applied {
        let days = subscription
            .terms
            .interval
            .period(subscription.start, subscription.periods - 1)
            .days();
        let language = self
            .customer(&subscription.terms.customer)?
            .language
            .or(self.seller.language);
        let [unused, remaining] = holdfast_paper::proration_words(language.unwrap_or_default());
        let currency = subscription
            .terms
            .currency
            .expect("a subscription has its currency from the start");
        // Do not credit time that a credit note has already covered, or whose invoice is void.
        let billed_by = subscription
            .billed_by
            .take()
            .map(|id| store::by_id(self.tables(), &id))
            .transpose()?
            .flatten();
        let refund_ratio = match billed_by.map(|invoice| invoice.summary) {
            Some(invoice) if invoice.status == InvoiceStatus::Void => (0, 1),
            Some(invoice) if invoice.credited > 0 => {
                ((invoice.credited - invoice.payable).min(0), invoice.payable)
            }
            _ => (-1, 1),
        };
        subscription.pending.extend(prorated(
            &subscription.billed,
            rest,
            days,
            currency,
            unused,
            refund_ratio,
        ));
        subscription
            .pending
            .extend(prorated(&lines, rest, days, currency, remaining, (1, 1)));
        subscription.billed = lines;
        subscription.current = Some(rest);
        if subscription.pending.len() > MAX_PENDING {
            Err(conflict(format!(
                "the changes would add more than {MAX_PENDING} proration lines to the next invoice"
            )))
        } else {
            Ok(())
        }
    }

    fn catch_up(&mut self, subscription: &mut Subscription) -> Applied {
        for _ in 0..MAX_BACKLOG {
            if subscription.status != Status::Ended
                && subscription.next_period().start <= self.today
            {
                self.bill(subscription)?;
            }
        }
        Ok(())
    }

    /// Bills the next period, or ends a cancelled subscription by billing its pending lines. Any rejection happens
    /// before anything is written.
    fn bill(&mut self, subscription: &mut Subscription) -> Applied {
        let is_last = subscription.status == Status::Ending;
        let period = subscription.next_period();
        if is_last && subscription.pending.is_empty() {
            subscription.status = Status::Ended;
            return Ok(());
        }
        let mut draft = draft(&subscription.terms, period);
        if is_last {
            draft.lines = Vec::new();
            draft.period = subscription.current;
        }
        let document = self.compose_with(
            &draft,
            &subscription.pending,
            &self.prorated_rates(subscription)?,
        )?;
        let number = self.check(&document, subscription.terms.series.as_deref())?;
        let terms = &subscription.terms;
        let payable = document.totals.payable;
        let to = terms
            .send
            .then(|| self.mail_address(&terms.customer))
            .transpose()?;
        let charge = (terms.collect && payable > 0)
            .then(|| self.charge(&terms.customer, payable, document.currency))
            .transpose()?;

        if is_last && payable < 0 && self.credit_pending(subscription, to.clone())? {
            (
                subscription.status,
                subscription.billed,
                subscription.pending,
                subscription.fault,
            ) = (Status::Ended, Vec::new(), Vec::new(), None);
            return Ok(());
        }
        let id = if planted!("subscribed-again") {
            self.new_id("inv")
        } else {
            format!("sub:{}:{}", terms.id, subscription.periods + 1)
        };
        let mut invoice = self.insert(
            Summary {
                subscription: Some(terms.id.clone()),
                ..draft_summary(id, &document)
            },
            0,
        )?;
        subscription.billed = first_lines(&document, draft.lines.len());
        subscription.pending = Vec::new();
        self.issue(&mut invoice, document, &number)?;
        if let Some(to) = to {
            self.mail(
                &invoice,
                Mail {
                    to: vec![to],
                    reminder: None,
                },
            )?;
        }
        if let Some(mut charge) = charge.filter(|_| invoice.summary.open > 0) {
            charge.amount = invoice.summary.open;
            let id = self.new_id("charge");
            self.add_task(invoice.row_id, id, Work::Charge(charge))?;
        }
        (
            subscription.last_invoice,
            subscription.billed_by,
            subscription.fault,
        ) = (invoice.summary.number, Some(invoice.summary.id), None);
        if is_last {
            subscription.status = Status::Ended;
        } else {
            subscription.periods += 1;
            subscription.current = Some(period);
        }
        Ok(())
    }

    /// Returns the named rates of the last invoice, if there are pending lines that may come from it.
    fn prorated_rates(&self, subscription: &Subscription) -> Result<Vec<NamedRate>, SqlError> {
        let Some(number) = subscription
            .last_invoice
            .as_ref()
            .filter(|_| !subscription.pending.is_empty())
        else {
            return Ok(Vec::new());
        };
        let invoice =
            store::by_number(self.tables(), number)?.ok_or(SqlError::QueryReturnedNoRows)?;
        Ok(store::full_document(self.tables(), invoice.row_id)?
            .supplement
            .rates)
    }

    /// Issues a credit note for the pending lines. Returns false if the last invoice has too little left to credit.
    fn credit_pending(
        &mut self,
        subscription: &Subscription,
        to: Option<String>,
    ) -> Result<bool, SqlError> {
        let lines: Vec<Line> = subscription
            .pending
            .iter()
            .map(|line| Line {
                price: -line.price,
                ..line.clone()
            })
            .collect();
        let invoice = format!(
            "number:{}",
            subscription.last_invoice.as_deref().unwrap_or_default()
        );
        let note = separated(self.issue_credit(
            &CreditRequest {
                invoice,
                ..CreditRequest::default()
            },
            &lines,
        ))?;
        if let (Ok(note), Some(to)) = (&note, to) {
            self.mail(
                note,
                Mail {
                    to: vec![to],
                    reminder: None,
                },
            )?;
        }
        Ok(note.is_ok())
    }

    /// Rejects the deletion of a customer or a product that a subscription uses.
    pub(super) fn check_unused(&self, kind: &str, id: &str) -> Applied {
        let sql = "SELECT id FROM invoices_subscriptions AS it WHERE next_day IS NOT NULL AND CASE ?1
                       WHEN 'customer' THEN body ->> '$.terms.customer' = ?2
                       WHEN 'product' THEN EXISTS (SELECT 1 FROM json_each(it.body, '$.terms.lines') WHERE value ->> 'product' = ?2)
                   END";
        match self
            .tables()
            .first(sql, [kind, id], |row| row.get::<_, String>(0))?
        {
            Some(user) => Err(conflict(format!(
                "this {kind} is used by subscription `{user}` and cannot be deleted until it has ended"
            ))),
            None => Ok(()),
        }
    }

    /// Bills one period for each of a batch of due subscriptions. Returns the count.
    pub(super) fn bill_due(&mut self) -> Result<usize, SqlError> {
        let sql = "SELECT body FROM invoices_subscriptions WHERE next_day <= ?1 ORDER BY next_day, rowid LIMIT ?2";
        let mut due: Vec<Subscription> =
            self.tables()
                .all(sql, [self.today.number(), BATCH_SIZE], store::body)?;
        for subscription in &mut due {
            if subscription.next_period().start <= self.today {
                subscription.fault = separated(self.bill(subscription))?
                    .err()
                    .map(|rejection| rejection.words());
            }
            self.save_subscription(subscription)?;
        }
        Ok(due.len())
    }

    fn save_subscription(&self, subscription: &Subscription) -> Result<(), SqlError> {
        let next_day = if subscription.status == Status::Ended {
            None
        } else if subscription.fault.is_some() {
            Some(self.today.plus(1))
        } else {
            Some(subscription.next_period().start)
        };
        let sql = "UPDATE invoices_subscriptions SET next_day = ?2, is_stuck = ?3, body = ?4 WHERE id = ?1";
        self.change
            .execute(
                sql,
                params![
                    subscription.terms.id,
                    next_day.map(Date::number),
                    subscription.fault.is_some(),
                    json(subscription)
                ],
            )
            .map(drop)
    }
}
