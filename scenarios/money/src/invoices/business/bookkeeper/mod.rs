//! The company's bookkeeper, who bills, pays, imports statements and audits the books.

mod aliases;
mod closing;
mod exports;
mod restore;
mod stripe;

use super::{
    DAY,
    accounting::{EUR, Sale, TAXES},
    cards::{self, Stripe},
};
use crate::invoices::{
    SECOND, SWARM,
    api::{Api, Backoff},
    bank_account::{Account, Format, IBAN, Purpose, Transfer},
    check::{Check, Violation, ensure},
    model::{
        amounts::{decimal, fixed},
        calendar::{Day, date},
        items, text,
    },
    outside::Outside,
};
use bytes::Bytes;
use closing::Month;
use holdfast_client::{Call, Effect};
use holdfast_harness::cluster;
use holdfast_host::Host;
use holdfast_sim::{
    clock::WORLD_BEGINS,
    draw::{Domain, SeededRng},
    full::World,
};
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc, time::Duration};

const CUSTOMERS: [&str; 3] = ["Anna Druck", "Bert Holzbau", "Cora Optik"];
const THIRD_PARTY: &str = "Tax Office";
const SUPPLIER: &str = "Dorn Logistik";
/// Few prices, so that invoices are easy to confuse.
const PRICES: [i64; 3] = [2_900, 11_900, 11_900];
const FORMATS: [Format; 4] = [
    Format::Statement,
    Format::Notification,
    Format::Mt940,
    Format::Csv,
];
/// The maximum number of days before the faults end, and the minimum number after them.
const DAYS_BEFORE: i64 = 8;
const DAYS_AFTER: i64 = 2;

#[derive(Clone)]
struct Invoice {
    number: String,
    customer: usize,
    total: i64,
    /// Whether its customer has sent money for it.
    is_paid: bool,
}

pub struct Bookkeeper {
    world: World,
    api: Api,
    rng: SeededRng,
    account: Account,
    stripe: Stripe,
    /// Serves the objects of `stripe`.
    outside: Arc<Outside>,
    invoices: Vec<Invoice>,
    /// The importer's invoices that nobody has paid or credited, with their ids.
    exports: Vec<(String, Sale)>,
    /// The invoices for which the saved card may still be charged.
    charging: Vec<String>,
    /// The transfers that will reach the bank.
    incoming: Vec<Transfer>,
    /// The invoices of all customers, and the credit notes.
    sales: Vec<Sale>,
    /// The days so far. The nodes' clocks read about noon of the last.
    days: RangeInclusive<Day>,
    month: Month,
    /// The days that no statement with balances has covered.
    missing: BTreeSet<Day>,
    /// The credits that the bank may still reverse.
    reversible: Vec<Transfer>,
}

fn amount(value: &Value) -> i64 {
    fixed(value, 2).unwrap_or_default()
}

/// Returns the debits minus the credits of an account in a trial balance, in cents.
fn balance(report: &Value, name: &str) -> Option<i64> {
    let mut accounts = items(&report["accounts"]).iter();
    let account = accounts.find(|account| account["account"] == name)?;
    let side = |name: &str| fixed(&account[name], 0).unwrap_or(0);
    Some(side("debit") - side("credit"))
}

/// Moves the clocks of the nodes and of Stripe ahead.
fn step_clocks(world: &World, outside: &Outside, seconds: i64) {
    outside.state().provider.lists.clock_offset += seconds as u64;
    for node in 0..world.plan().nodes {
        world.clock(node, |clock, _| clock.step(seconds * SECOND as i64));
    }
}

