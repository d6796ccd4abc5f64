//! The rules of Factur-X EXTENDED (BR-FXEXT) for lines and amounts, which replace rules of EN 16931.
//!
//! The profile has sub-lines, logistics charges and several breakdowns for one rate. Its sums may be off by a cent for each
//! of their terms.

use super::invoice::{Invoice, has_text};
use crate::{
    category::{CATEGORIES, Category},
    checker::{Checker, Stated},
    data::RuleId,
    names::attribute::{currencyID, unitCode},
    value::{self, cents},
    xml::Node,
};
use rust_decimal::Decimal;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Add,
};

const LINE_AMOUNT: &str =
    "SpecifiedLineTradeSettlement/SpecifiedTradeSettlementLineMonetarySummation/LineTotalAmount";
const LINE_TAX: &str = "SpecifiedLineTradeSettlement/ApplicableTradeTax";
const LINE_ID: &str = "AssociatedDocumentLineDocument/LineID";
const PARENT_ID: &str = "AssociatedDocumentLineDocument/ParentLineID";
const SUBTYPE: &str = "AssociatedDocumentLineDocument/LineStatusReasonCode";

/// The rules for the use and for the taxable amount of each category, in the order of [`CATEGORIES`].
const CATEGORY_RULES: [[RuleId; 2]; CATEGORIES.len()] = [
    ["BR-FXEXT-S-01", "BR-FXEXT-S08b"],
    ["BR-FXEXT-Z-01", "BR-FXEXT-Z-08b"],
    ["BR-FXEXT-E-01", "BR-FXEXT-E-08b"],
    ["BR-FXEXT-AE-01", "BR-FXEXT-AE-08b"],
    ["BR-FXEXT-IC-01", "BR-FXEXT-IC-08b"],
    ["BR-FXEXT-G-01", "BR-FXEXT-G-08b"],
    ["BR-FXEXT-O-01", "BR-FXEXT-O-08b"],
    ["BR-FXEXT-AF-01", "BR-FXEXT-AF-08b"],
    ["BR-FXEXT-AG-01", "BR-FXEXT-AG-08b"],
];

/// Returns whether the profile keeps a rule of EN 16931.
pub(super) fn keeps(rule: RuleId) -> bool {
    let Some((family, number)) = rule.rsplit_once('-') else {
        return true;
    };
    let number: u32 = number.parse().unwrap_or(0);
    match family {
        "BR" => !matches!(number, 22..=24 | 26..=28 | 54),
        "BR-CO" => !matches!(number, 4 | 10..=13 | 15..=17),
        "BR-S" => !matches!(number, 1 | 8..=10),
        "BR-Z" | "BR-AF" | "BR-AG" => !matches!(number, 1 | 8 | 10),
        "BR-E" | "BR-AE" | "BR-IC" | "BR-G" => !matches!(number, 1 | 8),
        "BR-O" => !matches!(number, 1..=4 | 8 | 11..=14),
        "CII-SR" => matches!(number, 463..=469 | 471..=473 | 475 | 476),
        "CII-DT" => number == 97,
        _ => true,
    }
}

fn text<'a>(node: Node<'a>, path: &str) -> &'a str {
    node.select(path).first().map_or("", |node| node.trimmed())
}

fn stated<'a>(node: Node<'a>, path: &str) -> Stated<'a> {
    Stated::new(node, node.select(path).first().copied())
}

/// Returns whether a line counts towards the totals. Groups and lines for information do not.
fn is_detail(line: Node<'_>) -> bool {
    matches!(text(line, SUBTYPE), "" | "DETAIL")
}

/// A sum with the number of its terms.
#[derive(Clone, Copy, Default)]
struct Sum {
    amount: Decimal,
    terms: usize,
}

impl Add for Sum {
    type Output = Sum;

    fn add(self, other: Sum) -> Sum {
        Sum {
            amount: self.amount.saturating_add(other.amount),
            terms: self.terms + other.terms,
        }
    }
}

impl Sum {
    fn term(node: Node<'_>, path: &str) -> Sum {
        Sum {
            amount: stated(node, path).value.unwrap_or_default(),
            terms: 1,
        }
    }

    fn negated(self) -> Sum {
        Sum {
            amount: -self.amount,
            ..self
        }
    }

    fn is_near(self, stated: Stated<'_>) -> bool {
        let tolerance = Decimal::from(self.terms) / Decimal::ONE_HUNDRED;
        let difference = stated
            .value
            .and_then(|value| value.checked_sub(cents(self.amount)));
        difference.is_some_and(|difference| difference.abs() <= tolerance)
    }

    fn check(self, check: &Checker, rule: RuleId, stated: Stated<'_>) {
        if !self.is_near(stated) {
            check.fail_number(rule, stated, Some(cents(self.amount)));
        }
    }
}

