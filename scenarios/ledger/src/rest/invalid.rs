//! Requests that must be rejected in every state.

use super::{CURRENCY, RestClient, http::Request};
use crate::client::Checked;
use holdfast_api::ProblemKind::{BadRequest, InvalidCursor, NotFound};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

const DEBIT: &str = "assets:safe";
const CREDIT: &str = "7002";
const UNKNOWN: &str = "assets:unknown";

impl RestClient {
    pub(super) async fn send_invalid(&mut self, rng: &mut SeededRng) -> Checked {
        for _ in 0..3 {
            let (requests, kind) = match rng.range(0, 10) {
                0..3 => (malformed_transactions(), BadRequest),
                3..7 => (malformed_requests(), BadRequest),
                7..9 => (unknown_objects(), NotFound),
                _ => (invalid_cursors(), InvalidCursor),
            };
            self.http
                .send(rng.pick(&requests))
                .await?
                .expect_status(Err(kind))?;
        }
        Ok(())
    }

    /// Sends a quarter of all invalid requests. The seed determines which.
    pub(super) async fn check_rejections(&mut self) -> Checked {
        let lists = [
            (malformed_transactions(), BadRequest),
            (malformed_requests(), BadRequest),
            (unknown_objects(), NotFound),
            (invalid_cursors(), InvalidCursor),
        ];
        let first = self.world.plan().seed as usize % 4;
        for (requests, kind) in lists {
            for request in requests.into_iter().skip(first).step_by(4) {
                self.http.send(&request).await?.expect_status(Err(kind))?;
            }
        }
        Ok(())
    }
}

/// Returns a request to book a valid transaction, except for the given fields.
fn booking(id: &str, fields: Value) -> Request {
    let mut body = json!({"debit": {DEBIT: 5}, "credit": {CREDIT: 5}});
    for (name, value) in fields.as_object().into_iter().flatten() {
        body[name] = value.clone();
    }
    Request::put(&["transactions", id], body)
}

fn malformed_transactions() -> Vec<Request> {
    let ids = [
        " a",
        "a\tb",
        "a/reversal",
        "a/reversal/2",
        "a/end",
        &"a".repeat(201),
    ];
    let mut requests = Vec::from(ids.map(|id| booking(id, json!({}))));
    let fields = [
        json!({"debit": {}, "credit": {}}),
        json!({"debit": {DEBIT: 0}, "credit": {CREDIT: 0}}),
        json!({"debit": {DEBIT: 6}}),
        json!({"debit": {DEBIT: 4}}),
        json!({"debit": {DEBIT: "+5"}}),
        json!({"debit": {DEBIT: 5, CREDIT: 1}, "credit": {CREDIT: 6}}),
        json!({"debit": {"a=b": 5}}),
        json!({"date": "2026-02-30"}),
        json!({"notes": {"": "note"}}),
        json!({"notes": {"a".repeat(201): "note"}}),
        json!({"description": "a".repeat(16 << 10), "notes": {"a": ""}}),
        json!({"code": 0}),
    ];
    requests.extend(fields.map(|fields| booking("invalid", fields)));
    requests
}

#[rustfmt::skip]
fn malformed_requests() -> Vec<Request> {
    let names = [" a", "a ", "a  b", "a=b", "a;b", "a\"b", "a\u{a0}b", "(a)", &"9".repeat(40), &"a".repeat(201)];
    let mut requests = Vec::from(names.map(|name| Request::put(&["accounts", name], json!({"ledger": CURRENCY}))));
    requests.extend([
        Request::put(&["accounts", UNKNOWN], json!({"name": "other"})),
        Request::put(&["accounts", UNKNOWN], json!({"ledger": 0})),
        Request::put(&["accounts", UNKNOWN], json!({"code": 0})),
        Request::put(&["accounts", "7998"], json!({"name": "12"})),
        Request::put(&["accounts", "7998"], json!({"type": "asset"})),
        Request::put(&["accounts", "0"], json!({})),
        Request::put(&["accounts", DEBIT, "limits"], json!({"floor": "9".repeat(39)})),
        Request::put(&["accounts", DEBIT, "limits"], json!({"floor": "+1"})),
        Request::put(&["transfers", "7998"], json!({"debit_account_id": DEBIT, "credit_account_id": CREDIT})),
        Request::put(&["transfers", "7998"], json!({"debit_account_id": DEBIT, "amount": 1})),
        Request::put(&["transfers", "7998"], json!({"credit_account_id": DEBIT, "amount": 1})),
        Request::put(&["transfers", "7998"], json!({"kind": "post"})),
        Request::new(Method::POST, &["transfers"], json!({"transfers": []})),
        Request::put(&["periods", "yesterday"], json!({})),
        Request::get(&["accounts", DEBIT], json!({"at": "noon"})),
        Request::get(&["accounts", DEBIT, "statement"], json!({"until": "1969-12-31"})),
        Request::get(&["journal"], json!({"from": "2026"})),
        Request::get(&["trial-balance"], json!({"ledger": CURRENCY, "date": "2026-01-01T00:00:00Z"})),
        Request::get(&["income-statement"], json!({"ledger": CURRENCY, "from": "2026-01-02", "until": "2026-01-01"})),
        Request::get(&["export"], json!({"format": "csv"})),
    ]);
    requests
}

fn unknown_objects() -> Vec<Request> {
    vec![
        Request::get(&["accounts", UNKNOWN], json!({})),
        Request::get(&["accounts", "7998"], json!({"at": "2026-01-01"})),
        Request::get(&["accounts", UNKNOWN, "statement"], json!({})),
        Request::put(&["accounts", UNKNOWN, "limits"], json!({"floor": 0})),
        Request::get(&["transfers", "7998"], json!({})),
        Request::get(&["transactions", "invalid"], json!({})),
        Request::put(&["transactions", "invalid", "reversal"], Value::Null),
        Request::put(&["periods", "1970-01-01"], json!({"into": UNKNOWN})),
        booking("invalid", json!({"debit": {UNKNOWN: 5}})),
    ]
}

fn invalid_cursors() -> Vec<Request> {
    let lists = ["accounts", "transfers", "reservations", "journal", "export"];
    lists
        .map(|list| Request::get(&[list], json!({"cursor": "AAAA"})))
        .into()
}
