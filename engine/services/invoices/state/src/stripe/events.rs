//! Reads Stripe's events and objects.
//!
//! Events have the API version of their webhook endpoint, so only fields that all versions have are required.

use super::{
    Dispute, Facts, Notice, Refund, SECOND, Transaction,
    account::{Action, BalanceTransaction, Claim, Event, Payout},
    dates,
};
use holdfast_money::{Currency, Date, MAX_AMOUNT};
use serde_json::Value;

/// The payment intent metadata key that holds the invoice id or number.
pub const INVOICE: &str = "holdfast_invoice";
/// The maximum length of a Stripe id, in bytes.
const MAX_ID: usize = 255;
/// The maximum length of a description that is kept, in characters.
const MAX_DESCRIPTION: usize = 100;

/// A field of a Stripe object that is missing or invalid.
#[derive(Debug)]
pub struct InvalidField(&'static str);

impl std::fmt::Display for InvalidField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}` is missing or invalid", self.0)
    }
}

type Parsed<T> = Result<T, InvalidField>;

/// Returns the number of decimals that Stripe uses for a currency. For these codes it differs from ISO 4217.
fn exponent(currency: Currency) -> u32 {
    match currency.code() {
        "ISK" | "UGX" => 2,
        "MGA" => 0,
        _ => currency.exponent(),
    }
}

/// Converts minor units to Stripe's units, if the result is exact.
pub fn to_stripe_units(amount: i64, currency: Currency) -> Option<i64> {
    let product = i128::from(amount) * 10_i128.pow(exponent(currency));
    let divisor = 10_i128.pow(currency.exponent());
    let quotient = i64::try_from(product / divisor).ok();
    quotient.filter(|_| product % divisor == 0)
}

/// Reads an amount, and converts it to minor units. Only a fee can need rounding.
fn signed_amount(object: &Value, field: &'static str, currency: Currency) -> Parsed<i64> {
    let units = object[field].as_i64().ok_or(InvalidField(field))?;
    let product = i128::from(units) * 10_i128.pow(currency.exponent());
    let divisor = 10_i128.pow(exponent(currency));
    let rounded = (product + product.signum() * (divisor / 2)) / divisor;

    let amount = i64::try_from(rounded).ok();
    let amount = amount.filter(|amount| (-MAX_AMOUNT..=MAX_AMOUNT).contains(amount));
    amount.ok_or(InvalidField(field))
}

fn amount(object: &Value, field: &'static str, currency: Currency) -> Parsed<i64> {
    match signed_amount(object, field, currency)? {
        ..0 => Err(InvalidField(field)),
        amount => Ok(amount),
    }
}

fn currency(object: &Value) -> Parsed<Currency> {
    let code = object["currency"].as_str();
    code.and_then(|code| code.parse().ok())
        .ok_or(InvalidField("currency"))
}

/// Returns the id of an object, or of a reference that may be expanded.
pub fn id(reference: &Value) -> Option<&str> {
    let id = reference.as_str().or(reference["id"].as_str());
    id.filter(|id| (1..=MAX_ID).contains(&id.len()))
}

/// Reads the amounts of a balance transaction.
pub fn transaction(object: &Value) -> Parsed<Transaction> {
    let currency = currency(object)?;
    Ok(Transaction {
        currency,
        amount: signed_amount(object, "amount", currency)?,
        fee: signed_amount(object, "fee", currency)?,
        created: object["created"].as_u64(),
    })
}

/// Returns the amount that a payment intent has collected, and its currency.
pub fn received(intent: &Value) -> Parsed<(i64, Currency)> {
    let mut facts = Facts::new(currency(intent)?);
    facts.add_received(intent, "amount_received")?;
    Ok((facts.received, facts.currency))
}

fn name(object: &Value, field: &'static str) -> Parsed<String> {
    id(&object[field])
        .map(str::to_owned)
        .ok_or(InvalidField(field))
}

/// Reads a balance transaction.
pub fn balance_transaction(object: &Value) -> Parsed<BalanceTransaction> {
    let amounts = transaction(object)?;
    amounts.created.ok_or(InvalidField("created"))?;
    let description = object["description"].as_str().map(|text| {
        let printable = text.chars().filter(|letter| !letter.is_control());
        printable.take(MAX_DESCRIPTION).collect()
    });
    Ok(BalanceTransaction {
        id: name(object, "id")?,
        kind: name(object, "type")?,
        source: name(object, "source").ok(),
        description,
        amounts,
    })
}

/// Reads a payout.
pub fn payout(object: &Value) -> Parsed<Payout> {
    // Stripe gives the day of arrival as its midnight in UTC.
    let arrival = object["arrival_date"].as_u64();
    Ok(Payout {
        id: name(object, "id")?,
        status: name(object, "status")?,
        arrival: arrival.and_then(|seconds| Date::at(seconds.saturating_mul(SECOND), "UTC")),
    })
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Facts {
    /// Adds a balance transaction if its reference is expanded, and returns its id. Any other is looked up later.
    fn add_transaction(&mut self, reference: &Value) -> Option<String> {
        let id = id(reference)?.to_owned();
        if let Ok(transaction) = transaction(reference) {
            self.transactions.insert(id.clone(), transaction);
        }
        Some(id)
    }

    /// Adds the balance transaction of a charge.
    pub fn add_charge_transaction(&mut self, charge: &Value) {
        self.charge_transaction = self.add_transaction(&charge["balance_transaction"]);
    }

    /// Reads what a payment intent or a charge has collected. `field` may be absent if it is the whole `amount`.
    fn add_received(&mut self, object: &Value, field: &'static str) -> Parsed<()> {
        let field = if object[field].is_null() {
            "amount"
        } else {
            field
        };
        self.received = amount(object, field, self.currency)?;
        self.is_partly_captured = object[field].as_i64() < object["amount"].as_i64();
        Ok(())
    }

    fn add_charge(&mut self, kind: &str, charge: &Value, time: Option<u64>) -> Parsed<()> {
        self.charge = id(charge).map(str::to_owned);
        self.add_received(charge, "amount_captured")?;
        self.add_charge_transaction(charge);

        if kind == "charge.refunded" {
            let total = amount(charge, "amount_refunded", self.currency)?;
            self.refund_totals.insert((time.unwrap_or(0), total));
        }
        for refund in items(&charge["refunds"]["data"]) {
            self.add_refund(kind, refund, time)?;
        }
        Ok(())
    }

    fn add_refund(&mut self, kind: &str, refund: &Value, time: Option<u64>) -> Parsed<()> {
        let id = id(refund).ok_or(InvalidField("id"))?;
        let amount = amount(refund, "amount", self.currency)?;
        let has_failed = kind == "refund.failed"
            || matches!(refund["status"].as_str(), Some("failed" | "canceled"));
        let failed_at = has_failed.then_some(time.unwrap_or(u64::MAX));
        self.refunds
            .insert(id.to_owned(), Refund { amount, failed_at });

        for field in ["balance_transaction", "failure_balance_transaction"] {
            if let Some(transaction) = self.add_transaction(&refund[field]) {
                self.sources.insert(transaction, amount);
            }
        }
        Ok(())
    }

    fn add_dispute(&mut self, kind: &str, dispute: &Value) -> Parsed<()> {
        let id = id(dispute).ok_or(InvalidField("id"))?;
        let disputed = amount(dispute, "amount", self.currency)?;
        let list = &dispute["balance_transactions"];

        let mut funds = Dispute::default();
        for reference in items(list) {
            if let Some(transaction) = self.add_transaction(reference) {
                self.sources.insert(transaction, disputed);
            }
            if let Ok(transaction) = transaction(reference) {
                let moved = if transaction.currency == self.currency {
                    transaction.amount
                } else {
                    transaction.amount.signum() * disputed
                };
                funds.withdrawn = (funds.withdrawn - moved.min(0)).min(MAX_AMOUNT);
                funds.reinstated = (funds.reinstated + moved.max(0)).min(MAX_AMOUNT);
            }
        }

        // Without a balance transaction, the event's type and the status tell. An inquiry moves no money.
        let status = dispute["status"].as_str().unwrap_or_default();
        let is_reinstated = kind == "charge.dispute.funds_reinstated";
        let is_withdrawn = is_reinstated
            || kind == "charge.dispute.funds_withdrawn"
            || status == "lost"
            || (list.is_null() && matches!(status, "needs_response" | "under_review"));
        if funds.withdrawn == 0 && is_withdrawn {
            funds.withdrawn = disputed;
        }
        if funds.reinstated == 0 && (is_reinstated || (status == "won" && items(list).is_empty())) {
            funds.reinstated = disputed;
        }
        self.disputes.insert(id.to_owned(), funds);
        Ok(())
    }
}

/// The kinds of object whose events can move money.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Intent,
    Charge,
    Refund,
    Dispute,
}

fn subject(kind: &str, object: &Value) -> Option<Subject> {
    match kind {
        "payment_intent.succeeded" => Some(Subject::Intent),
        "charge.succeeded" | "charge.captured" | "charge.updated" | "charge.refunded" => {
            let is_unpaid = matches!(object["status"].as_str(), Some("failed" | "pending"));
            (!is_unpaid && object["captured"] != false).then_some(Subject::Charge)
        }
        "refund.created" | "refund.updated" | "refund.failed" | "charge.refund.updated" => {
            Some(Subject::Refund)
        }
        _ => kind
            .starts_with("charge.dispute.")
            .then_some(Subject::Dispute),
    }
}

/// Reads an event. Returns `None` if it cannot move money.
fn notice(event: &Value) -> Parsed<Option<Notice>> {
    let kind = event["type"].as_str().unwrap_or_default();
    let object = &event["data"]["object"];
    let Some(subject) = subject(kind, object).filter(|_| object.is_object()) else {
        return Ok(None);
    };

    let time = event["created"].as_u64();
    let mut facts = Facts::new(currency(object)?);
    facts.charge = id(&object["charge"])
        .or(id(&object["latest_charge"]))
        .map(str::to_owned);
    match subject {
        Subject::Intent => facts.add_received(object, "amount_received")?,
        Subject::Charge => facts.add_charge(kind, object, time)?,
        Subject::Refund => facts.add_refund(kind, object, time)?,
        Subject::Dispute => facts.add_dispute(kind, object)?,
    }

    let intent = id(&object["payment_intent"]);
    let payment = intent.or(id(&object["charge"])).or(id(object));
    Ok(Some(Notice {
        payment: payment.ok_or(InvalidField("id"))?.to_owned(),
        time,
        is_preliminary: subject == Subject::Charge && intent.is_some() && kind != "charge.refunded",
        facts,
    }))
}

/// Returns the actions that apply an event. A payment comes first, and the rest applies even if its invoice rejects it.
pub fn actions(event: &Value) -> Parsed<Vec<Action>> {
    let notice = notice(event)?;
    let object = &event["data"]["object"];
    let is_collecting = matches!(
        event["type"].as_str(),
        Some(
            "payment_intent.succeeded"
                | "payment_intent.processing"
                | "payment_intent.amount_capturable_updated"
        )
    );
    let named = id(object).zip(object["metadata"][INVOICE].as_str());
    let claim = named
        .filter(|_| is_collecting)
        .map(|(intent, invoice)| Claim {
            intent: intent.to_owned(),
            invoice: invoice.to_owned(),
        });
    if notice.is_none() && claim.is_none() {
        return Ok(Vec::new());
    }

    let created = dates::created(event);
    let payment = notice
        .as_ref()
        .zip(claim.clone())
        .map(|(notice, claim)| Action::Payment {
            invoice: claim.invoice,
            intent: claim.intent,
            amount: notice.facts.received,
            currency: notice.facts.currency,
            time: created,
        });
    let times = notice.as_ref().map(|notice| dates::of_event(event, notice));
    let rest = Action::Event(Event {
        id: id(event).map(str::to_owned),
        created,
        times: times.unwrap_or_default(),
        notice,
        claim,
    });
    Ok(payment.into_iter().chain([rest]).collect())
}

/// Returns whether an event is from live mode and the API key from test mode, or the reverse.
pub fn is_of_other_mode(event: &Value, key: &str) -> bool {
    match (event["livemode"].as_bool(), key.trim().split('_').nth(1)) {
        (Some(is_live), Some("live")) => !is_live,
        (Some(is_live), Some("test")) => is_live,
        _ => false,
    }
}
