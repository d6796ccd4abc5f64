//! The commands that need data version 30: dated events, the lists of the Stripe account, and collection methods.
//!
//! The leader reads the account in *rounds*. A round pages through each [`List`], newest first, and commits its cursor with
//! every page, so the next leader continues it.

use super::{Notice, Transaction, dates::Times};
use crate::{
    command::as_json,
    store::{self, InvoiceRow, body, json},
    types::Work,
};
use holdfast_invoice::Collection;
use holdfast_money::{Currency, Date};
use holdfast_tables::{Change, Reader, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of consecutive failed requests that raises the alarm. They take about an hour.
const MAX_FAILURES: u32 = 14;

/// An action with the proposing node's time, in nanoseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccountCommand {
    /// Nanoseconds since the Unix epoch.
    pub now: u64,
    /// The action.
    #[serde(with = "as_json")]
    pub action: Action,
}

/// A change to what is known about the Stripe account.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Requests a round, and sets the start date if there is none or one is given.
    Read {
        /// The first day to read.
        since: Option<Date>,
    },
    /// Holds back charges until a round has completed.
    Recovered,
    /// Pays an invoice on the day of `time`, unless the payment intent has already paid one.
    Payment {
        /// The invoice id or number.
        invoice: String,
        /// The id of the payment intent.
        intent: String,
        /// The amount, in minor units.
        amount: i64,
        /// The currency.
        currency: Currency,
        /// The time of the payment, in seconds since the Unix epoch.
        time: Option<u64>,
    },
    /// Applies an event.
    Event(Event),
    /// Applies a page that a round has read.
    Page(Page),
    /// Records that a round has failed to serve the requests up to `request`.
    Failed {
        /// The number of the latest request.
        request: u64,
        /// The reason.
        error: String,
        /// Whether the next attempt starts a new round, because this one would fail again.
        is_permanent: bool,
    },
    /// Books a batch of pending payouts and fees.
    Book,
    /// Sets how an invoice is paid.
    SetCollection {
        /// The invoice id or number.
        invoice: String,
        /// The collection method.
        method: Collection,
    },
}

/// An event, without the payment that it may report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Event {
    /// The event id.
    pub id: Option<String>,
    /// The time of the event, in seconds since the Unix epoch.
    pub created: Option<u64>,
    /// What it reports about a payment.
    pub notice: Option<Notice>,
    /// The times at which money has moved.
    pub times: Times,
    /// The payment intent, if it names an invoice.
    pub claim: Option<Claim>,
}

/// A payment intent that names an invoice, and has collected money or is collecting it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Claim {
    /// The id of the payment intent.
    pub intent: String,
    /// The invoice id or number.
    pub invoice: String,
}

/// The lists of the account, in the order of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum List {
    /// The events.
    Events,
    /// Read only after a restore, because Stripe keeps events for just 30 days.
    PaymentIntents,
    /// The balance transactions.
    BalanceTransactions,
    /// The payouts.
    Payouts,
}

/// The position of a round.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    /// The latest request that preceded the round.
    pub request: u64,
    /// The first day whose events it applies.
    pub since: Date,
    /// The list that is being read.
    pub list: List,
    /// The id of the last object that was read.
    pub after: Option<String>,
    /// The latest `created` that was read from this list.
    pub newest: u64,
}

/// A page of a list. Events and payment intents are applied by separate commands before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Page {
    /// The [`Progress::revision`] that the page continues.
    pub revision: u64,
    /// The position after the page. The list has ended if it has no cursor.
    pub round: Round,
    /// The balance transactions on the page.
    pub transactions: Vec<BalanceTransaction>,
    /// The payouts on the page.
    pub payouts: Vec<Payout>,
}

/// A movement of the balance at Stripe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BalanceTransaction {
    /// Stripe's id.
    pub id: String,
    /// Stripe's `type`.
    pub kind: String,
    /// The id of the charge, refund, dispute or payout.
    pub source: Option<String>,
    /// Stripe's description, truncated.
    pub description: Option<String>,
    /// The amounts and the time.
    pub amounts: Transaction,
}

impl BalanceTransaction {
    /// Returns the account, without its currency, that takes the amount. There is none if the transaction belongs to a
    /// payment, or if only the user knows its purpose.
    pub(crate) fn account(&self) -> Option<&'static str> {
        match self.kind.as_str() {
            "payout" | "payout_cancel" | "payout_failure" => Some("assets:in-transit:stripe"),
            "stripe_fee" | "stripe_fx_fee" | "tax_fee" => Some("expenses:stripe-fees"),
            _ => None,
        }
    }
}

/// A transfer from the balance at Stripe to a bank account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payout {
    /// Stripe's id.
    pub id: String,
    /// Stripe's `status`.
    pub status: String,
    /// The day of arrival at the bank.
    pub arrival: Option<Date>,
}

/// The state of reading the account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// The start date, from the first request onwards.
    pub since: Option<Date>,
    /// Whether the date of the first invoice replaces `since` if it is earlier.
    pub follows_invoices: bool,
    /// The first day whose payments may have been lost in a restore or recovery. No card is charged while it is set.
    pub restored: Option<Date>,
    /// The row id up to which all invoices had their numbers before it. Later ones may have the numbers of lost ones.
    pub last_restored_invoice: i64,
    /// The number of requests for a round.
    pub requested: u64,
    /// The latest request for which a round has completed or failed.
    pub served: u64,
    /// Increases with each change of `round`.
    pub revision: u64,
    /// The round in progress.
    pub round: Option<Round>,
    /// The time up to which each list has been read completely, by Stripe's clock.
    pub read_until: BTreeMap<List, u64>,
    /// The day from which the events have been read.
    pub events_since: Option<Date>,
    /// The end of the last round, in nanoseconds.
    pub completed_at: Option<u64>,
    /// The number of consecutive failures.
    pub failures: u32,
    /// The reason for the last failure.
    pub error: Option<String>,
    /// The net sum of the balance transactions in each currency.
    pub balances: Vec<(Currency, i64)>,
}

