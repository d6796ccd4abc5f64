//! Card payments at Stripe, whose events arrive days late or never, repeatedly and in any order.

use super::DAY;
use crate::invoices::{
    model::{calendar::Day, text},
    outside::provider::{self, Objects},
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

pub const CUSTOMER: &str = "card";
pub const SECRET: &str = provider::EVENT_SECRET;
/// The amount of every payment, in cents.
pub const TOTAL: i64 = 4_000;
/// The amount of every refund and dispute.
pub const PART: i64 = TOTAL / 4;
const FEE: i64 = 204;
const DISPUTE_FEE: i64 = 1_500;
/// The US cents that Stripe pays out for a euro cent.
pub const EXCHANGE_RATE: i64 = 2;

/// The days after which an event arrives, if ever.
const DELAYS: [Option<i64>; 6] = [Some(0), Some(0), Some(1), Some(2), Some(4), None];

/// How a payment is linked to its invoice.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Link {
    #[default]
    Linked,
    /// Its events name no invoice, and the bookkeeper has not resolved it yet.
    Missing,
    Assigned,
    Dismissed,
}

/// Where the balance transactions of a payment's charge and refunds are. Those of disputes are always in events.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Source {
    #[default]
    Events,
    /// Events have at most their ids.
    Api,
    /// The API does not have the payment either.
    Nowhere,
}

/// A card payment in euros.
#[derive(Clone, Default)]
pub struct Payment {
    pub invoice: String,
    pub link: Link,
    /// The day of its charge.
    pub day: Day,
    /// Whether Stripe settles it in US dollars.
    pub is_converted: bool,
    /// The refunds that have not failed.
    pub refunded: i64,
    /// The funds that disputes have withdrawn and not reinstated.
    pub disputed: i64,
    source: Source,
    /// The fee of its dispute, in the settlement currency.
    dispute_fee: Option<i64>,
    /// Its events, oldest first.
    events: Vec<Value>,
    objects: Objects,
    /// Its balance transactions, as Stripe lists them.
    pub transactions: Vec<Value>,
    /// The time from which its events follow each other by a second.
    time: u64,
    /// The numbers of its events and balance transactions that are in Stripe's lists.
    listed: (usize, usize),
    charge: Value,
    /// The days on which it is still to be refunded and disputed.
    refund_day: Option<Day>,
    dispute_day: Option<Day>,
    /// Whether the bookkeeper records its first refund too.
    is_refund_recorded: bool,
}

impl Payment {
    pub fn id(&self) -> String {
        format!("pi_{}", self.invoice)
    }

    pub fn has_invoice(&self) -> bool {
        matches!(self.link, Link::Linked | Link::Assigned)
    }

    pub fn net(&self) -> i64 {
        TOTAL - self.refunded - self.disputed
    }

    /// Returns whether the engine can know all fees. It looks up only those of payments that have an invoice.
    pub fn has_all_fees(&self) -> bool {
        match self.source {
            Source::Events => true,
            Source::Api => self.has_invoice(),
            Source::Nowhere => false,
        }
    }

    /// Returns the fees that the engine can know, in the settlement currency.
    pub fn fees(&self) -> impl Iterator<Item = i64> + use<> {
        let charge = self.has_all_fees().then_some(FEE);
        charge.into_iter().chain(self.dispute_fee)
    }

