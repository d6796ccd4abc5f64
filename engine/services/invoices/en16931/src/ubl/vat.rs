//! Rules for VAT categories and the VAT breakdown in UBL.

use super::{LINES, adjustment, has_vat_category, has_vat_identifier, is_vat};
use crate::{
    category::{CATEGORIES, Category},
    checker::{Checker, Stated, numbers},
    names::{Symbol, ubl::*},
    value::{exact, float},
    vat::{Breakdown, Identifiers, SPLIT_PAYMENT, Site, Tally, Tolerance},
    xml::{Document, Node},
};
use rust_decimal::Decimal;

/// The owner of a tax category element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Item,
    /// An `AllowanceCharge`, with its kind if its charge indicator is valid.
    Adjustment(Option<Site>),
    Breakdown,
    Other,
}

/// One `TaxCategory` or `ClassifiedTaxCategory`.
struct CategoryElement<'a> {
    node: Node<'a>,
    owner: Owner,
    /// The code as written. A few official rules do not trim it.
    code: &'a str,
    category: Option<Category>,
    is_vat: bool,
}

impl<'a> CategoryElement<'a> {
    fn read(check: &Checker, node: Node<'a>, owner: Owner) -> Self {
        let code = check.single(node.all([ID])).map_or("", Node::text);
        Self {
            node,
            owner,
            code,
            category: Category::of(code.trim_ascii()),
            is_vat: is_vat(check, node),
        }
    }

    fn site(&self) -> Option<Site> {
        match self.owner {
            Owner::Item => Some(Site::Line),
            Owner::Adjustment(site) => site,
            Owner::Breakdown | Owner::Other => None,
        }
    }

    fn is_use(&self) -> bool {
        matches!(self.owner, Owner::Item | Owner::Adjustment(_))
    }

    fn is_breakdown(&self) -> bool {
        self.owner == Owner::Breakdown
    }

    fn is_on_document_adjustment(&self) -> bool {
        self.node.is_at([AllowanceCharge])
    }

    fn is_untrimmed_match(&self) -> bool {
        self.category
            .is_some_and(|category| category.code() == self.code)
    }
}

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    let elements = elements(check, document);
    let identifiers = identifiers(check, document);
    for category in CATEGORIES {
        let in_category: Vec<_> = elements
            .iter()
            .filter(|element| element.category == Some(category))
            .collect();
        if !in_category.is_empty() {
            use_and_breakdown(check, category, &in_category);
            parties(check, category, &in_category, &identifiers);
        }
    }
    rates(check, &elements);
    let tallies = tallies(check, document);
    for subtotal in document.below(TaxTotal, [TaxSubtotal]) {
        breakdown(check, subtotal, &tallies);
    }
    let has_breakdown = |category| {
        elements.iter().any(|element| {
            element.is_breakdown() && element.is_vat && element.category == Some(category)
        })
    };
    if has_breakdown(Category::IntraCommunity) {
        intra_community(check, document.root());
    }
    if has_breakdown(Category::OutOfScope) {
        out_of_scope(check, &elements);
    }
    split_payment(check, document, &elements);
}

fn elements<'a>(check: &Checker, document: &'a Document<'_>) -> Vec<CategoryElement<'a>> {
    let items = document.every(ClassifiedTaxCategory);
    let mut elements: Vec<_> = items
        .map(|node| CategoryElement::read(check, node, Owner::Item))
        .collect();
    for parent in document.every(AllowanceCharge) {
        let owner = Owner::Adjustment(adjustment(check, parent).map(Site::from));
        elements.extend(
            parent
                .all([TaxCategory])
                .map(|node| CategoryElement::read(check, node, owner)),
        );
    }
    for node in document
        .every(TaxCategory)
        .filter(|node| !node.is_in([AllowanceCharge]))
    {
        let owner = if node.is_at([TaxTotal, TaxSubtotal]) {
            Owner::Breakdown
        } else {
            Owner::Other
        };
        elements.push(CategoryElement::read(check, node, owner));
    }
    elements
}

fn identifiers(check: &Checker, document: &Document<'_>) -> Identifiers {
    let sellers = || document.below(AccountingSupplierParty, [Party]);
    let buyers = || document.below(AccountingCustomerParty, [Party]);
    let has_vat = |party| has_vat_identifier(check, party);
    Identifiers {
        seller_vat: sellers().any(has_vat),
        seller_tax: sellers().any(|party| party.has([PartyTaxScheme, CompanyID])),
        representative_vat: document.every(TaxRepresentativeParty).any(has_vat),
        buyer_vat: buyers().any(has_vat),
        buyer_legal: buyers().any(|party| party.has([PartyLegalEntity, CompanyID])),
    }
}

