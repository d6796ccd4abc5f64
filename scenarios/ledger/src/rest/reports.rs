//! The expected reports, summed from the postings of all transactions.

use super::{
    books::{Books, Class, Transaction, sign},
    http::without_nulls,
    time::date,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The debits minus the credits of each account for which they differ, by type and name.
pub(super) type Balances = BTreeMap<(Option<Class>, String), i128>;

impl Books {
    fn sum(&self, ledger: u32, includes: impl Fn(&Transaction) -> bool) -> Balances {
        let mut balances = Balances::new();
        let included = self
            .transactions
            .iter()
            .filter(|transaction| includes(transaction));
        for (id, amount) in included.flat_map(Transaction::postings) {
            if self.model.accounts()[&id].ledger == ledger {
                *balances
                    .entry((self.class(id), self.label(id)))
                    .or_default() += amount;
            }
        }
        balances.retain(|_, amount| *amount != 0);
        balances
    }

    /// Returns the balances at the end of a day.
    pub(super) fn balances(&self, ledger: u32, until: Option<u64>) -> Balances {
        self.sum(ledger, |transaction| {
            transaction.day() <= until.unwrap_or(u64::MAX)
        })
    }

    pub(super) fn trial_balance(&self, ledger: u32, until: Option<u64>) -> Value {
        let balances = self.balances(ledger, until);
        let lines = balances.iter().map(|((class, name), amount)| {
            without_nulls(json!({
                "account": name,
                "type": class.map(Class::name),
                "debit": amount.max(&0).to_string(),
                "credit": (-amount).max(0).to_string(),
            }))
        });
        let total: i128 = balances.values().filter(|amount| **amount > 0).sum();
        without_nulls(json!({
            "accounts": lines.collect::<Vec<_>>(),
            "debit": total.to_string(),
            "credit": total.to_string(),
            "closed_until": self.closed_until.map(date),
        }))
    }

    pub(super) fn balance_sheet(&self, ledger: u32, until: Option<u64>) -> Value {
        let balances = self.balances(ledger, until);
        json!({
            "assets": section(&balances, Some(Class::Asset)),
            "liabilities": section(&balances, Some(Class::Liability)),
            "equity": section(&balances, Some(Class::Equity)),
            "earnings": net_income(&balances),
            "others": section(&balances, None),
        })
    }

    pub(super) fn income_statement(
        &self,
        ledger: u32,
        from: Option<u64>,
        until: Option<u64>,
    ) -> Value {
        let days = from.unwrap_or(0)..=until.unwrap_or(u64::MAX);
        let balances = self.sum(ledger, |transaction| {
            days.contains(&transaction.day()) && !transaction.description.ends_period
        });
        json!({
            "income": section(&balances, Some(Class::Income)),
            "expenses": section(&balances, Some(Class::Expense)),
            "net": net_income(&balances),
            "others": section(&balances, None),
        })
    }
}

/// Returns the names and balances of the income and expense accounts.
pub(super) fn earnings(balances: &Balances) -> impl Iterator<Item = (&str, i128)> {
    balances.iter().filter_map(|((class, name), amount)| {
        matches!(class, Some(Class::Income | Class::Expense)).then_some((name.as_str(), *amount))
    })
}

fn net_income(balances: &Balances) -> String {
    earnings(balances)
        .map(|(_, amount)| -amount)
        .sum::<i128>()
        .to_string()
}

fn section(balances: &Balances, class: Option<Class>) -> Value {
    let mut accounts = Vec::new();
    let mut total = 0;
    for ((_, name), debit) in balances.iter().filter(|((other, _), _)| *other == class) {
        let amount = -debit * sign(class);
        accounts.push(json!({"account": name, "amount": amount.to_string()}));
        total += amount;
    }
    json!({"accounts": accounts, "total": total.to_string()})
}