/// A category and a rate, and optionally the code and the text of an exemption reason.
type TaxKey<'a> = (Category, Option<Decimal>, Option<[&'a str; 2]>);

/// Returns the keys of a tax without and with its exemption reason.
fn keys(tax: Node<'_>) -> Option<[TaxKey<'_>; 2]> {
    let category = Category::of(text(tax, "CategoryCode"))?;
    let rate = value::decimal(text(tax, "RateApplicablePercent"));
    let rate = rate.filter(|_| category != Category::OutOfScope);
    let reason = ["ExemptionReasonCode", "ExemptionReason"].map(|name| text(tax, name));
    Some([(category, rate, None), (category, rate, Some(reason))])
}

/// The amounts that make up the total without VAT.
#[derive(Default)]
struct Terms<'a> {
    lines: Sum,
    allowances: Sum,
    charges: Sum,
    by_tax: BTreeMap<TaxKey<'a>, Sum>,
}

impl<'a> Terms<'a> {
    fn read(invoice: &Invoice<'a>, lines: &[Node<'a>]) -> Self {
        let mut terms = Terms::default();
        for line in lines.iter().filter(|line| is_detail(**line)) {
            let term = Sum::term(*line, LINE_AMOUNT);
            terms.lines = terms.lines + term;
            terms.add_by_tax(*line, LINE_TAX, term);
        }
        for node in invoice.settlement.select("SpecifiedTradeAllowanceCharge") {
            let term = Sum::term(node, "ActualAmount");
            if value::boolean(text(node, "ChargeIndicator/Indicator")) == Some(true) {
                terms.charges = terms.charges + term;
                terms.add_by_tax(node, "CategoryTradeTax", term);
            } else {
                terms.allowances = terms.allowances + term;
                terms.add_by_tax(node, "CategoryTradeTax", term.negated());
            }
        }
        for node in invoice.settlement.select("SpecifiedLogisticsServiceCharge") {
            let term = Sum::term(node, "AppliedAmount");
            terms.charges = terms.charges + term;
            terms.add_by_tax(node, "AppliedTradeTax", term);
        }
        terms
    }

    fn add_by_tax(&mut self, owner: Node<'a>, path: &str, term: Sum) {
        let keys = BTreeSet::from_iter(owner.select(path).into_iter().filter_map(keys).flatten());
        for key in keys {
            let sum = self.by_tax.entry(key).or_default();
            *sum = *sum + term;
        }
    }
}

pub(super) fn check(invoice: &Invoice<'_>) {
    let lines = invoice.lines();
    for line in lines.iter().filter(|line| is_detail(**line)) {
        detail_line(invoice.check, *line);
    }
    hierarchy(invoice.check, &lines);

    let terms = Terms::read(invoice, &lines);
    categories(invoice);
    breakdowns(invoice, &terms);
    for node in invoice
        .settlement
        .select("SpecifiedTradeSettlementHeaderMonetarySummation")
    {
        totals(invoice, node, &terms, lines.len());
    }
}

fn detail_line(check: &Checker, line: Node<'_>) {
    let quantities = line.select("SpecifiedLineTradeDelivery/BilledQuantity");
    let has = |path| !line.select(path).is_empty();
    let is_vat_category = |tax: &Node<'_>| {
        has_text(*tax, "TypeCode", "VAT") && !tax.select("CategoryCode").is_empty()
    };
    for (rule, holds) in [
        ("BR-FXEXT-BR-22", !quantities.is_empty()),
        (
            "BR-FXEXT-BR-23",
            quantities
                .iter()
                .any(|node| node.attribute(unitCode).is_some()),
        ),
        ("BR-FXEXT-BR-24", has(LINE_AMOUNT)),
        (
            "BR-FXEXT-BR-26",
            has("SpecifiedLineTradeAgreement/NetPriceProductTradePrice/ChargeAmount"),
        ),
        (
            "BR-FXEXT-CO-04",
            line.select(LINE_TAX).iter().any(is_vat_category),
        ),
    ] {
        check.require(rule, line, holds);
    }
}

