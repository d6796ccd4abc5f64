//! The steps that exchange files.

use super::{User, sheets};
use crate::{
    api::{call, upload},
    check::{Check, agree, compare, ensure},
    einvoice,
    model::{
        Invoice, Rejection,
        amounts::{decimal, decimals},
        conflict, text,
    },
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::Value;

/// The formats of e-invoices that follow a profile of EN 16931.
pub const PROFILES: [&str; 3] = ["xrechnung", "xrechnung-cii", "peppol"];

/// Returns whether an e-invoice must name a charge instead of an account to pay into.
fn is_charged(invoice: &Invoice, file: &str) -> bool {
    // A pending charge may already have been declined, so either is right.
    if invoice.charge.is_some() {
        return file.contains("Code>68<");
    }
    let mut ids = invoice
        .payments
        .iter()
        .filter_map(|payment| payment.id.as_ref());
    invoice.open() == 0 && ids.any(|id| id.starts_with("stripe:"))
}

impl User {
    pub(super) async fn use_file(&mut self, rng: &mut SeededRng) -> Check {
        let index = self.pick(rng, |invoice| invoice.number.is_some());
        match (rng.range(0, 8), index) {
            (0, _) => self
                .api
                .expect(&upload(Method::PUT, "/logo", String::new()))
                .await
                .map(drop),
            (3.., Some(index)) if !self.model.invoices[index].is_deleted => {
                let profile = *rng.pick(&PROFILES);
                let format = *rng.pick(&["ubl", "cii", profile, profile, "html", "text"]);
                self.export(index, format, rng).await
            }
            _ => self.read_sheets(rng).await,
        }
    }

    /// Exports a document, and validates it if it is an e-invoice. PDFs depend on the build's features.
    pub(super) async fn export(
        &mut self,
        index: usize,
        format: &str,
        rng: &mut SeededRng,
    ) -> Check {
        let is_xml = !matches!(format, "html" | "text");
        // The model does not know the seller's fields that other workloads set.
        if PROFILES.contains(&format) && self.world.is_shared_by_workloads() {
            return Ok(());
        }
        let invoice = &self.model.invoices[index];
        let has_e_invoice =
            !matches!(invoice.status, "draft" | "void") && invoice.document.fits_en16931();
        let mut violated = self
            .model
            .missing_fields(&invoice.document, format == "peppol");
        violated.retain(|_| has_e_invoice && PROFILES.contains(&format));
        let predicted = if is_xml && !has_e_invoice {
            Err(conflict("it has no e-invoice"))
        } else if !violated.is_empty() {
            Err(conflict("it lacks a field of the profile"))
        } else {
            Ok(())
        };
        let own_path = format!("/{}", invoice.id);
        let path = format!("{own_path}/file?format={format}");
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
        let decimals = decimals(&invoice.document.currency);
        let payable = decimal(invoice.document.amounts.payable(), decimals);
        let element = if !format.ends_with("cii") {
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
        let document = &self.model.invoices[index].document;
        let supplement = einvoice::Supplement {
            format,
            tax_in_euros: document.tax_in_euros(),
            participant_ids: [
                &self.model.seller()["peppol_id"],
                self.model.buyer_id(document),
            ]
            .map(Value::as_str),
            is_charged: is_charged(&self.model.invoices[index], file),
        };
        // The profiles tolerate less rounding than whole units, so such amounts are stated in other terms.
        if decimals == 2 || !PROFILES.contains(&format) {
            einvoice::check(&path, &shown["document"], &supplement, file)?;
        }

        let is_corrupt = rng.chance(0.3);
        let mut file = file.to_owned();
        if is_corrupt {
            file = file.replace(
                &format!(">{payable}{element}"),
                &format!(">987654{element}"),
            );
        }
        let verdict = self
            .api
            .expect(&upload(Method::POST, "/validation", file))
            .await?;
        ensure(verdict["is_valid"] == !is_corrupt, "documents", || {
            format!(
                "validation of {path}: expected `is_valid` to be {}, got {verdict}",
                !is_corrupt
            )
        })
    }

    /// Reads some sheets of lines, and creates an invoice from the last.
    async fn read_sheets(&mut self, rng: &mut SeededRng) -> Check {
        let mut draft = self.terms(rng);
        for _ in 0..10 {
            let (file, predicted) = sheets::draw(rng);
            let subject = format!("the sheet {file:?}");
            let response = self
                .api
                .send(&upload(Method::POST, "/sheets", file))
                .await?;
            if let (Err(Rejection(_, cause)), Err(problem)) = (&predicted, &response) {
                ensure(problem.detail.contains(cause), "rejection", || {
                    format!("{subject}: expected an error with {cause:?}, got {problem}")
                })?;
            }
            if let Some((expected, sheet)) = agree(&subject, predicted, response)? {
                compare("documents", &subject, &expected, &sheet)?;
                draft["lines"] = sheet["draft"]["lines"].clone();
            }
        }
        self.create_from(draft, rng).await
    }
}
