//! Edge cases of the REST API: names, decimal amounts, size limits, retries and invalid requests.

use holdfast_api::ProblemKind::{self, BadRequest, InvalidCursor, NotFound, WrongStatus};
use holdfast_fixtures::{Engine, Response, request};
use serde_json::{Map, Value, json};
use std::thread;

/// A cluster, and requests such as `PUT accounts/1` to its first node.
pub struct Api(pub Vec<Engine>);

impl Api {
    pub fn start(test: &str, nodes: usize) -> Option<Api> {
        let settings = |_| vec!["--set".into(), "ledger.enabled=true".into()];
        Engine::cluster_with(test, nodes, settings).map(Api)
    }

    pub fn open(&self, ledger: u32, names: &[&str]) {
        for name in names {
            self.ok(&format!("PUT accounts/{name}"), json!({"ledger": ledger}));
        }
    }

    #[track_caller]
    pub fn ok(&self, line: &str, body: Value) -> Value {
        let response = send(self.0[0].port, line, &body);
        assert!(response.status < 300, "{line}: {}", response.text());
        serde_json::from_slice(&response.body).unwrap()
    }

    /// Asserts that the response has these fields, and lacks those that are null.
    #[track_caller]
    fn returns(&self, line: &str, body: Value, fields: Value) {
        let reply = self.ok(line, body);
        for (name, field) in fields.as_object().unwrap() {
            assert_eq!(reply[name], *field, "{line}: {name} of {reply}");
        }
    }

    #[track_caller]
    fn rejects(&self, line: &str, body: Value, kind: ProblemKind, reason: &str) {
        let response = send(self.0[0].port, line, &body);
        let text = response.text();
        assert_eq!(response.status, kind.status().as_u16(), "{line}: {text}");
        assert!(text.contains(reason), "{line}: {text}");
    }

    #[track_caller]
    fn assert_balance(&self, account: &str, balance: &str) {
        let reply = self.ok(&format!("GET accounts/{account}"), Value::Null);
        assert_eq!(reply["balance"], balance);
    }

    #[track_caller]
    fn assert_audited(&self, subject: &str) {
        let entries = request(self.0[0].port, "GET /v1/audit", &[], &[]).text();
        assert!(entries.contains(subject), "{entries}");
    }
}

fn send(port: u16, line: &str, body: &Value) -> Response {
    let (method, target) = line.split_once(' ').unwrap();
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-:/?=&%".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    let target = String::from_iter(target.bytes().map(escape));
    let line = format!("{method} /v1/ledger/{target}");
    if body.is_null() {
        return request(port, &line, &[], &[]);
    }
    let headers = [("Content-Type", "application/json")];
    request(port, &line, &headers, body.to_string().as_bytes())
}

/// Returns a transaction of 5 from `income:sales` to `assets:bank`, except for the given fields.
fn sale(fields: Value) -> Value {
    let mut body = json!({"debit": {"assets:bank": 5}, "credit": {"income:sales": 5}});
    for (name, field) in fields.as_object().unwrap() {
        body[name] = field.clone();
    }
    body
}

#[test]
#[rustfmt::skip]
fn an_account_gets_its_name_and_its_type_once() {
    let Some(api) = Api::start("ledger-names", 1) else {
        return;
    };
    api.returns("PUT accounts/1", json!({}), json!({"name": null}));
    api.returns("PUT accounts/2", json!({"name": "till"}), json!({"name": "till", "type": null}));
    api.assert_audited("account till");
    api.rejects("PUT accounts/3", json!({"name": "till"}), WrongStatus, "already used");
    api.rejects("GET accounts/3", Value::Null, NotFound, "3");
    api.rejects("PUT accounts/2", json!({"name": "drawer"}), WrongStatus, "till");

    // A type whose balance has the other sign would invert the limits.
    api.returns("PUT accounts/till/limits", json!({"floor": -5, "ceiling": -5}), json!({"floor": "-5", "ceiling": "-5"}));
    api.rejects("PUT accounts/till", json!({"type": "asset"}), WrongStatus, "limits");
    api.returns("PUT accounts/till", json!({"type": "liability"}), json!({"type": "liability", "floor": "-5"}));
    api.rejects("PUT accounts/till", json!({"type": "income"}), WrongStatus, "liability");
    api.returns("PUT accounts/till", json!({}), json!({"id": "2", "type": "liability"}));

    let lowest = format!("-{}", "9".repeat(38));
    api.returns("PUT accounts/1", json!({"name": "Expense:tea"}), json!({"type": "expense"}));
    api.returns("PUT accounts/1/limits", json!({"floor": lowest}), json!({"floor": lowest, "ceiling": null}));
    api.returns("PUT accounts/Expense:tea", json!({}), json!({"id": "1", "floor": lowest}));
    let longest = "é".repeat(200);
    api.returns(&format!("PUT accounts/{longest}"), json!({}), json!({"name": longest}));
}

