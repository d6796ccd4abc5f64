//! The books that an accountant would keep, given what has happened at the bank, at Stripe and with the customers.
//!
//! Nothing here reads a response of the engine. The account names are those of the manuals.

use super::{DAY, cards::EXCHANGE_RATE};
use crate::invoices::{
    bank_account::{OPENING_BALANCE, Purpose, Transfer},
    model::{
        calendar::{Day, parts},
        text,
    },
};
use serde_json::Value;
use std::collections::BTreeMap;

/// A currency with two decimals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Currency {
    pub code: &'static str,
    /// The ISO 4217 number, which is that of its ledger.
    pub number: u32,
}

pub const EUR: Currency = Currency {
    code: "EUR",
    number: 978,
};
pub const USD: Currency = Currency {
    code: "USD",
    number: 840,
};

pub const VAT_PERCENT: i64 = 19;
pub const BANK: &str = "assets:bank:main";
pub const BANK_FEES: &str = "expenses:bank-fees:EUR";
pub const TAXES: &str = "expenses:taxes";
pub const STRIPE_TRANSIT: &str = "assets:in-transit:stripe:EUR";
/// The days of each month on which the dollar has a new value, in euro cents.
pub const RATES: [(i64, i64); 4] = [(1, 88), (3, 93), (20, 90), (30, 92)];

/// Debits minus credits in cents, by account. No balance is 0.
pub type Balances = BTreeMap<String, i64>;

/// Divides, and rounds half away from zero.
fn divide(dividend: i64, divisor: i64) -> i64 {
    (2 * dividend + dividend.signum() * divisor) / (2 * divisor)
}

/// Returns the value of US cents in euro cents on a day.
pub fn in_euros(cents: i64, day: Day) -> i64 {
    let (_, _, day_of_month) = parts(day);
    let mut rates = RATES.into_iter();
    let (_, rate) = rates
        .rfind(|(first, _)| *first <= day_of_month)
        .expect("a month begins with a rate");
    divide(cents * rate, 100)
}

pub fn other_income(currency: Currency) -> String {
    format!("income:other:{}", currency.code)
}

pub fn vat_account(currency: Currency) -> String {
    format!("liabilities:vat:{}:{VAT_PERCENT}", currency.code)
}

fn is_earnings(account: &str) -> bool {
    account.starts_with("income:") || account.starts_with("expenses:")
}

fn conversion(currency: Currency) -> String {
    format!("equity:conversion:{}", currency.code)
}

fn fees(currency: Currency) -> String {
    format!("expenses:stripe-fees:{}", currency.code)
}

fn receivable(currency: Currency) -> String {
    format!("assets:receivable:{}", currency.code)
}

pub fn stripe(currency: Currency) -> String {
    format!("assets:stripe:{}", currency.code)
}

/// An invoice or a credit note.
#[derive(Clone, Copy)]
pub struct Sale {
    /// The accounting date.
    pub day: Day,
    /// The day whose exchange rate applies: the issue date of the invoice, also for its credit note.
    pub rate_day: Day,
    pub currency: Currency,
    /// The amount including VAT, negative for a credit note.
    pub total: i64,
}

impl Sale {
    pub fn new(day: Day, currency: Currency, total: i64) -> Sale {
        Sale {
            day,
            rate_day: day,
            currency,
            total,
        }
    }

    pub fn net(&self) -> i64 {
        divide(100 * self.total, 100 + VAT_PERCENT)
    }

    pub fn vat(&self) -> i64 {
        self.total - self.net()
    }

    pub fn vat_in_euros(&self) -> i64 {
        match self.currency {
            EUR => self.vat(),
            _ => in_euros(self.vat(), self.rate_day),
        }
    }
}

/// A balance transaction at Stripe.
pub struct Movement {
    pub day: Day,
    pub currency: Currency,
    /// The gross amount, negative if it leaves the balance.
    pub amount: i64,
    pub fee: i64,
}

impl Movement {
    pub fn of(transaction: &Value) -> Movement {
        let number = |field: &str| transaction[field].as_i64().expect("Stripe's own field");
        Movement {
            day: number("created") / DAY,
            currency: if transaction["currency"] == "usd" {
                USD
            } else {
                EUR
            },
            amount: number("amount"),
            fee: number("fee"),
        }
    }
}

struct Posting {
    day: Day,
    currency: Currency,
    account: String,
    amount: i64,
}

/// Double-entry books in several currencies.
#[derive(Default)]
pub struct Journal(Vec<Posting>);

impl Journal {
    fn book(&mut self, day: Day, currency: Currency, debit: &str, credit: &str, amount: i64) {
        for (account, amount) in [(debit, amount), (credit, -amount)] {
            self.0.push(Posting {
                day,
                currency,
                account: account.to_owned(),
                amount,
            });
        }
    }

    /// Returns the balances at the end of a day.
    pub fn balances(&self, currency: Currency, day: Day) -> Balances {
        let mut balances = Balances::new();
        for posting in &self.0 {
            if posting.currency == currency && posting.day <= day {
                *balances.entry(posting.account.clone()).or_default() += posting.amount;
            }
        }
        balances.retain(|_, balance| *balance != 0);
        balances
    }

