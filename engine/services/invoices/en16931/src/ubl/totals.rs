//! Rules for the totals of a UBL invoice (BG-22).

use super::{adjustment, lines};
use crate::{
    checker::{Checker, Stated, numbers},
    data::RuleId,
    model::Adjustment,
    names::{Symbol, attribute::currencyID, ubl::*},
    value::cents,
    xml::{Document, Node},
};
use rust_decimal::Decimal;

const REQUIRED: [(RuleId, Symbol); 4] = [
    ("BR-12", LineExtensionAmount),
    ("BR-13", TaxExclusiveAmount),
    ("BR-14", TaxInclusiveAmount),
    ("BR-15", PayableAmount),
];

const TWO_DECIMALS: [(RuleId, Symbol); 8] = [
    ("BR-DEC-09", LineExtensionAmount),
    ("BR-DEC-10", AllowanceTotalAmount),
    ("BR-DEC-11", ChargeTotalAmount),
    ("BR-DEC-12", TaxExclusiveAmount),
    ("BR-DEC-14", TaxInclusiveAmount),
    ("BR-DEC-16", PrepaidAmount),
    ("BR-DEC-17", PayableRoundingAmount),
    ("BR-DEC-18", PayableAmount),
];

pub(super) fn check(check: &Checker, document: &Document<'_>) {
    if let Some(totals) = check.single(document.every(LegalMonetaryTotal)) {
        REQUIRED
            .into_iter()
            .for_each(|(rule, name)| check.present(rule, totals, [name]));
        TWO_DECIMALS
            .into_iter()
            .for_each(|(rule, name)| check.two_decimals(rule, totals, [name]));
        sums(check, document, totals);
        total_without_vat(check, totals);
        amount_due(check, totals);
    }
    vat_totals(check, document);
    total_with_vat(check, document.root());
}

/// Checks the sums of the lines, the allowances and the charges.
fn sums(check: &Checker, document: &Document<'_>, totals: Node<'_>) {
    let sum = lines(document)
        .flat_map(|line| numbers(line, [LineExtensionAmount]))
        .sum();
    check.equal(
        "BR-CO-10",
        check.number(totals, [LineExtensionAmount]),
        Some(cents(sum)),
    );
    for (rule, total, kind) in [
        ("BR-CO-11", AllowanceTotalAmount, Adjustment::Allowance),
        ("BR-CO-12", ChargeTotalAmount, Adjustment::Charge),
    ] {
        let all = document.root().all([AllowanceCharge]);
        let mut parts = all
            .filter(|&node| adjustment(check, node) == Some(kind))
            .peekable();
        if parts.peek().is_some() || totals.has([total]) {
            let sum = parts.flat_map(|node| numbers(node, [Amount])).sum();
            check.equal(rule, check.number(totals, [total]), Some(cents(sum)));
        }
    }
}

fn total_without_vat(check: &Checker, totals: Node<'_>) {
    let [lines, allowances, charges] =
        [LineExtensionAmount, AllowanceTotalAmount, ChargeTotalAmount]
            .map(|name| check.number(totals, [name]).value);
    let expected = lines.map(|lines| match (allowances, charges) {
        (None, None) => lines,
        _ => cents(lines - allowances.unwrap_or_default() + charges.unwrap_or_default()),
    });
    check.equal(
        "BR-CO-13",
        check.number(totals, [TaxExclusiveAmount]),
        expected,
    );
}

fn amount_due(check: &Checker, totals: Node<'_>) {
    let [total, paid, rounding] = [TaxInclusiveAmount, PrepaidAmount, PayableRoundingAmount]
        .map(|name| check.number(totals, [name]).value);
    let due = check.number(totals, [PayableAmount]);
    let less =
        |amount: Decimal, part: Option<Decimal>| part.map_or(amount, |part| cents(amount - part));
    let open = total.map(|total| less(total, paid));
    if open.is_none() || due.value.map(|due| less(due, rounding)) != open {
        check.fail_number(
            "BR-CO-16",
            due,
            open.map(|open| open + rounding.unwrap_or_default()),
        );
    }
}

fn vat_totals(check: &Checker, document: &Document<'_>) {
    let root = document.root();
    check.present("BR-CO-18", root, [TaxTotal, TaxSubtotal]);
    for total in root
        .all([TaxTotal])
        .filter(|total| total.has([TaxSubtotal]))
    {
        let sum = numbers(total, [TaxSubtotal, TaxAmount]).sum();
        check.equal(
            "BR-CO-14",
            check.number(total, [TaxAmount]),
            Some(cents(sum)),
        );
    }
    if let Some(currency) = check.single(root.all([TaxCurrencyCode])) {
        let mut amounts = document.below(TaxTotal, [TaxAmount]);
        check.require(
            "BR-53",
            currency,
            amounts.any(|amount| is_in_currency(amount, currency)),
        );
    }
}

fn total_with_vat(check: &Checker, root: Node<'_>) {
    let Some(currency) = check.single(root.all([DocumentCurrencyCode])) else {
        return;
    };
    let mut amounts = root
        .all([TaxTotal, TaxAmount])
        .filter(|&amount| is_in_currency(amount, currency));
    let (Some(tax), None) = (amounts.next(), amounts.next()) else {
        let details = format_args!(" That needs exactly one VAT total in the invoice currency.");
        return check.fail_with("BR-CO-15", root.nearest(&[TaxTotal]), details);
    };
    let net = check.number(root, [LegalMonetaryTotal, TaxExclusiveAmount]);
    let expected = net
        .value
        .zip(Stated::new(root, Some(tax)).value)
        .map(|(net, tax)| cents(net + tax));
    check.equal(
        "BR-CO-15",
        check.number(root, [LegalMonetaryTotal, TaxInclusiveAmount]),
        expected,
    );
}

fn is_in_currency(amount: Node<'_>, currency: Node<'_>) -> bool {
    amount.attribute(currencyID) == Some(currency.text())
}