#[test]
fn exactly_one_of_two_concurrent_requests_gets_a_name() {
    let Some(api) = Api::start("ledger-name-race", 2) else {
        return;
    };
    api.open(1, &["first"]);
    for round in 1..=10 {
        let threads = [0, 1].map(|node| {
            let port = api.0[node].port;
            let line = format!("PUT accounts/{round}{node}");
            thread::spawn(move || send(port, &line, &json!({"name": format!("name {round}")})))
        });
        let mut responses = threads.map(|thread| thread.join().unwrap());
        responses.sort_by_key(|response| response.status);
        let [winner, loser] = responses;
        assert!(winner.status < 300, "{}", winner.text());
        assert!(loser.text().contains("already used"), "{}", loser.text());
    }
}

#[test]
#[rustfmt::skip]
fn decimal_amounts_are_converted_by_the_currency_of_each_account() {
    let Some(api) = Api::start("ledger-decimals", 1) else {
        return;
    };
    api.open(978, &["assets:eur", "income:eur"]);
    api.open(392, &["assets:jpy", "income:jpy"]);
    api.open(7, &["stamps"]);
    for (account, amount, kind, reason) in [
        ("assets:eur", ".5", BadRequest, "2 decimals"),
        ("assets:eur", "1.x", BadRequest, "2 decimals"),
        ("assets:eur", "+1.5", BadRequest, "2 decimals"),
        ("assets:jpy", "5", BadRequest, "ledger"),
        ("stamps", "1.0", BadRequest, "not a currency"),
        ("absent", "1.0", NotFound, "absent"),
    ] {
        api.rejects("PUT transactions/bad", json!({"debit": {account: amount}, "credit": {"income:eur": amount}}), kind, reason);
    }

    api.ok("PUT transactions/one", json!({"debit": {"assets:eur": "1.5"}, "credit": {"income:eur": "1.50 EUR"}}));
    api.assert_audited("transaction one");
    api.ok("PUT transactions/two", json!({
        "debit": {"assets:eur": "2 EUR", "assets:jpy": "300 JPY"},
        "credit": {"income:eur": "2.00", "income:jpy": "300JPY"},
    }));
    api.assert_balance("assets:eur", "350");
    for (account, balance) in [("income:eur", "3.50 EUR"), ("income:jpy", "\t300 JPY")] {
        let statement = api.0[0].out(&["ledger", "statement", account]);
        assert!(statement.contains(balance), "{statement}");
    }
}

#[test]
#[rustfmt::skip]
fn requests_are_accepted_up_to_their_size_limits() {
    let Some(api) = Api::start("ledger-sizes", 1) else {
        return;
    };
    api.open(1, &["assets:bank", "income:sales"]);
    for id in [&"a".repeat(200), "end", "reversal/2"] {
        api.returns(&format!("PUT transactions/{}", id.replace('/', "%2F")), sale(json!({})), json!({"id": id}));
    }
    api.ok("PUT transactions/long", sale(json!({"description": "a".repeat((16 << 10) - 201), "notes": {"k".repeat(200): "v"}})));

    // These have another error, which is noticed only if they are not too large.
    let postings = |count: u32| {
        let debits = Map::from_iter((2..=count).map(|id| (id.to_string(), json!(1))));
        json!({"debit": debits, "credit": {"1": count - 1}})
    };
    let transfers = |count| json!({"transfers": vec![json!({"id": 1}); count]});
    api.rejects("PUT transactions/large", postings(4_000), NotFound, "no account");
    api.rejects("PUT transactions/large", postings(4_001), BadRequest, "4000");
    api.rejects("POST transfers", transfers(8_189), BadRequest, "missing");
    api.rejects("POST transfers", transfers(8_190), BadRequest, "8189");
}

