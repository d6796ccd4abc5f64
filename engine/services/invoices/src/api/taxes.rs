//! The report of taxes by country and rate.

use super::{
    OF_READS, READS,
    report::{Source, decimal, scan, table},
};
use crate::{
    store::{self, column, word},
    types::{Entry, Status, Summary},
};
use holdfast_api::{
    Answer, Consistency, HandlerResult, Problem, RequestContext, operations, table::Operation,
};
use holdfast_invoice::{Category, Currency, Date, Kind, Number, TaxTotal};
use holdfast_tables::{Reader, SqlError, params};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A request for the taxes of a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceTaxesRequest")]
#[non_exhaustive]
pub struct TaxesRequest {
    /// The first day of the period.
    pub since: Date,
    /// The last day of the period.
    pub until: Date,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The sales at one rate to one country, as decimals in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTaxRow")]
#[non_exhaustive]
pub struct TaxRow {
    /// The currency.
    pub currency: Currency,
    /// The country of the delivery address, or else of the customer.
    pub country: String,
    /// The tax category.
    pub category: Category,
    /// The rate in percent.
    pub percent: Number,
    /// The taxable amount.
    pub net: String,
    /// The tax.
    pub tax: String,
}

/// The tax that a period's entries credit to one ledger account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTaxAccount")]
#[non_exhaustive]
pub struct TaxAccount {
    /// The account name.
    pub account: String,
    /// The currency.
    pub currency: Currency,
    /// The tax, as a decimal in major units.
    pub tax: String,
}

/// The taxes of a period: its invoices, minus its credit notes and the invoices that were voided in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTaxReport")]
#[non_exhaustive]
pub struct TaxReport {
    /// The first day of the period.
    pub since: Date,
    /// The last day of the period.
    pub until: Date,
    /// The amounts by currency, country and rate, from the documents.
    pub rates: Vec<TaxRow>,
    /// The tax by ledger account, from the entries.
    pub accounts: Vec<TaxAccount>,
}

operations! {
    /// Reports the taxes of a period.
    Taxes: TaxesRequest => TaxReport, at "/v1/invoices/billing/taxes", by taxes,
        Operation::read::<Self>(
            "invoicesTaxes",
            READS,
            "Show net amounts and tax by country and rate for a period",
            "The report.",
        )
        .refusing(OF_READS)
        .verb("taxes", &[]),
        show: show_report;
}

/// One document's contribution to a period.
struct Contribution {
    currency: Currency,
    country: String,
    sign: i128,
    taxes: Vec<TaxTotal>,
}

/// Returns the date of the entry that has voided an invoice, unless it had nothing to reverse.
fn void_date(tables: Reader<'_>, place: i64) -> Result<Option<Date>, SqlError> {
    let sql = "SELECT t.body -> '$.work.entry.date' FROM invoices_events e CROSS JOIN invoices_tasks t ON t.place = e.place
               WHERE e.place = ?1 AND e.body ->> 'type' = 'invoice.voided'
                   AND t.body ->> 'id' = 'invoice:' || (e.body ->> 'invoice') || ':' || (e.body ->> 'version')";
    tables.first(sql, [place], store::body)
}

fn contributions(
    tables: Reader<'_>,
    [first, last]: [i64; 2],
    [since, until]: [Date; 2],
) -> Result<Vec<Contribution>, SqlError> {
    let sql =
        "SELECT place, summary FROM invoices WHERE place BETWEEN ?1 AND ?2 AND status <> 'draft'
                   AND (status = 'void' OR summary ->> 'issue_date' BETWEEN ?3 AND ?4)";
    let values = params![first, last, since.to_string(), until.to_string()];
    let count = |date: Date| i128::from((since..=until).contains(&date));

    let mut contributions = Vec::new();
    for invoice in tables.all(sql, values, store::placed)? {
        let Summary {
            kind,
            status,
            issue_date,
            currency,
            ..
        } = invoice.summary;
        let sign = match (kind, status) {
            (Kind::CreditNote, _) => -1,
            (_, Status::Void) => {
                count(issue_date) - count(void_date(tables, invoice.place)?.unwrap_or(issue_date))
            }
            _ => 1,
        };
        if sign == 0 {
            continue;
        }

        let sql = "SELECT coalesce(document ->> '$.delivery_address.country', document ->> '$.buyer.address.country', ''),
                       document -> 'taxes'
                   FROM invoices_documents WHERE place = ?1";
        let (country, taxes) = tables.one(sql, [invoice.place], |row| {
            Ok((row.get(0)?, column(row, 1)?))
        })?;
        contributions.push(Contribution {
            currency,
            country,
            sign,
            taxes,
        });
    }
    Ok(contributions)
}

async fn rates(
    context: &RequestContext<'_>,
    request: &TaxesRequest,
) -> Result<Vec<TaxRow>, Problem> {
    let period = [request.since, request.until];
    let read = move |tables: Reader<'_>, first: i64, last: i64| {
        contributions(tables, [first, last], period)
    };

