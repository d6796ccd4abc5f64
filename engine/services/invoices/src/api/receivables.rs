//! The report of receivables by age.

use super::{
    READ_ERRORS, READS,
    dates::{BOOKING_TIMEOUT, DatedEntry, POLL_INTERVAL, wait_until_decided},
    report::{Source, decimal, scan, table},
};
use holdfast_api::{
    Backend, Consistency, HandlerResult, Problem, RequestContext, TypedResponse, operations,
    table::Operation,
};
use holdfast_bank::{Position, ProviderPositions};
use holdfast_invoices_state::{
    apply::{Account, account},
    interlock::Interlock,
    store,
    types::Summary,
};
use holdfast_ledger_state::Periods;
use holdfast_money::{Currency, Date};
use holdfast_tables::{Reader, SqlError, params};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of customers after which a report is continued by another request.
const MAX_CUSTOMERS: usize = 20_000;
/// The number of invoices decoded per read.
const BATCH: usize = 1_000;

/// A request for the receivables by age.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceReceivablesRequest")]
pub struct ReceivablesRequest {
    /// The day at whose end the amounts are taken. Defaults to today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<Date>,
    /// Filters by customer id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// Lists only customers after this id: `continue_after` of the previous response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// Open amounts by the number of days past the due date, as decimals in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceAgedAmounts")]
pub struct AgedAmounts {
    /// The customer id. Absent in totals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The customer name on the latest of these invoices. Absent in totals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer_name: Option<String>,
    /// The currency.
    pub currency: Currency,
    /// The amount that is not overdue.
    pub not_due: String,
    /// The amount that is 1 to 30 days overdue.
    pub days_1_30: String,
    /// The amount that is 31 to 60 days overdue.
    pub days_31_60: String,
    /// The amount that is 61 to 90 days overdue.
    pub days_61_90: String,
    /// The amount that is more than 90 days overdue.
    pub days_over_90: String,
    /// The sum of these amounts.
    pub open: String,
    /// The credit that is owed to the customer. It is not deducted from `open`.
    pub credit: String,
}

/// The receivables by age.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceReceivablesReport")]
pub struct ReceivablesReport {
    /// The day at whose end the amounts are taken.
    pub as_of: Date,
    /// The amounts of up to 20,000 customers, ordered by id and currency.
    pub customers: Vec<AgedAmounts>,
    /// The totals by currency, including customers that are not listed in this response.
    pub totals: Vec<AgedAmounts>,
    /// The value of `after` for the remaining customers, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continue_after: Option<String>,
}

operations! {
    /// Reports the receivables by age.
    Receivables: ReceivablesRequest => ReceivablesReport, at "/v1/invoices/billing/receivables", by receivables,
        Operation::read::<Self>(
            "invoicesReceivables",
            READS,
            "Show open amounts by customer, currency and age, as of a date",
            "The report.",
        )
        .with_errors(READ_ERRORS)
        .verb("receivables", &[]),
        show: show_report;
}

/// The open amount and the credit of an invoice.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Balance {
    open: i64,
    credit: i64,
}

/// The sums of one customer or of all, in one currency.
struct Sums {
    name: Option<String>,
    currency: Currency,
    by_age: [i128; 5],
    credit: i128,
}

type ByCurrency = BTreeMap<&'static str, Sums>;

fn add<'a>(
    sums: &'a mut ByCurrency,
    invoice: &Summary,
    balance: Balance,
    as_of: Date,
) -> &'a mut Sums {
    let currency = invoice.currency;
    let sums = sums.entry(currency.code()).or_insert(Sums {
        name: None,
        currency,
        by_age: [0; 5],
        credit: 0,
    });
    let due_date = invoice.due_date.unwrap_or(invoice.issue_date);
    let age = match as_of.number() - due_date.number() {
        ..=0 => 0,
        1..=30 => 1,
        31..=60 => 2,
        61..=90 => 3,
        _ => 4,
    };
    sums.by_age[age] += i128::from(balance.open);
    sums.credit += i128::from(balance.credit);
    sums
}

