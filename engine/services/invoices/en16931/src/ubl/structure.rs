//! The rules that restrict UBL to the subset used by EN 16931 (UBL-SR, UBL-CR, UBL-DT), and data type checks.

use super::adjustment;
use crate::{
    checker::{Checker, DataType},
    model::{Adjustment, INVOICED_OBJECT, TENDER, Texts},
    names::{Namespace, Symbol, attribute::*, ubl::*},
    rulebook::{RULEBOOK, UblLimits},
    xml::{Document, Node},
};

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    let limits = &RULEBOOK.ubl;
    let root = document.root();
    limits.document.check(check, root);
    // The amounts of a price with a discount may have any number of decimal places.
    let mut discounted_price: Option<Node<'_>> = None;
    for node in document.nodes() {
        discounted_price = discounted_price.filter(|price| price.contains(node));
        if discounted_price.is_none() && node.symbol() == Price && node.has([AllowanceCharge]) {
            discounted_price = Some(node);
        }
        limits.anywhere.check(check, node);
        element(check, limits, root, node);
        data_type(check, node);
        if discounted_price.is_none() {
            decimal_places(check, node);
        }
    }
    header(check, document);
    tax_registrations(check, root);
    payees(check, document);
}

fn element(check: &Checker, limits: &UblLimits, root: Node<'_>, node: Node<'_>) {
    match node.symbol() {
        PostalAddress | Address => limits.address.check(check, node),
        Party if node.is_in([AccountingSupplierParty]) => limits.seller.check(check, node),
        AdditionalDocumentReference => {
            limits.supporting_document.check(check, node);
            supporting_document(check, root, node);
        }
        BillingReference => limits.preceding_invoice.check(check, node),
        TaxRepresentativeParty => limits.tax_representative.check(check, node),
        PartyTaxScheme => check.require(
            "UBL-SR-53",
            node,
            node.has([TaxScheme, ID]) && node.has([CompanyID]),
        ),
        Delivery => limits.delivery.check(check, node),
        PaymentMeans => limits.payment_means.check(check, node),
        AllowanceCharge => match adjustment(check, node) {
            Some(Adjustment::Allowance) => limits.allowance.check(check, node),
            Some(Adjustment::Charge) => limits.charge.check(check, node),
            None => {}
        },
        TaxSubtotal => limits.breakdown.check(check, node),
        InvoiceLine | CreditNoteLine => limits.line.check(check, node),
        _ if node.name_ends_with(b"BinaryObject") => {
            check.require("UBL-DT-06", node, node.attribute(mimeCode).is_some());
            check.require("UBL-DT-07", node, node.attribute(filename).is_some());
        }
        _ => {}
    }
    if node.attribute(name).is_some() {
        check.require("UBL-DT-18", node, node.symbol() == PaymentMeansCode);
    }
}

/// Checks a value's data type, which UBL indicates by the suffix of the element name.
fn data_type(check: &Checker, node: Node<'_>) {
    if node.namespace() != Namespace::Cbc {
        return;
    }
    if node.name_ends_with(b"Amount")
        || node.name_ends_with(b"Quantity")
        || node.name_ends_with(b"Percent")
        || node.name_ends_with(b"Numeric")
    {
        check.typed(node, DataType::Decimal);
    } else if node.name_ends_with(b"Date") {
        check.typed(node, DataType::Date);
    } else if node.symbol() == ChargeIndicator {
        check.typed(node, DataType::Boolean);
    }
}

fn decimal_places(check: &Checker, node: Node<'_>) {
    let is_amount = node.name_ends_with(b"Amount") && !node.name_ends_with(b"PriceAmount");
    check.two_decimals_in("UBL-DT-01", is_amount.then_some(node));
}

fn is_invoiced_object(reference: Node<'_>) -> bool {
    reference.has_text([DocumentTypeCode], &[INVOICED_OBJECT])
}

fn supporting_document(check: &Checker, root: Node<'_>, reference: Node<'_>) {
    let id_with_scheme = reference
        .all([ID])
        .find(|id| id.attribute(schemeID).is_some());
    let is_object = is_invoiced_object(reference);
    let is_project = root.namespace() == Namespace::CreditNote
        && reference.has_text([DocumentTypeCode], &[TENDER]);
    let is_plain = id_with_scheme.is_none() && !reference.has([DocumentTypeCode]);
    check.require("UBL-SR-43", reference, is_object || is_project || is_plain);
    if is_object {
        check.forbid("UBL-CR-666", reference.all([Attachment]));
        check.forbid("UBL-CR-673", reference.all([DocumentDescription]));
    }
    if !is_object
        || reference
            .all([DocumentTypeCode])
            .any(|code| code.text() != INVOICED_OBJECT)
    {
        check.forbid("UBL-CR-665", id_with_scheme);
    }
}

fn header(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    if !root.has_text([UBLVersionID], &["2.1"]) {
        check.forbid("UBL-CR-002", root.first([UBLVersionID]));
    }
    if root.namespace() != Namespace::CreditNote {
        check.forbid("UBL-CR-412", root.all([PaymentMeans, PaymentDueDate]));
    }
    let objects = root
        .all([AdditionalDocumentReference])
        .filter(|&reference| is_invoiced_object(reference));
    check.at_most_one(
        "UBL-SR-04",
        objects.flat_map(|reference| reference.all([ID])),
    );
    check.at_most_one(
        "UBL-SR-29",
        document
            .below(PartyIdentification, [ID])
            .filter(|&id| is_creditor_id(id)),
    );
    check.all_equal("UBL-SR-44", document.every(PaymentID));
    check.all_equal("UBL-SR-47", document.every(PaymentMeansCode));
}

fn is_creditor_id(id: Node<'_>) -> bool {
    id.attribute(schemeID)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case("SEPA"))
}

/// Counts the tax identifiers of seller and buyer. Unlike the business rules, these do not trim the scheme.
fn tax_registrations(check: &Checker, root: Node<'_>) {
    fn is_vat(scheme: Node<'_>) -> bool {
        scheme
            .first([ID])
            .is_some_and(|id| id.text().eq_ignore_ascii_case("VAT"))
    }
    let identifiers = |role: Symbol, test: fn(Node<'_>) -> bool| {
        let registrations = root.all([role, Party, PartyTaxScheme]);
        registrations
            .filter(move |node| node.all([TaxScheme]).any(test))
            .flat_map(|node| node.all([CompanyID]))
    };
    check.at_most_one("UBL-SR-12", identifiers(AccountingSupplierParty, is_vat));
    check.at_most_one(
        "UBL-SR-13",
        identifiers(AccountingSupplierParty, |scheme| !is_vat(scheme)),
    );
    check.at_most_one("UBL-SR-18", identifiers(AccountingCustomerParty, is_vat));
}

fn payees(check: &Checker, document: &Document<'_>) {
    let seller = [
        AccountingSupplierParty,
        Party,
        PartyLegalEntity,
        RegistrationName,
    ];
    let seller = Texts::of(document.root().all(seller));
    for payee in document.every(PayeeParty) {
        let names = || payee.all([PartyName, Name]);
        let ids = payee
            .all([PartyIdentification, ID])
            .filter(|&id| !is_creditor_id(id));
        let is_other = seller.differ_from_any(names());
        check.require("UBL-SR-19", payee, is_other && names().count() <= 1);
        check.require("UBL-SR-20", payee, is_other && ids.count() <= 1);
        check.require(
            "UBL-SR-21",
            payee,
            is_other && payee.all([PartyLegalEntity, CompanyID]).count() <= 1,
        );
    }
}
