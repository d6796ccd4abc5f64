//! The rules that restrict CII to the subset used by EN 16931 (CII-SR, CII-DT), and data type checks.
//!
//! Only one group of these rules applies to each element: the group for its location if there is one, otherwise the
//! group for its type.

use super::{claims_compact_date, names::*};
use crate::{
    checker::{Checker, DataType},
    data::RuleId,
    model::{self, Adjustment, CREDIT_TRANSFERS, INVOICED_OBJECT, TENDER},
    names::{
        Namespace, Symbol,
        attribute::{schemeID, unitCode},
    },
    occurrence::Section,
    rulebook::{CiiLimits, RULEBOOK},
    value,
    xml::{Document, Node},
};

/// The type code of a supporting document (BG-24).
const SUPPORTING_DOCUMENT: &str = "916";

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    let limits = &RULEBOOK.cii;
    let root = document.root();
    limits.document.check(check, root);
    let mut billed = root.all([Transaction, Line, LineDelivery, BilledQuantity]);
    let has_billed_unit = billed.any(|quantity| quantity.attribute(unitCode).is_some());
    for node in document.nodes() {
        if let Some(section) = section_by_position(limits, node) {
            section.check(check, node);
        } else {
            by_type(check, limits, node);
        }
        if !has_billed_unit
            && node.namespace() == Namespace::Ram
            && node.name_ends_with(b"Quantity")
        {
            check.require("CII-DT-033", node, node.attribute(unitCode).is_none());
        }
    }
    root.all([Transaction, Line])
        .for_each(|node| line(check, node));
    root.all([Transaction, Agreement])
        .for_each(|node| agreement(check, node));
    for node in root.all([Transaction, Delivery]) {
        exclusive(
            check,
            "CII-SR-449",
            node,
            [ShipToTradeParty, ID],
            [ShipToTradeParty, GlobalID],
        );
    }
    settlement(check, document);
}

fn section_by_position<'l>(limits: &'l CiiLimits, node: Node<'_>) -> Option<&'l Section> {
    let is_in_line = || node.is_at([Transaction, Line]);
    Some(match node.symbol() {
        ExchangedDocumentContext if node.is_at([]) => &limits.context,
        ExchangedDocument if node.is_at([]) => &limits.header,
        IncludedNote if node.is_at([ExchangedDocument]) => &limits.note,
        Line if node.is_at([Transaction]) => &limits.line,
        AssociatedDocumentLineDocument if is_in_line() => &limits.line_document,
        SpecifiedTradeProduct if is_in_line() => &limits.product,
        ApplicableProductCharacteristic
            if node.is_at([Transaction, Line, SpecifiedTradeProduct]) =>
        {
            &limits.product_property
        }
        LineAgreement if is_in_line() => &limits.line_agreement,
        AppliedTradeAllowanceCharge if node.is_in([GrossPriceProductTradePrice]) => {
            &limits.price_discount
        }
        LineDelivery if is_in_line() => &limits.line_delivery,
        LineSettlement if is_in_line() => &limits.line_settlement,
        Agreement if node.is_at([Transaction]) => &limits.agreement,
        Delivery if node.is_at([Transaction]) => &limits.delivery,
        Settlement if node.is_at([Transaction]) => &limits.settlement,
        PaymentMeans => &limits.payment_means,
        AllowanceCharge => &limits.allowance_or_charge,
        Totals if node.is_at([Transaction, Settlement]) => &limits.totals,
        ID if node.is_at([
            ExchangedDocumentContext,
            GuidelineSpecifiedDocumentContextParameter,
        ]) =>
        {
            &limits.plain_id
        }
        ID if node.is_at([ExchangedDocument]) => &limits.plain_id,
        LineID if node.is_at([Transaction, Line, AssociatedDocumentLineDocument]) => {
            &limits.plain_id
        }
        SellerAssignedID if node.is_at([Transaction, Line, SpecifiedTradeProduct]) => {
            &limits.plain_id
        }
        TypeCode => &limits.type_code,
        CategoryCode if node.is_at([Transaction, Line, LineSettlement, ApplicableTradeTax]) => {
            &limits.line_category
        }
        BillingSpecifiedPeriod => &limits.period,
        PostalTradeAddress => &limits.address,
        _ => return None,
    })
}

