//! Subscriptions: periods, proration and cancellation.

use super::{
    Invoice, Model, Predicted,
    amounts::{Line, share},
    calendar::{Day, add_months, date, day_of},
    compose::Document,
    conflict, invalid,
    lifecycle::series,
    require, text,
};
use serde_json::{Value, json};

/// Returns the first day of the period with the zero-based index `number`.
pub fn period_start(start: Day, interval: &Value, number: i64) -> Day {
    match text(interval) {
        "day" => start + number,
        "week" => start + 7 * number,
        "quarter" => add_months(start, 3 * number),
        "year" => add_months(start, 12 * number),
        _ => add_months(start, number),
    }
}

/// The first and the last day of a period.
type Period = (Day, Day);

fn period_json((start, end): Period) -> Value {
    json!({"start": date(start), "end": date(end)})
}

#[derive(Clone, Default)]
pub struct Subscription {
    pub id: String,
    /// The request that created it.
    pub request: Value,
    /// The request with the current lines and the currency.
    pub terms: Value,
    pub status: &'static str,
    start: Day,
    periods: i64,
    /// The days for which the customer pays `billed`.
    pub current: Option<Period>,
    billed: Vec<Line>,
    /// The invoice that has charged `billed`, unless a change did.
    billed_by: Option<usize>,
    pub last_invoice: Option<usize>,
    /// The proration lines for the next invoice.
    pub pending: Vec<Line>,
}

impl Subscription {
    fn period(&self, number: i64) -> Period {
        let start = |number| period_start(self.start, &self.terms["interval"], number);
        (start(number), start(number + 1) - 1)
    }

    /// Returns the days from `from`, or from today, to the end of the current period.
    fn rest(&self, from: &Value, today: Day) -> Predicted<Option<Period>> {
        let Some((start, end)) = self.current else {
            return Ok(None);
        };
        let from = day_of(from).unwrap_or(today.max(start));
        require(
            (start..=end + 1).contains(&from),
            invalid("`from` is outside the current period"),
        )?;
        Ok((from <= end).then_some((from, end)))
    }
}

impl Model {
    /// Returns the expected fields of a subscription.
    pub fn subscription_json(&self, index: usize) -> Value {
        let subscription = &self.subscriptions[index];
        json!({
            "terms": {"id": subscription.id, "currency": subscription.terms["currency"]},
            "status": subscription.status,
            "start": date(subscription.start),
            "periods": subscription.periods,
            "current": subscription.current.map(period_json),
            "last_invoice": subscription.last_invoice.and_then(|last| self.invoices[last].number.as_ref()),
            "pending": vec![json!({}); subscription.pending.len()],
        })
    }

    /// Builds the invoice for a period, if it could be issued now.
    fn preview(&self, terms: &Value, period: Period, extra: &[Line]) -> Predicted<Document> {
        let mut draft = terms.clone();
        draft["period"] = period_json(period);
        let document = self.compose(&draft, extra)?;
        self.check_issuable(&document, series(terms))?;
        if terms["send"] == true {
            self.mail_address(&document.customer)?;
        }
        Ok(document)
    }

    /// Like [`Self::preview`], for new terms.
    fn check_terms(&self, terms: &Value, period: Period) -> Predicted<Document> {
        let document = self.preview(terms, period, &[])?;
        if terms["collect"] == true {
            self.stripe_details(&document.customer)?;
        }
        Ok(document)
    }

    /// Creates a subscription without billing it.
    pub fn subscribe(&mut self, id: &str, request: &Value) -> Predicted<usize> {
        if let Some(index) = self
            .subscriptions
            .iter()
            .position(|subscription| subscription.id == id)
        {
            let is_same = self.subscriptions[index].request == *request;
            return require(is_same, conflict("it exists with different terms")).map(|()| index);
        }
        let mut subscription = Subscription {
            id: id.to_owned(),
            request: request.clone(),
            terms: request.clone(),
            status: "active",
            start: day_of(&request["start"]).unwrap_or(self.today),
            ..Subscription::default()
        };
        require(
            subscription.period(12).0 > self.today,
            invalid("more than 12 periods have begun"),
        )?;

        let document = self.check_terms(request, subscription.period(0))?;
        let begun = (1..).map(|number| subscription.period(number));
        for period in begun.take_while(|(start, _)| *start <= self.today) {
            self.check_terms(request, period)?;
        }
        subscription.terms["currency"] = json!(document.currency);
        self.subscriptions.push(subscription);
        Ok(self.subscriptions.len() - 1)
    }

    pub fn change(&mut self, index: usize, request: &Value) -> Predicted {
        let mut subscription = self.subscriptions[index].clone();
        require(subscription.status != "ended", conflict("it has ended"))?;
        if subscription.terms["lines"] == request["lines"] {
            return Ok(());
        }

        subscription.terms["lines"] = request["lines"].clone();
        let period = subscription.current.unwrap_or(subscription.period(0));
        let document = self.check_terms(&subscription.terms, period)?;
        let rest = subscription.rest(&request["from"], self.today)?;
        if let Some(rest) = rest.filter(|_| request["no_proration"] != true) {
            self.prorate(&mut subscription, rest, document.amounts.lines);
        }
        self.subscriptions[index] = subscription;
        Ok(())
    }