fn aged(customer: Option<&String>, sums: Sums) -> AgedAmounts {
    let currency = sums.currency;
    let [not_due, days_1_30, days_31_60, days_61_90, days_over_90] =
        sums.by_age.map(|sum| decimal(sum, currency));
    AgedAmounts {
        customer: customer.cloned(),
        customer_name: sums.name,
        currency,
        not_due,
        days_1_30,
        days_31_60,
        days_61_90,
        days_over_90,
        open: decimal(sums.by_age.iter().sum(), currency),
        credit: decimal(sums.credit, currency),
    }
}

/// Adds up the entries whose accounting date is until `as_of`. Returns the balances other than 0, by the row id of their invoice.
///
/// Entries never change, so the result is a consistent snapshot although it takes many reads.
async fn balances(
    backend: &Backend,
    request: &ReceivablesRequest,
    as_of: Date,
) -> Result<Vec<(i64, Balance)>, Problem> {
    let customer = request.customer.clone();
    let read = move |tables: Reader<'_>, first: i64, last: i64| {
        let sql = r#"SELECT body ->> 'id', body -> 'state', body -> '$.work.entry.date', place,
                ifnull(body ->> ('$.work.entry.postings."assets:receivable:' || (body ->> '$.work.entry.currency') || '"'), 0),
                -ifnull(body ->> ('$.work.entry.postings."liabilities:customer-credit:' || (body ->> '$.work.entry.currency') || '"'), 0)
            FROM invoices_tasks
            WHERE id BETWEEN ?1 AND ?2 AND body ->> '$.work.entry.date' <= ?3
                AND (?4 IS NULL OR body ->> '$.work.entry.customer' = ?4)"#;
        let periods = Periods::read(tables)?;
        let rows = tables.all(
            sql,
            params![first, last, as_of.to_string(), customer],
            |row| {
                Ok((
                    DatedEntry::from_row(row)?,
                    (row.get(3)?, row.get(4)?, row.get(5)?),
                ))
            },
        )?;
        let mut changes = Vec::new();
        for (entry, change) in rows {
            if entry.accounting_date(&periods)? <= as_of {
                changes.push(change);
            }
        }
        Ok(changes)
    };
    wait_until_decided(backend, request.consistency, ..=as_of).await?;

    let mut balances = BTreeMap::<i64, Balance>::new();
    let visit = |(row_id, open, credit): (i64, i64, i64)| {
        let balance = balances.entry(row_id).or_default();
        balance.open += open;
        balance.credit += credit;
        if *balance == Balance::default() {
            balances.remove(&row_id);
        }
    };
    scan(backend, request.consistency, Source::Tasks, read, visit).await?;
    Ok(balances.into_iter().collect())
}

async fn receivables(
    context: RequestContext<'_>,
    request: ReceivablesRequest,
) -> HandlerResult<ReceivablesReport> {
    let backend = context.backend;
    let now = backend.host.unix_time().as_nanos();
    let interlock = backend.read_tables(request.consistency, move |tables| {
        Interlock::read(tables, now)
    });
    let as_of = request.as_of.unwrap_or(interlock.await?.today);

    let mut totals = ByCurrency::new();
    let mut customers = BTreeMap::<String, ByCurrency>::new();
    let mut is_truncated = false;
    for batch in balances(backend, &request, as_of).await?.chunks(BATCH) {
        let row_ids = Vec::from_iter(batch.iter().map(|(row_id, _)| *row_id));
        let read = move |tables: Reader<'_>| {
            let invoice = |row_id| store::at(tables, row_id)?.ok_or(SqlError::QueryReturnedNoRows);
            row_ids
                .into_iter()
                .map(invoice)
                .collect::<Result<Vec<_>, _>>()
        };
        let invoices = backend.read_tables(Consistency::Stale, read).await?;

        for (invoice, (_, balance)) in invoices.into_iter().zip(batch) {
            let invoice = invoice.summary;
            add(&mut totals, &invoice, *balance, as_of);
            if Some(&invoice.customer) > request.after.as_ref() {
                let sums = customers.entry(invoice.customer.clone()).or_default();
                let sums = add(sums, &invoice, *balance, as_of);
                sums.name = Some(invoice.customer_name);
            }
            if customers.len() > MAX_CUSTOMERS {
                customers.pop_last();
                is_truncated = true;
            }
        }
    }

    let continue_after = customers
        .keys()
        .next_back()
        .filter(|_| is_truncated)
        .cloned();
    let customers = customers.into_iter().flat_map(|(customer, sums)| {
        sums.into_values()
            .map(move |sums| aged(Some(&customer), sums))
    });
    Ok(TypedResponse::from(ReceivablesReport {
        as_of,
        customers: customers.collect(),
        totals: totals.into_values().map(|sums| aged(None, sums)).collect(),
        continue_after,
    }))
}

