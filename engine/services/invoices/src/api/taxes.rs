//! The report of taxes by country and rate.

use super::{
    READ_ERRORS, READS,
    dates::{DatedEntry, wait_until_decided},
    report::{Source, decimal, scan, table},
};
use holdfast_api::{
    Backend, Consistency, HandlerResult, Problem, RequestContext, TypedResponse, operations,
    table::Operation,
};
use holdfast_invoice::{Category, TaxTotal};
use holdfast_invoices_state::{
    apply::tax_postings,
    store::{self, FullDocument, InvoiceRow, column, word},
    types::{Entry, EventKind, Status},
};
use holdfast_ledger_state::{
    Periods, date_of,
    rates::{Converter, require_home},
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{
    Reader, SqlError, params,
    rejection::{Applied, CommandError, separated},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// A request for the taxes of a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceTaxesRequest")]
pub struct TaxesRequest {
    /// The first day of the period.
    pub since: Date,
    /// The last day of the period.
    pub until: Date,
    /// Converts all amounts to the ledger's home currency. A document that states its VAT in that currency keeps its rate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub home: bool,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The sales at one rate to one country, as decimals in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTaxRow")]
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
        .with_errors(READ_ERRORS)
        .verb("taxes", &[]),
        show: show_report;
}

/// One document's contribution to a period, negative for a credit note or a void.
struct Contribution {
    currency: Currency,
    country: String,
    rates: Vec<TaxTotal>,
    /// The tax by ledger account, with the index of its rate.
    accounts: Vec<(String, usize, i64)>,
}

/// Returns how often a period counts a document: 1, 0 or -1. A document counts on the accounting date of its entry.
fn weight(
    tables: Reader<'_>,
    periods: &Periods<'_>,
    InvoiceRow { row_id, summary }: &InvoiceRow,
    days: &RangeInclusive<Date>,
) -> Result<i64, SqlError> {
    let count = |invoice: i64, event: EventKind, detail: Option<&str>| {
        let mut date = summary.issue_date;
        let may_differ = event == EventKind::Voided || periods.closed_until >= Some(date);
        if may_differ && let Some(entry) = DatedEntry::of_event(tables, invoice, event, detail)? {
            date = entry.accounting_date(periods)?;
        }
        Ok::<_, SqlError>(i64::from(days.contains(&date)))
    };

    if let Some(corrected) = &summary.corrects {
        let sql = "SELECT place FROM invoices WHERE id = ?1";
        let invoice = tables.one(sql, [corrected], |row| row.get(0))?;
        return Ok(-count(
            invoice,
            EventKind::Credited,
            summary.number.as_deref(),
        )?);
    }
    let issued = count(*row_id, EventKind::Finalized, None)?;
    if summary.status == Status::Void {
        return Ok(issued - count(*row_id, EventKind::Voided, None)?);
    }
    Ok(issued)
}

/// Reads the documents in a range of row ids that count in a period, each with its sign.
fn documents(
    tables: Reader<'_>,
    [first, last]: [i64; 2],
    days: &RangeInclusive<Date>,
    other_than: Option<Currency>,
) -> Result<Vec<(FullDocument, i64)>, SqlError> {
    let periods = Periods::read(tables)?;
    // An older document may have been booked in the period, if its own was closed.
    let sql = "SELECT place, summary FROM invoices
               WHERE place BETWEEN ?1 AND ?2 AND status <> 'draft' AND summary ->> 'issue_date' <= ?4
                   AND (status = 'void' OR summary ->> 'issue_date' >= ?3 OR summary ->> 'issue_date' <= ?5)
                   AND summary ->> 'currency' IS NOT ?6";
    let [since, until] = [days.start(), days.end()].map(Date::to_string);
    let closed = periods.closed_until.as_ref().map(Date::to_string);
    let values = params![
        first,
        last,
        since,
        until,
        closed,
        other_than.map(Currency::code)
    ];

    let mut documents = Vec::new();
    for invoice in tables.all(sql, values, store::placed)? {
        let sign = weight(tables, &periods, &invoice, days)?;
        if sign == 0 {
            continue;
        }
        // A document without amounts has no entry that could be moved, and must not add a row to a closed period.
        let document = store::full_document(tables, invoice.row_id)?;
        if document
            .taxes
            .iter()
            .any(|total| (total.taxable, total.amount) != (0, 0))
        {
            documents.push((document, sign));
        }
    }
    Ok(documents)
}

impl Contribution {
    fn new(document: &FullDocument, sign: i64) -> Contribution {
        let address = document.delivery_address.as_ref();
        let mut accounts = Vec::new();
        let mut rates = document.taxes.clone();
        for (index, total) in rates.iter_mut().enumerate() {
            let postings = tax_postings(document, total).into_iter();
            let postings = postings.filter(|(_, amount)| *amount != 0);
            accounts.extend(postings.map(|(account, debit)| (account, index, -sign * debit)));
            total.taxable *= sign;
            total.amount *= sign;
        }
        Contribution {
            currency: document.currency,
            country: address.unwrap_or(&document.buyer.address).country.clone(),
            rates,
            accounts,
        }
    }

    /// Converts the amounts. The tax is converted as a whole, as the document states it, and the largest part takes the
    /// rounding difference.
    fn convert(mut self, converter: Converter) -> Applied<Contribution> {
        let mut rest = converter.convert(self.rates.iter().map(|total| total.amount).sum())?;
        for (_, _, amount) in &mut self.accounts {
            *amount = converter.convert(*amount)?;
            rest -= *amount;
        }
        if let Some((_, _, amount)) = self
            .accounts
            .iter_mut()
            .max_by_key(|(_, _, amount)| amount.abs())
        {
            *amount += rest;
        }

        for total in &mut self.rates {
            total.taxable = converter.convert(total.taxable)?;
            total.amount = 0;
        }
        for (_, index, amount) in &self.accounts {
            self.rates[*index].amount += amount;
        }
        self.currency = converter.home;
        Ok(self)
    }
}

/// Returns the rate that a document states, or else the ledger's on the date of its invoice. A credit note and a void
/// therefore take back exactly what the invoice has declared.
fn converter(tables: Reader<'_>, document: &FullDocument, home: Currency) -> Applied<Converter> {
    let from = document.currency;
    if let Some((_, rate)) = document.supplement.exchange.filter(|(to, _)| *to == home) {
        return Ok(Converter { from, home, rate });
    }
    let invoiced = document
        .preceding
        .as_ref()
        .and_then(|invoice| invoice.issue_date);
    Converter::on(tables, from, home, invoiced.unwrap_or(document.issue_date))
}

/// Scans the documents of a period. `read` turns each into a result, and the first rejection fails the scan.
async fn scan_documents<T: Send + 'static>(
    backend: &Backend,
    (consistency, days): (Consistency, RangeInclusive<Date>),
    other_than: Option<Currency>,
    read: impl Fn(Reader<'_>, &FullDocument, i64) -> Applied<T> + Clone + Send + 'static,
    mut visit: impl FnMut(T),
) -> Result<(), Problem> {
    let read_page = move |tables: Reader<'_>, first: i64, last: i64| {
        let documents = documents(tables, [first, last], &days, other_than)?.into_iter();
        documents
            .map(|(document, sign)| separated(read(tables, &document, sign)))
            .collect()
    };
    let mut rejection = None;
    let visit = |result: Result<T, CommandError>| match result {
        Ok(item) => visit(item),
        Err(error) => rejection = rejection.take().or(Some(error)),
    };
    scan(backend, consistency, Source::Invoices, read_page, visit).await?;
    rejection.map_or(Ok(()), |error| Err(error.into()))
}

/// Adds up the documents of a period by rate and by account, in the home currency if there is one.
async fn from_documents(
    backend: &Backend,
    request: &TaxesRequest,
    home: Option<Currency>,
) -> Result<(Vec<TaxRow>, Vec<TaxAccount>), Problem> {
    let read = move |tables: Reader<'_>, document: &FullDocument, sign: i64| {
        let contribution = Contribution::new(document, sign);
        match home {
            Some(home) => contribution.convert(converter(tables, document, home)?),
            None => Ok(contribution),
        }
    };

    let mut rates = BTreeMap::new();
    let mut accounts = AccountSums::new();
    let visit = |document: Contribution| {
        for total in document.rates {
            let key = (
                document.currency.code(),
                document.country.clone(),
                total.tax.category,
                total.tax.percent.trimmed(),
            );
            let (_, net, tax) = rates
                .entry(key)
                .or_insert((document.currency, 0_i128, 0_i128));
            *net += i128::from(total.taxable);
            *tax += i128::from(total.amount);
        }
        for (account, _, amount) in document.accounts {
            accounts.entry(account).or_insert((document.currency, 0)).1 += i128::from(amount);
        }
    };
    let period = (request.consistency, request.since..=request.until);
    scan_documents(backend, period, None, read, visit).await?;

    let rates = rates.into_iter();
    let rates = rates.map(
        |((_, country, category, percent), (currency, net, tax))| TaxRow {
            currency,
            country,
            category,
            percent,
            net: decimal(net, currency),
            tax: decimal(tax, currency),
        },
    );
    Ok((rates.collect(), account_rows(accounts)))
}

