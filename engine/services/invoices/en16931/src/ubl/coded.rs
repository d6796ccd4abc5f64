//! Code list rules for a UBL invoice.

use super::adjustment;
use crate::{
    checker::Checker,
    codes::*,
    model::{self, INVOICED_OBJECT},
    names::{attribute::*, ubl::*},
    xml::{Document, Node},
};

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    document.nodes().for_each(|node| element(check, node));
}

fn element(check: &Checker, node: Node<'_>) {
    match node.symbol() {
        InvoiceTypeCode => check.code("BR-CL-01", node, &INVOICE_TYPES),
        CreditNoteTypeCode => check.code("BR-CL-01", node, &CREDIT_NOTE_TYPES),
        Amount
        | BaseAmount
        | PriceAmount
        | TaxAmount
        | TaxableAmount
        | LineExtensionAmount
        | TaxExclusiveAmount
        | TaxInclusiveAmount
        | AllowanceTotalAmount
        | ChargeTotalAmount
        | PrepaidAmount
        | PayableRoundingAmount
        | PayableAmount => {
            check.require("BR-CL-03", node, node.attribute(currencyID).is_some());
            check.attribute_code("BR-CL-03", node, currencyID, &CURRENCIES);
        }
        DocumentCurrencyCode => check.code("BR-CL-04", node, &CURRENCIES),
        TaxCurrencyCode => check.code("BR-CL-05", node, &CURRENCIES),
        DescriptionCode if node.is_in([InvoicePeriod]) => check.code("BR-CL-06", node, &TAX_POINTS),
        AdditionalDocumentReference | DocumentReference
            if node.has_text([DocumentTypeCode], &[INVOICED_OBJECT]) =>
        {
            node.all([ID])
                .for_each(|id| check.attribute_code("BR-CL-07", id, schemeID, &OBJECT_SCHEMES));
        }
        Note if node.is_at([]) => note(check, node),
        ID => identifier(check, node),
        CompanyID if node.is_in([PartyLegalEntity]) => {
            check.attribute_code("BR-CL-11", node, schemeID, &IDENTIFIER_SCHEMES);
        }
        ItemClassificationCode if node.is_in([CommodityClassification]) => {
            check.attribute_code("BR-CL-13", node, listID, &ITEM_CLASSIFICATIONS);
        }
        IdentificationCode if node.is_in([Country]) => check.code("BR-CL-14", node, &COUNTRIES),
        IdentificationCode if node.is_in([OriginCountry]) => {
            check.code("BR-CL-15", node, &COUNTRIES)
        }
        PaymentMeansCode if node.is_in([PaymentMeans]) => {
            check.code("BR-CL-16", node, &PAYMENT_MEANS)
        }
        AllowanceCharge => {
            if let Some(adjustment) = adjustment(check, node) {
                node.all([AllowanceChargeReasonCode])
                    .for_each(|code| adjustment.check_reason_code(check, code));
            }
        }
        TaxExemptionReasonCode => model::check_exemption_code(check, node),
        InvoicedQuantity | CreditedQuantity | BaseQuantity => {
            check.attribute_code("BR-CL-23", node, unitCode, &UNITS)
        }
        EmbeddedDocumentBinaryObject => model::check_media_type(check, node),
        EndpointID => check.attribute_code("BR-CL-25", node, schemeID, &ADDRESS_SCHEMES),
        _ => {}
    }
}

fn identifier(check: &Checker, id: Node<'_>) {
    let scheme = |rule| check.attribute_code(rule, id, schemeID, &IDENTIFIER_SCHEMES);
    let is_creditor_id = || {
        id.attribute(schemeID)
            .is_some_and(|scheme| scheme.trim_ascii() == "SEPA")
            && (id.is_below(AccountingSupplierParty) || id.is_below(PayeeParty))
    };
    match id.parent().map(Node::symbol) {
        Some(PartyIdentification) if !is_creditor_id() => scheme("BR-CL-10"),
        Some(TaxCategory) => check.code("BR-CL-17", id, &VAT_CATEGORIES),
        Some(ClassifiedTaxCategory) => check.code("BR-CL-18", id, &VAT_CATEGORIES),
        Some(StandardItemIdentification) => scheme("BR-CL-21"),
        Some(DeliveryLocation) => scheme("BR-CL-26"),
        _ => {}
    }
}

/// Checks a note's subject code, which UBL embeds in the text as three characters between two `#`.
fn note(check: &Checker, note: Node<'_>) {
    let mut parts = note.text().splitn(3, '#').skip(1);
    if let (Some(subject), Some(_)) = (parts.next(), parts.next())
        && subject.chars().count() == 3
        && !NOTE_SUBJECTS.contains_fragment(subject)
    {
        check.fail_on("BR-CL-08", note, subject);
    }
}
