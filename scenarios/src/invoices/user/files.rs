//! The steps that exchange files, and those that send malformed requests.

use super::{User, drafts::price};
use crate::invoices::{
    api::{call, upload},
    check::{Check, agree, compare, ensure},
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
        customer("email", "nobody"),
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
    vec![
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
    pub(super) async fn send_malformed(&mut self, draws: &mut Draws) -> Check {
        let (method, path, body) = if draws.chance(0.5) {
            let mut draft = draws.pick(&malformed_drafts()).clone();
            for (name, value) in [
                ("customer", json!("customer-1")),
                ("lines", json!([{"name": "Item", "price": "10"}])),
            ] {
                if draft[name].is_null() {
                    draft[name] = value;
                }
            }
            (Method::POST, "", draft)
        } else {
            draws
                .pick(&[malformed_records(), malformed_requests()].concat())
                .clone()
        };
        let subject = format!("{method} /v1/invoices{path} with {body}");
        let response = self.api.write(method, path, &body).await?;
        agree::<()>(&subject, Err(invalid("it is malformed")), response).map(drop)
    }

    pub(super) async fn use_file(&mut self, draws: &mut Draws) -> Check {
        let index = self.pick(draws, |invoice| invoice.number.is_some());
        match (draws.range(0, 8), index) {
            (0, _) => self
                .api
                .expect(&upload(Method::PUT, "/logo", String::new()))
                .await
                .map(drop),
            (2.., Some(index)) if !self.model.invoices[index].is_deleted => {
                self.export(index, draws).await
            }
            _ => self.read_sheet(draws).await,
        }
    }

    /// Exports a document, and validates it if it is an e-invoice. PDFs depend on the build's features.
    async fn export(&mut self, index: usize, draws: &mut Draws) -> Check {
        let format = *draws.pick(&["ubl", "cii", "ubl", "cii", "html", "text"]);
        let is_xml = matches!(format, "ubl" | "cii");
        let invoice = &self.model.invoices[index];
        let decimals = decimals(&invoice.document.currency);
        let has_e_invoice = !matches!(invoice.status, "draft" | "void") && decimals <= 2;
        let predicted = if is_xml && !has_e_invoice {
            Err(conflict("it has no e-invoice"))
        } else {
            Ok(())
        };
        let path = format!("/{}/file?format={format}", invoice.id);
        let response = self
            .api
            .send(&call(Method::GET, &path, &Value::Null))
            .await?;
        let Some(((), file)) = agree(&path, predicted, response)? else {
            return Ok(());
        };

        let file = text(&file);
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
        let stated = file
            .split(element)
            .next()
            .and_then(|before| before.rsplit('>').next());
        compare(
            "documents",
            &path,
            &json!({"payable": payable}),
            &json!({"payable": stated}),
        )?;

        let is_damaged = draws.chance(0.3);
        let mut file = file.to_owned();
        if is_damaged {
            file = file.replace(
                &format!(">{}{element}", stated.unwrap_or_default()),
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

    /// Reads a sheet of lines, and creates an invoice from it.
    async fn read_sheet(&mut self, draws: &mut Draws) -> Check {
        let mut file = "Item,Quantity,Price,VAT %\n".to_owned();
        let mut lines = Vec::new();
        for name in ["Design", "Support"] {
            let quantity = draws.range(1, 9).to_string();
            let price = price(draws);
            file += &format!("{name},{quantity},{},19\n", text(&price));
            lines.push(json!({"name": name, "quantity": quantity, "price": price, "tax": "19"}));
        }
        let sheet = self
            .api
            .expect(&upload(Method::POST, "/sheets?decimal=point", file))
            .await?;
        compare(
            "documents",
            "sheet",
            &json!({"lines": lines}),
            &sheet["draft"],
        )?;

        let mut draft = self.terms(draws);
        draft["lines"] = sheet["draft"]["lines"].clone();
        self.create_from(draft, draws).await
    }
}
