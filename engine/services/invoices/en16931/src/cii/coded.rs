//! Code list rules for a CII invoice.

use super::{adjustment, names::*};
use crate::{
    Syntax,
    checker::Checker,
    codes::*,
    model,
    names::attribute::*,
    xml::{Document, Node},
};

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    document.nodes().for_each(|node| element(check, node));
}

fn element(check: &Checker, node: Node<'_>) {
    let scheme = |rule| check.attribute_code(rule, node, schemeID, &IDENTIFIER_SCHEMES);
    match node.symbol() {
        TypeCode
            if node.is_in([ExchangedDocument])
                && !CREDIT_NOTE_TYPES.contains(Syntax::Cii, node.trimmed()) =>
        {
            check.code("BR-CL-01", node, &INVOICE_TYPES);
        }
        TaxTotalAmount => check.attribute_code("BR-CL-03", node, currencyID, &CURRENCIES),
        InvoiceCurrencyCode => check.code("BR-CL-04", node, &CURRENCIES),
        TaxCurrencyCode => check.code("BR-CL-05", node, &CURRENCIES),
        DueDateTypeCode => check.code("BR-CL-06", node, &TAX_POINTS),
        ReferenceTypeCode => check.code("BR-CL-07", node, &OBJECT_SCHEMES),
        SubjectCode => check.code("BR-CL-08", node, &NOTE_SUBJECTS),
        GlobalID if node.is_in([SpecifiedTradeProduct]) => scheme("BR-CL-21"),
        GlobalID if node.is_in([Delivery, ShipToTradeParty]) => scheme("BR-CL-26"),
        GlobalID if !node.is_below(SpecifiedTradeProduct) && !node.is_below(ShipToTradeParty) => {
            scheme("BR-CL-10")
        }
        ID if node.attribute(schemeID).is_some() && !node.is_below(SpecifiedTaxRegistration) => {
            scheme("BR-CL-11")
        }
        ClassCode => check.attribute_code("BR-CL-13", node, listID, &ITEM_CLASSIFICATIONS),
        CountryID => check.code("BR-CL-14", node, &COUNTRIES),
        ID if node.is_in([OriginTradeCountry]) => check.code("BR-CL-15", node, &COUNTRIES),
        TypeCode if node.is_in([PaymentMeans]) => check.code("BR-CL-16", node, &PAYMENT_MEANS),
        CategoryCode if node.is_in([CategoryTradeTax]) => {
            check.code("BR-CL-17", node, &VAT_CATEGORIES)
        }
        CategoryCode if node.is_in([ApplicableTradeTax]) => {
            check.code("BR-CL-18", node, &VAT_CATEGORIES)
        }
        AllowanceCharge => {
            if let Some(adjustment) = adjustment(check, node) {
                node.all([ReasonCode])
                    .for_each(|code| adjustment.check_reason_code(check, code));
            }
        }
        ExemptionReasonCode => model::check_exemption_code(check, node),
        BasisQuantity | BilledQuantity => check.attribute_code("BR-CL-23", node, unitCode, &UNITS),
        AttachmentBinaryObject => model::check_media_type(check, node),
        URIID if node.is_in([URIUniversalCommunication]) => {
            check.attribute_code("BR-CL-25", node, schemeID, &ADDRESS_SCHEMES);
        }
        _ => {}
    }
}
