//! The end of the month: the close, and the comparison of the reports with the [model](crate::invoices::business::accounting).

use super::{Bookkeeper, PRICES, amount, balance, restore::SUBSCRIBER};
use crate::invoices::{
    api::Backoff,
    business::{
        accounting::{
            BANK, Balances, Currency, EUR, Journal, Movement, STRIPE_TRANSIT, Sale, USD,
            vat_account,
        },
        cards::Link,
    },
    check::{Check, Violation, ensure},
    model::{
        amounts::decimal,
        calendar::{Day, add_months, date},
        items, text,
    },
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Effect};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeSet, ops::RangeInclusive};

const RETAINED: &str = "equity:retained";

/// The month that the company closes.
pub(super) struct Month {
    pub first_day: Day,
    pub last_day: Day,
    /// The first day on which the bookkeeper tries to close it.
    pub closed_on: Day,
    /// The days at its end whose statements, and payments without an invoice, are seen only after the close.
    late_days: RangeInclusive<Day>,
    /// Whether the close moves the profit to an equity account.
    retains_profit: bool,
    /// The reports of the closed month, by path.
    filed: Vec<(String, Value)>,
}

impl Month {
    pub fn new(first_day: Day, rng: &mut SeededRng) -> Month {
        let last_day = add_months(first_day, 1) - 1;
        Month {
            first_day,
            last_day,
            closed_on: last_day + *rng.pick(&[1, 1, 2, 3]),
            late_days: last_day + 1 - *rng.pick(&[0, 0, 1, 2])..=last_day,
            retains_profit: rng.chance(0.3),
            filed: Vec::new(),
        }
    }

    pub fn is_closed(&self) -> bool {
        !self.filed.is_empty()
    }

    /// Returns whether the bank does not report a day yet.
    pub fn is_withheld(&self, day: Day) -> bool {
        self.late_days.contains(&day) && !self.is_closed()
    }

    /// Returns the accounting date of something that the late days delay, or `None` while it is unknown.
    pub fn late_date(&self, day: Day) -> Option<Day> {
        if self.late_days.contains(&day) {
            self.is_closed().then_some(self.last_day + 1)
        } else {
            Some(day)
        }
    }
}

fn trial_balance(currency: Currency, day: Day) -> String {
    let ledger = currency.number;
    format!("/ledger/trial-balance?ledger={ledger}&date={}", date(day))
}

fn tax_report(days: &RangeInclusive<Day>) -> String {
    let since = date(*days.start());
    let until = date(*days.end());
    format!("/invoices/billing/taxes?since={since}&until={until}")
}

/// Describes the accounts whose balances in a trial balance are not the expected ones.
fn differences(expected: &Balances, report: &Value) -> Vec<String> {
    let listed = items(&report["accounts"]).iter();
    let listed = listed.map(|account| text(&account["account"]));
    let names = BTreeSet::from_iter(listed.chain(expected.keys().map(String::as_str)));
    let difference = |name: &str| {
        let expected = expected.get(name).copied().unwrap_or(0);
        let booked = balance(report, name).unwrap_or(0);
        (booked != expected).then(|| format!("{expected} in {name}, not {booked}"))
    };
    names.into_iter().filter_map(difference).collect()
}

/// Adds up a field of a tax report's rows in one currency.
fn total(rows: &Value, currency: Currency, field: &str) -> i64 {
    let rows = items(rows).iter();
    let rows = rows.filter(|row| row["currency"] == currency.code);
    rows.map(|row| amount(&row[field])).sum()
}

impl Bookkeeper {
    /// Returns the books that follow from all that the company can know.
    fn journal(&self) -> Journal {
        let mut journal = Journal::default();
        journal.open_bank_account(*self.days.start());
        for sale in &self.sales {
            journal.sale(sale);
        }
        for transfer in &self.account.0 {
            if let Some(day) = self.month.late_date(transfer.day) {
                journal.transfer(day, transfer);
            }
        }
        let mut checkouts = BTreeSet::new();
        for payment in &self.stripe.payments {
            checkouts.extend(
                payment
                    .transactions
                    .iter()
                    .map(|transaction| text(&transaction["id"])),
            );
            for movement in payment.transactions.iter().map(Movement::of) {
                let reviewed_on = self.month.late_date(movement.day).unwrap_or(movement.day);
                match payment.link {
                    Link::Linked => journal.card_payment(movement.day, &movement),
                    Link::Assigned => journal.card_payment(reviewed_on, &movement),
                    Link::Dismissed => journal.other_income(reviewed_on, &movement),
                    Link::Missing => {}
                }
            }
        }
        for transaction in &self.outside.state().provider.lists.transactions {
            if !checkouts.contains(text(&transaction["id"])) {
                journal.stripe_transaction(transaction);
            }
        }
        if self.month.is_closed() && self.month.retains_profit {
            journal.close(self.month.last_day, RETAINED);
        }
        journal
    }

