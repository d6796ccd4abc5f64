//! The state of payments at Stripe.
//!
//! Stripe delivers events in any order and any number of times. Each event is therefore reduced to [`Facts`], which
//! merge to the same result in any order. The totals that follow from them never decrease, and `apply` books the
//! difference between those totals and what it has booked before.

pub mod account;
pub mod dates;
pub mod events;

use crate::store::body;
use holdfast_money::{Currency, Date};
use holdfast_tables::{Reader, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The number of consecutive failed lookups that raises the alarm. They take more than two hours.
const MAX_FAILED_LOOKUPS: u32 = 13;
/// The start of the reason of a charge that waits for a payment in progress. That raises no alarm.
///
/// Log entries and task rows store a reason only as text, so this prefix is part of their format.
pub const PROCESSING: &str = "Stripe is processing the payment";
pub(crate) const SECOND: u64 = 1_000_000_000;
const MAX_LOOKUP_BACKOFF: u64 = 3_600 * SECOND;

/// What is known about one payment. Amounts are in minor units of `currency`, and times in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// The currency.
    pub currency: Currency,
    /// The id of the charge.
    pub charge: Option<String>,
    /// The amount collected.
    pub received: i64,
    /// Whether less was captured than authorised.
    pub is_partly_captured: bool,
    /// The id of the charge's balance transaction.
    pub charge_transaction: Option<String>,
    /// The time and the `amount_refunded` of each `charge.refunded` event.
    pub refund_totals: BTreeSet<(u64, i64)>,
    /// The refunds, by id.
    pub refunds: BTreeMap<String, Refund>,
    /// The disputes, by id.
    pub disputes: BTreeMap<String, Dispute>,
    /// The amount of the refund or dispute that has caused each other balance transaction.
    pub sources: BTreeMap<String, i64>,
    /// The balance transactions whose content is known.
    pub transactions: BTreeMap<String, Transaction>,
}

/// A refund of a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refund {
    /// The amount, in minor units.
    pub amount: i64,
    /// The time of the earliest event that reports it as failed or cancelled.
    pub failed_at: Option<u64>,
}

/// A dispute about a payment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dispute {
    /// The amount that Stripe has withdrawn.
    pub withdrawn: i64,
    /// The amount that Stripe has returned.
    pub reinstated: i64,
}

/// A balance transaction, in the currency in which Stripe has settled it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The currency.
    pub currency: Currency,
    /// The gross amount, negative if it leaves the balance.
    pub amount: i64,
    /// Stripe's fee, in minor units.
    pub fee: i64,
    /// The time, in seconds since the Unix epoch.
    pub created: Option<u64>,
}

/// The content of one event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Notice {
    /// The id of the payment intent, or else of the charge.
    pub payment: String,
    /// The time of the event, in seconds since the Unix epoch.
    pub time: Option<u64>,
    /// Whether it only reports a charge, whose payment intent has an event of its own.
    pub is_preliminary: bool,
    /// What the event reports.
    pub facts: Facts,
}

/// The result of reading a payment's balance transactions from Stripe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lookup {
    /// The id of the payment at Stripe.
    pub payment: String,
    /// What was read.
    pub facts: Facts,
    /// The ids of the objects that Stripe does not have.
    pub unavailable: BTreeSet<String>,
    /// The reason to try again later.
    pub error: Option<String>,
}

fn sum(amounts: impl Iterator<Item = i64>) -> i64 {
    amounts.fold(0, i64::saturating_add)
}

impl Facts {
    /// Creates the facts of a payment about which nothing is known.
    pub fn new(currency: Currency) -> Facts {
        Facts {
            currency,
            charge: None,
            received: 0,
            is_partly_captured: false,
            charge_transaction: None,
            refund_totals: BTreeSet::new(),
            refunds: BTreeMap::new(),
            disputes: BTreeMap::new(),
            sources: BTreeMap::new(),
            transactions: BTreeMap::new(),
        }
    }

    /// Adds other facts about the same payment.
    pub fn merge(&mut self, other: Facts) {
        self.charge = self.charge.take().or(other.charge);
        self.received = self.received.max(other.received);
        self.is_partly_captured |= other.is_partly_captured;
        self.charge_transaction = self.charge_transaction.take().or(other.charge_transaction);
        self.refund_totals.extend(other.refund_totals);
        self.sources.extend(other.sources);
        self.transactions.extend(other.transactions);

        for (id, refund) in other.refunds {
            let known = self.refunds.entry(id).or_insert(refund);
            known.failed_at = known.failed_at.into_iter().chain(refund.failed_at).min();
        }
        for (id, dispute) in other.disputes {
            let known = self.disputes.entry(id).or_default();
            known.withdrawn = known.withdrawn.max(dispute.withdrawn);
            known.reinstated = known.reinstated.max(dispute.reinstated);
        }
    }