    let mut sums = BTreeMap::new();
    let visit = |document: Contribution| {
        for total in document.taxes {
            let key = (
                document.currency.code(),
                document.country.clone(),
                total.tax.category,
                total.tax.percent.trimmed(),
            );
            let (_, net, tax) = sums
                .entry(key)
                .or_insert((document.currency, 0_i128, 0_i128));
            *net += document.sign * i128::from(total.taxable);
            *tax += document.sign * i128::from(total.amount);
        }
    };
    scan(
        context.backend,
        request.consistency,
        Source::Invoices,
        read,
        visit,
    )
    .await?;

    let rows =
        sums.into_iter().map(
            |((_, country, category, percent), (currency, net, tax))| TaxRow {
                currency,
                country,
                category,
                percent,
                net: decimal(net, currency),
                tax: decimal(tax, currency),
            },
        );
    Ok(rows.collect())
}

/// Returns whether an account to which invoices are booked holds tax.
fn is_tax_account(name: &str) -> bool {
    let mut parts = name.split(':');
    parts.next() == Some("liabilities")
        && !matches!(parts.next(), Some("customer-credit" | "prepayments"))
}

async fn accounts(
    context: &RequestContext<'_>,
    request: &TaxesRequest,
) -> Result<Vec<TaxAccount>, Problem> {
    let [since, until] = [request.since, request.until];
    let read = move |tables: Reader<'_>, first: i64, last: i64| {
        let sql = "SELECT body -> '$.work.entry' FROM invoices_tasks
                   WHERE id BETWEEN ?1 AND ?2 AND body ->> '$.work.entry.date' BETWEEN ?3 AND ?4";
        tables.all(
            sql,
            params![first, last, since.to_string(), until.to_string()],
            store::body::<Entry>,
        )
    };

    let mut sums = BTreeMap::new();
    let visit = |entry: Entry| {
        for (account, amount) in entry.postings {
            if is_tax_account(&account) {
                sums.entry(account).or_insert((entry.currency, 0_i128)).1 -= i128::from(amount);
            }
        }
    };
    scan(
        context.backend,
        request.consistency,
        Source::Tasks,
        read,
        visit,
    )
    .await?;

    let accounts = sums
        .into_iter()
        .map(|(account, (currency, tax))| TaxAccount {
            account,
            currency,
            tax: decimal(tax, currency),
        });
    Ok(accounts.collect())
}

async fn taxes(context: RequestContext<'_>, request: TaxesRequest) -> HandlerResult<TaxReport> {
    if request.until < request.since {
        return Err(Problem::bad_request("`until` must not be before `since`"));
    }
    Ok(Answer::from(TaxReport {
        since: request.since,
        until: request.until,
        rates: rates(&context, &request).await?,
        accounts: accounts(&context, &request).await?,
    }))
}

fn show_report(report: &TaxReport) -> String {
    let rates = report.rates.iter().map(|row| {
        [
            row.country.clone(),
            word(&row.category),
            format!("{} %", row.percent),
            format!("{} {}", row.net, row.currency),
            format!("{} {}", row.tax, row.currency),
        ]
    });
    let accounts = report.accounts.iter();
    let accounts =
        accounts.map(|row| [row.account.clone(), format!("{} {}", row.tax, row.currency)]);
    format!(
        "Taxes from {} to {}\n{}\n{}",
        report.since,
        report.until,
        table(["Country", "Category", "Rate", "Net", "Tax"], 2, rates),
        table(["Account", "Tax"], 1, accounts)
    )
}
