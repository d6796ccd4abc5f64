//! The state of an invoice or a credit note, with its events and ledger entries.

use super::{
    Model,
    amounts::{HUNDRED, Rate, STACKED, Subtotal, decimals, share},
    calendar::{Day, date},
    compose::Document,
    items,
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

#[derive(Clone)]
pub struct Payment {
    /// The id, unless the service chooses it.
    pub id: Option<String>,
    /// Negative for a refund.
    pub amount: i64,
    pub day: Day,
    pub method: String,
    /// Whether it comes from a bank statement.
    pub is_imported: bool,
}

pub struct Event {
    pub kind: &'static str,
    /// The summary after the event.
    pub summary: Value,
    /// The webhooks that must receive it.
    pub webhooks: Vec<String>,
}

#[derive(Clone)]
pub struct Entry {
    /// The version of the invoice after the entry.
    pub version: usize,
    pub day: Day,
    pub postings: BTreeMap<String, i64>,
}

#[derive(Clone, Debug)]
pub struct Mail {
    pub to: Vec<String>,
    /// The number of a reminder, or 0.
    pub reminder: i64,
    /// The open amount when it was sent. Unknown if a charge ran at the same time.
    pub open: Option<i64>,
}

/// A charge that has not ended.
#[derive(Clone)]
pub struct Charge {
    pub amount: i64,
    /// The customer's `stripe_customer` and `stripe_payment_method` at the time of the request.
    pub details: [Value; 2],
    /// Whether the service is known to have recorded a payment intent.
    pub is_prepared: bool,
}

/// A credit for one line of an invoice.
#[derive(Clone)]
pub struct LineCredit {
    pub(super) index: usize,
    /// The quantity, unless the credit has a price of its own.
    pub(super) quantity: Option<i64>,
    pub(super) amount: i64,
}

#[derive(Clone, Default)]
pub struct Invoice {
    pub id: String,
    /// The request that created it.
    pub request: Value,
    /// The content of a draft.
    pub draft: Value,
    pub document: Document,
    pub number: Option<String>,
    pub status: &'static str,
    pub is_deleted: bool,
    /// The index and the id of the invoice that a credit note corrects.
    pub corrects: Option<(usize, String)>,
    pub subscription: Option<String>,
    pub payments: Vec<Payment>,
    pub credited: i64,
    pub written_off: i64,
    /// The amounts that have not been credited.
    pub creditable: BTreeMap<Rate, Subtotal>,
    /// The credits for single lines.
    pub line_credits: Vec<LineCredit>,
    pub sent_on: Option<Day>,
    pub sent_to: Vec<String>,
    pub reminders: i64,
    pub reminded_on: Option<Day>,
    pub events: Vec<Arc<Event>>,
    pub entries: Vec<Entry>,
    pub queued_mails: VecDeque<Mail>,
    pub failed_mails: Vec<Mail>,
    pub sent_mails: Vec<Mail>,
    pub charge: Option<Charge>,
}

impl Invoice {
    /// Returns whether it is a finalised invoice that is not void.
    pub fn is_in_force(&self) -> bool {
        !matches!(self.status, "draft" | "void" | "issued")
    }

    pub fn payable(&self) -> i64 {
        if self.is_in_force() {
            self.document.amounts.payable()
        } else {
            0
        }
    }

    /// Returns the payments minus the refunds.
    pub fn received(&self) -> i64 {
        self.payments.iter().map(|payment| payment.amount).sum()
    }

    /// Returns the open and written-off amounts together.
    pub fn unsettled(&self) -> i64 {
        (self.payable() - self.received() - self.credited).max(0)
    }

    pub fn open(&self) -> i64 {
        self.unsettled() - self.written_off
    }

    pub fn overpaid(&self) -> i64 {
        (self.received() + self.credited - self.payable()).max(0)
    }

    fn current_status(&self, today: Day) -> &'static str {
        let is_open = self.open() > 0;
        if !self.is_in_force() {
            self.status
        } else if is_open && today > self.document.due_date {
            "overdue"
        } else if is_open && self.received() > 0 {
            "partly-paid"
        } else if is_open && self.sent_on.is_some() {
            "sent"
        } else if is_open {
            "open"
        } else if self.written_off > 0 {
            "uncollectible"
        } else if self.credited > 0 && self.credited >= self.payable() {
            "credited"
        } else {
            "paid"
        }
    }

    /// Returns the fields of the summary that no background task changes.
    pub fn identity(&self) -> Value {
        let document = &self.document;
        json!({
            "id": self.id,
            "number": self.number,
            "kind": if self.corrects.is_some() { "credit-note" } else { "invoice" },
            "customer": document.customer,
            "customer_name": document.fields["buyer"]["name"],
            "issue_date": date(document.issue_date),
            "due_date": date(document.due_date),
            "currency": document.currency,
            "decimals": decimals(&document.currency),
            "total": document.amounts.total(),
            "payable": self.payable(),
            "credited": self.credited,
            "corrects": self.corrects.as_ref().map(|(_, id)| id),
            "subscription": self.subscription,
        })
    }

    pub fn summary(&self) -> Value {
        let paid: i64 = self
            .payments
            .iter()
            .map(|payment| payment.amount.max(0))
            .sum();
        let mut summary = self.identity();
        summary["status"] = json!(self.status);
        summary["version"] = json!(self.events.len());
        summary["paid"] = json!(paid);
        summary["refunded"] = json!(paid - self.received());
        summary["written_off"] = json!(self.written_off);
        summary["open"] = json!(self.open());
        summary["overpaid"] = json!(self.overpaid());
        summary["sent_on"] = json!(self.sent_on.map(date));
        summary["sent_to"] = json!(self.sent_to);
        summary["reminders"] = json!(self.reminders);
        summary["reminded_on"] = json!(self.reminded_on.map(date));
        summary
    }

    pub fn document_json(&self) -> Value {
        let mut document = self.document.fields.clone();
        let amounts = self.document.amounts.json();
        for name in ["lines", "taxes", "totals"] {
            document[name] = amounts[name].clone();
        }
        document["number"] = json!(self.number);
        if self.corrects.is_none() {
            document["payment"]["reference"] = json!(self.number);
        }
        document
    }

    /// Returns the postings that the ledger needs, besides `postings`, to reflect the invoice's amounts.
    fn balance(&self, mut postings: BTreeMap<String, i64>) -> BTreeMap<String, i64> {
        for (account, balance) in [
            ("assets:receivable", self.open()),
            ("liabilities:customer-credit", -self.overpaid()),
            ("expenses:bad-debts", self.written_off),
        ] {
            let account = format!("{account}:{}", self.document.currency);
            let booked: i64 = self
                .entries
                .iter()
                .filter_map(|entry| entry.postings.get(&account))
                .sum();
            postings.insert(account, balance - booked);
        }
        postings.retain(|_, amount| *amount != 0);
        postings
    }
}

