//! The fields that XRechnung and Peppol require beyond EN 16931.

use super::{Model, compose::Document, first};
use serde_json::Value;

impl Model {
    /// Returns the buyer's Peppol participant id, or null. One that was set after finalisation applies too.
    pub fn buyer_id<'a>(&'a self, document: &'a Document) -> &'a Value {
        first(&[
            &document.buyer_id,
            &self.record("customers", &document.customer)["peppol_id"],
        ])
    }

    /// Returns the rules of a profile that a document violates because it lacks a field.
    pub fn missing_fields(&self, document: &Document, is_peppol: bool) -> Vec<&'static str> {
        let fields = &document.fields;
        let seller = &fields["seller"];
        let buyer = &fields["buyer"];
        let has_buyer_id = !self.buyer_id(document).is_null();
        let lacks_locality =
            |address: &Value| address["city"].is_null() || address["postcode"].is_null();
        let delivery = &fields["delivery_address"];

        let peppol = [
            ("PEPPOL-EN16931-R020", self.seller()["peppol_id"].is_null()),
            ("PEPPOL-EN16931-R010", !has_buyer_id),
            (
                "PEPPOL-EN16931-R003",
                fields["buyer_reference"].is_null() && fields["order_reference"].is_null(),
            ),
        ];
        let german = [
            ("BR-DE-15", fields["buyer_reference"].is_null()),
            ("BR-DE-5", seller["contact"].is_null()),
            ("BR-DE-6", seller["phone"].is_null()),
            ("BR-DE-3", lacks_locality(&seller["address"])),
            ("BR-DE-8", lacks_locality(&buyer["address"])),
            ("BR-DE-10", !delivery.is_null() && lacks_locality(delivery)),
            (
                "PEPPOL-EN16931-R010",
                buyer["email"].is_null() && !has_buyer_id,
            ),
        ];
        let is_german = !is_peppol || buyer["address"]["country"] == "DE";
        let rules = (peppol.into_iter().filter(|_| is_peppol))
            .chain(german.into_iter().filter(|_| is_german));
        rules
            .filter_map(|(rule, is_violated)| is_violated.then_some(rule))
            .collect()
    }
}