/// Returns the balances that invoices have given the tax accounts of foreign currencies until a day, each with its value
/// in the home currency as the tax report has it. Debits are positive.
///
/// # Errors
/// The tables cannot be read, or the home currency or a rate is missing.
pub async fn tax_values(
    backend: &Backend,
    until: Date,
) -> Result<BTreeMap<String, [i128; 2]>, Problem> {
    let consistency = Consistency::Linearizable;
    let home = super::read(backend, consistency, require_home).await?;
    let read = move |tables: Reader<'_>, document: &FullDocument, sign: i64| {
        let contribution = Contribution::new(document, sign);
        let amounts = contribution.accounts.clone();
        if amounts.is_empty() {
            return Ok(Vec::new());
        }
        let values = contribution
            .convert(converter(tables, document, home)?)?
            .accounts;
        let pairs = amounts.into_iter().zip(values);
        Ok(Vec::from_iter(pairs.map(
            |((account, _, amount), (_, _, value))| (account, amount, value),
        )))
    };

    let mut sums = BTreeMap::<String, [i128; 2]>::new();
    let visit = |accounts: Vec<(String, i64, i64)>| {
        for (account, amount, value) in accounts {
            let sums = sums.entry(account).or_default();
            sums[0] -= i128::from(amount);
            sums[1] -= i128::from(value);
        }
    };
    scan_documents(
        backend,
        (consistency, date_of(0)..=until),
        Some(home),
        read,
        visit,
    )
    .await?;
    Ok(sums)
}

