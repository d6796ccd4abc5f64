//! Rules for the totals of a CII invoice (BG-22).

use super::{adjustment, names::*};
use crate::{
    checker::{Checker, Stated, first_number, numbers},
    data::RuleId,
    model::Adjustment,
    names::{Symbol, attribute::currencyID},
    value::{self, cents, equals_float, exact, float, round_float, signed_float},
    xml::{Document, Node},
};
use rust_decimal::Decimal;

const REQUIRED: [(RuleId, Symbol); 4] = [
    ("BR-12", LineTotalAmount),
    ("BR-13", TaxBasisTotalAmount),
    ("BR-14", GrandTotalAmount),
    ("BR-15", DuePayableAmount),
];

const TWO_DECIMALS: [(RuleId, Symbol); 8] = [
    ("BR-DEC-09", LineTotalAmount),
    ("BR-DEC-10", AllowanceTotalAmount),
    ("BR-DEC-11", ChargeTotalAmount),
    ("BR-DEC-12", TaxBasisTotalAmount),
    ("BR-DEC-14", GrandTotalAmount),
    ("BR-DEC-16", TotalPrepaidAmount),
    ("BR-DEC-17", RoundingAmount),
    ("BR-DEC-18", DuePayableAmount),
];

/// The invoice currency (BT-5) and the VAT accounting currency (BT-6).
struct Currencies<'a> {
    invoice: Option<&'a str>,
    accounting: Option<&'a str>,
}

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    let currency = |name| {
        check
            .single(root.all([Transaction, Settlement, name]))
            .map(Node::text)
    };
    let currencies = Currencies {
        invoice: currency(InvoiceCurrencyCode),
        accounting: currency(TaxCurrencyCode),
    };
    let Some(totals) = check.single(document.every(Totals)) else {
        let settlement = root.nearest(&[Transaction, Settlement]);
        if currencies.invoice.is_some() {
            check.fail_number("BR-CO-15", Stated::new(settlement, None), None);
        }
        return;
    };
    REQUIRED
        .into_iter()
        .for_each(|(rule, name)| check.present(rule, totals, [name]));
    TWO_DECIMALS
        .into_iter()
        .for_each(|(rule, name)| check.two_decimals(rule, totals, [name]));
    sums(check, root, totals);
    derived_totals(check, totals);
    vat_totals(check, root, totals, &currencies);
    if currencies.invoice.is_some() {
        total_with_vat(check, totals, currencies.invoice);
    }
}

/// Checks the sums of the lines, the allowances and the charges.
fn sums(check: &Checker, root: Node<'_>, totals: Node<'_>) {
    let lines = numbers(
        root,
        [
            Transaction,
            Line,
            LineSettlement,
            LineTotals,
            LineTotalAmount,
        ],
    );
    let expected = exact(lines.map(float).sum()).map(cents);
    check.equal(
        "BR-CO-10",
        check.number(totals, [LineTotalAmount]),
        expected,
    );
    for (rule, total, kind) in [
        ("BR-CO-11", AllowanceTotalAmount, Adjustment::Allowance),
        ("BR-CO-12", ChargeTotalAmount, Adjustment::Charge),
    ] {
        let all = root.all([Transaction, Settlement, AllowanceCharge]);
        let mut parts = all
            .filter(|&node| adjustment(check, node) == Some(kind))
            .peekable();
        if parts.peek().is_some() || totals.has([total]) {
            let sum = float_sum(parts.filter_map(|node| first_number(node, [ActualAmount]).value));
            equal_as_float(check, rule, check.number(totals, [total]), sum);
        }
    }
}

/// Adds amounts in floating point and rounds to cents, in the same steps as the official rules.
fn float_sum(amounts: impl Iterator<Item = Decimal>) -> f64 {
    let sum = amounts.map(signed_float).reduce(|sum, amount| sum + amount);
    round_float(sum.unwrap_or(0.0) * 10.0 * 10.0) / 100.0
}

fn equal_as_float(check: &Checker, rule: RuleId, stated: Stated<'_>, expected: f64) {
    if !stated
        .value
        .is_some_and(|stated| equals_float(stated, expected))
    {
        check.fail_number(rule, stated, exact(expected).map(cents));
    }
}

/// Checks the total without VAT and the amount due.
fn derived_totals(check: &Checker, totals: Node<'_>) {
    let stated = |name| check.number(totals, [name]);
    let optional = |name| stated(name).value.unwrap_or_default();
    let net = |lines| cents(lines - optional(AllowanceTotalAmount) + optional(ChargeTotalAmount));
    check.equal(
        "BR-CO-13",
        stated(TaxBasisTotalAmount),
        stated(LineTotalAmount).value.map(net),
    );
    let due = |total| total - optional(TotalPrepaidAmount) + optional(RoundingAmount);
    check.equal(
        "BR-CO-16",
        stated(DuePayableAmount),
        stated(GrandTotalAmount).value.map(due),
    );
}

fn vat_totals(check: &Checker, root: Node<'_>, totals: Node<'_>, currencies: &Currencies<'_>) {
    let amounts = || totals.all([TaxTotalAmount]);
    let sum = float_sum(numbers(
        root,
        [
            Transaction,
            Settlement,
            ApplicableTradeTax,
            CalculatedAmount,
        ],
    ));
    for amount in amounts().filter(|&amount| is_in(amount, currencies.invoice)) {
        equal_as_float(check, "BR-CO-14", Stated::new(totals, Some(amount)), sum);
    }
    let in_accounting_currency =
        || amounts().filter(|&amount| is_in(amount, currencies.accounting));
    if currencies.accounting.is_some() {
        let is_stated = in_accounting_currency().next().is_some();
        check.require(
            "BR-53",
            totals,
            is_stated && currencies.accounting != currencies.invoice,
        );
    }
    let Some(first) = amounts().next() else {
        return;
    };
    // One valid amount satisfies each of these rules, and trailing zeros are ignored.
    let is_in_cents = |amount: Node<'_>| {
        value::decimal(amount.text())
            .map(float)
            .is_none_or(|amount| amount == round_float(amount * 100.0) / 100.0)
    };
    check.require(
        "BR-DEC-13",
        first,
        amounts().any(|amount| !is_in(amount, currencies.invoice) || is_in_cents(amount)),
    );
    if currencies.accounting.is_some() {
        let location = in_accounting_currency().next().unwrap_or(totals);
        check.require(
            "BR-DEC-15",
            location,
            in_accounting_currency().any(is_in_cents),
        );
    }
}

/// Checks the total with VAT. The official rule also accepts the total without VAT, regardless of the VAT amount.
fn total_with_vat(check: &Checker, totals: Node<'_>, currency: Option<&str>) {
    let stated = check.number(totals, [GrandTotalAmount]);
    let net = check.number(totals, [TaxBasisTotalAmount]).value;
    if net.is_some() && stated.value == net {
        return;
    }
    let mut amounts = totals
        .all([TaxTotalAmount])
        .filter(|&amount| is_in(amount, currency));
    let (Some(tax), None) = (amounts.next(), amounts.next()) else {
        let details = format_args!(" That needs exactly one VAT total in the invoice currency.");
        return check.fail_with("BR-CO-15", totals, details);
    };
    let expected = net
        .zip(value::decimal(tax.text()))
        .map(|(net, tax)| cents(net + tax));
    check.equal("BR-CO-15", stated, expected);
}

fn is_in(amount: Node<'_>, currency: Option<&str>) -> bool {
    currency.is_some() && amount.attribute(currencyID) == currency
}