    fn failed_refunds_where(&self, predicate: impl Fn(u64) -> bool) -> i64 {
        let refunds = self.refunds.values();
        let failed = refunds.filter(|refund| refund.failed_at.is_some_and(&predicate));
        sum(failed.map(|refund| refund.amount))
    }

    /// Returns the sum of the refunds whose money has come back.
    pub fn failed_refunds(&self) -> i64 {
        self.failed_refunds_where(|_| true)
    }

    /// Returns the sum of all refunds, including those that have failed.
    ///
    /// A refund is reported both by itself and as part of its charge's total, which omits the refunds that have failed
    /// by then. Each report is a lower bound.
    pub fn refunded(&self) -> i64 {
        let listed = sum(self.refunds.values().map(|refund| refund.amount));
        let totals = self.refund_totals.iter().map(|(time, total)| {
            total.saturating_add(self.failed_refunds_where(|failed_at| failed_at < *time))
        });
        totals.fold(listed, i64::max)
    }

    /// Returns the sum that disputes have withdrawn and not reinstated.
    pub fn disputed(&self) -> i64 {
        let disputes = self.disputes.values();
        sum(disputes.map(|dispute| (dispute.withdrawn - dispute.reinstated).max(0)))
    }

    /// Returns the totals that change when money moves.
    pub fn totals(&self) -> [i64; 4] {
        [
            self.received,
            self.refunded(),
            self.failed_refunds(),
            self.disputed(),
        ]
    }

    /// Returns whether the refunds are ambiguous. Some API versions report the uncaptured remainder as a refund.
    pub fn has_ambiguous_refunds(&self) -> bool {
        self.is_partly_captured && self.refunded() > 0
    }
}

/// A payment at Stripe, and what has been booked of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tracked {
    /// The id of the payment intent, or else of the charge.
    pub id: String,
    /// The row id of its invoice, and the date of the payment there.
    pub paid: Option<(i64, Date)>,
    /// Whether an older version has recorded the payment. Its fee was then left to the user.
    pub predates_fees: bool,
    /// What is known about it.
    pub facts: Facts,
    /// The time of the latest event.
    pub time: Option<u64>,
    /// The totals of refunds and disputes that have been booked.
    pub booked: BTreeMap<String, i64>,
    /// The ids of the balance transactions that have been booked.
    pub booked_transactions: BTreeSet<String>,
    /// The part of the refunds that a user had already recorded.
    pub recorded_by_user: i64,
    /// The ids that Stripe could not look up.
    pub unavailable: BTreeSet<String>,
    /// The number of consecutive lookups that have failed.
    pub failed_lookups: u32,
    /// The reason for the last failed lookup.
    pub lookup_error: Option<String>,
    /// The earliest time of the next lookup, in nanoseconds.
    pub lookup_after: u64,
    /// The time until which the payment may lack an invoice without an alarm, in nanoseconds.
    pub quiet_until: u64,
    /// A currency other than the payment's, in which an event has reported money.
    pub other_currency: Option<Currency>,
    /// Whether an operator has ended its alarm.
    pub is_dismissed: bool,
    /// Its accounting dates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dates: Option<dates::Dates>,
}

impl Tracked {
    /// Begins to track a payment.
    pub fn new(id: &str, currency: Currency) -> Tracked {
        Tracked {
            id: id.to_owned(),
            paid: None,
            predates_fees: false,
            facts: Facts::new(currency),
            time: None,
            booked: BTreeMap::new(),
            booked_transactions: BTreeSet::new(),
            recorded_by_user: 0,
            unavailable: BTreeSet::new(),
            failed_lookups: 0,
            lookup_error: None,
            lookup_after: 0,
            quiet_until: u64::MAX,
            other_currency: None,
            is_dismissed: false,
            dates: None,
        }
    }

    /// Returns whether the id of the charge's balance transaction must be looked up.
    pub fn lacks_charge(&self) -> bool {
        self.facts.charge_transaction.is_none()
            && !self.predates_fees
            && !self.unavailable.contains(&self.id)
    }

