//! Operations on the Stripe account as a whole, and on the collection method of an invoice.

use super::{
    AtRow, Dependency, InvoiceRequest, PAGE, READ_ERRORS, READS, WRITE_ERRORS, WRITES, read,
    require,
};
use holdfast_api::{
    Backend, Consistency, HandlerResult, Problem, RequestContext, TypedResponse, list_request,
    operations,
    page::Page,
    table::{Operation, Reply},
};
use holdfast_bank::{Position, ProviderPositions};
use holdfast_invoice::Collection;
use holdfast_invoices_state::{
    apply::StripeAccount,
    store,
    stripe::{
        account::{self, AccountCommand, Action, BalanceTransaction, Progress},
        due_lookup,
    },
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{Reader, SqlError, params};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time for which a request waits for its round. It is below the timeout of the CLI.
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A request to read the Stripe account now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceStripeReadRequest")]
pub struct StripeReadRequest {
    /// Changes the first day whose events, payouts and separate fees are booked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Date>,
}

/// The result of reading the Stripe account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceStripeStatus")]
pub struct StripeStatus {
    /// Whether everything up to the request has been read. Otherwise the leader continues in the background.
    pub is_complete: bool,
    /// The first day whose events, payouts and separate fees are booked.
    pub since: Option<Date>,
    /// The sums of the balance transactions with their currencies, such as `120.50 EUR`.
    pub balances: Vec<String>,
    /// The reason why the last attempt has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

list_request! {
    /// A request to list Stripe's balance transactions.
    pub struct StripeTransactionsRequest {
        /// Lists only transactions from the start date onwards that the service has not booked.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unbooked: bool,
    }
}

/// A change of the balance at Stripe. Amounts are in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceStripeTransaction")]
pub struct StripeTransaction {
    /// Stripe's id.
    pub id: String,
    /// The date in the seller's time zone.
    pub date: Date,
    /// Stripe's type, such as `charge` or `payout`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The id of the charge, refund, dispute or payout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The currency.
    pub currency: Currency,
    /// The gross amount, negative if it leaves the balance.
    pub amount: Number,
    /// The fee, which is deducted from the amount.
    pub fee: Number,
    /// Whether the service has booked it.
    pub is_booked: bool,
    /// The status of a payout, such as `paid` or `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payout_status: Option<String>,
    /// The day on which Stripe expects a payout to reach the bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival_date: Option<Date>,
}

/// An invoice and its collection method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceCollectionMethod")]
pub struct CollectionMethod {
    /// The invoice id or number.
    pub invoice: String,
    /// The method.
    pub method: Collection,
}

operations! {
    /// Reads the Stripe account.
    ReadStripe: StripeReadRequest => StripeStatus, at "/v1/invoices/billing/stripe-read", by read_stripe,
        Operation::change::<Self>(
            Method::POST,
            "invoicesStripeRead",
            WRITES,
            "Read Stripe's events, balance transactions and payouts now, and book what is missing",
            Reply::json::<StripeStatus>("The result so far."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The start date.")
        .verb("stripe-read", &[]),
        show: show_status,
        fault: |status| status.error.clone();

    /// Lists Stripe's balance transactions.
    StripeTransactions: StripeTransactionsRequest => Page<StripeTransaction>,
        at "/v1/invoices/billing/stripe-transactions", by list,
        Operation::read::<Self>(
            "invoicesStripeTransactions",
            READS,
            "List Stripe's balance transactions, including payouts, and whether each is booked",
            "A page of transactions, in the order in which they were read.",
        )
        .with_errors(READ_ERRORS)
        .verb("stripe-transactions", &[]),
        header: "ID  DATE  TYPE  AMOUNT  DETAILS",
        show: |page| page.items.iter().map(show_transaction).collect();

    /// Reads the collection method of an invoice.
    GetCollection: InvoiceRequest => CollectionMethod, at "/v1/invoices/{invoice}/collection", by get_collection,
        Operation::read::<Self>(
            "invoicesCollection",
            READS,
            "Show whether an invoice asks for a transfer or is charged",
            "The collection method.",
        )
        .with_errors(READ_ERRORS)
        .verb("collection", &[]),
        show: |reply| store::word(&reply.method) + "\n";

    /// Sets the collection method of an invoice.
    SetCollection: CollectionMethod => CollectionMethod, at GetCollection::PATH, by set_collection,
        Operation::change::<Self>(
            Method::PUT,
            "invoicesSetCollection",
            WRITES,
            "Set whether an invoice asks for a transfer or will be charged; this charges nothing",
            Reply::json::<CollectionMethod>("The collection method."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The method.")
        .verb("set-collection", &[]),
        show: |reply| store::word(&reply.method) + "\n";
}

pub(super) fn command(backend: &Backend, action: Action) -> AccountCommand {
    let now = backend.host.unix_time().as_nanos();
    AccountCommand { now, action }
}

/// Waits for the round that was last requested, and for the fees of its payments. Returns whether they were read.
async fn await_round(backend: &Backend) -> Result<bool, Problem> {
    let progress = backend.read_tables(Consistency::Stale, Progress::read);
    let request = progress.await?.requested;
    let wait = async {
        loop {
            let now = backend.host.unix_time().as_nanos();
            let read =
                move |tables: Reader<'_>| Ok((Progress::read(tables)?, due_lookup(tables, now)?));
            let (progress, lookup) = backend.read_tables(Consistency::Stale, read).await?;
            if progress.served >= request && (progress.error.is_some() || lookup.is_none()) {
                return Ok(progress.error.is_none());
            }
            backend.host.sleep(POLL_INTERVAL).await;
        }
    };
    backend
        .host
        .timeout(ROUND_TIMEOUT, wait)
        .await
        .unwrap_or(Ok(false))
}

/// The sums of Stripe's balance transactions.
pub(super) struct Balances {
    sums: Vec<(Currency, i64)>,
    is_current: bool,
}

impl Balances {
    /// Has the leader read the account. Returns `None` if the cluster has never had an API key.
    pub async fn read(backend: &Backend) -> Result<Option<Balances>, Problem> {
        let progress = || backend.read_tables(Consistency::Stale, Progress::read);
        if progress().await?.since.is_none() {
            return Ok(None);
        }
        let request = command(backend, Action::Read { since: None });
        let proposed = backend
            .tables
            .propose::<StripeAccount>(None, &request)
            .await;
        let is_current = proposed.is_ok() && await_round(backend).await?;
        let sums = progress().await?.balances;
        Ok(Some(Balances { sums, is_current }))
    }

    /// Returns a position for each currency of the account, and for each of `currencies`.
    pub fn positions(mut self, currencies: impl Iterator<Item = Currency>) -> ProviderPositions {
        for currency in currencies {
            if self.sums.iter().all(|(known, _)| *known != currency) {
                self.sums.push((currency, 0));
            }
        }
        let source = if self.is_current {
            "Stripe's balance transactions"
        } else {
            "Stripe's balance transactions, which could not all be read"
        };
        let position = |(currency, amount)| Position {
            account: format!("assets:stripe:{currency}"),
            source,
            currency,
            amount,
        };
        ProviderPositions {
            positions: self.sums.into_iter().map(position).collect(),
            is_incomplete: !self.is_current,
        }
    }
}

async fn read_stripe(
    context: RequestContext<'_>,
    StripeReadRequest { since }: StripeReadRequest,
) -> HandlerResult<StripeStatus> {
    require(&context, &[(true, Dependency::Provider)])?;
    let backend = context.backend;
    let request = command(backend, Action::Read { since });
    context.propose::<StripeAccount>(&request).await?.outcome?;
    let is_complete = await_round(backend).await?;

    let status = move |tables: Reader<'_>| {
        let progress = Progress::read(tables)?;
        let balances = progress.balances.iter();
        Ok(StripeStatus {
            is_complete,
            since: progress.start_date(tables)?,
            balances: balances
                .map(|(currency, sum)| currency.show(*sum))
                .collect(),
            error: progress.error,
        })
    };
    Ok(TypedResponse::from(
        backend.read_tables(Consistency::Stale, status).await?,
    ))
}

fn show_status(status: &StripeStatus) -> String {
    let state = if status.is_complete {
        "up to date"
    } else {
        "not read completely yet"
    };
    let since = status.since.map(|since| format!(", booked since {since}"));
    let mut text = format!("Stripe: {state}{}\n", since.unwrap_or_default());
    for balance in &status.balances {
        text += &format!("balance {balance}\n");
    }
    text
}

fn listed(
    tables: Reader<'_>,
    transaction: BalanceTransaction,
    is_booked: bool,
) -> Result<StripeTransaction, SqlError> {
    let amounts = transaction.amounts;
    let nanos = amounts
        .created
        .unwrap_or_default()
        .saturating_mul(1_000_000_000);
    let payout = account::payout(tables, transaction.source.as_deref().unwrap_or_default())?;
    Ok(StripeTransaction {
        id: transaction.id,
        date: store::seller(tables)?.day(nanos),
        kind: transaction.kind,
        source: transaction.source,
        currency: amounts.currency,
        amount: amounts.currency.major(amounts.amount),
        fee: amounts.currency.major(amounts.fee),
        is_booked,
        arrival_date: payout.as_ref().and_then(|payout| payout.arrival),
        payout_status: payout.map(|payout| payout.status),
    })
}

async fn list(
    context: RequestContext<'_>,
    request: StripeTransactionsRequest,
) -> HandlerResult<Page<StripeTransaction>> {
    let unbooked = request.unbooked;
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| {
        let sql = "SELECT sequence, body, id IN (SELECT id FROM invoices_stripe_booked) AS is_booked
                   FROM invoices_stripe_transactions
                   WHERE sequence > ?1 AND (NOT ?2 OR (day >= ?3 AND NOT is_booked)) ORDER BY sequence LIMIT ?4";
        let since = Progress::read(tables)?
            .start_date(tables)?
            .map(Date::number);
        let values = params![from.map_or(0, |from| from.0), unbooked, since, limit as i64];
        let rows: Vec<(i64, BalanceTransaction, bool)> = tables.all(sql, values, |row| {
            Ok((row.get(0)?, store::column(row, 1)?, row.get(2)?))
        })?;
        rows.into_iter()
            .map(|(sequence, body, is_booked)| Ok((sequence, listed(tables, body, is_booked)?)))
            .collect()
    };

    let position = |(sequence, _): &(i64, StripeTransaction)| AtRow(*sequence);
    let (rows, next) = context.list(&request.list(), PAGE, read, position).await?;
    let transactions = rows.into_iter().map(|(_, row)| row).collect();
    Ok(Page::response((transactions, next)))
}

fn show_transaction(row: &StripeTransaction) -> String {
    let amount = format!("{} {}", row.amount, row.currency);
    let columns = [
        Some(format!("{}  {}  {}  {amount}", row.id, row.date, row.kind)),
        (row.fee != Number::ZERO).then(|| format!("fee {}", row.fee)),
        row.source.clone(),
        row.payout_status.clone(),
        row.arrival_date.map(|date| format!("arrival {date}")),
        (!row.is_booked).then(|| "not booked".to_owned()),
    ];
    Vec::from_iter(columns.into_iter().flatten()).join("  ") + "\n"
}

async fn get_collection(
    context: RequestContext<'_>,
    request: InvoiceRequest,
) -> HandlerResult<CollectionMethod> {
    let invoice = request.invoice;
    let found = read(context.backend, request.consistency, move |tables| {
        let method = account::collection(tables, &store::find(tables, &invoice)?)?;
        Ok(CollectionMethod { invoice, method })
    });
    found.await.map(TypedResponse::from)
}

async fn set_collection(
    context: RequestContext<'_>,
    request: CollectionMethod,
) -> HandlerResult<CollectionMethod> {
    let CollectionMethod { invoice, method } = request.clone();
    let command = command(context.backend, Action::SetCollection { invoice, method });
    let proposed = context.propose::<StripeAccount>(&command).await?;
    proposed.outcome?;
    Ok(TypedResponse::from(request).replayed(proposed.replayed))
}
