//! The times at which Stripe has moved the money of a payment.

use super::{Facts, Notice};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The keys of the payment itself, of its refunds, and of the refunds that have failed.
pub(crate) const RECEIVED: &str = "received";
pub(crate) const REFUNDED: &str = "refunded";
pub(crate) const REFUND_FAILED: &str = "refund-failed";
/// The start of the year 2000. Stripe is younger, so an earlier time is a placeholder.
const EARLIEST: u64 = 946_684_800;

/// Times in seconds, by [`RECEIVED`], the id of a refund, or the key of a dispute's movement.
pub type Times = BTreeMap<String, u64>;

/// The dates of a payment. Only commands of data version 30 create them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Dates {
    /// The times that Stripe has reported.
    pub times: Times,
    /// The unsigned amounts that have been booked, by `key:date`.
    pub booked: BTreeMap<String, i64>,
}

impl Dates {
    /// Keeps the earliest report of each movement, so that the order of events does not matter.
    pub(crate) fn merge(&mut self, times: Times) {
        for (key, time) in times {
            let known = self.times.entry(key).or_insert(time);
            *known = time.min(*known);
        }
    }

    /// Returns the time of a movement, or else the latest possible one.
    fn time(&self, key: &str) -> u64 {
        self.times.get(key).copied().unwrap_or(u64::MAX)
    }

    /// Returns each time at which a total has grown, with the unsigned total at that time, oldest first.
    pub(crate) fn history(&self, facts: &Facts, key: &str, total: i64) -> Vec<(u64, i64)> {
        match key {
            REFUNDED => {
                let refunds = facts.refunds.keys().map(|id| self.time(id));
                let totals = facts.refund_totals.iter().map(|(time, _)| *time);
                let refunded_until = |time: u64| {
                    let mut earlier = facts.clone();
                    earlier.refunds.retain(|id, _| self.time(id) <= time);
                    earlier.refund_totals.retain(|(at, _)| *at <= time);
                    (time, earlier.refunded().min(total))
                };
                let times = BTreeSet::from_iter(refunds.chain(totals));
                times.into_iter().map(refunded_until).collect()
            }
            REFUND_FAILED => {
                let times = facts.refunds.values().filter_map(|refund| refund.failed_at);
                let failed_until = |time| (time, facts.failed_refunds_where(|at| at <= time));
                BTreeSet::from_iter(times)
                    .into_iter()
                    .map(failed_until)
                    .collect()
            }
            _ => vec![(self.time(key), total)],
        }
    }
}

/// Returns the `created` of an object.
pub fn created(object: &Value) -> Option<u64> {
    object["created"].as_u64().filter(|time| *time >= EARLIEST)
}

/// Returns the times of the movements that an event reports. An object's own time prevails, because the event may repeat
/// what an earlier one has reported.
pub(crate) fn of_event(event: &Value, notice: &Notice) -> Times {
    let object = &event["data"]["object"];
    let mut times = Times::new();
    let mut add = |key: String, own: Option<u64>| {
        times.extend(own.or(created(event)).map(|time| (key, time)));
    };

    // A payment intent or a charge is created before it succeeds, for a direct debit by days.
    if matches!(
        event["type"].as_str(),
        Some("payment_intent.succeeded" | "charge.succeeded" | "charge.captured")
    ) {
        add(RECEIVED.to_owned(), None);
    }

    let listed = object["refunds"]["data"].as_array().into_iter().flatten();
    for refund in listed.chain([object]) {
        let id = refund["id"].as_str();
        if let Some(id) = id.filter(|id| notice.facts.refunds.contains_key(*id)) {
            add(id.to_owned(), created(refund));
        }
    }

    for (id, dispute) in &notice.facts.disputes {
        for (name, amount, sign) in [
            ("withdrawn", dispute.withdrawn, -1),
            ("reinstated", dispute.reinstated, 1),
        ] {
            let transactions = notice.facts.transactions.values();
            let own = transactions.filter(|transaction| transaction.amount.signum() == sign);
            if amount > 0 {
                let time = own.filter_map(|transaction| transaction.created).min();
                add(format!("{id}:{name}"), time);
            }
        }
    }
    times
}
