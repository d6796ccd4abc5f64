//! Rules for VAT categories and the VAT breakdown in CII.

use super::{adjustment, is_vat, names::*, registrations};
use crate::{
    category::{CATEGORIES, Category},
    checker::{Checker, first_number, numbers},
    names::Symbol,
    value::{equals_float, float, round_float},
    vat::{Breakdown, Identifiers, SPLIT_PAYMENT, Site, Tally, Tolerance},
    xml::{Document, Node},
};
use rust_decimal::Decimal;

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    use_and_breakdown(check, document);
    uses(check, document);
    let tally = tally(check, document.root());
    let breakdowns = || document.below(Settlement, [ApplicableTradeTax]);
    let tax_point = document
        .every(TaxPointDate)
        .next()
        .and(document.every(DueDateTypeCode).next());
    for node in breakdowns() {
        let category = breakdown_category(check, node);
        // In the official rules, the rules for these three categories replace the general ones.
        if !matches!(
            category,
            Some(Category::CanaryIslands | Category::CeutaAndMelilla | Category::OutOfScope)
        ) {
            any_breakdown(check, node);
            check.forbid("BR-CO-03", tax_point);
        }
        if let Some(category) = category {
            category.check_exemption(check, node, [ExemptionReason, ExemptionReasonCode]);
            amounts(check, category, node, &tally);
        }
    }
    let has_breakdown =
        |category| breakdowns().any(|node| breakdown_category(check, node) == Some(category));
    if has_breakdown(Category::IntraCommunity) {
        intra_community(check, document.root());
    }
    if has_breakdown(Category::OutOfScope) {
        out_of_scope(check, document);
    }
    split_payment(check, document);
}

fn category(check: &Checker, tax: Node<'_>) -> Option<Category> {
    Category::of(check.single(tax.all([CategoryCode]))?.text())
}

/// Returns the category whose rules apply to a breakdown. The standard and zero-rated rules ignore the tax type.
fn breakdown_category(check: &Checker, breakdown: Node<'_>) -> Option<Category> {
    category(check, breakdown).filter(|category| {
        matches!(category, Category::Standard | Category::ZeroRated) || is_vat(check, breakdown)
    })
}

/// Checks rule 1 of all categories.
fn use_and_breakdown(check: &Checker, document: &Document<'_>) {
    let mut counts = [[0u32; 3]; CATEGORIES.len()];
    let mut firsts = [None; CATEGORIES.len()];
    let lines = document
        .below(LineSettlement, [ApplicableTradeTax])
        .map(|tax| (0, tax));
    let adjustments = document.every(CategoryTradeTax).map(|tax| (1, tax));
    let breakdowns = document
        .below(Settlement, [ApplicableTradeTax])
        .map(|tax| (2, tax));
    for (column, tax) in lines.chain(adjustments).chain(breakdowns) {
        if let Some(category) = category(check, tax) {
            counts[category as usize][column] += 1;
            firsts[category as usize].get_or_insert(tax);
        }
    }
    for category in CATEGORIES {
        let Some(first) = firsts[category as usize] else {
            continue;
        };
        let [lines, adjustments, breakdowns] = counts[category as usize];
        let holds = match category {
            // The official rules count uses and breakdowns together, so two lines pass without a breakdown.
            _ if category.is_taxed() => [lines, adjustments]
                .iter()
                .all(|&uses| uses == 0 || uses + breakdowns >= 2),
            Category::OutOfScope if breakdowns == 0 => true,
            _ => breakdowns == 1 && lines + adjustments > 0,
        };
        check.require(category.rule(1), first, holds);
    }
}

/// Checks rules 2 to 7 of all categories.
fn uses(check: &Checker, document: &Document<'_>) {
    let has = |role, scheme| {
        document
            .every(role)
            .any(|party| registrations(party, scheme).next().is_some())
    };
    let identifiers = Identifiers {
        seller_vat: has(SellerTradeParty, "VA"),
        seller_tax: has(SellerTradeParty, "VA") || has(SellerTradeParty, "FC"),
        representative_vat: has(SellerTaxRepresentativeTradeParty, "VA"),
        buyer_vat: has(BuyerTradeParty, "VA"),
        buyer_legal: document
            .below(BuyerTradeParty, [SpecifiedLegalOrganization, ID])
            .next()
            .is_some(),
    };
    let check_use = |site, tax| {
        let Some(category) = category(check, tax).filter(|_| is_vat(check, tax)) else {
            return;
        };
        check.require(
            category.identifiers_rule(site),
            tax,
            category.accepts(&identifiers),
        );
        category.check_rate(check, site, tax, RateApplicablePercent);
    };
    for tax in document.below(Transaction, [Line, LineSettlement, ApplicableTradeTax]) {
        check_use(Site::Line, tax);
    }
    for node in document.every(AllowanceCharge) {
        if let Some(adjustment) = adjustment(check, node) {
            node.all([CategoryTradeTax])
                .for_each(|tax| check_use(adjustment.into(), tax));
        }
    }
}