/// Checks rule 1 of a category, given its occurrences, of which there is at least one.
fn use_and_breakdown(check: &Checker, category: Category, in_category: &[&CategoryElement<'_>]) {
    let any =
        |test: fn(&CategoryElement<'_>) -> bool| in_category.iter().any(|element| test(element));
    let vat_breakdowns = in_category
        .iter()
        .filter(|element| element.is_vat && element.is_breakdown())
        .count();
    let holds = match category {
        Category::Standard => {
            any(|element| element.is_use()) == any(|element| element.is_breakdown())
        }
        _ if !category.is_taxed() => vat_breakdowns == 1 || !any(|element| element.is_vat),
        _ if !any(|element| element.is_use() && element.is_vat) => vat_breakdowns == 0,
        Category::CanaryIslands => {
            any(|element| element.is_breakdown() && element.is_untrimmed_match())
        }
        _ => {
            any(|element| element.is_breakdown() && element.is_untrimmed_match() && element.is_vat)
        }
    };
    check.require(category.rule(1), in_category[0].node, holds);
}

/// Checks rules 2 to 4 of a category.
fn parties(
    check: &Checker,
    category: Category,
    in_category: &[&CategoryElement<'_>],
    identifiers: &Identifiers,
) {
    for site in [Site::Line, Site::Allowance, Site::Charge] {
        let at_site = || {
            in_category
                .iter()
                .filter(|element| element.site() == Some(site))
        };
        let trigger = at_site().find(|element| match (category, site) {
            (Category::Standard, Site::Line) => true,
            (Category::CanaryIslands, Site::Charge) => {
                element.is_vat && element.is_untrimmed_match()
            }
            (Category::OutOfScope, Site::Allowance | Site::Charge) => {
                element.is_vat && element.is_on_document_adjustment()
            }
            _ => element.is_vat,
        });
        let Some(trigger) = trigger else { continue };
        let rule = category.identifiers_rule(site);
        if at_site().any(|element| element.is_vat) {
            check.require(rule, trigger.node, category.accepts(identifiers));
        } else {
            check.fail_with(
                rule,
                trigger.node,
                format_args!(" The category's TaxScheme/ID must be VAT."),
            );
        }
    }
}

/// Checks rules 5 to 7 of all categories.
fn rates(check: &Checker, elements: &[CategoryElement<'_>]) {
    for element in elements.iter().filter(|element| element.is_vat) {
        if let (Some(category), Some(site)) = (element.category, element.site())
            && (site != Site::Line
                || LINES
                    .into_iter()
                    .any(|line| element.node.is_in([line, Item])))
        {
            category.check_rate(check, site, element.node, Percent);
        }
    }
}

/// The sums of the document's allowances and charges, and of the lines with one element name.
struct LineTally {
    tally: Tally,
    has_lines: bool,
}

/// Returns the sums for each of the two line element names. A taxable amount passes if it matches either.
fn tallies(check: &Checker, document: &Document<'_>) -> [LineTally; 2] {
    fn add<const N: usize>(
        tally: &mut Tally,
        site: Site,
        amount: Decimal,
        owner: Node<'_>,
        path: [Symbol; N],
    ) {
        let codes = owner.all(path).filter_map(|category| category.first([ID]));
        let rates = owner
            .all(path)
            .flat_map(|category| numbers(category, [Percent]));
        tally.add(
            site,
            amount,
            codes.filter_map(|code| Category::of(code.trimmed())),
            rates,
        );
    }
    let mut adjustments = Tally::default();
    for node in document.every(AllowanceCharge) {
        // Only document-level adjustments add an amount, but any adjustment marks its rate as used.
        let (site, amount) = match adjustment(check, node) {
            Some(kind) if node.is_at([]) => (kind.into(), numbers(node, [Amount]).sum()),
            _ => (Site::Charge, Decimal::ZERO),
        };
        add(&mut adjustments, site, amount, node, [TaxCategory]);
    }
    LINES.map(|name| {
        let mut tally = adjustments.clone();
        for line in document.root().all([name]) {
            let amount = numbers(line, [LineExtensionAmount]).sum();
            add(
                &mut tally,
                Site::Line,
                amount,
                line,
                [Item, ClassifiedTaxCategory],
            );
        }
        LineTally {
            tally,
            has_lines: document.every(name).next().is_some(),
        }
    })
}

fn breakdown(check: &Checker, subtotal: Node<'_>, tallies: &[LineTally; 2]) {
    check.present("BR-45", subtotal, [TaxableAmount]);
    check.present("BR-46", subtotal, [TaxAmount]);
    check.require(
        "BR-47",
        subtotal,
        has_vat_category(check, subtotal, [TaxCategory]),
    );
    check.two_decimals("BR-DEC-19", subtotal, [TaxableAmount]);
    check.two_decimals("BR-DEC-20", subtotal, [TaxAmount]);
    let element = check.single(
        subtotal
            .all([TaxCategory])
            .filter(|&node| is_vat(check, node)),
    );
    let category = element.and_then(|node| Category::of(check.trimmed(node, [ID])));
    let has_rate = element.is_some_and(|node| node.has([Percent]));
    check.require(
        "BR-48",
        subtotal,
        has_rate || category == Some(Category::OutOfScope),
    );
    let breakdown = Breakdown {
        taxable: check.number(subtotal, [TaxableAmount]),
        tax: check.number(subtotal, [TaxAmount]),
        rate: element.and_then(|node| check.number(node, [Percent]).value),
    };
    breakdown.check_tax_in_any_category(check, Tolerance::BelowOne);

    let (Some(element), Some(category), true) = (element, category, subtotal.is_at([TaxTotal]))
    else {
        return;
    };
    category.check_exemption(check, element, [TaxExemptionReason, TaxExemptionReasonCode]);
    if !category.is_taxed() {
        taxable_amount(check, category, None, breakdown.taxable, tallies);
        return category.check_no_tax(check, subtotal, TaxAmount);
    }
    if breakdown.rate.is_some() {
        taxable_amount(check, category, breakdown.rate, breakdown.taxable, tallies);
    }
    breakdown.check_tax(check, category.rule(9), Tolerance::BelowOne);
}

/// Checks rule 8 of a category. With a rate the amount may be off by less than 1; without one it must be exact.
fn taxable_amount(
    check: &Checker,
    category: Category,
    rate: Option<Decimal>,
    stated: Stated<'_>,
    tallies: &[LineTally; 2],
) {
    let expected = |LineTally { tally, has_lines }: &LineTally| {
        let sums = tally.get(category, rate);
        let applies = if category == Category::Standard {
            sums.is_some()
        } else {
            *has_lines
        };
        applies.then(|| sums.unwrap_or_default().net())
    };
    let agrees = |expected: Decimal| {
        stated.value.is_some_and(|stated| {
            let is_above = || exact(float(stated) - 1.0).is_some_and(|low| low < expected);
            let is_below = || exact(float(stated) + 1.0).is_some_and(|high| high > expected);
            stated == expected || rate.is_some() && is_above() && is_below()
        })
    };
    if tallies.iter().filter_map(expected).any(agrees) {
        return;
    }
    match tallies
        .iter()
        .find(|tally| tally.has_lines)
        .and_then(expected)
    {
        None => check.fail_with(
            category.rule(8),
            stated.node,
            format_args!(" The invoice has none of these."),
        ),
        expected => check.fail_number(category.rule(8), stated, expected),
    }
}

fn intra_community(check: &Checker, root: Node<'_>) {
    let is_given =
        |node: Option<Node<'_>>| node.is_some_and(|node| node.text().chars().nth(1).is_some());
    let date = check.single(root.all([Delivery, ActualDeliveryDate]));
    let has_period = root
        .all([InvoicePeriod])
        .any(|period| period.children().next().is_some());
    check.require(
        "BR-IC-11",
        root.nearest(&[Delivery]),
        is_given(date) || has_period,
    );
    let country = [
        Delivery,
        DeliveryLocation,
        Address,
        Country,
        IdentificationCode,
    ];
    check.require(
        "BR-IC-12",
        root.nearest(&country),
        is_given(check.single(root.all(country))),
    );
}

/// Checks that an invoice that is not subject to VAT uses no other category.
fn out_of_scope(check: &Checker, elements: &[CategoryElement<'_>]) {
    for element in elements
        .iter()
        .filter(|candidate| candidate.is_vat && candidate.category != Some(Category::OutOfScope))
    {
        let rule = match element.site() {
            None if element.is_breakdown() => "BR-O-11",
            None => continue,
            Some(Site::Line) => "BR-O-12",
            Some(Site::Allowance) => "BR-O-13",
            Some(Site::Charge) => "BR-O-14",
        };
        check.fail(rule, element.node);
    }
}

fn split_payment(check: &Checker, document: &Document<'_>, elements: &[CategoryElement<'_>]) {
    if elements.iter().all(|element| element.code != SPLIT_PAYMENT) {
        return;
    }
    check.forbid(
        "BR-B-01",
        document
            .every(IdentificationCode)
            .filter(|country| country.text() != "IT"),
    );
    let with_code = |code| {
        let counts = |element: &&CategoryElement<'_>| {
            element.owner == Owner::Item
                || element.is_breakdown()
                || element.is_on_document_adjustment()
        };
        elements
            .iter()
            .filter(counts)
            .find(|element| element.code == code)
    };
    if with_code(SPLIT_PAYMENT).is_some() {
        check.forbid(
            "BR-B-02",
            with_code(Category::Standard.code()).map(|element| element.node),
        );
    }
}
