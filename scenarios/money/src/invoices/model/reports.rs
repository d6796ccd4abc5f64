//! The reports of receivables and of taxes.

use super::{
    Invoice, Model,
    amounts::{decimal, decimals},
    calendar::Day,
    first, text,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The columns of the receivables, each with the most days that its amounts are overdue.
const AGES: [(&str, i64); 5] = [
    ("not_due", 0),
    ("days_1_30", 30),
    ("days_31_60", 60),
    ("days_61_90", 90),
    ("days_over_90", i64::MAX),
];

/// One invoice's share of the receivables.
struct Balance<'a> {
    invoice: &'a Invoice,
    days_overdue: i64,
    open: i64,
    credit: i64,
}

fn receivables_row(currency: &str, balances: &[&Balance<'_>]) -> Value {
    let sum = |amount: &dyn Fn(&Balance<'_>) -> i64| {
        decimal(
            balances.iter().map(|balance| amount(balance)).sum(),
            decimals(currency),
        )
    };
    let mut row = json!({"currency": currency, "open": sum(&|balance| balance.open), "credit": sum(&|balance| balance.credit)});
    for (column, _) in AGES {
        let is_of_column = |days: i64| {
            AGES.iter()
                .find(|(_, max_days)| days <= *max_days)
                .is_some_and(|(own, _)| *own == column)
        };
        row[column] = json!(sum(
            &|balance| balance.open * i64::from(is_of_column(balance.days_overdue))
        ));
    }
    row
}

impl Invoice {
    /// Returns the balance of an account in its entries until the end of a day.
    fn booked(&self, account: &str, day: Day) -> i64 {
        let account = format!("{account}:{}", self.document.currency);
        let entries = self.entries.iter().filter(|entry| entry.day <= day);
        entries
            .filter_map(|entry| entry.postings.get(&account))
            .sum()
    }

    /// Returns how often a period's taxes count this document: 1, 0 or -1.
    fn weight(&self, period: &RangeInclusive<Day>) -> i64 {
        let issued = self.document.issue_date;
        let count = |day: Day| i64::from(period.contains(&day));
        let mut entries = self.entries.iter();
        let voided = entries.find(|entry| self.events[entry.version - 1].kind == "invoice.voided");
        let mut subtotals = self.document.amounts.subtotals.values();
        match self.status {
            _ if subtotals.all(|subtotal| (subtotal.net, subtotal.tax) == (0, 0)) => 0,
            "draft" => 0,
            "issued" => -count(issued),
            "void" => count(issued) - count(voided.map_or(issued, |entry| entry.day)),
            _ => count(issued),
        }
    }
}

impl Model {
    /// Returns the receivables at the end of a day, of one customer or of all. Lists the customers after `after`.
    pub fn receivables(&self, day: Day, customer: Option<&str>, after: &str) -> Value {
        let balances = self.invoices.iter().map(|invoice| Balance {
            invoice,
            days_overdue: day - invoice.document.due_date,
            open: invoice.booked("assets:receivable", day),
            credit: -invoice.booked("liabilities:customer-credit", day),
        });
        let balances = Vec::from_iter(balances.filter(|balance| {
            (balance.open, balance.credit) != (0, 0)
                && customer.is_none_or(|customer| customer == balance.invoice.document.customer)
        }));

        let mut customers = BTreeMap::<_, Vec<_>>::new();
        let mut totals = BTreeMap::<_, Vec<_>>::new();
        for balance in &balances {
            let document = &balance.invoice.document;
            totals.entry(&document.currency).or_default().push(balance);
            if *document.customer > *after {
                customers
                    .entry((&document.customer, &document.currency))
                    .or_default()
                    .push(balance);
            }
        }
        let customers = customers
            .into_iter()
            .map(|((customer, currency), balances)| {
                let mut row = receivables_row(currency, &balances);
                row["customer"] = json!(customer);
                row["customer_name"] =
                    balances[balances.len() - 1].invoice.document.fields["buyer"]["name"].clone();
                row
            });
        let totals = totals
            .iter()
            .map(|(currency, balances)| receivables_row(currency, balances));
        json!({"customers": Vec::from_iter(customers), "totals": Vec::from_iter(totals), "continue_after": null})
    }

    /// Returns the taxes of a period, from the documents and from the entries.
    pub fn taxes(&self, period: &RangeInclusive<Day>) -> Value {
        let mut rates = BTreeMap::<_, (i64, i64)>::new();
        let mut accounts = BTreeMap::<_, i64>::new();
        for invoice in &self.invoices {
            let document = &invoice.document;
            let weight = invoice.weight(period);
            let fields = &document.fields;
            let country = text(first(&[
                &fields["delivery_address"]["country"],
                &fields["buyer"]["address"]["country"],
            ]));
            for (rate, subtotal) in document.amounts.subtotals.iter().filter(|_| weight != 0) {
                let (net, tax) = rates
                    .entry((&document.currency, country, *rate))
                    .or_default();
                *net += weight * subtotal.net;
                *tax += weight * subtotal.tax;
            }

            let entries = invoice
                .entries
                .iter()
                .filter(|entry| period.contains(&entry.day));
            for (account, amount) in entries.flat_map(|entry| &entry.postings) {
                if account.starts_with("liabilities:vat:")
                    || account.starts_with("liabilities:tax:")
                {
                    *accounts.entry((account, &document.currency)).or_default() -= amount;
                }
            }
        }

        let rates = rates.into_iter().map(|((currency, country, rate), (net, tax))| {
            json!({
                "currency": currency, "country": country, "category": rate.category(), "percent": rate.percent_text(),
                "net": decimal(net, decimals(currency)), "tax": decimal(tax, decimals(currency)),
            })
        });
        let accounts = accounts.into_iter().map(|((account, currency), tax)| {
            json!({"account": account, "currency": currency, "tax": decimal(tax, decimals(currency))})
        });
        json!({"rates": Vec::from_iter(rates), "accounts": Vec::from_iter(accounts)})
    }
}