    /// Returns the code of the settlement currency.
    pub fn currency(&self) -> &'static str {
        if self.is_converted { "USD" } else { "EUR" }
    }

    fn emit(&mut self, kind: &str, mut object: Value) {
        object["currency"] = json!("eur");
        if kind != "payment_intent.succeeded" {
            object["payment_intent"] = json!(self.id());
        }
        let id = format!("evt_{}_{}", self.invoice, self.events.len());
        let event =
            json!({"id": id, "type": kind, "created": self.now(), "data": {"object": object}});
        self.events.push(event);
    }

    fn now(&self) -> u64 {
        self.time + self.events.len() as u64 + 1
    }

    /// Adds the versions of an object to the API. Returns the reference to it that events have.
    fn publish(&mut self, collection: &str, versions: Vec<Value>) -> Value {
        let object = versions.last().cloned().unwrap_or_default();
        let key = format!("{collection}/{}", text(&object["id"]));
        let (versions, reference) = match self.source {
            Source::Events => (versions, object),
            Source::Api => (versions, object["id"].clone()),
            Source::Nowhere => (vec![Value::Null], object["id"].clone()),
        };
        self.objects.insert(key, versions);
        reference
    }

    fn publish_transaction(&mut self, kind: &str, cents: i64, fee: i64) -> Value {
        let transaction = self.transaction(kind, cents, fee);
        self.publish("balance_transactions", vec![transaction])
    }

    fn transaction(&mut self, kind: &str, cents: i64, fee: i64) -> Value {
        let id = format!("txn_{}_{}", self.invoice, self.transactions.len() + 1);
        let (amount, currency) = if self.is_converted {
            (EXCHANGE_RATE * cents, "usd")
        } else {
            (cents, "eur")
        };
        let transaction = json!({
            "id": id, "type": kind, "amount": amount, "fee": fee, "net": amount - fee, "currency": currency,
            "created": self.now(),
        });
        self.transactions.push(transaction.clone());
        transaction
    }

    /// Reports the payment, and attempts that have moved no money. Returns the charge.
    fn collect(&mut self, rng: &mut SeededRng) -> Value {
        let metadata =
            (self.link == Link::Linked).then(|| json!({"holdfast_invoice": self.invoice}));
        let id = format!("ch_{}", self.invoice);
        let mut intent =
            json!({"id": self.id(), "amount": TOTAL, "metadata": metadata, "latest_charge": id});
        self.publish("payment_intents", vec![intent.clone()]);
        if rng.chance(0.5) {
            intent["latest_charge"] = Value::Null;
        }
        self.emit("payment_intent.succeeded", intent);

        let mut attempt = json!({"id": format!("ch_void_{}", self.invoice), "amount": 2 * TOTAL});
        let (field, value) = rng
            .pick(&[("status", json!("failed")), ("captured", json!(false))])
            .clone();
        attempt[field] = value;
        if rng.chance(0.3) {
            self.emit("charge.updated", attempt);
        }

        // The balance transaction may be created some time after the charge.
        let pending = json!({"id": id, "amount": TOTAL, "balance_transaction": null});
        let mut settled = pending.clone();
        let fee = if self.source == Source::Nowhere {
            0
        } else {
            FEE
        };
        settled["balance_transaction"] = self.publish_transaction("charge", TOTAL, fee);
        let mut versions = vec![pending.clone(); rng.range(0, 3) as usize];
        versions.push(settled.clone());
        self.publish("charges", versions);

        let is_reported = self.source == Source::Events || rng.chance(0.3);
        let charge = if is_reported { settled } else { pending };
        if is_reported || rng.chance(0.3) {
            self.emit("charge.updated", charge.clone());
        }
        charge
    }

    /// Refunds a part. Depending on the `style` of the webhook, Stripe reports the refund itself, the charge's total, or both.
    fn refund(&mut self, mut charge: Value, style: u64, may_fail: bool, rng: &mut SeededRng) {
        let id = format!("re_{}_{}", self.invoice, self.events.len());
        let transaction = self.publish_transaction("refund", -PART, 0);
        let mut refund = json!({"id": id, "amount": PART, "status": "pending", "balance_transaction": transaction});
        self.refunded += PART;
        charge["amount_refunded"] = json!(self.refunded);
        match style {
            0 => self.emit("refund.created", refund.clone()),
            1 if !self.is_converted => self.emit("charge.refunded", charge),
            2 => {
                charge["refunds"] = json!({"data": [refund]});
                self.emit("charge.refunded", charge);
            }
            _ => {
                self.emit("refund.created", refund.clone());
                self.emit("charge.refunded", charge);
            }
        }

        if may_fail && rng.chance(0.35) {
            refund["failure_balance_transaction"] =
                self.publish_transaction("refund_failure", PART, 0);
            self.refunded -= PART;
            let endings = [
                ("refund.failed", "pending"),
                ("refund.updated", "failed"),
                ("charge.refund.updated", "canceled"),
            ];
            let (kind, status) = *rng.pick(&endings);
            refund["status"] = json!(status);
            self.emit(kind, refund);
        }
    }

    /// Makes the refunds and the dispute of a day.
    fn advance(&mut self, day: Day, rng: &mut SeededRng) {
        if self.refund_day.take_if(|due| *due <= day).is_some() {
            let style = rng.range(0, 4);
            for _ in 0..rng.range(1, 3) {
                self.refund(self.charge.clone(), style, !self.is_refund_recorded, rng);
            }
        }
        if self.dispute_day.take_if(|due| *due <= day).is_some() {
            self.dispute(rng);
        }
    }

    /// Opens a dispute, which may stay open, be won or be lost.
    fn dispute(&mut self, rng: &mut SeededRng) {
        let mut dispute = json!({"id": format!("dp_{}", self.invoice), "amount": PART});
        let result = *rng.pick(&[None, Some("won"), Some("lost")]);
        let style = if self.is_converted {
            0
        } else {
            rng.range(0, 5)
        };
        let mut report = |payment: &mut Payment, kind: &str, status: &str, transactions: Value| {
            dispute["status"] = json!(status);
            dispute["balance_transactions"] = transactions;
            payment.emit(&format!("charge.dispute.{kind}"), dispute.clone());
        };

        match style {
            // The balance transactions show what has moved.
            0 | 1 => {
                self.dispute_fee = Some(DISPUTE_FEE);
                let mut transactions = vec![self.transaction("adjustment", -PART, DISPUTE_FEE)];
                report(self, "created", "needs_response", json!(transactions));
                if result == Some("won") {
                    transactions.push(self.transaction("adjustment", PART, 0));
                }
                if let Some(status) = result {
                    report(self, "closed", status, json!(transactions));
                }
            }
            // Only the types of the events show it.
            2 => {
                report(self, "funds_withdrawn", "under_review", json!([]));
                if result == Some("won") {
                    report(self, "funds_reinstated", "under_review", json!([]));
                }
            }
            // Only the status shows it.
            3 => {
                if result != Some("lost") {
                    report(self, "created", "needs_response", Value::Null);
                }
                if let Some(status) = result {
                    report(self, "closed", status, json!([]));
                }
            }
            // An inquiry moves no money.
            _ => {
                report(self, "created", "warning_needs_response", Value::Null);
                return report(self, "updated", "under_review", json!([]));
            }
        }
        if self.dispute_fee.is_none() {
            self.transaction("adjustment", -PART, 0);
            if result == Some("won") {
                self.transaction("adjustment", PART, 0);
            }
        }
        if result != Some("won") {
            self.disputed += PART;
        }
    }
}

