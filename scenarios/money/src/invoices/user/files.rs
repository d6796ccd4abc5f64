//! The steps that exchange files.

use super::User;
use crate::invoices::{
    api::{call, upload},
    check::{Check, Violation, agree, compare, ensure},
    model::{Invoice, amounts::decimals, conflict, items, text},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

pub const E_INVOICES: [&str; 5] = ["ubl", "cii", "xrechnung", "xrechnung-cii", "peppol"];

/// The fields of a document, a party and a line that every e-invoice states.
const DOCUMENT_FIELDS: [&str; 8] = [
    "kind",
    "number",
    "issue_date",
    "due_date",
    "currency",
    "totals",
    "preceding",
    "foreign",
];
const PARTY_FIELDS: [&str; 5] = ["id", "name", "email", "address", "registration"];
const LINE_FIELDS: [&str; 4] = ["name", "quantity", "price", "amount"];

/// Checks that an e-invoice reads back as its document.
fn check_content(subject: &str, document: &Value, file: &str) -> Check {
    let actual = holdfast_invoice::read(file.as_bytes())
        .map_err(|error| Violation("documents", format!("{subject} cannot be read: {error}")))?;
    let select = |object: &Value, names: &[&str]| -> Value {
        names
            .iter()
            .map(|name| (*name, object[name].clone()))
            .collect()
    };
    let mut expected = select(document, &DOCUMENT_FIELDS);
    for party in ["seller", "buyer"] {
        expected[party] = select(&document[party], &PARTY_FIELDS);
    }
    let lines = items(&document["lines"]).iter();
    expected["lines"] = lines.map(|line| select(line, &LINE_FIELDS)).collect();
    compare("documents", subject, &expected, &json!(actual))
}

/// Returns whether an e-invoice must name a charge instead of an account to pay into. Returns `None` during a charge,
/// which may already have been declined.
fn is_charged(invoice: &Invoice) -> Option<bool> {
    let mut ids = invoice
        .payments
        .iter()
        .filter_map(|payment| payment.id.as_ref());
    let is_paid_at_stripe = invoice.open() == 0 && ids.any(|id| id.starts_with("stripe:"));
    invoice.charge.is_none().then_some(is_paid_at_stripe)
}

impl User {
    pub(super) async fn remove_logo(&mut self) -> Check {
        let call = upload(Method::PUT, "/logo", String::new());
        self.api.expect(&call).await.map(drop)
    }

    pub(super) async fn export_any(&mut self, rng: &mut SeededRng) -> Check {
        let index = self.pick(rng, |invoice| invoice.number.is_some());
        let e_invoice = *rng.pick(&E_INVOICES);
        let format = *rng.pick(&[e_invoice, e_invoice, e_invoice, e_invoice, "html", "text"]);
        match index.filter(|index| !self.model.invoices[*index].is_deleted) {
            Some(index) => self.export(index, format).await,
            None => Ok(()),
        }
    }

    /// Exports a document, and checks the file. PDFs depend on the build's features.
    pub(super) async fn export(&mut self, index: usize, format: &str) -> Check {
        let is_xml = E_INVOICES.contains(&format);
        let has_profile = is_xml && !matches!(format, "ubl" | "cii");
        // The model does not know the seller's fields that other workloads set.
        if has_profile && self.world.is_shared_by_workloads() {
            return Ok(());
        }
        let invoice = &self.model.invoices[index];
        let has_e_invoice =
            !matches!(invoice.status, "draft" | "void") && invoice.document.fits_en16931();
        let mut violated = self
            .model
            .missing_fields(&invoice.document, format == "peppol");
        violated.retain(|_| has_e_invoice && has_profile);
        let predicted = if is_xml && !has_e_invoice {
            Err(conflict("it has no e-invoice"))
        } else if !violated.is_empty() {
            Err(conflict("it lacks a field of the profile"))
        } else {
            Ok(())
        };
        let path = format!("/{}/file?format={format}", invoice.id);
        let response = self
            .api
            .send(&call(Method::GET, &path, &Value::Null))
            .await?;
        if let Err(problem) = &response {
            // The error must name the field to set, unlike the validator's findings.
            let names_rule = violated.iter().any(|rule| problem.detail.contains(rule))
                && problem.detail.starts_with('`');
            ensure(violated.is_empty() || names_rule, "rejection", || {
                format!("{path}: expected a field for one of {violated:?}, got {problem}")
            })?;
        }
        let Some(((), file)) = agree(&path, predicted, response)? else {
            return Ok(());
        };

        let file = text(&file);
        let number = invoice.number.as_deref().unwrap_or_default();
        ensure(file.contains(number), "documents", || {
            format!("{path}: expected the number {number}, got {file}")
        })?;
        if is_xml {
            self.check_e_invoice(index, &path, file, has_profile)
                .await?;
        }
        Ok(())
    }

    /// Checks that an e-invoice is valid, and agrees with its document and the state of its invoice.
    async fn check_e_invoice(
        &mut self,
        index: usize,
        path: &str,
        file: &str,
        has_profile: bool,
    ) -> Check {
        let invoice = &self.model.invoices[index];
        let shown = self.api.get(&format!("/{}", invoice.id)).await?;
        self.check_document(index, &shown)?;
        // The profiles tolerate less rounding than whole units, so such amounts are stated in other terms.
        let is_restated = has_profile && decimals(&invoice.document.currency) != 2;
        if !is_restated {
            check_content(path, &shown["document"], file)?;
        }

        // 68 is the payment means of an online payment service.
        let expected = is_charged(invoice);
        let actual = file.contains("Code>68<");
        ensure(
            expected.is_none_or(|expected| expected == actual),
            "documents",
            || format!("{path}: expected the payment means 68 to be {expected:?}, got {file}"),
        )?;

        // These terms come from records that may have changed since the invoice was issued.
        let tax = invoice.document.tax_in_euros().filter(|_| !is_restated);
        let tax = tax.map(|tax| format!("currencyID=\"EUR\">{tax}<"));
        let buyer_id = text(self.model.buyer_id(&invoice.document)).split_once(':');
        let buyer_id = buyer_id.map(|(scheme, id)| format!("schemeID=\"{scheme}\">{id}<"));
        for term in tax.into_iter().chain(buyer_id) {
            ensure(file.contains(&term), "documents", || {
                format!("{path}: expected {term}, got {file}")
            })?;
        }

        let validation = upload(Method::POST, "/validation", file.to_owned());
        let verdict = self.api.expect(&validation).await?;
        ensure(verdict["is_valid"] == true, "documents", || {
            format!("{path}: expected a valid e-invoice, got {verdict}")
        })
    }
}