/// Checks an element by its type, which CII indicates by the suffix of its name.
fn by_type(check: &Checker, limits: &CiiLimits, node: Node<'_>) {
    match node.symbol() {
        Indicator => check.typed(node, DataType::Boolean),
        DateTimeString if claims_compact_date(&node) && !value::is_compact_date(node.text()) => {
            check.fail_on("CII-DT-097", node, node.text());
        }
        TaxTotalAmount | RateApplicablePercent | CalculationPercent => {
            check.typed(node, DataType::Decimal)
        }
        _ if node.name_ends_with(b"DocumentContextParameter") => {
            limits.context_parameter.check(check, node)
        }
        _ if node.namespace() != Namespace::Ram => {}
        _ if node.name_ends_with(b"ID") => limits.id.check(check, node),
        _ if node.name_ends_with(b"ReferencedDocument") => {
            limits.reference.check(check, node);
            reference(check, node);
        }
        _ if node.name_ends_with(b"Amount") => {
            limits.amount.check(check, node);
            check.typed(node, DataType::Decimal);
        }
        _ if node.name_ends_with(b"Quantity") => {
            limits.quantity.check(check, node);
            check.typed(node, DataType::Decimal);
        }
        _ if node.name_ends_with(b"TradeTax") => {
            limits.tax.check(check, node);
            tax(check, node);
        }
        _ => {}
    }
}

fn reference(check: &Checker, node: Node<'_>) {
    let is_of_type =
        |codes| node.symbol() == AdditionalReferencedDocument && node.has_text([TypeCode], codes);
    if !is_of_type(&[SUPPORTING_DOCUMENT]) {
        check.forbid("CII-DT-015", node.first([URIID]));
        check.forbid("CII-DT-021", node.first([Name]));
        check.forbid("CII-DT-022", node.first([AttachmentBinaryObject]));
    }
    if !is_of_type(&[TENDER, INVOICED_OBJECT, SUPPORTING_DOCUMENT]) {
        check.forbid("CII-DT-018", node.first([TypeCode]));
    }
    if !is_of_type(&[INVOICED_OBJECT]) {
        check.forbid("CII-DT-024", node.first([ReferenceTypeCode]));
    }
    if node.symbol() != InvoiceReferencedDocument {
        check.forbid("CII-DT-027", node.first([FormattedIssueDateTime]));
    }
}

fn tax(check: &Checker, node: Node<'_>) {
    if !node.has_text([TypeCode], &["VAT"]) {
        check.forbid("CII-DT-037", node.first([TypeCode]));
    }
    if !node.is_below(Settlement) {
        check.forbid("CII-DT-041", node.first([BasisAmount]));
        check.forbid("CII-DT-054", node.first([TaxPointDate]));
        check.forbid("CII-DT-058", node.first([DueDateTypeCode]));
    }
    if node.symbol() != ApplicableTradeTax {
        check.forbid("CII-DT-052", node.first([ExemptionReasonCode]));
        check.forbid("CII-DT-098", node.first([ExemptionReason]));
    }
}

/// Checks that at most one of two paths occurs.
fn exclusive<const N: usize>(
    check: &Checker,
    rule: RuleId,
    node: Node<'_>,
    path: [Symbol; N],
    other: [Symbol; N],
) {
    check.forbid(rule, node.first(path).and(node.first(other)));
}

/// Returns the additional references of one type, whose code may have white space around it.
fn references<'a>(check: &Checker, parent: Node<'a>, code: &str) -> impl Iterator<Item = Node<'a>> {
    parent
        .all([AdditionalReferencedDocument])
        .filter(move |&node| check.trimmed(node, [TypeCode]) == code)
}