fn tally(check: &Checker, root: Node<'_>) -> Tally {
    let mut tally = Tally::default();
    let mut add = |site, amount, owner: Node<'_>, tax: Symbol| {
        let categories = owner
            .all([tax, CategoryCode])
            .filter_map(|code| Category::of(code.text()));
        tally.add(
            site,
            amount,
            categories,
            numbers(owner, [tax, RateApplicablePercent]),
        );
    };
    for line in root.all([Transaction, Line, LineSettlement]) {
        add(
            Site::Line,
            numbers(line, [LineTotals, LineTotalAmount]).sum(),
            line,
            ApplicableTradeTax,
        );
    }
    for node in root.all([Transaction, Settlement, AllowanceCharge]) {
        if let (Some(adjustment), Some(amount)) = (
            adjustment(check, node),
            first_number(node, [ActualAmount]).value,
        ) {
            add(adjustment.into(), amount, node, CategoryTradeTax);
        }
    }
    tally
}

fn read_breakdown<'a>(check: &Checker, node: Node<'a>) -> Breakdown<'a> {
    Breakdown {
        taxable: check.number(node, [BasisAmount]),
        tax: check.number(node, [CalculatedAmount]),
        rate: check.number(node, [RateApplicablePercent]).value,
    }
}

/// Checks the rules that do not depend on the category of a breakdown.
fn any_breakdown(check: &Checker, node: Node<'_>) {
    check.present("BR-45", node, [BasisAmount]);
    check.present("BR-46", node, [CalculatedAmount]);
    let is_vat = is_vat(check, node);
    check.require("BR-47", node, is_vat && node.has([CategoryCode]));
    check.require("BR-48", node, is_vat && node.has([RateApplicablePercent]));
    check.two_decimals("BR-DEC-19", node, [BasisAmount]);
    check.two_decimals("BR-DEC-20", node, [CalculatedAmount]);
    let mut breakdown = read_breakdown(check, node);
    if !check.trimmed(node, [TypeCode]).eq_ignore_ascii_case("VAT") {
        breakdown.rate = None;
    }
    breakdown.check_tax_in_any_category(check, Tolerance::UpToOne);
}

/// Checks rules 8 and 9 of a category.
fn amounts(check: &Checker, category: Category, node: Node<'_>, tally: &Tally) {
    let check_taxable = |rate: Option<Decimal>, agrees: fn(Decimal, f64) -> bool| {
        let expected = tally.get(category, rate).unwrap_or_default().rounded_net();
        if !numbers(node, [BasisAmount]).any(|stated| agrees(stated, float(expected))) {
            check.fail_number(
                category.rule(8),
                first_number(node, [BasisAmount]),
                Some(expected),
            );
        }
    };
    match category {
        // The official rules of these two categories accept any amounts.
        Category::CanaryIslands | Category::CeutaAndMelilla => {}
        Category::Standard => {
            let breakdown = read_breakdown(check, node);
            if breakdown.rate.is_some() {
                check_taxable(breakdown.rate, equals_float);
            }
            if is_standard_tax_near(&breakdown) != Some(true) {
                check.fail_number(category.rule(9), breakdown.tax, breakdown.expected_tax());
            }
        }
        Category::OutOfScope => {
            check_taxable(None, equals_float);
            category.check_no_tax(check, node, CalculatedAmount);
        }
        _ => {
            check_taxable(None, |stated, expected| {
                float(stated) - 1.0 < expected && float(stated) + 1.0 > expected
            });
            category.check_no_tax(check, node, CalculatedAmount);
        }
    }
}

/// Returns whether the stated tax differs from the computed tax by less than 1, or `None` if a number is missing.
fn is_standard_tax_near(breakdown: &Breakdown<'_>) -> Option<bool> {
    let computed =
        round_float(float(breakdown.taxable.value?.abs()) * float(breakdown.rate?)) / 100.0;
    let stated = breakdown.tax.value?.abs();
    Some(float(stated - Decimal::ONE) < computed && float(stated + Decimal::ONE) > computed)
}

fn intra_community(check: &Checker, root: Node<'_>) {
    let date = [
        Transaction,
        Delivery,
        ActualDeliverySupplyChainEvent,
        OccurrenceDateTime,
        DateTimeString,
    ];
    let has_bound = |bound| root.has([Transaction, Settlement, BillingSpecifiedPeriod, bound]);
    if !has_bound(StartDateTime) && !has_bound(EndDateTime) {
        check.present("BR-IC-11", root, date);
    }
    check.present(
        "BR-IC-12",
        root,
        [
            Transaction,
            Delivery,
            ShipToTradeParty,
            PostalTradeAddress,
            CountryID,
        ],
    );
}

/// Checks that an invoice not subject to VAT uses no other category. The official rules come in identical pairs.
fn out_of_scope(check: &Checker, document: &Document<'_>) {
    for (rule, tax) in [
        ("BR-O-11", ApplicableTradeTax),
        ("BR-O-12", ApplicableTradeTax),
        ("BR-O-13", CategoryTradeTax),
        ("BR-O-14", CategoryTradeTax),
    ] {
        let mut codes = document.below(tax, [CategoryCode]);
        check.forbid(
            rule,
            codes.find(|code| code.text() != Category::OutOfScope.code()),
        );
    }
}

fn split_payment(check: &Checker, document: &Document<'_>) {
    let with_code = |code| {
        document
            .every(CategoryCode)
            .find(|node| node.text() == code)
    };
    if with_code(SPLIT_PAYMENT).is_some() {
        check.forbid(
            "BR-B-01",
            document
                .every(CountryID)
                .filter(|country| country.text() != "IT"),
        );
        check.forbid("BR-B-02", with_code(Category::Standard.code()));
    }
}