    /// Waits until every account has the model's balance at the end of a day. Returns the trial balance.
    async fn await_balances(&mut self, currency: Currency, day: Day) -> Check<Value> {
        let mut backoff = Backoff::default();
        loop {
            let report = self.get(&trial_balance(currency, day)).await?;
            let differences = differences(&self.journal().balances(currency, day), &report);
            if differences.is_empty() {
                return Ok(report);
            }
            let goal = || format!("on {}: {}", date(day), differences.join("; "));
            let waited = backoff.wait(&self.world, goal).await;
            waited.map_err(|Violation(_, message)| Violation("balances", message))?;
        }
    }

    /// Checks all balances today and at the end of the month.
    pub(super) async fn check_books(&mut self) -> Check {
        let today = *self.days.end();
        for day in BTreeSet::from([today.min(self.month.last_day), today]) {
            for currency in [EUR, USD] {
                self.await_balances(currency, day).await?;
            }
        }
        self.check_filed().await
    }

    /// Waits until the ledger has the balance that the bank has reported for each day.
    pub(super) async fn check_bank(&mut self) -> Check {
        // The books start with the account's first line.
        let today = *self.days.end();
        let first = self.account.0.first().map_or(today, |first| first.day);
        let journal = self.journal();
        for day in first..=today {
            let expected = journal.balances(EUR, day).remove(BANK);
            let mut backoff = Backoff::default();
            loop {
                let booked = balance(&self.get(&trial_balance(EUR, day)).await?, BANK);
                if booked == expected {
                    break;
                }
                let goal = || format!("on {}: {expected:?} cents, not {booked:?}", date(day));
                let waited = backoff.wait(&self.world, goal).await;
                waited.map_err(|Violation(_, message)| Violation("ledger-equals-bank", message))?;
            }
        }
        Ok(())
    }

    /// Checks that no report of the closed month has changed.
    async fn check_filed(&mut self) -> Check {
        for (path, filed) in self.month.filed.clone() {
            let report = self.get(&path).await?;
            ensure(report == filed, "closed-period", || {
                format!("{path}: expected {filed} as at the close, got {report}")
            })?;
        }
        Ok(())
    }

    /// Closes the month and files its reports. Then an invoice turns up that was forgotten.
    pub(super) async fn close_month(&mut self) -> Check {
        self.audit().await?;
        let last_day = self.month.last_day;
        let mut request = json!({});
        if self.month.retains_profit {
            let path = format!("/ledger/accounts/{RETAINED}");
            self.write(Method::PUT, &path, json!({"ledger": EUR.number}))
                .await?;
            request["into"] = json!(RETAINED);
        }
        self.close_period(request).await?;
        if self.world.now() < self.world.horizon() {
            self.world.mark("month-closed-during-faults");
        }

        let taxes = tax_report(&(self.month.first_day..=last_day));
        let home = format!("/ledger/trial-balance?home=true&date={}", date(last_day));
        let mut paths = vec![format!("{taxes}&home=true"), taxes, home.clone()];
        paths.extend([EUR, USD].map(|currency| trial_balance(currency, last_day)));
        for path in paths {
            let report = self.get(&path).await?;
            self.month.filed.push((path, report));
        }
        for currency in [EUR, USD] {
            self.await_balances(currency, last_day).await?;
        }
        self.check_home_balances(&home).await?;

        let mut days = self.account.0.iter().map(|transfer| transfer.day);
        if days.any(|day| self.month.late_days.contains(&day)) {
            self.world.mark("statement-after-close");
        }
        if self.rng.chance(0.7) {
            self.issue_forgotten().await?;
        }
        Ok(())
    }

    /// Checks the trial balance of the closed month in the home currency.
    async fn check_home_balances(&mut self, path: &str) -> Check {
        let class = if self.month.retains_profit {
            "equity"
        } else {
            "income"
        };
        let revaluation = format!("{class}:currency-revaluation");
        let journal = self.journal();
        let expected = journal.home_balances(self.month.last_day, &self.sales, &revaluation);
        let differences = differences(&expected, &self.get(path).await?);
        ensure(differences.is_empty(), "balances", || {
            format!("{path}: expected {}", differences.join("; "))
        })
    }

    /// Returns whether the books of the month lack money that has moved, or have money in transit.
    fn is_unfinished(&self) -> bool {
        let transfers = self.account.0.iter();
        let withheld = transfers.filter(|transfer| self.month.is_withheld(transfer.day));
        let gap: i64 = withheld.map(|transfer| transfer.amount).sum();

        let payments = self.stripe.payments.iter();
        let unresolved = payments.filter(|payment| payment.link == Link::Missing);
        let movements = unresolved
            .flat_map(|payment| &payment.transactions)
            .map(Movement::of);
        let is_unbooked = |currency| {
            let own = movements
                .clone()
                .filter(|movement| movement.currency == currency);
            own.map(|movement| movement.amount - movement.fee)
                .sum::<i64>()
                != 0
        };

        let balances = self.journal().balances(EUR, self.month.last_day);
        let is_in_transit = balances.contains_key(STRIPE_TRANSIT);
        if is_in_transit {
            self.world.mark("stripe-payout-in-transit");
        }
        gap != 0 || is_unbooked(EUR) || is_unbooked(USD) || is_in_transit
    }

