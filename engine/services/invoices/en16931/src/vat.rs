//! The logic that the rules of the nine VAT categories share in both syntaxes.
//!
//! Each category has ten rules with the same numbering: 1 ties its use to the VAT breakdown, 2 to 4 require the
//! parties' tax identifiers, 5 to 7 constrain the rate, 8 and 9 check the breakdown's amounts, and 10 its exemption
//! reason.

use crate::{
    Syntax,
    category::Category::{self, *},
    checker::{Checker, Stated, first_number, numbers},
    data::RuleId,
    model::Adjustment,
    names::Symbol,
    value::{cents, round, sign},
    xml::Node,
};
use rust_decimal::Decimal;
use std::collections::BTreeMap;

/// The code of the Italian split payment, which has two rules of its own.
pub(crate) const SPLIT_PAYMENT: &str = "B";

/// The kind of invoice element that assigns a VAT category to its own amount.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Site {
    Line,
    Allowance,
    Charge,
}

impl From<Adjustment> for Site {
    fn from(adjustment: Adjustment) -> Self {
        match adjustment {
            Adjustment::Allowance => Self::Allowance,
            Adjustment::Charge => Self::Charge,
        }
    }
}

/// The tax identifiers that the parties of an invoice have.
pub(crate) struct Identifiers {
    pub seller_vat: bool,
    /// A VAT identifier or another tax registration.
    pub seller_tax: bool,
    pub representative_vat: bool,
    pub buyer_vat: bool,
    pub buyer_legal: bool,
}

impl Category {
    /// Returns the rule that requires the parties' identifiers when this kind of element uses the category.
    pub fn identifiers_rule(self, site: Site) -> RuleId {
        self.rule(2 + site as usize)
    }

    /// Returns the rule that constrains the rate for this kind of element.
    pub fn rate_rule(self, site: Site) -> RuleId {
        self.rule(5 + site as usize)
    }

    /// Returns whether the parties have the identifiers that the category needs, and none that it forbids.
    pub fn accepts(self, ids: &Identifiers) -> bool {
        let seller_vat = ids.seller_vat || ids.representative_vat;
        let seller_tax = ids.seller_tax || ids.representative_vat;
        match self {
            ReverseCharge => seller_tax && (ids.buyer_vat || ids.buyer_legal),
            IntraCommunity => seller_vat && ids.buyer_vat,
            Export => seller_vat,
            OutOfScope => !seller_vat && !ids.buyer_vat,
            Standard | ZeroRated | Exempt | CanaryIslands | CeutaAndMelilla => seller_tax,
        }
    }

    /// Checks the rate of a line, an allowance or a charge.
    pub fn check_rate(self, check: &Checker, site: Site, tax: Node<'_>, rate: Symbol) {
        let rule = self.rate_rule(site);
        let test: fn(Decimal) -> bool = match (self, check.syntax()) {
            (OutOfScope, _) => return check.forbid(rule, tax.first([rate])),
            (Standard, _) | (CanaryIslands, Syntax::Cii) => |rate| sign(rate).is_gt(),
            (CanaryIslands | CeutaAndMelilla, _) => |rate| sign(rate).is_ge(),
            (_, syntax) => zero_test(syntax),
        };
        check.single(tax.all([rate]));
        check.any_number(rule, tax, [rate], test);
    }

    /// Checks that the breakdown of an untaxed category has a tax amount of zero.
    pub fn check_no_tax(self, check: &Checker, breakdown: Node<'_>, tax: Symbol) {
        if !numbers(breakdown, [tax]).any(zero_test(check.syntax())) {
            check.fail_number(
                self.rule(9),
                first_number(breakdown, [tax]),
                Some(Decimal::ZERO),
            );
        }
    }

    /// Checks that a breakdown has an exemption reason, as text or code, if and only if the category needs one.
    pub fn check_exemption(self, check: &Checker, breakdown: Node<'_>, reasons: [Symbol; 2]) {
        let reason = reasons.into_iter().find_map(|name| breakdown.first([name]));
        check.require(
            self.rule(10),
            reason.unwrap_or(breakdown),
            reason.is_some() == self.needs_exemption_reason(),
        );
    }
}

