//! The steps that exchange files, and those that send malformed requests.

use super::{User, sheets};
use crate::invoices::{
    api::{call, upload},
    check::{Check, agree, compare, ensure},
    einvoice,
    model::{
        amounts::{decimal, decimals},
        conflict, invalid, text,
    },
};
use holdfast_sim::draw::Draws;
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
    vec![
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
        (Method::POST, "/statements", json!("not a statement")),
        (Method::PUT, "/logo", json!("not an image")),
    ]
}

impl User {
    /// Sends one of the lists of malformed requests.
    pub(super) async fn send_malformed(&mut self, draws: &mut Draws) -> Check {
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
        let requests = match draws.range(0, 3) {
            0 => malformed_drafts().into_iter().map(complete).collect(),
            1 => malformed_records(),
            _ => malformed_requests(),
        };
        for (method, path, body) in requests {
            let subject = format!("{method} /v1/invoices{path} with {body}");
            let response = self.api.write(method, path, &body).await?;
            agree::<()>(&subject, Err(invalid("it is malformed")), response)?;
        }
        Ok(())
    }

    pub(super) async fn use_file(&mut self, draws: &mut Draws) -> Check {
        let index = self.pick(draws, |invoice| invoice.number.is_some());
        match (draws.range(0, 8), index) {
            (0, _) => self
                .api
                .expect(&upload(Method::PUT, "/logo", String::new()))
                .await
                .map(drop),
            (3.., Some(index)) if !self.model.invoices[index].is_deleted => {
                let format = *draws.pick(&["ubl", "cii", "ubl", "cii", "html", "text"]);
                self.export(index, format, draws).await
            }
            _ => self.read_sheets(draws).await,
        }
    }

    /// Exports a document, and validates it if it is an e-invoice. PDFs depend on the build's features.
    pub(super) async fn export(&mut self, index: usize, format: &str, draws: &mut Draws) -> Check {
        let is_xml = matches!(format, "ubl" | "cii");
        let invoice = &self.model.invoices[index];
        let has_e_invoice =
            !matches!(invoice.status, "draft" | "void") && invoice.document.fits_en16931();
        let predicted = if is_xml && !has_e_invoice {
            Err(conflict("it has no e-invoice"))
        } else {
            Ok(())
        };
        let own_path = format!("/{}", invoice.id);
        let path = format!("{own_path}/file?format={format}");
        let response = self
            .api
            .send(&call(Method::GET, &path, &Value::Null))
            .await?;
        let Some(((), file)) = agree(&path, predicted, response)? else {
            return Ok(());
        };

        let file = text(&file);
        let decimals = decimals(&invoice.document.currency);
        let payable = decimal(invoice.document.amounts.payable(), decimals);
        let element = if format == "ubl" {
            "</cbc:PayableAmount>"
        } else {
            "</ram:DuePayableAmount>"
        };
        let number = invoice.number.as_deref().unwrap_or_default();
        ensure(file.contains(number), "documents", || {
            format!("{path}: expected the number {number}, got {file}")
        })?;
        if !is_xml {
            return Ok(());
        }
        let shown = self.api.get(&own_path).await?;
        self.check_document(index, &shown)?;
        einvoice::check(&path, &shown["document"], format, file)?;

        let is_damaged = draws.chance(0.3);
        let mut file = file.to_owned();
        if is_damaged {
            file = file.replace(
                &format!(">{payable}{element}"),
                &format!(">987654{element}"),
            );
        }
        let verdict = self
            .api
            .expect(&upload(Method::POST, "/validation", file))
            .await?;
        ensure(verdict["is_valid"] == !is_damaged, "documents", || {
            format!(
                "validation of {path}: expected `is_valid` to be {}, got {verdict}",
                !is_damaged
            )
        })
    }

    /// Reads some sheets of lines, and creates an invoice from the last.
    async fn read_sheets(&mut self, draws: &mut Draws) -> Check {
        let mut draft = self.terms(draws);
        for _ in 0..4 {
            let (file, predicted) = sheets::draw(draws);
            let subject = format!("the sheet {file:?}");
            let response = self
                .api
                .send(&upload(Method::POST, "/sheets", file))
                .await?;
            if let Some((expected, sheet)) = agree(&subject, predicted, response)? {
                compare("documents", &subject, &expected, &sheet["draft"])?;
                draft["lines"] = sheet["draft"]["lines"].clone();
            }
        }
        self.create_from(draft, draws).await
    }
}
