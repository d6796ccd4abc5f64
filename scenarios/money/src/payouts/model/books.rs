//! The ledger's balances. They follow from the attempts' statuses and from the statements, not from a list of entries.

use super::{AttemptId, Model, Order, Status, StatusUpdate};
use crate::payouts::catalog::Account;
use std::collections::BTreeMap;

/// The non-zero balances of ledger accounts, as debits minus credits. Reservations are under `reserved in NAME`.
pub(crate) type Balances = BTreeMap<String, i64>;

/// The meaning of a camt.053, once its unmatched lines have been assigned.
#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub account: Account,
    pub number: u32,
    /// The booking date of its lines.
    pub day: i64,
    pub opening: i64,
    pub closing: i64,
    /// The attempts that it shows as paid or returned.
    pub payments: Vec<(AttemptId, StatusUpdate)>,
    /// The other amounts, each with the ledger account that it debits.
    pub others: Vec<(String, i64)>,
}

impl Model {
    pub fn balances(&self) -> Balances {
        let mut balances = Balances::new();
        let mut add = |name: String, amount| *balances.entry(name).or_default() += amount;

        for id in self.select(|_| true) {
            let attempt = &self[id];
            let order = self.order(id);
            let paid = if attempt.status == Status::Settled {
                order.amount
            } else {
                0
            };
            let fee = if matches!(attempt.status, Status::Settled | Status::Returned) {
                attempt.fee
            } else {
                0
            };
            let stated =
                i64::from(attempt.reports.is_debited) - i64::from(attempt.reports.is_credited);

            add(order.source(), paid + fee);
            add(format!("income:payout-fees:{}", order.currency.code), -fee);
            add(
                format!("assets:in-transit:{}", self.rail(id).account.id),
                stated * order.amount - paid,
            );
            if attempt.status < Status::Settled && attempt.is_reserved {
                add(
                    format!("reserved in {}", order.source()),
                    order.amount + attempt.fee,
                );
            }
        }

        let mut previous = None;
        for statement in self.statements.values() {
            let Account { id, currency, .. } = statement.account;
            if previous.replace(id) != Some(id) {
                add(format!("assets:bank:{id}"), statement.opening);
                add(
                    format!("equity:opening-balances:{}", currency.code),
                    -statement.opening,
                );
            }
            add(
                format!("assets:bank:{id}"),
                statement.closing - statement.opening,
            );
            for (name, amount) in &statement.others {
                add(name.clone(), *amount);
            }
        }
        for (source, funds) in &self.funds {
            add(source.clone(), -funds);
            add(format!("{source}:funding"), *funds);
        }

        balances.retain(|_, amount| *amount != 0);
        balances
    }

    /// Returns the amounts that an attempt posts to the in-transit account by accounting date, or `None` unless
    /// statements show all of its movements.
    pub fn stated_movements(&self, id: AttemptId) -> Option<BTreeMap<i64, i64>> {
        let attempt = &self[id];
        let is_complete = match attempt.status {
            Status::Settled => !attempt.reports.is_credited,
            Status::Returned => attempt.reports.is_credited,
            _ => false,
        };
        if !is_complete || !attempt.reports.is_debited {
            return None;
        }

        let mut movements = BTreeMap::new();
        for statement in self.statements.values() {
            for (_, update) in statement.payments.iter().filter(|(paid, _)| *paid == id) {
                let sign = if matches!(update, StatusUpdate::Returned(_)) {
                    1
                } else {
                    -1
                };
                *movements.entry(statement.day).or_default() += sign * self.order(id).amount;
            }
        }
        movements.retain(|_, amount| *amount != 0);
        Some(movements)
    }

    /// Returns the amount that a source which cannot be overdrawn still has.
    pub fn available(&self, source: &str) -> i64 {
        let balances = self.balances();
        let debits = |name: &str| balances.get(name).copied().unwrap_or(0);
        -debits(source) - debits(&format!("reserved in {source}"))
    }

    pub(super) fn can_reserve(&self, order: &Order, amount: i64) -> bool {
        order.source.as_ref().is_none_or(|source| {
            let is_open = self.funds.contains_key(source) && source.ends_with(order.currency.code);
            is_open && amount <= self.available(source)
        })
    }

    /// Returns the statements of an account that were read, oldest first.
    pub fn statements_of(&self, account: &str) -> Vec<&Statement> {
        self.statements
            .values()
            .filter(|statement| statement.account.id == account)
            .collect()
    }
}