impl Progress {
    /// Reads the progress.
    pub fn read(tables: Reader<'_>) -> Result<Progress, SqlError> {
        let progress = tables.first("SELECT body FROM invoices_stripe_progress", [], body)?;
        Ok(progress.unwrap_or_default())
    }

    pub(crate) fn save(&self, change: &Change<'_>) -> Result<(), SqlError> {
        let sql = "INSERT OR REPLACE INTO invoices_stripe_progress VALUES (1, ?1)";
        change.execute(sql, [json(self)]).map(drop)
    }

    /// Returns the first day whose payouts and separate fees are booked.
    pub fn start_date(&self, tables: Reader<'_>) -> Result<Option<Date>, SqlError> {
        if !self.follows_invoices {
            return Ok(self.since);
        }
        let sql = "SELECT summary -> 'issue_date' FROM invoices NOT INDEXED WHERE number IS NOT NULL ORDER BY place LIMIT 1";
        let first: Option<Date> = tables.first(sql, [], body)?;
        Ok(self.since.into_iter().chain(first).min())
    }

    /// Returns the reason why no card may be charged.
    pub fn hold(&self) -> Option<String> {
        self.restored?;
        let cause = self.error.as_ref().map(|error| format!(" ({error})"));
        Some(format!(
            "after a restore or recovery, no card is charged until Stripe's payments have been read{}. \
             `engine invoices stripe-read` tries that now",
            cause.unwrap_or_default()
        ))
    }

    /// Returns the alarm for an account that cannot be read.
    pub fn warning(&self) -> Option<String> {
        let error = self
            .error
            .as_ref()
            .filter(|_| self.failures >= MAX_FAILURES)?;
        Some(format!(
            "the Stripe account cannot be read: {error}. Fix the cause and run `engine invoices stripe-read`"
        ))
    }
}

/// Returns a batch of the payouts and separate fees that are to be booked, with their row ids.
pub fn pending_transactions(
    tables: Reader<'_>,
    since: Date,
) -> Result<Vec<(i64, BalanceTransaction)>, SqlError> {
    let sql = "SELECT sequence, body FROM invoices_stripe_transactions
               WHERE is_pending AND day >= ?1 ORDER BY day, sequence LIMIT 100";
    tables.all(sql, [since.number()], |row| {
        Ok((row.get(0)?, store::column(row, 1)?))
    })
}

/// Returns whether an event has been applied.
pub fn has_event(tables: Reader<'_>, id: &str) -> Result<bool, SqlError> {
    let sql = "SELECT count(*) FROM invoices_stripe_events WHERE id = ?1";
    tables.one(sql, [id], |row| row.get(0))
}

/// Returns whether a balance transaction is stored.
pub fn has_transaction(tables: Reader<'_>, id: &str) -> Result<bool, SqlError> {
    let sql = "SELECT count(*) FROM invoices_stripe_transactions WHERE id = ?1";
    tables.one(sql, [id], |row| row.get(0))
}

/// Reads a payout.
pub fn payout(tables: Reader<'_>, id: &str) -> Result<Option<Payout>, SqlError> {
    let sql = "SELECT body FROM invoices_stripe_payouts WHERE id = ?1";
    tables.first(sql, [id], body)
}

/// Returns the payment intents that name an invoice, except those that are booked or dismissed.
pub fn claims(tables: Reader<'_>, invoice: &InvoiceRow) -> Result<Vec<Claim>, SqlError> {
    let sql = "SELECT intent, invoice FROM invoices_stripe_claims
               WHERE invoice IN (?1, 'id:' || ?1, ?2, 'number:' || ?2) ORDER BY intent";
    let names = [invoice.summary.id.as_str(), invoice.summary.name()];
    let mut claims = Vec::new();
    for (intent, name) in tables.all(sql, names, |row| <(String, String)>::try_from(row))? {
        let payment = super::find(tables, &intent)?;
        let is_resolved =
            payment.is_some_and(|tracked| tracked.paid.is_some() || tracked.is_dismissed);
        // The query ignores case, which distinguishes ids.
        let named = holdfast_tables::rejection::separated(store::find(tables, &name))?;
        if !is_resolved && !named.is_ok_and(|named| named.row_id != invoice.row_id) {
            claims.push(Claim {
                intent,
                invoice: name,
            });
        }
    }
    Ok(claims)
}

/// Returns how an invoice is paid. Its charges prevail over the method that a user has set.
pub fn collection(tables: Reader<'_>, invoice: &InvoiceRow) -> Result<Collection, SqlError> {
    let tasks = store::tasks(tables, invoice.row_id)?;
    let mut charges = tasks.iter().map(|row| &row.task);
    let last_charge = charges.rfind(|task| matches!(task.work, Work::Charge(_)));
    let sql = "SELECT count(*) > 0 FROM invoices_stripe WHERE place = ?1";
    let has_payment: bool = tables.one(sql, [invoice.row_id], |row| row.get(0))?;

    if last_charge.is_some_and(|task| !task.state.has_ended())
        || (has_payment && invoice.summary.open == 0)
    {
        return Ok(Collection::Automatic);
    }
    if last_charge.is_some() {
        // The charge was declined, or its money has gone back, and nothing repeats it.
        return Ok(Collection::Transfer);
    }
    let sql = "SELECT method FROM invoices_collection WHERE place = ?1";
    Ok(tables
        .first(sql, [invoice.row_id], body)?
        .unwrap_or_default())
}