/// Returns the test for a rate or a tax of zero. The UBL rules accept `-0.00`, and the CII rules do not.
fn zero_test(syntax: Syntax) -> fn(Decimal) -> bool {
    match syntax {
        Syntax::Ubl => |number| number.is_zero(),
        Syntax::Cii => |number| sign(number).is_eq(),
    }
}

/// The amounts that make up one taxable amount.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sums {
    lines: Decimal,
    allowances: Decimal,
    charges: Decimal,
}

impl Sums {
    pub fn net(self) -> Decimal {
        self.lines + self.charges - self.allowances
    }

    /// Returns the net amount with each of the three sums rounded first.
    pub fn rounded_net(self) -> Decimal {
        cents(self.lines) + cents(self.charges) - cents(self.allowances)
    }
}

/// The sums of an invoice by category and, for taxed categories, by rate.
#[derive(Clone, Default)]
pub(crate) struct Tally(BTreeMap<(Category, Option<Decimal>), Sums>);

impl Tally {
    /// Adds an amount. If its element has several categories and rates, it is counted once per combination.
    pub fn add(
        &mut self,
        site: Site,
        amount: Decimal,
        categories: impl Iterator<Item = Category>,
        rates: impl Iterator<Item = Decimal>,
    ) {
        let rates = distinct(rates);
        for category in distinct(categories) {
            let mut add = |rate| {
                let sums = self.0.entry((category, rate)).or_default();
                match site {
                    Site::Line => sums.lines += amount,
                    Site::Allowance => sums.allowances += amount,
                    Site::Charge => sums.charges += amount,
                }
            };
            if category.is_taxed() {
                rates.iter().for_each(|&rate| add(Some(rate)));
            } else {
                add(None);
            }
        }
    }

    /// Returns the sums of a category, if it is used. Only taxed categories are keyed by rate.
    pub fn get(&self, category: Category, rate: Option<Decimal>) -> Option<Sums> {
        self.0.get(&(category, rate)).copied()
    }
}

fn distinct<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<_> = items.collect();
    items.sort_unstable();
    items.dedup();
    items
}

/// The allowed difference between the stated and the computed tax.
#[derive(Clone, Copy)]
pub(crate) enum Tolerance {
    BelowOne,
    UpToOne,
}

/// The numbers of one VAT breakdown (BG-23).
pub(crate) struct Breakdown<'a> {
    pub taxable: Stated<'a>,
    pub tax: Stated<'a>,
    pub rate: Option<Decimal>,
}

impl Breakdown<'_> {
    /// Returns the taxable amount times the rate, rounded. The official rules ignore the amount's sign.
    fn unsigned_tax(&self) -> Option<Decimal> {
        let product = self
            .taxable
            .value?
            .abs()
            .checked_mul(self.rate? / Decimal::ONE_HUNDRED)?;
        Some(cents(product))
    }

    /// Returns the expected tax, for use in a message.
    pub fn expected_tax(&self) -> Option<Decimal> {
        let tax = self.unsigned_tax()?;
        let taxable = self.taxable.value?;
        Some(if taxable.is_sign_negative() {
            -tax
        } else {
            tax
        })
    }

    /// Checks that the tax is near the taxable amount times the rate.
    pub fn check_tax(&self, check: &Checker, rule: RuleId, tolerance: Tolerance) {
        let difference = self.tax.value.zip(self.unsigned_tax());
        let difference =
            difference.and_then(|(stated, computed)| stated.abs().checked_sub(computed));
        let is_near = difference.is_some_and(|difference| match tolerance {
            Tolerance::BelowOne => difference.abs() < Decimal::ONE,
            Tolerance::UpToOne => difference.abs() <= Decimal::ONE,
        });
        if !is_near {
            check.fail_number(rule, self.tax, self.expected_tax());
        }
    }

    /// Checks BR-CO-17, which applies to all categories. It treats a rate below 0.5% as no rate.
    pub fn check_tax_in_any_category(&self, check: &Checker, tolerance: Tolerance) {
        let rounds_to_zero = |number| round(number, 0).is_zero();
        if !self.rate.is_none_or(rounds_to_zero) {
            self.check_tax(check, "BR-CO-17", tolerance);
        } else if !self.tax.value.is_some_and(rounds_to_zero) {
            check.fail_number("BR-CO-17", self.tax, Some(Decimal::ZERO));
        }
    }
}