impl Bookkeeper {
    pub fn new(world: &World, host: &Host, outside: Arc<Outside>) -> Bookkeeper {
        let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, SWARM);
        let start = (WORLD_BEGINS.as_nanos() / SECOND) as i64 / DAY;
        let month = Month::new(start, &mut rng);
        let first = month.last_day - rng.range(2, 4) as i64;
        // At noon, no error of a clock changes its date.
        step_clocks(world, &outside, (first - 1 - start) * DAY + DAY / 2);
        Bookkeeper {
            world: world.clone(),
            api: Api::new(world, host),
            rng,
            account: Account::default(),
            stripe: Stripe::default(),
            outside,
            invoices: Vec::new(),
            exports: Vec::new(),
            charging: Vec::new(),
            incoming: Vec::new(),
            sales: Vec::new(),
            days: first..=first - 1,
            month,
            missing: BTreeSet::new(),
            reversible: Vec::new(),
        }
    }

    /// Sets the company up, and works while the faults last.
    pub async fn start(&mut self, host: &Host) -> Check {
        let seller = json!({"name": "Seller", "country": "DE", "vat_id": "DE123456789", "iban": IBAN, "tax": 19});
        self.write(Method::PATCH, "/invoices/seller", seller)
            .await?;
        for (id, name) in CUSTOMERS.iter().enumerate() {
            let customer = json!({"name": name, "country": "DE"});
            self.write(
                Method::PATCH,
                &format!("/invoices/customers/c{id}"),
                customer,
            )
            .await?;
        }
        let path = format!("/invoices/customers/{}", cards::CUSTOMER);
        self.write(
            Method::PATCH,
            &path,
            json!({"name": "Card Holder", "country": "DE"}),
        )
        .await?;
        self.add_subscriber().await?;
        let account = json!({"name": "Seller", "iban": IBAN});
        self.write(Method::PATCH, "/payouts/accounts/main", account)
            .await?;
        self.write(Method::PATCH, "/payouts/rails/sepa-instant", json!({}))
            .await?;
        self.import_through_aliases().await?;
        self.write(Method::PATCH, "/bank/accounts/main", json!({}))
            .await?;
        self.set_up_exports().await?;
        self.set_up_stripe().await?;

        // At the fast pace, the month is often closed while the faults last.
        let max_pause = *self.rng.pick(&[200, 200, 2_000]);
        for _ in 0..DAYS_BEFORE {
            self.next_day().await?;
            if self.world.now() >= self.world.horizon() {
                break;
            }
            self.world
                .sleep(Duration::from_millis(self.rng.range(0, max_pause)))
                .await;
        }
        if cluster::is_restored(&self.world) {
            self.work_after_backup(host).await?;
        }
        self.api.drain().await
    }

    /// Continues on another machine, and audits the books. Returns the number of requests.
    pub async fn finish(&mut self, host: &Host) -> Check<u64> {
        let requests = self.api.requests;
        self.api = Api::new(&self.world, host);
        self.api.requests = requests;
        if cluster::is_restored(&self.world) {
            self.recover().await?;
        }

        let last = (self.days.end() + DAYS_AFTER).max(self.month.closed_on + 1);
        while *self.days.end() < last {
            self.next_day().await?;
        }
        self.audit().await?;
        self.check_tax_returns().await?;
        Ok(self.api.requests)
    }

    async fn write(&mut self, method: Method, path: &str, body: Value) -> Check<Value> {
        let call = Call::new(method, format!("/v1{path}"), Effect::Command);
        let call = if body.is_null() {
            call
        } else {
            call.json(&body)
        };
        let call = self.api.with_key(call);
        let response = self.api.send_until_ready(&call).await?;
        response.map_err(|problem| {
            Violation(
                "rejection",
                format!("{path}: expected success, got {problem}"),
            )
        })
    }

    async fn get(&mut self, path: &str) -> Check<Value> {
        self.api
            .expect(&Call::new(Method::GET, format!("/v1{path}"), Effect::Read))
            .await
    }

    async fn begin_day(&mut self) -> Check<Day> {
        // A charge is dated when its response arrives, which in the real world cannot take a day.
        if *self.days.end() == self.month.last_day {
            self.await_charges().await?;
        }
        // Idempotency keys expire after a day, so a late duplicate would be applied again.
        self.api.drain().await?;
        step_clocks(&self.world, &self.outside, DAY);
        let day = self.days.end() + 1;
        self.world
            .log_call(self.world.now(), || format!("begins {}", date(day)));
        self.days = *self.days.start()..=day;
        self.missing.insert(day);
        let arrived = self.incoming.extract_if(.., |transfer| transfer.day == day);
        self.account.0.extend(arrived);
        Ok(day)
    }

    async fn next_day(&mut self) -> Check {
        let day = self.begin_day().await?;
        for _ in 0..self.rng.range(1, 3) {
            let total = *self.rng.pick(&PRICES);
            self.issue(day, total).await?;
        }
        if self.world.now() < self.world.horizon() && self.rng.chance(0.4) {
            self.pay_supplier(day).await?;
        }
        for _ in 0..self.rng.range(0, 5) {
            self.receive(day);
        }
        self.export(day).await?;
        if self.rng.chance(0.6) {
            self.sell_by_card(day).await?;
        }
        if self.rng.chance(0.15) {
            let invoice = format!("plan-{day}");
            self.bill_subscriber(&invoice).await?;
            self.collect(&invoice).await?;
        }
        self.advance_stripe();
        self.read_mail().await?;

        if !self.month.is_closed() && day >= self.month.closed_on {
            self.close_month().await?;
        } else if self.rng.chance(0.05) {
            self.audit().await?;
        }
        Ok(())
    }

    /// Takes some of Stripe's events and of the bank's files.
    async fn read_mail(&mut self) -> Check {
        let events = self.rng.range(0, 8);
        self.deliver_events(events).await?;

        let day = *self.days.end();
        for _ in 0..self.rng.range(0, 4) {
            let age = self.rng.magnitude(1, 5) as i64 - 1;
            let last = (day - age).max(*self.days.start());
            let first = (last - self.rng.range(0, 3) as i64).max(*self.days.start());
            let format = *self.rng.pick(&FORMATS);
            if !(first..=last).any(|day| self.month.is_withheld(day)) {
                self.import(format, first..=last).await?;
            }
        }
        Ok(())
    }

    async fn issue(&mut self, day: Day, total: i64) -> Check {
        let customer = self.rng.range(0, CUSTOMERS.len() as u64) as usize;
        let draft = json!({
            "id": format!("order-{}", self.invoices.len()), "customer": format!("c{customer}"), "issue_date": date(day),
            "lines": [{"name": "Work", "price": decimal(total, 2)}], "prices_include_tax": true, "finalize": true,
        });
        let number =
            text(&self.write(Method::POST, "/invoices", draft).await?["number"]).to_owned();
        self.sales.push(Sale::new(day, EUR, total));
        self.invoices.push(Invoice {
            number,
            customer,
            total,
            is_paid: false,
        });
        Ok(())
    }

    /// Orders a payout. The bank debits it if its file is written soon.
    async fn pay_supplier(&mut self, day: Day) -> Check {
        let id = format!("bill-{day}");
        let amount = *self.rng.pick(&PRICES);
        let order = json!({"id": id, "amount": decimal(amount, 2), "name": SUPPLIER, "iban": "DE02120300000000202051"});
        self.write(Method::POST, "/payouts", order).await?;
        let mut payout = Value::Null;
        for delay in [200, 800, 1_000] {
            self.world.sleep(Duration::from_millis(delay)).await;
            payout = self.get(&format!("/payouts/{id}")).await?;
            if payout["attempts"][0]["file"].is_string() {
                break;
            }
        }

        let attempt = &payout["attempts"][0];
        let Some(file) = attempt["file"].as_str() else {
            return Ok(());
        };
        self.write(
            Method::POST,
            &format!("/payouts/files/{file}/take"),
            Value::Null,
        )
        .await?;
        self.world.mark("payout-debited");
        self.account.0.push(Transfer {
            day,
            amount: -amount,
            purpose: Purpose::Payout,
            name: SUPPLIER,
            text: "Freight".to_owned(),
            end_to_end: Some(text(&attempt["end_to_end"]).to_owned()),
            ..Transfer::default()
        });
        Ok(())
    }

    /// Books a payment, an unrelated credit or a reversal at the bank.
    fn receive(&mut self, day: Day) {
        // The reversal of a credit that nobody has reviewed leaves both in the suspense account, so the month's end must
        // not separate them.
        let is_closing = day > self.month.last_day && !self.month.is_closed();
        if !self.reversible.is_empty() && !is_closing && self.rng.chance(0.1) {
            let index = self.rng.range(0, self.reversible.len() as u64) as usize;
            let original = self.reversible.remove(index);
            self.world.mark("payment-reversed");
            self.account.0.push(Transfer {
                day,
                amount: -original.amount,
                is_reversal: true,
                ..original
            });
            return;
        }

        let other = self.rng.pick(&self.invoices).clone();
        let Some(invoice) = self.invoices.iter_mut().find(|invoice| !invoice.is_paid) else {
            return;
        };
        let name = CUSTOMERS[invoice.customer];
        let total = invoice.total;
        // A line can then always be assigned to one invoice of its price.
        let is_confusable = other.customer != invoice.customer || other.total == total;
        let (name, amount, text) = match self.rng.range(0, 9) {
            0 => (THIRD_PARTY, total, format!("Refund {}", date(day))),
            1 => (THIRD_PARTY, total + 1, invoice.number.clone()),
            2 if is_confusable => (name, total, other.number),
            3 => (name, total / 2, invoice.number.clone()),
            4 | 5 => (name, total, "Thanks".to_owned()),
            6 => (name, total, invoice.number.replace('-', " ").to_lowercase()),
            _ => (name, total, invoice.number.clone()),
        };
        invoice.is_paid = name != THIRD_PARTY;
        let purpose = if invoice.is_paid {
            Purpose::Invoice { excess: 0 }
        } else {
            Purpose::Taxes
        };
        let transfer = Transfer {
            day,
            amount,
            purpose,
            name,
            text,
            ..Transfer::default()
        };
        self.reversible.push(transfer.clone());
        self.account.0.push(transfer);
    }

    async fn import(&mut self, format: Format, days: RangeInclusive<Day>) -> Check {
        let Some(mut file) = self.account.file(format, &days) else {
            return Ok(());
        };
        // A CSV file has no end marker, so it can be cut only between rows, and is then valid.
        let is_truncated = format != Format::Csv && self.rng.chance(0.15);
        if is_truncated {
            let end = file.find(":62F:").unwrap_or(file.len());
            file.truncate(self.rng.range(1, end as u64) as usize);
        }
        let call = Call {
            body: Bytes::from(file).into(),
            ..Call::new(Method::POST, "/v1/bank/statements", Effect::Command)
        };

        match self.api.send(&call).await? {
            Err(_) if is_truncated => self.world.mark("truncated-file-rejected"),
            Ok(_) if !is_truncated => {
                let has_balances = matches!(format, Format::Statement | Format::Mt940);
                self.missing
                    .retain(|day| !(has_balances && days.contains(day)));
            }
            response => {
                let message = format!(
                    "{format:?} of the days {days:?}, truncated: {is_truncated}, got {response:?}"
                );
                return Err(Violation("import", message));
            }
        }
        Ok(())
    }

    async fn lines(&mut self, state: &str) -> Check<Vec<Value>> {
        let page = self
            .get(&format!("/bank/lines?limit=100&state={state}"))
            .await?;
        Ok(items(&page["items"]).to_vec())
    }

    /// Resolves the lines that may be duplicates, by looking at the account.
    async fn review(&mut self) -> Check {
        for line in self.lines("possible-duplicate").await? {
            let day = text(&line["date"]);
            let size = amount(&line["amount"]);
            let transfers = self.account.0.iter();
            let real = transfers
                .filter(|transfer| date(transfer.day) == day && transfer.amount == size)
                .count();
            let known = [self.lines("matched").await?, self.lines("unmatched").await?].concat();
            let known = known
                .iter()
                .filter(|known| known["date"] == day && known["amount"] == line["amount"]);

            let action = if known.count() < real {
                "match"
            } else {
                "discard"
            };
            let path = format!("/bank/lines/{}/{action}", text(&line["id"]));
            self.write(Method::POST, &path, Value::Null).await?;
        }
        Ok(())
    }

    /// Assigns the lines that the engine has not matched, credits before their reversals.
    async fn assign_lines(&mut self) -> Check {
        let mut lines = self.lines("unmatched").await?;
        lines.sort_by_key(|line| amount(&line["amount"]) < 0);
        for line in lines {
            let is_from = |name: &str| name.eq_ignore_ascii_case(text(&line["name"]));
            let target = if let Some(customer) = CUSTOMERS.into_iter().position(is_from) {
                json!({"invoices": [self.invoice_for(customer, &line).await?]})
            } else if is_from(exports::IMPORTER) {
                self.export_target(&line)
            } else if is_from(THIRD_PARTY) {
                json!({"ledger_account": TAXES})
            } else {
                let message = format!("expected a match by a reference or a rule, got {line}");
                return Err(Violation("import", message));
            };
            let path = format!("/bank/lines/{}/assign", text(&line["id"]));
            self.write(Method::POST, &path, target).await?;
        }
        Ok(())
    }

    /// Finds an invoice of a customer that a line can pay, or whose payment it can reverse.
    async fn invoice_for(&mut self, customer: usize, line: &Value) -> Check<Value> {
        let size = amount(&line["amount"]);
        let filter = format!("&customer=c{customer}");
        let invoices = self.api.list("", 100, &filter).await?;
        let fits = |invoice: &&Value| {
            let cents = |field: &str| invoice[field].as_i64().unwrap_or_default();
            let received = cents("paid") - cents("refunded");
            let has_price = [size.abs(), 2 * size.abs(), size - 1].contains(&cents("payable"));
            has_price
                && if size > 0 {
                    received == 0
                } else {
                    received >= -size
                }
        };
        let found = invoices.iter().find(fits);
        found
            .map(|invoice| invoice["number"].clone())
            .ok_or_else(|| {
                let message = format!("no invoice of its customer is left for {line}");
                Violation("own-money", message)
            })
    }

    /// Brings the books up to date with all that has arrived, and checks them.
    async fn audit(&mut self) -> Check {
        while let Some(day) = self.next_statement() {
            self.import(Format::Statement, day..=day).await?;
        }
        self.await_charges().await?;
        self.read_stripe().await?;
        self.api.drain().await?;
        self.resolve_payments().await?;
        self.review().await?;
        self.check_bank().await?;
        self.assign_lines().await?;

        self.check_books().await?;
        self.check_stripe().await?;
        self.check_charged_once()?;
        self.check_payers().await?;
        if self.missing.is_empty() {
            self.check_reconciliation().await?;
        }
        Ok(())
    }

    fn next_statement(&self) -> Option<Day> {
        let mut missing = self.missing.iter().copied();
        missing.rfind(|day| !self.month.is_withheld(*day))
    }

    async fn check_reconciliation(&mut self) -> Check {
        let mut backoff = Backoff::default();
        loop {
            let report = self.get("/bank/reconciliation").await?;
            let gap = &report["accounts"][0]["gap"];
            ensure(amount(gap) == 0, "ledger-equals-bank", || {
                format!("all statements are imported, but the gap is {gap}")
            })?;
            if report["agrees"] == true {
                return Ok(());
            }
            backoff
                .wait(&self.world, || format!("books that agree, not {report}"))
                .await?;
        }
    }

    /// Checks that each matched line is from the invoice's customer, and that the invoices have no other money.
    async fn check_payers(&mut self) -> Check {
        let mut matched: i64 = self.stripe.linked().map(cards::Payment::net).sum();
        for line in self.lines("matched").await? {
            let numbers = items(&line["matched"]);
            let mut invoices = self
                .invoices
                .iter()
                .filter(|invoice| numbers.contains(&json!(invoice.number)))
                .peekable();
            if invoices.peek().is_some() {
                self.world.mark("invoice-paid");
                matched += amount(&line["amount"]);
            }
            let is_own = invoices.all(|invoice| {
                CUSTOMERS[invoice.customer].eq_ignore_ascii_case(text(&line["name"]))
            });
            ensure(is_own, "own-money", || {
                format!("a line pays the invoice of another customer: {line}")
            })?;
        }

        matched += self.charged().len() as i64 * cards::TOTAL;
        let mut invoices = self.api.list("", 100, "").await?;
        invoices.retain(|invoice| invoice["customer"] != "importer");
        let cents = |invoice: &Value, field: &str| invoice[field].as_i64().unwrap_or_default();
        let paid: i64 = invoices
            .iter()
            .map(|invoice| cents(invoice, "paid") - cents(invoice, "refunded"))
            .sum();
        ensure(paid == matched, "own-money", || {
            format!("invoices have {paid} cents, but their lines and card payments {matched}")
        })
    }
}