    /// Returns the balance transactions to book, each with its unsigned amount in the payment's currency.
    pub fn transactions(&self) -> impl Iterator<Item = (&String, i64)> {
        let charge = self.facts.charge_transaction.iter();
        let charge = charge.filter(|_| !self.predates_fees);
        let others = self.facts.sources.iter().map(|(id, amount)| (id, *amount));
        charge.map(|id| (id, self.facts.received)).chain(others)
    }

    /// Returns the ids of the balance transactions that must be looked up.
    pub fn missing_transactions(&self) -> impl Iterator<Item = &String> {
        let ids = self.transactions().map(|(id, _)| id);
        ids.filter(|id| {
            !self.facts.transactions.contains_key(*id) && !self.unavailable.contains(*id)
        })
    }

    /// Returns whether its charge or a balance transaction must still be read from Stripe.
    pub fn needs_lookup(&self) -> bool {
        self.paid.is_some() && (self.lacks_charge() || self.missing_transactions().next().is_some())
    }

    /// Returns the delay after the last failed lookup, in nanoseconds.
    pub fn lookup_backoff(&self) -> u64 {
        let doublings = self.failed_lookups.saturating_sub(1).min(16);
        (SECOND << doublings).min(MAX_LOOKUP_BACKOFF)
    }

    /// Returns what an operator must resolve, and how.
    pub fn problem(&self) -> Option<String> {
        let facts = &self.facts;
        let id = &self.id;
        let dismiss = format!("run `engine invoices stripe-dismiss --payment {id}`");

        if self.is_dismissed {
            None
        } else if let Some(currency) = self.other_currency {
            Some(format!(
                "it is in {}, but Stripe has reported money in {currency} for it. Book that yourself, then {dismiss}",
                facts.currency
            ))
        } else if self.paid.is_none() && facts.totals() != [0; 4] {
            Some(format!(
                "it belongs to no invoice, so nothing is booked. Run `engine invoices stripe-assign {id} --invoice \
                 INVOICE`, or book it yourself and {dismiss}"
            ))
        } else if facts.has_ambiguous_refunds() {
            Some(format!(
                "it was captured in part, so its refunds of {} may include the uncaptured remainder. Record the real \
                 ones with `engine invoices refund`, then {dismiss}",
                facts.currency.show(facts.refunded())
            ))
        } else {
            let error = self.lookup_error.as_ref();
            let error = error.filter(|_| self.failed_lookups >= MAX_FAILED_LOOKUPS)?;
            Some(format!(
                "its fees cannot be read: {error}. Fix the cause and run `engine invoices retry-all`, or {dismiss}"
            ))
        }
    }
}

/// Finds a payment by the id of its payment intent or of its charge.
pub fn find(tables: Reader<'_>, id: &str) -> Result<Option<Tracked>, SqlError> {
    let by_id = "SELECT body FROM invoices_stripe WHERE id = ?1";
    let by_charge = "SELECT body FROM invoices_stripe WHERE charge = ?1 ORDER BY sequence LIMIT 1";
    match tables.first(by_id, [id], body)? {
        None => tables.first(by_charge, [id], body),
        found => Ok(found),
    }
}

/// Returns a payment whose lookup is due. That includes one whose retry was scheduled by a clock that is ahead of `now`.
pub fn due_lookup(tables: Reader<'_>, now: u64) -> Result<Option<Tracked>, SqlError> {
    let earliest =
        "SELECT body FROM invoices_stripe WHERE lookup_at <= ?1 ORDER BY lookup_at LIMIT 1";
    if let Some(payment) = tables.first(earliest, [now.cast_signed()], body)? {
        return Ok(Some(payment));
    }
    let latest =
        "SELECT body FROM invoices_stripe WHERE lookup_at > ?1 ORDER BY lookup_at DESC LIMIT 1";
    let payment: Option<Tracked> = tables.first(latest, [now.cast_signed()], body)?;
    Ok(payment
        .filter(|tracked| tracked.lookup_after.saturating_sub(now) > tracked.lookup_backoff()))
}

/// Returns the alarm for the first payment that an operator must resolve.
pub fn warning(tables: Reader<'_>, now: u64) -> Result<Option<String>, SqlError> {
    let sql = "SELECT body FROM invoices_stripe WHERE alarm_at <= ?1 ORDER BY alarm_at LIMIT 1";
    let payment: Option<Tracked> = tables.first(sql, [now.cast_signed()], body)?;
    Ok(payment.and_then(|payment| {
        Some(format!(
            "Stripe payment {}: {}. `engine invoices stripe-payments --unresolved` lists all such payments",
            payment.id,
            payment.problem()?
        ))
    }))
}