    /// Cancels a subscription without billing it. Returns whether it must be billed now.
    pub fn cancel(&mut self, index: usize, request: &Value) -> Predicted<bool> {
        let mut subscription = self.subscriptions[index].clone();
        if subscription.status == "ended" {
            return Ok(false);
        }

        subscription.status = "ending";
        let mut ends_now = subscription.current.is_none();
        if !request["from"].is_null()
            && let Some(rest) = subscription.rest(&request["from"], self.today)?
        {
            self.prorate(&mut subscription, rest, Vec::new());
            self.next_document(&subscription)?;
            ends_now = true;
        }
        self.subscriptions[index] = subscription;
        Ok(ends_now)
    }

    fn prorate(&self, subscription: &mut Subscription, rest: Period, lines: Vec<Line>) {
        let (start, end) = subscription.period(subscription.periods - 1);
        let days = end - start + 1;
        let rest_days = rest.1 - rest.0 + 1;
        let currency = text(&subscription.terms["currency"]);

        // Only the part of an invoice that has been neither voided nor credited is returned.
        let returned = match subscription
            .billed_by
            .take()
            .map(|index| &self.invoices[index])
        {
            Some(invoice) if invoice.status == "void" => (0, 1),
            Some(invoice) if invoice.credited > 0 => (
                -(invoice.payable() - invoice.credited).max(0),
                invoice.payable(),
            ),
            _ => (-1, 1),
        };
        for (lines, (part, total)) in [(&subscription.billed, returned), (&lines, (1, 1))] {
            for line in lines {
                let amount = share(line.amount(), part * rest_days, total * days);
                if amount != 0 {
                    let product = line.product.clone();
                    subscription.pending.push(Line {
                        product,
                        ..Line::flat(amount, line.rate, currency)
                    });
                }
            }
        }
        subscription.billed = lines;
        subscription.current = Some(rest);
    }

    /// Returns whether a subscription's next period has begun.
    pub fn is_renewal_due(&self, index: usize) -> bool {
        let subscription = &self.subscriptions[index];
        subscription.status != "ended" && subscription.period(subscription.periods).0 <= self.today
    }

    /// Returns a subscription's next invoice, or `None` if it ends without one.
    fn next_document(&self, subscription: &Subscription) -> Predicted<Option<Document>> {
        let mut terms = subscription.terms.clone();
        let mut period = subscription.period(subscription.periods);
        if subscription.status == "ending" {
            let Some(current) = subscription
                .current
                .filter(|_| !subscription.pending.is_empty())
            else {
                return Ok(None);
            };
            terms["lines"] = json!([]);
            period = current;
        }

        let mut document = self.preview(&terms, period, &subscription.pending)?;
        // Prorated lines keep the account of the invoice that they come from.
        if let Some(last) = subscription.last_invoice {
            for line in &subscription.pending {
                if let Some(id) = self.invoices[last].document.rate_ids.get(&line.rate) {
                    document.rate_ids.entry(line.rate).or_insert(id.clone());
                }
            }
        }
        if terms["collect"] == true && document.amounts.payable() > 0 {
            self.stripe_details(&document.customer)?;
        }
        Ok(Some(document))
    }

    /// Returns whether a subscription's next billing issues a document, or why it is not possible.
    pub fn issues_document(&self, index: usize) -> Predicted<bool> {
        Ok(self.next_document(&self.subscriptions[index])?.is_some())
    }

    /// Bills a subscription's next period, or ends it. A credit note gets the id `note_id`.
    pub fn bill(&mut self, index: usize, note_id: &str) -> Predicted {
        let mut subscription = self.subscriptions[index].clone();
        let is_last = subscription.status == "ending";
        if let Some(document) = self.next_document(&subscription)? {
            let is_credit = is_last && document.amounts.payable() < 0;
            let note = is_credit.then(|| self.credit_pending(&subscription, note_id).ok());
            let issued = match note.flatten() {
                Some(note) => note,
                None => self.issue_period(&mut subscription, document)?,
            };
            if subscription.terms["send"] == true {
                self.send(issued, &Value::Null)?;
            }
        }

        subscription.pending.clear();
        if is_last {
            subscription.status = "ended";
        } else {
            subscription.current = Some(subscription.period(subscription.periods));
            subscription.periods += 1;
        }
        self.subscriptions[index] = subscription;
        Ok(())
    }

    fn issue_period(
        &mut self,
        subscription: &mut Subscription,
        document: Document,
    ) -> Predicted<usize> {
        let index = self.invoices.len();
        let lines = &document.amounts.lines;
        subscription.billed = lines[..lines.len() - subscription.pending.len()].to_vec();
        subscription.billed_by = Some(index);
        subscription.last_invoice = Some(index);

        self.invoices.push(Invoice {
            id: format!("sub:{}:{}", subscription.id, subscription.periods + 1),
            document,
            subscription: Some(subscription.id.clone()),
            ..Invoice::default()
        });
        self.issue(index, series(&subscription.terms))?;
        if subscription.terms["collect"] == true && self.invoices[index].open() > 0 {
            self.collect(index)?;
        }
        Ok(index)
    }

    fn credit_pending(&mut self, subscription: &Subscription, id: &str) -> Predicted<usize> {
        let index = subscription.last_invoice.expect("a period was billed");
        let currency = text(&subscription.terms["currency"]);
        let lines = subscription
            .pending
            .iter()
            .map(|line| Line::flat(-line.amount(), line.rate, currency));
        self.check_creditable(index)?;
        self.issue_credit(index, &json!({"id": id}), lines.collect(), Vec::new())
    }
}
