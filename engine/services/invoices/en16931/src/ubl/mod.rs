//! The rules for UBL 2.1 invoices and credit notes.

mod business;
mod coded;
mod structure;
mod totals;
mod vat;

use crate::{
    checker::Checker,
    model::Adjustment,
    names::{Symbol, ubl::*},
    xml::{Document, Node},
};

/// The two element names for a line. The rules accept both in either kind of document.
const LINES: [Symbol; 2] = [InvoiceLine, CreditNoteLine];

/// Runs all rules.
pub(crate) fn check(check: &Checker, document: &Document<'_>) {
    structure::check(check, document);
    coded::check(check, document);
    business::check(check, document);
    totals::check(check, document);
    vat::check(check, document);
}

fn lines<'a>(document: &'a Document<'_>) -> impl Iterator<Item = Node<'a>> {
    LINES.into_iter().flat_map(|name| document.every(name))
}

fn is_in_line(node: Node<'_>) -> bool {
    LINES.into_iter().any(|line| node.is_in([line]))
}

/// Returns whether an `AllowanceCharge` is an allowance or a charge.
fn adjustment(check: &Checker, node: Node<'_>) -> Option<Adjustment> {
    check
        .single(node.all([ChargeIndicator]))
        .and_then(Adjustment::of)
}

/// Returns whether a tax category or a party's tax registration belongs to the VAT scheme.
fn is_vat(check: &Checker, node: Node<'_>) -> bool {
    check
        .trimmed(node, [TaxScheme, ID])
        .eq_ignore_ascii_case("VAT")
}

fn has_vat_identifier(check: &Checker, party: Node<'_>) -> bool {
    party
        .all([PartyTaxScheme])
        .any(|scheme| is_vat(check, scheme) && scheme.has([CompanyID]))
}

/// Returns whether one of the tax categories at a path belongs to VAT and has a code.
fn has_vat_category<const N: usize>(check: &Checker, node: Node<'_>, path: [Symbol; N]) -> bool {
    node.all(path)
        .any(|category| is_vat(check, category) && category.has([ID]))
}
