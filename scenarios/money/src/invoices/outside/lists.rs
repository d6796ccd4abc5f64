//! Stripe's lists of events, balance transactions and payouts.

use super::Reply;
use http::StatusCode;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The maximum length of a page. It is far below Stripe's, so that short runs need several pages.
const MAX_PAGE: usize = 7;

/// The objects of each list, in the order in which they were added. Times are Unix seconds.
#[derive(Default)]
pub struct Lists {
    pub events: Vec<Value>,
    pub transactions: Vec<Value>,
    pub payouts: Vec<Value>,
    /// The seconds by which a workload has moved Stripe's clock ahead.
    pub clock_offset: u64,
}

impl Lists {
    /// Adds an event, which must have `created`, and gives it an id if it has none.
    pub fn add_event(&mut self, mut event: Value) {
        if event["id"].is_null() {
            event["id"] = json!(format!("evt_listed_{}", self.events.len()));
        }
        self.events.push(event);
    }

    /// Adds a balance transaction. `amount` is negative if it leaves the balance. Returns its id.
    pub fn add_transaction(
        &mut self,
        kind: &str,
        source: Option<&str>,
        (amount, currency): (i64, &str),
        created: u64,
    ) -> String {
        let id = format!("txn_listed_{}", self.transactions.len());
        self.transactions.push(json!({
            "id": id, "type": kind, "source": source, "amount": amount, "fee": 0, "net": amount,
            "currency": currency.to_lowercase(), "created": created,
        }));
        id
    }

    /// Returns the balance in a currency.
    pub fn balance(&self, currency: &str) -> i64 {
        let transactions = self.transactions.iter();
        transactions
            .filter(|transaction| transaction["currency"] == currency.to_lowercase())
            .filter_map(|transaction| transaction["net"].as_i64())
            .sum()
    }

    /// Debits the balance with a fee that belongs to no payment.
    pub fn charge_fee(&mut self, amount: i64, currency: &str, created: u64) {
        self.add_transaction("stripe_fee", None, (-amount, currency), created);
    }

    /// Debits the balance with a payout that arrives two days later. Returns the payout's id.
    pub fn pay_out(&mut self, amount: i64, currency: &str, created: u64) -> String {
        let id = format!("po_{}", self.payouts.len());
        let transaction = self.add_transaction("payout", Some(&id), (-amount, currency), created);
        self.payouts.push(json!({
            "id": id, "amount": amount, "currency": currency.to_lowercase(), "status": "paid", "created": created,
            "arrival_date": created + 2 * 86_400, "balance_transaction": transaction,
        }));
        id
    }

    /// Returns a payout to the balance.
    pub fn fail_payout(&mut self, id: &str, created: u64) {
        let payout = self.payouts.iter_mut().find(|payout| payout["id"] == id);
        let payout = payout.expect("the payout exists");
        payout["status"] = json!("failed");

        let amount = payout["amount"].as_i64().unwrap_or_default();
        let currency = payout["currency"].as_str().unwrap_or_default().to_owned();
        self.add_transaction("payout_failure", Some(id), (amount, &currency), created);
    }
}

/// Returns the page of a list that a query string selects, newest first.
pub(super) fn page(objects: &[Value], query: &str) -> Reply {
    let invalid = |message: String| {
        let error = json!({"error": {"type": "invalid_request_error", "message": message}});
        (StatusCode::BAD_REQUEST, error)
    };
    let mut parameters: BTreeMap<_, _> = url::form_urlencoded::parse(query.as_bytes()).collect();
    let limit = parameters.remove("limit");
    let after = parameters.remove("starting_after");
    if let Some(name) = parameters.keys().next() {
        return invalid(format!("unknown parameter {name}"));
    }
    let Ok(limit @ 1..=100) = limit.map_or(Ok(10), |limit| limit.parse::<usize>()) else {
        return invalid("invalid limit".to_owned());
    };

    let mut sorted = Vec::from_iter(objects);
    sorted.sort_by_key(|object| object["created"].as_u64());
    if let Some(after) = after {
        let Some(index) = sorted.iter().position(|object| object["id"] == *after) else {
            return invalid(format!("no such object: {after}"));
        };
        sorted.truncate(index);
    }

    let data = Vec::from_iter(sorted.iter().rev().take(limit.min(MAX_PAGE)));
    let page = json!({"object": "list", "has_more": data.len() < sorted.len(), "data": data});
    (StatusCode::OK, page)
}
