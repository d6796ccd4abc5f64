//! Exports invoices whose seller has few identifiers, or whose VAT has a reason.

use super::User;
use crate::{
    api::upload,
    check::{Check, Violation, compare, ensure},
    model::text,
};
use http::Method;
use serde_json::{Value, json};

const TAX_NUMBER: &str = "205/5701/0815";

impl User {
    pub(super) async fn check_file_examples(&mut self) -> Check {
        self.api.post("/billing/resume").await?;
        let records = [
            (
                "/seller",
                json!({"registration": "", "tax_number": TAX_NUMBER}),
            ),
            (
                "/customers/reader",
                json!({"name": "Reader", "country": "DE"}),
            ),
            (
                "/rates/teaching",
                json!({"category": "exempt", "reason": "Teaching", "reason_code": "VATEX-EU-132"}),
            ),
            ("/series/files", json!({"pattern": "FILE-{000}"})),
        ];
        for (path, fields) in records {
            self.write_example(Method::PATCH, path, fields).await?;
        }

        // BR-CO-26: the tax number identifies a seller only if nothing else does. BR-O-02 forbids the VAT id.
        let exempt = json!({"reason": "Teaching", "reason_code": "VATEX-EU-132"});
        let cases = [
            (
                "zero",
                json!({"seller": {"id": null}, "taxes": [{"tax": {"reason": null, "reason_code": null}}]}),
            ),
            (
                "teaching",
                json!({"seller": {"id": null}, "taxes": [{"tax": exempt}]}),
            ),
            (
                "outside-scope",
                json!({"seller": {"id": TAX_NUMBER, "vat_id": null}}),
            ),
        ];
        for (tax, expected) in cases {
            let draft = json!({
                "id": format!("file-{tax}"), "customer": "reader", "series": "files", "currency": "EUR", "tax": tax,
                "lines": [{"name": "Course", "price": "10"}], "finalize": true,
            });
            self.write_example(Method::POST, "", draft).await?;
            for format in ["ubl", "cii"] {
                self.check_e_invoice(&format!("/file-{tax}/file?format={format}"), &expected)
                    .await?;
            }
        }
        Ok(())
    }

    async fn check_e_invoice(&mut self, path: &str, expected: &Value) -> Check {
        let file = text(&self.api.get(path).await?).to_owned();
        let document = holdfast_invoice::read(file.as_bytes())
            .map_err(|error| Violation("documents", format!("{path} cannot be read: {error}")))?;
        compare("documents", path, expected, &json!(document))?;
        let verdict = self
            .api
            .expect(&upload(Method::POST, "/validation", file))
            .await?;
        ensure(verdict["is_valid"] == true, "documents", || {
            format!("{path}: expected a valid e-invoice, got {verdict}")
        })
    }
}