#[test]
#[rustfmt::skip]
fn a_rejected_reversal_can_be_repeated_later() {
    let Some(api) = Api::start("ledger-reversals", 1) else {
        return;
    };
    api.open(1, &["cash"]);
    api.ok("PUT accounts/wallet", json!({"rule": "no-overdraft"}));
    api.ok("PUT transactions/deposit", json!({"debit": {"cash": 10}, "credit": {"wallet": 10}}));
    api.ok("PUT transactions/payment", json!({"debit": {"wallet": 4}, "credit": {"cash": 4}}));

    api.rejects("PUT transactions/deposit/reversal", Value::Null, WrongStatus, "`wallet`");
    api.returns("PUT transactions/payment/reversal", Value::Null, json!({"id": "payment/reversal"}));
    for _ in 0..2 {
        api.returns("PUT transactions/deposit/reversal", Value::Null, json!({"id": "deposit/reversal/2"}));
    }
    api.returns("GET transactions/deposit", Value::Null, json!({"reversed_by": "deposit/reversal/2"}));
}

#[test]
#[rustfmt::skip]
fn a_batch_can_be_repeated_only_with_the_same_content() {
    let Some(api) = Api::start("ledger-batches", 1) else {
        return;
    };
    api.open(1, &["1", "2"]);
    let transfer = |id: u32, credit: u32, amount: u32| json!({"id": id, "debit_account_id": 1, "credit_account_id": credit, "amount": amount});
    let atomic = |amount| json!({"transfers": [transfer(1, 2, 1), transfer(2, 2, amount)], "all_or_none": true});
    api.ok("POST transfers", atomic(2));
    api.rejects("POST transfers", atomic(3), WrongStatus, "none of the 2");
    api.rejects("POST transfers", json!({"transfers": [transfer(6, 0, 1)]}), BadRequest, "credit_account_id");

    let mixed = json!([transfer(2, 2, 2), transfer(3, 2, 4), transfer(4, 3, 1), transfer(2, 2, 3)]);
    let (_, message) = api.0[0].run_failing(&["ledger", "transfers", &mixed.to_string()]);
    assert!(message.contains("2 of 4"), "{message}");
    api.assert_balance("2", "7");
}

#[test]
#[rustfmt::skip]
fn a_period_is_closed_after_a_rejected_attempt_and_again_after_a_reversal() {
    let Some(api) = Api::start("ledger-closing", 1) else {
        return;
    };
    api.open(978, &["assets:bank", "income:sales", "equity:earnings"]);
    api.ok("PUT accounts/wallet", json!({"ledger": 978, "rule": "no-overdraft"}));
    let covered = || sale(json!({"date": "2020-01-31"}));
    let uncovered = || sale(json!({"date": "2020-01-31", "debit": {"wallet": 5}}));
    let into = || json!({"into": "equity:earnings"});
    api.ok("PUT transactions/first", covered());
    api.rejects("PUT transactions/uncovered", uncovered(), WrongStatus, "limit");
    api.rejects("PUT periods/2200-01-01", into(), WrongStatus, "not ended");
    api.assert_balance("income:sales", "5");

    api.ok("PUT accounts/equity:earnings/limits", json!({"ceiling": 0}));
    api.rejects("PUT periods/2020-01-31", into(), WrongStatus, "`equity:earnings`");
    api.ok("PUT transactions/second", covered());
    api.ok("PUT accounts/equity:earnings/limits", json!({}));
    api.returns("PUT periods/2020-01-31", into(), json!({"transaction": "2020-01-31/978/end/2"}));
    api.assert_audited("\"periods\"");

    // Only the retry of a booked transaction may have a closed date.
    api.ok("PUT transactions/first", covered());
    api.rejects("PUT transactions/uncovered", uncovered(), WrongStatus, "closed");

    api.returns("PUT transactions/2020-01-31%2F978%2Fend%2F2/reversal", Value::Null, json!({"date": "2020-01-31", "ends_period": true}));
    api.returns("PUT periods/2020-01-30", into(), json!({"closed_until": "2020-01-31", "transaction": null}));
    api.returns("PUT periods/2020-01-31", into(), json!({"transaction": "2020-01-31/978/end/3"}));
    api.assert_balance("equity:earnings", "10");
}

