//! Ledger entries for changes to an invoice.

use crate::{
    store::{FullDocument, word},
    types::{Entry, Payment, Summary},
};
use holdfast_invoice::TaxTotal;
use holdfast_money::{Currency, Date, Number};
use std::collections::BTreeMap;

/// The accounts whose balances are determined by the state of the invoices.
#[derive(Clone, Copy, Debug)]
pub enum Account {
    /// Outstanding amounts.
    Receivable,
    /// Overpaid amounts.
    CustomerCredit,
    /// Amounts that were written off.
    BadDebts,
}

impl Account {
    /// All variants.
    pub const ALL: [Account; 3] = [
        Account::Receivable,
        Account::CustomerCredit,
        Account::BadDebts,
    ];

    /// Returns an invoice's contribution to the account's balance, debits minus credits.
    pub fn share(self, invoice: &Summary) -> i64 {
        match self {
            Account::Receivable => invoice.open,
            Account::CustomerCredit => -invoice.overpaid,
            Account::BadDebts => invoice.written_off,
        }
    }
}

/// Returns the ledger name of an account.
pub fn account(account: Account, currency: Currency) -> String {
    let name = match account {
        Account::Receivable => "assets:receivable",
        Account::CustomerCredit => "liabilities:customer-credit",
        Account::BadDebts => "expenses:bad-debts",
    };
    format!("{name}:{currency}")
}

/// Returns the postings for one rate: one for each of its stacked taxes, or else a single one.
pub fn tax_postings(document: &FullDocument, total: &TaxTotal) -> Vec<(String, i64)> {
    let account = |kind: &str, percent: Number, name: Option<&str>| {
        let name = name.map(|name| name.replace(|letter: char| !letter.is_alphanumeric(), "-"));
        let suffix = name.map(|name| format!(":{name}")).unwrap_or_default();
        format!(
            "liabilities:{kind}:{}:{}{suffix}",
            document.currency,
            percent.trimmed()
        )
    };
    match document.supplement.rate(&total.tax) {
        Some(rate) if !rate.parts.is_empty() => {
            let parts = rate.split(total).into_iter();
            parts
                .map(|(name, percent, amount)| (account("tax", percent, Some(name)), -amount))
                .collect()
        }
        rate => {
            let name = rate.and_then(|rate| rate.name.as_deref());
            vec![(account("vat", total.tax.percent, name), -total.amount)]
        }
    }
}

/// One side of an entry: the sale or the payment. The other side is the change in the invoice's amounts.
pub struct Cause {
    /// The accounting date.
    pub date: Date,
    /// The description of the entry.
    pub description: String,
    /// The ledger accounts, each with its amount. Debits are positive.
    pub postings: Vec<(String, i64)>,
}

impl Cause {
    /// Returns the postings for a document's income and VAT. A `sign` of -1 reverses them.
    pub fn sale(document: &FullDocument, sign: i64, description: String) -> Cause {
        let currency = document.currency;
        let totals = document.totals;
        let taxes = document.taxes.iter();
        let taxes = taxes.flat_map(|total| tax_postings(document, total));
        let others = [
            ("income:sales", -totals.net),
            ("income:rounding", -totals.rounding),
            ("liabilities:prepayments", totals.prepaid),
        ];
        let others = others.map(|(name, amount)| (format!("{name}:{currency}"), amount));
        Cause {
            date: document.issue_date,
            description,
            postings: taxes
                .chain(others)
                .map(|(name, amount)| (name, sign * amount))
                .collect(),
        }
    }

    /// Returns the posting for a payment or a refund.
    pub fn money(invoice: &Summary, payment: &Payment) -> Cause {
        let noun = if payment.amount < 0 {
            "Refund"
        } else {
            "Payment"
        };
        Cause {
            date: payment.date,
            description: format!("{noun} for invoice {}", invoice.name()),
            postings: vec![(
                format!("assets:{}:{}", word(&payment.method), invoice.currency),
                payment.amount,
            )],
        }
    }

    /// Builds the entry for a change to an invoice, or returns `None` if all amounts are 0.
    pub fn entry(self, before: &Summary, after: &Summary) -> Option<Entry> {
        let changes = Account::ALL.map(|candidate| {
            (
                account(candidate, after.currency),
                candidate.share(after) - candidate.share(before),
            )
        });
        let mut postings = BTreeMap::new();
        for (name, amount) in self.postings.into_iter().chain(changes) {
            *postings.entry(name).or_insert(0) += amount;
        }
        postings.retain(|_, amount| *amount != 0);
        assert_eq!(
            postings.values().sum::<i64>(),
            0,
            "debits equal credits: {postings:?}"
        );
        (!postings.is_empty()).then(|| Entry {
            date: self.date,
            description: self.description,
            customer: after.customer.clone(),
            currency: after.currency,
            postings,
        })
    }
}