/// The tax by account name, with its currency.
type AccountSums = BTreeMap<String, (Currency, i128)>;

fn account_rows(sums: AccountSums) -> Vec<TaxAccount> {
    let rows = sums
        .into_iter()
        .map(|(account, (currency, tax))| TaxAccount {
            account,
            currency,
            tax: decimal(tax, currency),
        });
    rows.collect()
}

/// Returns whether an account to which invoices are booked holds tax.
fn is_tax_account(name: &str) -> bool {
    let mut parts = name.split(':');
    parts.next() == Some("liabilities")
        && !matches!(parts.next(), Some("customer-credit" | "prepayments"))
}

/// Adds up the entries of a period by account.
async fn from_entries(
    backend: &Backend,
    request: &TaxesRequest,
) -> Result<Vec<TaxAccount>, Problem> {
    let [since, until] = [request.since, request.until];
    let read = move |tables: Reader<'_>, first: i64, last: i64| {
        let periods = Periods::read(tables)?;
        let sql = "SELECT body ->> 'id', body -> 'state', body -> '$.work.entry.date', body -> '$.work.entry' FROM invoices_tasks
                   WHERE id BETWEEN ?1 AND ?2 AND body ->> '$.work.entry.date' <= ?4
                       AND (body ->> '$.work.entry.date' >= ?3 OR body ->> '$.work.entry.date' <= ?5)";
        let closed = periods.closed_until.as_ref().map(Date::to_string);
        let values = params![first, last, since.to_string(), until.to_string(), closed];
        let entries = tables.all(sql, values, |row| {
            let date = DatedEntry::from_row(row)?.accounting_date(&periods)?;
            let is_in_period = (since..=until).contains(&date);
            is_in_period.then(|| column::<Entry>(row, 3)).transpose()
        })?;
        Ok(Vec::from_iter(entries.into_iter().flatten()))
    };

    let mut sums = AccountSums::new();
    let visit = |entry: Entry| {
        for (account, amount) in entry.postings {
            if is_tax_account(&account) {
                sums.entry(account).or_insert((entry.currency, 0)).1 -= i128::from(amount);
            }
        }
    };
    scan(backend, request.consistency, Source::Tasks, read, visit).await?;
    Ok(account_rows(sums))
}

async fn taxes(context: RequestContext<'_>, request: TaxesRequest) -> HandlerResult<TaxReport> {
    let backend = context.backend;
    let [since, until] = [request.since, request.until];
    if until < since {
        return Err(Problem::bad_request("`until` must not be before `since`"));
    }
    wait_until_decided(backend, request.consistency, since..=until).await?;

    let (rates, accounts) = if request.home {
        // Only a document knows the rate of its tax.
        let home = super::read(backend, request.consistency, require_home).await?;
        from_documents(backend, &request, Some(home)).await?
    } else {
        let (rates, _) = from_documents(backend, &request, None).await?;
        (rates, from_entries(backend, &request).await?)
    };
    Ok(TypedResponse::from(TaxReport {
        since,
        until,
        rates,
        accounts,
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