/// The company's account at Stripe.
#[derive(Default)]
pub struct Stripe {
    pub payments: Vec<Payment>,
    /// The id of a payout that will return to the balance tomorrow.
    pub failing_payout: Option<String>,
    /// The events that have not been acknowledged for the last time, each with the day on which it arrives.
    undelivered: Vec<(Day, Value)>,
}

impl Stripe {
    /// Charges an invoice at a Unix time. The charge may be refunded in part, or disputed, within days.
    ///
    /// Returns the event of the payment if the bookkeeper must also record a refund that Stripe will report.
    pub fn charge(&mut self, invoice: &str, time: u64, rng: &mut SeededRng) -> Option<Value> {
        let source = *rng.pick(&[Source::Events, Source::Api, Source::Api, Source::Nowhere]);
        let mut payment = Payment {
            invoice: invoice.to_owned(),
            link: *rng.pick(&[Link::Linked, Link::Linked, Link::Missing]),
            day: time as i64 / DAY,
            is_converted: source != Source::Nowhere && rng.chance(0.3),
            source,
            time,
            ..Payment::default()
        };
        payment.charge = payment.collect(rng);

        // A payment that the bookkeeper may book by hand does not change afterwards.
        let is_linked = payment.link == Link::Linked;
        let days = payment.day..payment.day + if is_linked { 4 } else { 1 };
        let mut plan = |chance| {
            let day = rng.range(days.start as u64, days.end as u64) as Day;
            rng.chance(chance).then_some(day)
        };
        payment.refund_day = plan(0.65);
        payment.dispute_day = plan(0.6);
        payment.is_refund_recorded =
            is_linked && payment.refund_day == Some(payment.day) && rng.chance(0.7);

        let paid = payment
            .is_refund_recorded
            .then(|| payment.events[0].clone());
        self.payments.push(payment);
        paid
    }

    /// Makes the refunds and disputes that are due at a Unix time, and publishes all that is new.
    pub fn advance(&mut self, time: u64, api: &mut provider::State, rng: &mut SeededRng) {
        let today = time as i64 / DAY;
        for payment in &mut self.payments {
            payment.time = time;
            payment.advance(today, rng);
        }
        self.publish(today, api, rng);
    }

    /// Adds the new objects to the API, and sends the new events.
    pub fn publish(&mut self, today: Day, api: &mut provider::State, rng: &mut SeededRng) {
        for payment in &mut self.payments {
            let (events, transactions) = payment.listed;
            payment.listed = (payment.events.len(), payment.transactions.len());
            for event in &payment.events[events..] {
                api.lists.add_event(event.clone());
                if let Some(delay) = rng.pick(&DELAYS) {
                    self.undelivered.push((today + delay, event.clone()));
                }
            }
            let transactions = &payment.transactions[transactions..];
            api.lists.transactions.extend_from_slice(transactions);
            api.objects.append(&mut payment.objects);
        }
    }

    /// Returns the payments that the books must show.
    pub fn linked(&self) -> impl Iterator<Item = &Payment> {
        let payments = self.payments.iter();
        payments.filter(|payment| payment.has_invoice())
    }

    /// Returns any event that arrives today. It may be returned again later.
    pub fn next_event(&mut self, today: Day, rng: &mut SeededRng) -> Option<Value> {
        let indexes = 0..self.undelivered.len();
        let due = Vec::from_iter(indexes.filter(|index| self.undelivered[*index].0 <= today));
        if due.is_empty() {
            return None;
        }
        let index = *rng.pick(&due);
        Some(if rng.chance(0.2) {
            self.undelivered[index].1.clone()
        } else {
            self.undelivered.swap_remove(index).1
        })
    }
}