    /// Returns the balances of both currencies in euros. `revaluation` is the account that balances them.
    pub fn home_balances(&self, day: Day, sales: &[Sale], revaluation: &str) -> Balances {
        let mut balances = self.balances(EUR, day);
        for (account, balance) in self.balances(USD, day) {
            balances.insert(account, in_euros(balance, day));
        }

        // Income and expenses keep the value of their own days, and VAT is owed as it was declared.
        let mut hundredths = Balances::new();
        for posting in &self.0 {
            if posting.currency == USD && posting.day <= day && is_earnings(&posting.account) {
                let sum = hundredths.entry(posting.account.clone()).or_default();
                *sum += in_euros(100 * posting.amount, posting.day);
            }
        }
        balances.extend(
            hundredths
                .into_iter()
                .map(|(account, sum)| (account, divide(sum, 100))),
        );
        let exports = sales
            .iter()
            .filter(|sale| sale.currency == USD && sale.day <= day);
        balances.insert(
            vat_account(USD),
            -exports.map(Sale::vat_in_euros).sum::<i64>(),
        );

        balances.retain(|account, _| !account.starts_with("equity:conversion:"));
        balances.insert(revaluation.to_owned(), -balances.values().sum::<i64>());
        balances.retain(|_, balance| *balance != 0);
        balances
    }

    pub fn open_bank_account(&mut self, day: Day) {
        let equity = "equity:opening-balances:EUR";
        self.book(day, EUR, BANK, equity, OPENING_BALANCE);
    }

    pub fn sale(&mut self, sale: &Sale) {
        let Sale { day, currency, .. } = *sale;
        let debit = receivable(currency);
        let income = format!("income:sales:{}", currency.code);
        self.book(day, currency, &debit, &income, sale.net());
        self.book(day, currency, &debit, &vat_account(currency), sale.vat());
    }

    pub fn transfer(&mut self, day: Day, transfer: &Transfer) {
        let amount = transfer.amount;
        match transfer.purpose {
            Purpose::Taxes => self.book(day, EUR, BANK, TAXES, amount),
            Purpose::Invoice { excess } => {
                self.book(day, EUR, BANK, &receivable(EUR), amount - excess);
                self.book(day, EUR, BANK, "liabilities:customer-credit:EUR", excess);
            }
            Purpose::Payout => self.book(day, EUR, BANK, "liabilities:payouts:EUR", amount),
            Purpose::Short { charges } => {
                self.book(day, EUR, BANK, &receivable(EUR), amount + charges);
                self.book(day, EUR, BANK_FEES, BANK, charges);
            }
            Purpose::StripePayout => self.book(day, EUR, BANK, STRIPE_TRANSIT, amount),
            Purpose::Export { billed_on, dollars } => {
                // The receivable leaves the books at the value with which it has entered them.
                let value = in_euros(dollars, billed_on);
                let difference = if amount > value {
                    "income:exchange-gains:EUR"
                } else {
                    "expenses:exchange-losses:EUR"
                };
                self.book(day, USD, &conversion(USD), &receivable(USD), dollars);
                self.book(day, EUR, BANK, &conversion(EUR), value);
                self.book(day, EUR, BANK, difference, amount - value);
            }
        }
    }

    /// Books a charge for an invoice in euros, or a refund or a dispute of it.
    pub fn card_payment(&mut self, day: Day, movement: &Movement) {
        let Movement {
            currency,
            amount,
            fee,
            ..
        } = *movement;
        if currency == EUR {
            self.book(day, EUR, &stripe(EUR), &receivable(EUR), amount);
        } else {
            let euros = amount / EXCHANGE_RATE;
            self.book(day, EUR, &conversion(EUR), &receivable(EUR), euros);
            self.book(
                day,
                currency,
                &stripe(currency),
                &conversion(currency),
                amount,
            );
        }
        self.book(day, currency, &fees(currency), &stripe(currency), fee);
    }

    /// Books money at Stripe that belongs to no invoice.
    pub fn other_income(&mut self, day: Day, movement: &Movement) {
        let Movement {
            currency,
            amount,
            fee,
            ..
        } = *movement;
        self.book(
            day,
            currency,
            &stripe(currency),
            &other_income(currency),
            amount - fee,
        );
    }

    /// Books a balance transaction that no checkout has caused.
    pub fn stripe_transaction(&mut self, transaction: &Value) {
        let movement = Movement::of(transaction);
        let account = match text(&transaction["type"]) {
            "payout" | "payout_failure" => STRIPE_TRANSIT.to_owned(),
            "stripe_fee" => fees(EUR),
            _ => return self.card_payment(movement.day, &movement),
        };
        self.book(movement.day, EUR, &stripe(EUR), &account, movement.amount);
    }

    /// Moves the income and the expenses in euros up to a day to an equity account.
    pub fn close(&mut self, day: Day, equity: &str) {
        for (account, balance) in self.balances(EUR, day) {
            if is_earnings(&account) {
                self.book(day, EUR, equity, &account, balance);
            }
        }
    }
}
