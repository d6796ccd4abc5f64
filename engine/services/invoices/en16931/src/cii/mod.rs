//! The rules for the UN/CEFACT Cross Industry Invoice.

mod business;
mod coded;
mod structure;
mod totals;
mod vat;

use crate::{
    checker::Checker,
    model::Adjustment,
    names::attribute::{format, schemeID},
    xml::{Document, Node},
};
use names::*;

/// CII element names, with short aliases for long, frequently used ones.
mod names {
    pub(super) use crate::names::cii::{
        ApplicableHeaderTradeAgreement as Agreement, ApplicableHeaderTradeDelivery as Delivery,
        ApplicableHeaderTradeSettlement as Settlement, IncludedSupplyChainTradeLineItem as Line,
        SpecifiedLineTradeAgreement as LineAgreement, SpecifiedLineTradeDelivery as LineDelivery,
        SpecifiedLineTradeSettlement as LineSettlement,
        SpecifiedTradeAllowanceCharge as AllowanceCharge,
        SpecifiedTradeSettlementHeaderMonetarySummation as Totals,
        SpecifiedTradeSettlementLineMonetarySummation as LineTotals,
        SpecifiedTradeSettlementPaymentMeans as PaymentMeans,
        SupplyChainTradeTransaction as Transaction, *,
    };
}

/// Runs all rules.
pub(crate) fn check(check: &Checker, document: &Document<'_>) {
    structure::check(check, document);
    coded::check(check, document);
    business::check(check, document);
    totals::check(check, document);
    vat::check(check, document);
}

/// Returns whether a `SpecifiedTradeAllowanceCharge` is an allowance or a charge.
fn adjustment(check: &Checker, node: Node<'_>) -> Option<Adjustment> {
    check
        .single(node.all([ChargeIndicator, Indicator]))
        .and_then(Adjustment::of)
}

/// Returns whether the type of a tax is VAT.
fn is_vat(check: &Checker, tax: Node<'_>) -> bool {
    check
        .single(tax.all([TypeCode]))
        .is_some_and(|code| code.text().eq_ignore_ascii_case("VAT"))
}

/// Returns the tax registrations of a party in one scheme: `VA` for VAT, or `FC` for a local tax number.
fn registrations<'a>(party: Node<'a>, scheme: &'static str) -> impl Iterator<Item = Node<'a>> {
    party
        .all([SpecifiedTaxRegistration, ID])
        .filter(move |id| id.attribute(schemeID) == Some(scheme))
}

/// Returns whether a `DateTimeString` declares the format `YYYYMMDD`.
fn claims_compact_date(node: &Node<'_>) -> bool {
    node.attribute(format) == Some("102")
}