fn line(check: &Checker, line: Node<'_>) {
    for product in line.all([SpecifiedTradeProduct]) {
        if product
            .all([GlobalID])
            .all(|id| id.attribute(schemeID).is_none())
        {
            check.forbid("CII-SR-046", product.first([GlobalID]));
        }
        if let Some(origin) = product.first([OriginTradeCountry]) {
            check.require(
                "CII-SR-090",
                origin,
                product.all([OriginTradeCountry, ID]).count() == 1,
            );
        }
    }
    for agreement in line.all([LineAgreement]) {
        let discounts =
            || agreement.all([GrossPriceProductTradePrice, AppliedTradeAllowanceCharge]);
        let Some(first) = discounts().next() else {
            continue;
        };
        let holds = if discounts().any(|discount| discount.has([ActualAmount])) {
            let mut indicators =
                discounts().flat_map(|discount| discount.all([ChargeIndicator, Indicator]));
            indicators.any(|indicator| Adjustment::of(indicator) == Some(Adjustment::Allowance))
        } else {
            !discounts().any(|discount| discount.has([ChargeIndicator]))
        };
        check.require("CII-SR-119", first, holds);
    }
    for settlement in line.all([LineSettlement]) {
        check.at_most_one("CII-SR-474", references(check, settlement, INVOICED_OBJECT));
    }
}

fn agreement(check: &Checker, node: Node<'_>) {
    exclusive(
        check,
        "CII-SR-450",
        node,
        [BuyerTradeParty, ID],
        [BuyerTradeParty, GlobalID],
    );
    for (rule, role) in [
        ("CII-SR-465", SellerTradeParty),
        ("CII-SR-466", BuyerTradeParty),
    ] {
        exclusive(
            check,
            rule,
            node,
            [role, DefinedTradeContact, PersonName],
            [role, DefinedTradeContact, DepartmentName],
        );
    }
    for (rule, code) in [("CII-SR-457", TENDER), ("CII-SR-458", INVOICED_OBJECT)] {
        let all = node.all([AdditionalReferencedDocument]);
        check.at_most_one(
            rule,
            all.filter(|reference| reference.has_text([TypeCode], &[code])),
        );
    }
    for (rule, part) in [("CII-SR-475", Name), ("CII-SR-476", AttachmentBinaryObject)] {
        let supporting = references(check, node, SUPPORTING_DOCUMENT);
        check.at_most_one(rule, supporting.flat_map(|reference| reference.all([part])));
    }
}

fn settlement(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    for node in root.all([Transaction, Settlement]) {
        exclusive(
            check,
            "CII-SR-451",
            node,
            [PayeeTradeParty, ID],
            [PayeeTradeParty, GlobalID],
        );
        for means in node.all([PaymentMeans]) {
            let has = |number| means.has([PayeePartyCreditorFinancialAccount, number]);
            let is_transfer = CREDIT_TRANSFERS.contains(&check.trimmed(means, [TypeCode]));
            check.require(
                "CII-SR-470",
                means,
                !is_transfer || has(IBANID) || has(ProprietaryID),
            );
        }
    }
    if root.has([Transaction, Settlement]) {
        check.all_equal(
            "CII-SR-462",
            document.below(ApplicableTradeTax, [DueDateTypeCode]),
        );
    }
    for (rule, part) in [("CII-SR-467", TypeCode), ("CII-SR-468", Information)] {
        let mut nodes = document.below(PaymentMeans, [part]);
        if let Some(first) = nodes.next().map(model::collapse_space) {
            check.forbid(
                rule,
                nodes.filter(|&node| model::collapse_space(node) != first),
            );
        }
    }
    check.at_most_one("CII-SR-469", document.below(Settlement, [PaymentReference]));
}