fn show_report(report: &ReceivablesReport) -> String {
    let header = [
        "Customer", "Name", "Currency", "Not due", "1-30", "31-60", "61-90", "Over 90", "Open",
        "Credit",
    ];
    let rows = report
        .customers
        .iter()
        .chain(&report.totals)
        .cloned()
        .map(|row| {
            [
                row.customer.unwrap_or_else(|| "Total".to_owned()),
                row.customer_name.unwrap_or_default(),
                row.currency.to_string(),
                row.not_due,
                row.days_1_30,
                row.days_31_60,
                row.days_61_90,
                row.days_over_90,
                row.open,
                row.credit,
            ]
        });
    let more = report.continue_after.as_ref();
    let more = more.map(|customer| format!("More customers follow: use --after {customer:?}\n"));
    format!(
        "Receivables as of {}, by days overdue\n{}{}",
        report.as_of,
        table(header, 3, rows),
        more.unwrap_or_default()
    )
}

/// Returns the receivables that the invoices imply, for the bank book's reconciliation.
///
/// # Errors
/// The tables cannot be read.
pub async fn positions(backend: &Backend) -> Result<Vec<Position>, Problem> {
    wait_until_booked(backend).await?;
    open_amounts(backend).await
}

/// Has the leader read the Stripe account, and returns its balance in each currency that it or an invoice has.
///
/// # Errors
/// The tables cannot be read.
pub async fn stripe_positions(backend: &Backend) -> Result<ProviderPositions, Problem> {
    let Some(balances) = super::stripe_account::Balances::read(backend).await? else {
        return Ok(ProviderPositions::default());
    };
    let invoiced = open_amounts(backend).await?;
    Ok(balances.positions(invoiced.iter().map(|position| position.currency)))
}

async fn open_amounts(backend: &Backend) -> Result<Vec<Position>, Problem> {
    let read = |tables: Reader<'_>, first: i64, last: i64| {
        let sql = "SELECT summary -> 'currency', sum(open) FROM invoices WHERE place BETWEEN ?1 AND ?2 GROUP BY 1";
        tables.all(sql, [first, last], |row| {
            Ok((store::body(row)?, row.get(1)?))
        })
    };

    let mut positions = BTreeMap::new();
    let visit = |(currency, open): (Currency, i64)| {
        let position = positions.entry(currency.code()).or_insert(Position {
            account: account(Account::Receivable, currency),
            source: "open invoices",
            currency,
            amount: 0,
        });
        position.amount = position.amount.saturating_add(open);
    };
    scan(backend, Consistency::Stale, Source::Invoices, read, visit).await?;
    Ok(positions.into_values().collect())
}

/// Waits until the ledger has all entries. A timeout is not an error: the balances then differ.
async fn wait_until_booked(backend: &Backend) -> Result<(), Problem> {
    let is_pending = |tables: Reader<'_>| {
        let sql = "SELECT 1 FROM invoices_tasks INDEXED BY invoices_tasks_left
                   WHERE state <> 'done' AND state = 'running' AND body -> '$.work.entry' IS NOT NULL";
        tables.first(sql, [], |_| Ok(()))
    };
    let wait = async {
        while backend
            .read_tables(Consistency::Linearizable, is_pending)
            .await?
            .is_some()
        {
            backend.host.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    backend
        .host
        .timeout(BOOKING_TIMEOUT, wait)
        .await
        .unwrap_or(Ok(()))
}