/// Returns the postings for the income and VAT of a document. A `sign` of -1 reverses them.
pub fn sale(document: &Document, sign: i64) -> BTreeMap<String, i64> {
    let currency = &document.currency;
    let amounts = &document.amounts;
    let mut postings = BTreeMap::from([
        (format!("income:sales:{currency}"), -sign * amounts.net()),
        (
            format!("income:rounding:{currency}"),
            -sign * amounts.rounding,
        ),
        (
            format!("liabilities:prepayments:{currency}"),
            sign * amounts.prepaid,
        ),
    ]);
    for (rate, subtotal) in &amounts.subtotals {
        if rate.is_stacked() {
            // The larger tax takes the rounding difference.
            let smaller = share(subtotal.net, STACKED[0].1, HUNDRED);
            for ((name, percent), tax) in STACKED.into_iter().zip([smaller, subtotal.tax - smaller])
            {
                let percent = Rate { percent, ..*rate }.percent_text();
                postings.insert(
                    format!("liabilities:tax:{currency}:{percent}:{name}"),
                    -sign * tax,
                );
            }
            continue;
        }
        let mut account = format!("liabilities:vat:{currency}:{}", rate.percent_text());
        if let Some(Some(id)) = document.rate_ids.get(rate) {
            account += &format!(":{id}");
        }
        *postings.entry(account).or_default() -= sign * subtotal.tax;
    }
    postings
}

impl Model {
    /// Records the event and the ledger entry for a change to an invoice's amounts.
    pub(super) fn book(
        &mut self,
        index: usize,
        kind: &'static str,
        day: Day,
        postings: BTreeMap<String, i64>,
    ) {
        let invoice = &mut self.invoices[index];
        invoice.written_off = invoice.written_off.min(invoice.unsettled());
        let postings = invoice.balance(postings);
        if !postings.is_empty() {
            let version = invoice.events.len() + 1;
            invoice.entries.push(Entry {
                version,
                day,
                postings,
            });
        }
        self.emit(index, kind);
    }

    /// Updates an invoice's status, and records an event.
    pub(super) fn emit(&mut self, index: usize, kind: &'static str) {
        let webhooks = self.records.get("webhooks").into_iter().flatten();
        let webhooks = webhooks.filter(|(_, webhook)| {
            let kinds = items(&webhook["events"]);
            kinds.is_empty() || kinds.iter().any(|candidate| candidate == kind)
        });
        let webhooks = webhooks.map(|(id, _)| id.clone()).collect();

        let invoice = &mut self.invoices[index];
        let was_overdue = invoice.status == "overdue";
        invoice.status = invoice.current_status(self.today);
        let mut summary = invoice.summary();
        summary["version"] = json!(invoice.events.len() + 1);
        invoice.events.push(Arc::new(Event {
            kind,
            summary,
            webhooks,
        }));

        if invoice.status == "overdue" && !was_overdue && kind != "invoice.overdue" {
            self.emit(index, "invoice.overdue");
        }
    }
}