    /// Closes the books, which must need `force` exactly if the month is unfinished.
    async fn close_period(&mut self, mut request: Value) -> Check {
        let path = format!("/ledger/periods/{}/close", date(self.month.last_day));
        let is_unfinished = self.is_unfinished();
        if is_unfinished {
            let call = Call::new(Method::PUT, format!("/v1{path}"), Effect::Command);
            let response = self.api.send(&call.json(&request)).await?;
            let is_rejected =
                matches!(&response, Err(problem) if problem.kind == ProblemKind::WrongStatus);
            ensure(is_rejected, "closed-period", || {
                format!("expected an unfinished month to stay open, got {response:?}")
            })?;
            self.world.mark("close-rejected");
            request["force"] = json!(true);
        }

        // The books also stay open while Stripe's API fails, which ends with the faults.
        let mut backoff = Backoff::default();
        let reply = loop {
            match self.write(Method::PUT, &path, request.clone()).await {
                Err(Violation(_, reason)) if reason.contains("could not all be read") => {
                    backoff.wait(&self.world, || reason).await?;
                }
                reply => break reply?,
            }
        };
        // A retry finds the books closed. If a fault then interrupts the checks, that is only a warning.
        let warnings = items(&reply["warnings"]);
        let is_interrupted = matches!(
            warnings,
            [Value::String(warning)] if warning.starts_with("the checks did not finish")
        );
        ensure(
            warnings.is_empty() != is_unfinished || is_interrupted,
            "closed-period",
            || format!("expected warnings exactly for an unfinished month, got {reply}"),
        )
    }

    /// Issues an invoice with a date in the closed month.
    async fn issue_forgotten(&mut self) -> Check {
        let last_day = self.month.last_day;
        let lines = json!([{"name": "Work", "price": decimal(PRICES[0], 2)}]);
        let draft = json!({
            "id": "forgotten", "customer": SUBSCRIBER, "issue_date": date(last_day - 1), "lines": lines,
            "prices_include_tax": true, "finalize": true,
        });
        self.write(Method::POST, "/invoices", draft).await?;
        self.sales.push(Sale::new(last_day + 1, EUR, PRICES[0]));
        Ok(())
    }

    /// Checks the VAT of a period in euros.
    async fn check_home_vat(&mut self, days: &RangeInclusive<Day>) -> Check {
        let report = self.get(&format!("{}&home=true", tax_report(days))).await?;
        let sales = self.sales.iter().filter(|sale| days.contains(&sale.day));
        let vat: i64 = sales.map(Sale::vat_in_euros).sum();
        ensure(
            total(&report["rates"], EUR, "tax") == vat,
            "tax-returns",
            || format!("expected {vat} euro cents of VAT in all currencies, got {report}"),
        )
    }

    /// Checks that each sale is in the return of its accounting date, and that both returns add up to the VAT accounts.
    pub(super) async fn check_tax_returns(&mut self) -> Check {
        let next = self.month.last_day + 1;
        let end = add_months(next, 1) - 1;
        let mut reports = Vec::new();
        for days in [self.month.first_day..=next - 1, next..=end] {
            let report = self.get(&tax_report(&days)).await?;
            for currency in [EUR, USD] {
                let sales = self.sales.iter();
                let sales =
                    sales.filter(|sale| sale.currency == currency && days.contains(&sale.day));
                let net: i64 = sales.clone().map(Sale::net).sum();
                let vat: i64 = sales.map(Sale::vat).sum();
                let declared = [("rates", "net"), ("rates", "tax"), ("accounts", "tax")]
                    .map(|(rows, field)| total(&report[rows], currency, field));
                ensure(declared == [net, vat, vat], "tax-returns", || {
                    let code = currency.code;
                    format!("expected {net} cents net and {vat} VAT in {code}, got {report}")
                })?;
            }
            self.check_home_vat(&days).await?;
            reports.push(report);
        }

        for currency in [EUR, USD] {
            let account = vat_account(currency);
            let books = self.get(&trial_balance(currency, end)).await?;
            let owed = -balance(&books, &account).unwrap_or(0);
            let taxes = reports.iter().map(|report| &report["rates"]);
            let declared: i64 = taxes.map(|rows| total(rows, currency, "tax")).sum();
            ensure(declared == owed, "tax-returns", || {
                format!("the returns declare {declared} cents, but {account} has {owed}")
            })?;
        }
        Ok(())
    }
}