/// Checks the links of sub-lines to their parents, and the amounts of groups.
fn hierarchy(check: &Checker, lines: &[Node<'_>]) {
    let ids = BTreeSet::from_iter(lines.iter().map(|line| text(*line, LINE_ID)));
    let mut sums = BTreeMap::<&str, Sum>::new();
    let mut incomplete = BTreeSet::new();
    for line in lines {
        let parent = text(*line, PARENT_ID);
        let subtype = text(*line, SUBTYPE);
        if parent.is_empty() {
            continue;
        }
        check.require("BR-FXEXT-06", *line, !subtype.is_empty());
        check.require("BR-FXEXT-11", *line, ids.contains(parent));
        if matches!(subtype, "DETAIL" | "GROUP") {
            let sum = sums.entry(parent).or_default();
            *sum = *sum + Sum::term(*line, LINE_AMOUNT);
        }
        if subtype == "GROUP" && line.select(LINE_AMOUNT).is_empty() {
            incomplete.insert(parent);
        }
    }

    for group in lines.iter().filter(|line| text(**line, SUBTYPE) == "GROUP") {
        let id = text(*group, LINE_ID);
        let amount = stated(*group, LINE_AMOUNT);
        if amount.value.is_some() {
            let sum = sums.get(id).copied().unwrap_or_default();
            check.equal("BR-FXEXT-08", amount, Some(cents(sum.amount)));
            check.require("BR-FXEXT-12", *group, !incomplete.contains(id));
        }
    }
}

/// Checks that a category has a breakdown exactly if something uses it. The official rules count all lines as uses.
fn categories(invoice: &Invoice<'_>) {
    let mut seen = BTreeMap::new();
    for tax in invoice.document.nodes() {
        if matches!(
            tax.local_name(),
            "ApplicableTradeTax" | "CategoryTradeTax" | "AppliedTradeTax"
        ) && let Some(category) = Category::of(text(tax, "CategoryCode"))
        {
            let is_breakdown = tax.parent().map(Node::id) == Some(invoice.settlement.id());
            let (_, found) = seen.entry(category).or_insert((tax, [false; 2]));
            found[usize::from(is_breakdown)] = true;
        }
    }
    for (category, (first, found)) in seen {
        let rule = CATEGORY_RULES[category as usize][0];
        invoice.check.require(rule, first, found == [true; 2]);
    }
}

/// Checks each breakdown against the terms with its rate, or against those that also have its exemption reason.
fn breakdowns(invoice: &Invoice<'_>, terms: &Terms<'_>) {
    for tax in invoice.settlement.select("ApplicableTradeTax") {
        let Some(keys @ [(category, rate, _), _]) = keys(tax) else {
            continue;
        };
        let [of_rate, of_reason] =
            keys.map(|key| terms.by_tax.get(&key).copied().unwrap_or_default());
        let basis = stated(tax, "BasisAmount");
        let is_comparable =
            basis.value.is_some() && (rate.is_some() || category == Category::OutOfScope);
        if is_comparable
            && text(tax, "TypeCode").eq_ignore_ascii_case("VAT")
            && !of_reason.is_near(basis)
        {
            of_rate.check(invoice.check, CATEGORY_RULES[category as usize][1], basis);
        }

        let product = basis
            .value
            .zip(rate)
            .and_then(|(basis, rate)| basis.checked_mul(rate));
        if let Some(product) = product.filter(|_| category == Category::Standard) {
            let expected = Sum {
                amount: product / Decimal::ONE_HUNDRED,
                ..of_rate
            };
            expected.check(
                invoice.check,
                "BR-FXEXT-S-09b",
                stated(tax, "CalculatedAmount"),
            );
        }
    }
}

fn totals(invoice: &Invoice<'_>, totals: Node<'_>, terms: &Terms<'_>, lines: usize) {
    let check = invoice.check;
    let all_lines = Sum {
        terms: lines,
        ..terms.lines
    };
    all_lines.check(check, "BR-FXEXT-CO-10", stated(totals, "LineTotalAmount"));
    for (rule, name, sum) in [
        ("BR-FXEXT-CO-11", "AllowanceTotalAmount", terms.allowances),
        ("BR-FXEXT-CO-12", "ChargeTotalAmount", terms.charges),
    ] {
        if sum.terms > 0 || !totals.select(name).is_empty() {
            sum.check(check, rule, stated(totals, name));
        }
    }
    let net = terms.lines + terms.allowances.negated() + terms.charges;
    net.check(
        check,
        "BR-FXEXT-CO-13",
        stated(totals, "TaxBasisTotalAmount"),
    );

    let currency = text(invoice.settlement, "InvoiceCurrencyCode");
    let mut taxes = totals.select("TaxTotalAmount");
    taxes.retain(|tax| tax.attribute(currencyID) == Some(currency));
    let mut gross = Sum::term(totals, "TaxBasisTotalAmount");
    gross.terms = 0;
    if let [tax] = taxes[..] {
        gross = gross + Sum::term(tax, ".");
        gross.terms = net.terms;
    }
    gross.check(check, "BR-FXEXT-CO-15", stated(totals, "GrandTotalAmount"));

    let adjustments = invoice.settlement.select("SpecifiedFinancialAdjustment");
    let due = Sum::term(totals, "GrandTotalAmount")
        + Sum::term(totals, "TotalPrepaidAmount").negated()
        + Sum::term(totals, "RoundingAmount");
    let due = adjustments
        .into_iter()
        .fold(due, |due, node| due + Sum::term(node, "ActualAmount"));
    check.equal(
        "BR-FXEXT-CO-16",
        stated(totals, "DuePayableAmount"),
        Some(due.amount),
    );
}
