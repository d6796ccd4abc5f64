//! The step that sends requests which are invalid in any state, and some that are only just valid.

use super::User;
use crate::{
    check::{Check, agree},
    model::invalid,
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

/// Returns fields that make a draft invalid in any state.
fn malformed_drafts() -> Vec<Value> {
    let line = |fields: Value| {
        let mut line = json!({"name": "Item", "price": "10"});
        line.as_object_mut()
            .expect("an object")
            .extend(fields.as_object().cloned().unwrap_or_default());
        json!({"lines": [line]})
    };
    vec![
        json!({"id": "with:colon"}),
        json!({"id": "events"}),
        json!({"id": "x".repeat(101)}),
        json!({"customer": "missing"}),
        json!({"series": "missing"}),
        json!({"due_days": 3_661}),
        json!({"due_days": 1, "due_date": "2030-01-01"}),
        json!({"period": {"start": "2026-01-02", "end": "2026-01-01"}}),
        json!({"delivery_address": {"country": "UK"}}),
        json!({"prepaid": "-1"}),
        json!({"prepaid": "0.001", "currency": "EUR"}),
        json!({"discounts": [{"percent": "100.01"}]}),
        json!({"discounts": [{"percent": "1", "amount": "1"}]}),
        json!({"discounts": vec![json!({"amount": "0.01"}); 101]}),
        line(json!({"charges": [{"percent": "-1"}]})),
        line(json!({"period": {"start": "2026-01-02", "end": "2026-01-01"}})),
        line(json!({"tax": "101"})),
        line(json!({"tax": "0.19"})),
        line(json!({"unit": "bucketful"})),
        line(json!({"price": "999999999999999", "quantity": 10})),
        line(json!({"discounts": [{"percent": "1", "tax": "7"}]})),
    ]
}

/// Returns updates of records that are invalid in any state.
fn malformed_records() -> Vec<(Method, &'static str, Value)> {
    let customer = |name: &str, value: &str| {
        let mut fields = json!({"name": "Invalid", "country": "FR"});
        fields[name] = json!(value);
        (Method::PATCH, "/customers/customer-invalid", fields)
    };
    let seller = |fields: Value| (Method::PATCH, "/seller", fields);
    let rate = |fields: Value| (Method::PATCH, "/rates/invalid", fields);
    let series = |pattern: &str| {
        (
            Method::PATCH,
            "/series/invalid",
            json!({"pattern": pattern}),
        )
    };
    let exchange = |path, rate: &str| (Method::PATCH, path, json!({"rate": rate}));
    let account = |name: &str, code: &str| {
        let mut fields =
            json!({"account_number": "1", "sort_code": "", "routing_number": "", "bank_code": ""});
        fields[name] = json!(code);
        seller(fields)
    };
    let nine_parts: Value = (1..=9).map(|part| (format!("T{part}"), 1)).collect();
    vec![
        account("sort_code", "12-34-5"),
        account("sort_code", "12-34-5x"),
        account("routing_number", "021000022"),
        account("bank_code", "two\nlines"),
        account("account_number", &"7".repeat(41)),
        seller(json!({"account_number": "1", "sort_code": "123456", "bank_code": "062-000"})),
        seller(
            json!({"account_number": "", "sort_code": "", "routing_number": "", "bank_code": "062-000"}),
        ),
        seller(json!({"tax_currency": "KWD"})),
        seller(json!({"tax_name": "x".repeat(41)})),
        seller(json!({"peppol_id": "DE123456789"})),
        rate(json!({"parts": nine_parts})),
        rate(json!({"parts": {"GST": 0, "QST": 5}})),
        rate(json!({"parts": {"-": 5}})),
        rate(json!({"parts": {"GST": 5}, "percent": 6})),
        rate(json!({"parts": {"GST": 5}, "changes": {"2030-01-01": 6}})),
        rate(json!({"parts": {"GST": 5}, "category": "canary-islands"})),
        series("{x}-{000}"),
        series("{000}-{x}"),
        series("A}{000}"),
        series("A-{}"),
        series(&format!("{}{{000}}", "A".repeat(56))),
        (
            Method::PATCH,
            "/series/%20padded",
            json!({"pattern": "P{0}"}),
        ),
        exchange("/billing/exchange-rates/USD-EUR-2027-01-01", "0"),
        exchange("/billing/exchange-rates/usd-eur-2027-01-01", "1"),
        customer("peppol_id", "FR40303265045"),
        customer("e_invoice", "peppol"),
        customer("vat_id", "FRX"),
        customer("country", "France"),
        customer("email", "no-address"),
        customer("email", "two words@buyer.example"),
        customer("email", &format!("{}@buyer.example", "x".repeat(250))),
        customer("iban", "DE00370400440532013000"),
        customer("vat_id", "123456789"),
        customer("tax", "missing"),
        (Method::PATCH, "/seller", json!({"reminders": "3,3"})),
        (Method::PATCH, "/seller", json!({"reminders": "0"})),
        (
            Method::PATCH,
            "/seller",
            json!({"time_zone": "Nowhere/Town"}),
        ),
        (Method::PATCH, "/seller", json!({"bic": "SHORT"})),
        (Method::PATCH, "/seller", json!({"country": ""})),
        (
            Method::PATCH,
            "/products/invalid",
            json!({"prices": {"EUR": "1"}}),
        ),
        (
            Method::PATCH,
            "/products/%20padded",
            json!({"name": "Item"}),
        ),
        (
            Method::PATCH,
            "/products/invalid",
            json!({"name": "Item", "unit": "bucketful"}),
        ),
        (
            Method::PATCH,
            "/products/invalid",
            json!({"name": "Item", "prices": {"EURO": "1"}}),
        ),
        (
            Method::PATCH,
            "/customers/%20padded",
            json!({"name": "Invalid", "country": "FR"}),
        ),
        (Method::PATCH, "/seller", json!({"country": "Germany"})),
        (Method::PATCH, "/seller", json!({"vat_id": "123456789"})),
        (Method::PATCH, "/seller", json!({"email": "no-address"})),
        (
            Method::PATCH,
            "/seller",
            json!({"iban": "DE00370400440532013000"}),
        ),
        (Method::PATCH, "/seller", json!({"due_days": 3_661})),
        (Method::PATCH, "/rates/%20padded", json!({"percent": "7"})),
        (
            Method::PATCH,
            "/rates/invalid",
            json!({"percent": "7", "changes": {"soon": "8"}}),
        ),
        (
            Method::PATCH,
            "/rates/invalid",
            json!({"category": "exempt", "reason_code": "UNKNOWN"}),
        ),
        (Method::PATCH, "/rates/invalid", json!({"percent": "0"})),
        (Method::PATCH, "/rates/invalid", json!({"percent": "100.5"})),
        (
            Method::PATCH,
            "/rates/invalid",
            json!({"percent": "7", "category": "exempt"}),
        ),
        (
            Method::PATCH,
            "/rates/invalid",
            json!({"percent": "7", "reason": "Exempt"}),
        ),
        (
            Method::PATCH,
            "/series/invalid",
            json!({"pattern": "NO-COUNTER"}),
        ),
        (
            Method::PATCH,
            "/webhooks/invalid",
            json!({"url": "outside"}),
        ),
        (
            Method::PATCH,
            "/webhooks/invalid",
            json!({"url": "http://outside/hooks/invalid", "secret": "whsec_c2hvcnQ="}),
        ),
    ]
}

/// Returns other requests that are invalid in any state.
fn malformed_requests() -> Vec<(Method, &'static str, Value)> {
    let subscription = |unit: &str| {
        let lines = json!([{"name": "Item", "price": "10", "unit": unit}]);
        json!({"customer": "customer-1", "interval": "month", "lines": lines})
    };
    vec![
        (
            Method::PUT,
            "/subscriptions/with:colon",
            subscription("hour"),
        ),
        (
            Method::PUT,
            "/subscriptions/invalid",
            subscription("bucketful"),
        ),
        (
            Method::POST,
            "/subscriptions/invalid/change",
            json!({"lines": subscription("bucketful")["lines"]}),
        ),
        (
            Method::POST,
            "/sale-1/send",
            json!({"by_hand": true, "to": ["office@buyer.example"]}),
        ),
        (
            Method::POST,
            "/sale-1/send",
            json!({"to": vec!["office@buyer.example"; 21]}),
        ),
        (
            Method::POST,
            "/sale-1/payments",
            json!({"id": "stripe:pi_1"}),
        ),
        (
            Method::POST,
            "/sale-1/credit-notes",
            json!({"amount": 1, "lines": [{"line": 1}]}),
        ),
        (
            Method::POST,
            "/bank-lines/1/assign",
            json!({"invoices": []}),
        ),
        (
            Method::POST,
            "/sale-1/credit-notes",
            json!({"id": "with:colon"}),
        ),
        (Method::POST, "/billing/stripe-dismiss", json!({})),
        (
            Method::GET,
            "/sale-1/file?format=text&unknown=1",
            Value::Null,
        ),
        (Method::POST, "/statements", json!("not a statement")),
        (Method::PUT, "/logo", json!("not an image")),
    ]
}

/// Returns records with the longest or highest values that are allowed.
fn boundary_records() -> Vec<(&'static str, Value)> {
    let eight_parts: Value = (1..=8).map(|part| (format!("T{part}"), "1")).collect();
    let email = format!(
        "{}@{}.example",
        "x".repeat(64),
        vec!["y".repeat(60); 3].join(".")[1..].to_owned()
    );
    vec![
        ("rates", json!({"percent": "8", "parts": eight_parts})),
        (
            "rates",
            json!({"percent": "100", "parts": {"x".repeat(40): "100"}}),
        ),
        (
            "series",
            json!({"pattern": format!("{}{{000}}", "A".repeat(55))}),
        ),
        (
            "customers",
            json!({"name": "Long", "country": "FR", "email": email, "due_days": 3_660}),
        ),
    ]
}

impl User {
    /// Sends one of the lists of malformed requests.
    pub(super) async fn send_malformed(&mut self, rng: &mut SeededRng) -> Check {
        let complete = |mut draft: Value| {
            for (name, value) in [
                ("customer", json!("customer-1")),
                ("lines", json!([{"name": "Item", "price": "10"}])),
            ] {
                if draft[name].is_null() {
                    draft[name] = value;
                }
            }
            (Method::POST, "", draft)
        };
        let requests = match rng.range(0, 3) {
            0 => malformed_drafts().into_iter().map(complete).collect(),
            1 => {
                let (collection, fields) = rng.pick(&boundary_records()).clone();
                self.set(collection, "customer-boundary", &fields).await?;
                if collection != "series" {
                    self.remove(collection, "customer-boundary").await?;
                }
                malformed_records()
            }
            _ => malformed_requests(),
        };
        for (method, path, body) in requests {
            let subject = format!("{method} /v1/invoices{path} with {body}");
            let response = self.api.write(method, path, &body).await?;
            agree::<()>(&subject, Err(invalid("it is malformed")), response)?;
        }
        Ok(())
    }
}
