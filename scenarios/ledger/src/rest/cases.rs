//! Sequences of requests that random steps rarely produce, with the results that the README implies.
//!
//! One of them ends each run. It uses accounts of its own, which the model does not have.

use super::{
    RestClient,
    http::{Http, Request, Response},
    time::date,
};
use holdfast_api::{
    ProblemKind::{self, BadRequest, NotFound, WrongStatus},
    Typed,
};
use holdfast_host::Host;
use holdfast_ledger_service::api::{GetTransaction, StatementReport, Transfers};
use http::Method;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

const EUR: u32 = 978;
const JPY: u32 = 392;
/// A ledger that is not a currency.
const STAMPS: u32 = 7_100;

enum Expected {
    /// Success, with at least these fields. A null field must be absent.
    Has(Value),
    /// An error whose message contains the text.
    Fails(ProblemKind, &'static str),
    /// Success, and the function's description of the body contains the text.
    Shows(fn(&Value) -> String, &'static str),
}

use crate::client::Checked;
use Expected::{Fails, Has, Shows};

type Case = (Request, Expected);

impl RestClient {
    pub(super) async fn check_cases(&mut self, host: &Host) -> Checked {
        // Other workloads check the list of accounts, and need open periods.
        if self.world.is_shared_by_workloads() {
            return Ok(());
        }
        let (today, margin) = self.today();
        let day = today - margin - 1;
        let may_close = self.books.closed_until < Some(day) && !self.may_close_again;
        match self.world.plan().seed % 7 {
            0 => self.play(names()).await.map(drop),
            1 => self.play(decimals()).await.map(drop),
            2 => self.play(sizes()).await.map(drop),
            3 => self.play(repetitions()).await.map(drop),
            4 => self.check_beancount_names().await,
            5 if may_close => self.play(closing(day, today + margin)).await.map(drop),
            _ => self.check_naming_race(host).await,
        }
    }

    /// Returns false if it had to stop, because a retry has made the state uncertain.
    async fn play(&mut self, cases: Vec<Case>) -> Checked<bool> {
        for (request, expected) in cases {
            let response = self.http.send(&request).await?;
            if response.is_retry {
                return Ok(false);
            }
            check(&response, expected)?;
        }
        Ok(true)
    }

    /// Opens two accounts with the same name at once, through different nodes. Exactly one gets the name.
    async fn check_naming_race(&mut self, host: &Host) -> Checked {
        let requests = ["900001", "900002"].map(|id| open(id, json!({"name": "contested"})));
        let mut other = Http::new(&self.world, host);
        let both =
            futures_util::future::try_join(self.http.send(&requests[0]), other.send(&requests[1]));
        let (first, second) = both.await?;
        let (winner, loser) = if first.outcome.is_ok() {
            (first, second)
        } else {
            (second, first)
        };
        check(&winner, Has(json!({"name": "contested"})))?;
        check(&loser, Fails(WrongStatus, "already used"))
    }

    /// In Beancount, names are unique and have a root and components that begin with a capital or a digit.
    async fn check_beancount_names(&mut self) -> Checked {
        let names = [
            "assets",
            "assets:1st",
            "assets:émile",
            "assets:中",
            "assets:Ⅷ",
            "assets:Ⓐ",
            "assets:_a",
            "assets::b",
            "assets:x y",
            "assets:x-y",
            "assets:x-y-900009",
        ];
        let opened = (900_000..)
            .zip(names)
            .map(|(id, name)| (open(&id.to_string(), json!({"name": name})), ok()));
        if !self.play(opened.collect()).await? {
            return Ok(());
        }

        let request = Request::get(&["export"], json!({"format": "beancount"}));
        let response = self.http.send(&request).await?;
        let lines = response.body()["text"].as_str().unwrap_or_default().lines();
        let unit = format!(" L{STAMPS}");
        let exported =
            lines.filter_map(|line| line.strip_prefix("1970-01-01 open ")?.strip_suffix(&unit));
        let exported = BTreeSet::from_iter(exported);
        let is_component = |text: &str| {
            text.starts_with(|letter| matches!(letter, 'A'..='Z' | 'É' | '0'..='9'))
                && !text.contains([' ', '_'])
        };
        let is_valid = |name: &&str| {
            name.strip_prefix("Assets:")
                .is_some_and(|rest| rest.split(':').all(is_component))
        };
        let keeps_valid_names =
            exported.contains("Assets:1st") && exported.contains("Assets:Émile");
        if exported.len() == names.len() && exported.iter().all(is_valid) && keeps_valid_names {
            return Ok(());
        }
        response.violation(&format!(
            "expected a valid name for each of {names:?}, got {exported:?}"
        ))
    }
}

fn check(response: &Response, expected: Expected) -> Checked {
    let (text, part) = match expected {
        Has(fields) => return response.expect(&Ok(overlay(response.body().clone(), fields))),
        Fails(kind, part) => {
            response.expect_status(Err(kind))?;
            (
                response
                    .problem()
                    .map(|problem| problem.detail)
                    .unwrap_or_default(),
                part,
            )
        }
        Shows(describe, part) => {
            response.expect_status(Ok(()))?;
            (describe(response.body()), part)
        }
    };
    if text.contains(part) {
        return Ok(());
    }
    response.violation(&format!("expected a text with {part:?}, got {text:.400}"))
}

fn overlay(mut body: Value, fields: Value) -> Value {
    for (name, field) in fields.as_object().into_iter().flatten() {
        body[name] = field.clone();
    }
    super::http::without_nulls(body)
}

/// Returns what the CLI prints for a response, including the reason for its failure.
fn print<T: Typed>(body: &Value) -> String {
    let reply = serde_json::from_value(body.clone());
    reply.map_or_else(
        |error| error.to_string(),
        |reply| T::show(&reply) + &T::fault(&reply).unwrap_or_default(),
    )
}

fn ok() -> Expected {
    Has(json!({}))
}

fn open(id: &str, fields: Value) -> Request {
    Request::put(
        &["accounts", id],
        overlay(json!({"ledger": STAMPS}), fields),
    )
}

fn open_all(ledger: u32, names: &[&str]) -> Vec<Case> {
    Vec::from_iter(
        names
            .iter()
            .map(|name| (open(name, json!({"ledger": ledger})), ok())),
    )
}

fn limit(id: &str, limits: Value) -> Request {
    Request::put(&["accounts", id, "limits"], limits)
}

fn balance(id: &str, balance: &str) -> Case {
    (
        Request::get(&["accounts", id], json!({})),
        Has(json!({"balance": balance})),
    )
}

fn book(id: &str, debit: Value, credit: Value) -> Request {
    Request::put(
        &["transactions", id],
        json!({"debit": debit, "credit": credit}),
    )
}

fn with(mut request: Request, fields: Value) -> Request {
    request.fields = overlay(request.fields, fields);
    request
}

fn reverse(id: &str) -> Request {
    Request::put(&["transactions", id, "reversal"], Value::Null)
}

fn batch(transfers: Value) -> Request {
    Request::new(
        Method::POST,
        &["transfers"],
        json!({"transfers": transfers}),
    )
}

/// An account gets its name and its type once, possibly after it has limits.
#[rustfmt::skip]
fn names() -> Vec<Case> {
    let lowest = format!("-{}", "9".repeat(38));
    vec![
        (open("900001", json!({})), Has(json!({"name": null}))),
        (open("900002", json!({"name": "till"})), Has(json!({"name": "till", "type": null}))),
        (Request::audit(), Shows(Value::to_string, "account till")),
        (open("900003", json!({"name": "till"})), Fails(WrongStatus, "900002")),
        (Request::get(&["accounts", "900003"], json!({})), Fails(NotFound, "900003")),
        (open("900002", json!({"name": "drawer"})), Fails(WrongStatus, "till")),
        (limit("till", json!({"floor": -5, "ceiling": -5})), Has(json!({"floor": "-5", "ceiling": "-5"}))),
        (open("till", json!({"type": "asset"})), Fails(WrongStatus, "limits")),
        (open("till", json!({"type": "liability"})), Has(json!({"type": "liability", "floor": "-5"}))),
        (open("till", json!({"type": "income"})), Fails(WrongStatus, "liability")),
        (open("till", json!({})), Has(json!({"id": "900002", "type": "liability"}))),
        (open("900001", json!({"name": "Expense:tea"})), Has(json!({"type": "expense"}))),
        (limit("900001", json!({"floor": lowest})), Has(json!({"floor": lowest, "ceiling": null}))),
        (open("Expense:tea", json!({})), Has(json!({"id": "900001", "floor": lowest}))),
        (open(&"é".repeat(200), json!({})), Has(json!({"name": "é".repeat(200)}))),
    ]
}

/// Decimal amounts are converted exactly, by the currency of each account.
#[rustfmt::skip]
fn decimals() -> Vec<Case> {
    let euros = |id, debit, credit| book(id, json!({"assets:eur": debit}), json!({"income:eur": credit}));
    let mut cases = open_all(EUR, &["assets:eur", "income:eur"]);
    cases.extend(open_all(JPY, &["assets:jpy", "income:jpy"]));
    cases.extend(open_all(STAMPS, &["stamps"]));
    let invalid = ["1.505", ".5", "1.x", "+1.5", "1.5 USD"];
    cases.extend(invalid.map(|amount| (euros("bad", amount, amount), Fails(BadRequest, "2 decimals"))));
    cases.extend([
        (euros("bad", "1.50", "150"), Fails(BadRequest, "decimal point")),
        (euros("bad", "6", "5"), Fails(BadRequest, "(6)")),
        (book("bad", json!({"assets:eur": 5}), json!({"income:jpy": 5})), Fails(BadRequest, "ledger 392")),
        (book("bad", json!({"stamps": "1.0"}), json!({"income:eur": "1.0"})), Fails(BadRequest, "not a currency")),
        (book("bad", json!({"absent": "1.0"}), json!({"income:eur": "1.0"})), Fails(NotFound, "absent")),
        (euros("one", "1.5", "1.50 EUR"), ok()),
        (Request::audit(), Shows(Value::to_string, "transaction one")),
        (book("two", json!({"assets:eur": "2 EUR", "assets:jpy": "300 JPY"}), json!({"income:eur": "2.00", "income:jpy": "300JPY"})), ok()),
        balance("assets:eur", "350"),
        (Request::get(&["accounts", "income:eur", "statement"], json!({})), Shows(print::<StatementReport>, "3.50 EUR")),
        (Request::get(&["accounts", "income:jpy", "statement"], json!({})), Shows(print::<StatementReport>, "\t300 JPY")),
    ]);
    cases
}

/// Requests that are exactly at a size limit, or just beyond it.
#[rustfmt::skip]
fn sizes() -> Vec<Case> {
    let sale = |id: &str| book(id, json!({"assets:stamps": 1}), json!({"income:stamps": 1}));
    // The accounts do not exist, which is noticed only if there are not too many.
    let postings = |count: u32| {
        let debits = Map::from_iter((2..=count).map(|id| (id.to_string(), json!(1))));
        book("large", debits.into(), json!({"1": count - 1}))
    };
    let transfers = |count| batch(vec![json!({"id": 1}); count].into());
    let mut cases = open_all(STAMPS, &["assets:stamps", "income:stamps"]);
    cases.extend([&"a".repeat(200), "end", "reversal/2"].map(|id| (sale(id), Has(json!({"id": id})))));
    cases.extend([
        (with(sale("long"), json!({"description": "a".repeat((16 << 10) - 201), "notes": {"k".repeat(200): "v"}})), ok()),
        (postings(4_000), Fails(NotFound, "no account")),
        (postings(4_001), Fails(BadRequest, "4000")),
        (transfers(8_189), Fails(BadRequest, "missing")),
        (transfers(8_190), Fails(BadRequest, "8189")),
    ]);
    cases
}

/// A rejected reversal can be repeated later, and an atomic batch only with the same content.
#[rustfmt::skip]
fn repetitions() -> Vec<Case> {
    let transfer = |id: u32, credit: u32, amount: u32| {
        json!({"id": id, "debit_account_id": 900_001, "credit_account_id": credit, "amount": amount})
    };
    let atomic = |amount| with(batch(json!([transfer(1, 900_002, 1), transfer(2, 900_002, amount)])), json!({"all_or_none": true}));
    vec![
        (open("900001", json!({})), ok()),
        (open("900002", json!({"name": "wallet", "rule": "no-overdraft"})), ok()),
        (book("deposit", json!({"900001": 10}), json!({"wallet": 10})), ok()),
        (book("payment", json!({"wallet": 4}), json!({"900001": 4})), ok()),
        (reverse("deposit"), Fails(WrongStatus, "`wallet`")),
        (reverse("payment"), Has(json!({"id": "payment/reversal"}))),
        (reverse("deposit"), Has(json!({"id": "deposit/reversal/2"}))),
        (reverse("deposit"), Has(json!({"id": "deposit/reversal/2"}))),
        (Request::get(&["transactions", "deposit"], json!({})), Shows(print::<GetTransaction>, "reversed by deposit/reversal/2")),
        (atomic(2), ok()),
        (atomic(3), Fails(WrongStatus, "none of the 2")),
        (batch(json!([transfer(2, 900_002, 2), transfer(3, 900_002, 4), transfer(4, 900_003, 1), transfer(2, 900_002, 3)])), Shows(print::<Transfers>, "2 of 4")),
        (batch(json!([transfer(5, 900_002, 8)])), Shows(|body| format!("{:?}", print::<Transfers>(body).find("rejected")), "None")),
        (batch(json!([transfer(6, 0, 1)])), Fails(BadRequest, "credit_account_id")),
        balance("wallet", "15"),
    ]
}

/// A period that ends on `day` is closed at the third attempt, and again after its closing entry is reversed.
#[rustfmt::skip]
fn closing(day: u64, unfinished_day: u64) -> Vec<Case> {
    let sale = |id, debit: &str| with(book(id, json!({debit: 10}), json!({"income:eur": 10})), json!({"date": date(day)}));
    let close = |day| Request::put(&["periods", &date(day)], json!({"into": "equity:eur"}));
    let entry = |attempt| format!("{}/{EUR}/end/{attempt}", date(day));
    let closed = |entry: Option<String>| Has(json!({"closed_until": date(day), "transaction": entry}));
    let mut cases = open_all(EUR, &["assets:eur", "income:eur", "equity:eur"]);
    cases.extend([
        (open("wallet", json!({"ledger": EUR, "rule": "no-overdraft"})), ok()),
        (sale("first", "assets:eur"), ok()),
        (sale("uncovered", "wallet"), Fails(WrongStatus, "limit")),
        (close(unfinished_day), Fails(WrongStatus, "not ended")),
        balance("income:eur", "10"),
        (limit("equity:eur", json!({"ceiling": 0})), ok()),
        (close(day), Fails(WrongStatus, "`equity:eur`")),
        (sale("second", "assets:eur"), ok()),
        (limit("equity:eur", json!({})), ok()),
        (close(day), closed(Some(entry(2)))),
        (Request::audit(), Shows(Value::to_string, "\"periods\"")),
        (sale("first", "assets:eur"), ok()),
        (sale("uncovered", "wallet"), Fails(WrongStatus, "closed")),
        (sale("late", "assets:eur"), Fails(WrongStatus, "closed")),
        (reverse(&entry(2)), Has(json!({"date": date(day), "ends_period": true}))),
        (close(day - 1), closed(None)),
        (close(day), closed(Some(entry(3)))),
        balance("equity:eur", "20"),
    ]);
    cases
}