#[test]
#[rustfmt::skip]
fn invalid_requests_are_rejected() {
    let Some(api) = Api::start("ledger-invalid", 1) else {
        return;
    };
    api.open(1, &["assets:bank", "income:sales"]);
    for id in [" a", "a\tb", "a%2Freversal", "a%2Freversal%2F2", "a%2Fend", &"a".repeat(201)] {
        api.rejects(&format!("PUT transactions/{id}"), sale(json!({})), BadRequest, "");
    }
    for fields in [
        json!({"debit": {}, "credit": {}}),
        json!({"debit": {"assets:bank": 0}, "credit": {"income:sales": 0}}),
        json!({"debit": {"assets:bank": 4}}),
        json!({"debit": {"assets:bank": "+5"}}),
        json!({"debit": {"assets:bank": 5, "income:sales": 1}, "credit": {"income:sales": 6}}),
        json!({"debit": {"a=b": 5}}),
        json!({"date": "2026-02-30"}),
        json!({"notes": {"": "note"}}),
        json!({"notes": {"a".repeat(201): "note"}}),
        json!({"description": "a".repeat(16 << 10), "notes": {"a": ""}}),
        json!({"code": 0}),
    ] {
        api.rejects("PUT transactions/invalid", sale(fields), BadRequest, "");
    }
    for name in [" a", "a ", "a  b", "a=b", "a;b", "a\"b", "a\u{a0}b", "(a)", "0", &"9".repeat(40), &"a".repeat(201)] {
        api.rejects(&format!("PUT accounts/{name}"), json!({}), BadRequest, "");
    }
    for (line, body, kind) in [
        ("PUT accounts/unknown", json!({"name": "other"}), BadRequest),
        ("PUT accounts/unknown", json!({"ledger": 0}), BadRequest),
        ("PUT accounts/unknown", json!({"code": 0}), BadRequest),
        ("PUT accounts/9", json!({"name": "12"}), BadRequest),
        ("PUT accounts/9", json!({"type": "asset"}), BadRequest),
        ("PUT accounts/assets:bank/limits", json!({"floor": "9".repeat(39)}), BadRequest),
        ("PUT accounts/assets:bank/limits", json!({"floor": "+1"}), BadRequest),
        ("PUT transfers/9", json!({"debit_account_id": "assets:bank", "amount": 1}), BadRequest),
        ("PUT transfers/9", json!({"credit_account_id": "assets:bank", "amount": 1}), BadRequest),
        ("PUT transfers/9", json!({"kind": "post"}), BadRequest),
        ("POST transfers", json!({"transfers": []}), BadRequest),
        ("PUT periods/yesterday", json!({}), BadRequest),
        ("PUT accounts/unknown/limits", json!({"floor": 0}), NotFound),
        ("PUT transactions/invalid/reversal", Value::Null, NotFound),
        ("PUT periods/1970-01-01", json!({"into": "unknown"}), NotFound),
    ] {
        api.rejects(line, body, kind, "");
    }
    for (target, kind) in [
        ("accounts/assets:bank?at=noon", BadRequest),
        ("accounts/assets:bank/statement?until=1969-12-31", BadRequest),
        ("journal?from=2026", BadRequest),
        ("trial-balance?date=2026-01-01T00:00:00Z", BadRequest),
        ("income-statement?from=2026-01-02&until=2026-01-01", BadRequest),
        ("export?format=csv", BadRequest),
        ("accounts/unknown", NotFound),
        ("accounts/9?at=2026-01-01", NotFound),
        ("accounts/unknown/statement", NotFound),
        ("transfers/9", NotFound),
        ("transactions/invalid", NotFound),
    ] {
        api.rejects(&format!("GET {target}"), Value::Null, kind, "");
    }
    for list in ["accounts", "transfers", "reservations", "journal", "export"] {
        api.rejects(&format!("GET {list}?cursor=AAAA"), Value::Null, InvalidCursor, "invalid-cursor");
    }
}
