//! Known answers and properties of the arithmetic.

use crate::{config, documents::*, json, number};
use holdfast_fixtures::public;
use holdfast_invoice::*;
use holdfast_money::{Currency, MAX_AMOUNT, Number, allocate};
use proptest::{collection::vec, prelude::*, sample::select};
use rust_decimal::Decimal;
use serde_json::Value;

/// Returns the cases of a file of known answers, or none if it is absent.
pub fn known(name: &str) -> Vec<Value> {
    public(&format!("money/{name}.json")).map_or(Vec::new(), |path| list(&json(&path)).to_vec())
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

fn integer(value: &Value) -> i64 {
    value
        .as_i64()
        .unwrap_or_else(|| text(value).parse().expect("a whole number"))
}

/// Reads an amount with decimals. One that is absent is 0.
fn cents(value: &Value) -> i64 {
    Currency::EUR
        .exact(number(value.as_str().unwrap_or("0")))
        .expect("an amount")
}

pub fn known_totals(invoice: &Value) -> Totals {
    let total = |name| cents(&invoice["total"][name]);
    Totals {
        lines: total("lines"),
        discounts: total("allowances"),
        charges: total("charges"),
        net: total("without_vat"),
        tax: total("vat"),
        total: total("with_vat"),
        prepaid: total("prepaid"),
        rounding: total("rounding"),
        payable: total("payable"),
    }
}

fn single_item(amount: i64, tax: Tax) -> Item {
    item(Number::ONE, Currency::EUR.major(amount), tax)
}

#[test]
fn currencies_have_their_numbers_and_exponents() {
    let Some(path) = public("money/currencies.json") else {
        return;
    };
    let mut mismatches = Vec::new();
    for (code, facts) in json(&path).as_object().expect("an object") {
        let expected = facts["exponent"]
            .as_i64()
            .map(|exponent| (integer(&facts["number"]), exponent));
        let found = code.parse::<Currency>().ok();
        let found = found.map(|currency| (currency.number().into(), currency.exponent().into()));
        if found != expected {
            mismatches.push((code.clone(), found, expected));
        }
    }
    assert_eq!(mismatches, []);
}

#[test]
fn halves_are_rounded_away_from_zero() {
    for case in known("rounding") {
        let currency =
            currency(["JPY", "", "EUR", "KWD", "CLF"][integer(&case["exponent"]) as usize]);
        let rounded = currency.round(number(text(&case["value"])));
        let expected = case["half_away_from_zero"].as_i64();
        assert_eq!(
            rounded,
            expected.filter(|amount| amount.abs() <= MAX_AMOUNT),
            "{case}"
        );
    }
}

#[test]
fn allocation_uses_the_largest_remainder_method() {
    for case in known("allocation") {
        let weights: Vec<u64> = list(&case["weights"])
            .iter()
            .map(|weight| integer(weight) as u64)
            .collect();
        let parts: Vec<i64> = list(&case["parts"]).iter().map(integer).collect();
        assert_eq!(
            allocate(integer(&case["amount"]), &weights),
            parts,
            "{case}"
        );
    }
}

#[test]
fn vat_is_rounded_once_for_each_rate() {
    for case in known("vat-rounding") {
        let items = list(&case["lines"])
            .iter()
            .map(|line| single_item(integer(&line["net"]), standard(text(&line["rate"]))));
        let computed = compute(basis(items.collect())).expect("small amounts");
        assert_eq!(computed.totals.tax, integer(&case["vat"]), "{case}");
        for total in computed.taxes {
            let expected = &case["vat_by_rate"][total.tax.percent.to_string()];
            assert_eq!(
                [total.taxable, total.amount],
                ["taxable", "vat"].map(|name| integer(&expected[name]))
            );
        }
    }
}

#[test]
fn vat_is_taken_out_of_gross_prices() {
    for case in known("vat-included") {
        let items = vec![single_item(
            integer(&case["gross"]),
            standard(text(&case["rate"])),
        )];
        let totals = compute(Basis {
            prices: Prices::Gross,
            ..basis(items)
        })
        .expect("small amounts")
        .totals;
        assert_eq!(
            [totals.net, totals.tax, totals.total],
            ["net", "vat", "gross"].map(|name| integer(&case[name]))
        );
    }
}

#[test]
fn computed_totals_match_the_official_examples() {
    let tax_of = |value: &Value| {
        let category = Category::ALL
            .into_iter()
            .find(|entry| value["category"] == entry.code());
        tax(
            category.expect("a category"),
            value["rate"].as_str().unwrap_or("0"),
        )
    };
    for case in known("invoices") {
        let expected = known_totals(&case);
        let items = list(&case["lines"])
            .iter()
            .map(|line| single_item(cents(&line["net"]), tax_of(line)));
        let mut basis = basis(items.collect());
        for (name, is_charge) in [("allowances", false), ("charges", true)] {
            basis
                .reductions
                .extend(list(&case[name]).iter().map(|entry| Reduction {
                    is_charge,
                    tax: Some(tax_of(entry)),
                    ..discount(Size::Amount(cents(&entry["amount"])))
                }));
        }
        basis.prepaid = expected.prepaid;
        basis.round_to = if expected.rounding == 0 { 0 } else { 100 };
        let computed = compute(basis).expect("small amounts");
        assert_eq!(computed.totals, expected, "{}", case["file"]);
        for vat in list(&case["vat"]) {
            let total = computed
                .taxes
                .iter()
                .find(|total| total.tax.key() == tax_of(vat).key());
            let found = total.map(|total| (total.taxable, total.amount));
            assert_eq!(
                found,
                Some((cents(&vat["taxable"]), cents(&vat["tax"]))),
                "{}",
                case["file"]
            );
        }
    }
}

#[test]
fn tax_category_merges_the_exemption_reasons_of_its_lines() {
    let joined = |reasons: &[(Option<&str>, Option<&str>)]| {
        let items = reasons.iter().map(|(reason, code)| {
            let reason = reason.map(str::to_owned);
            let reason_code = code.map(str::to_owned);
            single_item(
                100,
                Tax {
                    reason,
                    reason_code,
                    ..tax(Category::Exempt, "0")
                },
            )
        });
        let tax = compute(basis(items.collect()))
            .expect("small amounts")
            .taxes
            .remove(0)
            .tax;
        [tax.reason, tax.reason_code].map(Option::unwrap_or_default)
    };
    assert_eq!(
        joined(&[(None, Some("A")), (None, Some("B"))]),
        ["A; B", ""]
    );
    assert_eq!(
        joined(&[(None, None), (Some("x"), Some("A")), (None, Some("A"))]),
        ["x", "A"]
    );
    assert_eq!(
        joined(&[
            (Some("§ 4a"), None),
            (Some("§ 4"), None),
            (Some("§ 4a"), None)
        ]),
        ["§ 4a; § 4", ""]
    );
}

#[test]
fn a_discount_is_split_between_the_rates_by_their_amounts() {
    for sign in [1, -1] {
        let mut basis = basis(vec![
            single_item(sign * 1_000, standard("7")),
            single_item(sign * 3_000, standard("19")),
        ]);
        basis.reductions = vec![discount(Size::Amount(101))];
        let parts = compute(basis).expect("small amounts").adjustments;
        assert_eq!(
            parts.iter().map(|part| part.amount).collect::<Vec<_>>(),
            [25, 76]
        );
    }
}

fn signed(adjustment: &Adjustment) -> i64 {
    adjustment.sign() * adjustment.amount
}

fn extreme_number() -> impl Strategy<Value = Number> {
    let edges = vec![
        Decimal::MAX,
        Decimal::MIN,
        Decimal::ZERO,
        Decimal::ONE,
        Decimal::new(1, 28),
        Decimal::new(-100, 0),
        Decimal::new(MAX_AMOUNT, 2),
    ];
    prop_oneof![
        select(edges),
        (any::<i64>(), 0..=28_u32).prop_map(|(digits, scale)| Decimal::new(digits, scale))
    ]
    .prop_map(Number)
}

fn extreme_amount() -> impl Strategy<Value = i64> {
    select(vec![
        i64::MIN,
        -MAX_AMOUNT,
        -1,
        0,
        0,
        1,
        MAX_AMOUNT,
        i64::MAX,
    ])
}

fn extreme_reductions() -> impl Strategy<Value = Vec<Reduction>> {
    vec(
        prop_oneof![
            extreme_amount().prop_map(Size::Amount),
            extreme_number().prop_map(Size::Percent)
        ]
        .prop_map(discount),
        0..2,
    )
}

proptest! {
    #![proptest_config(config(3_000))]

    #[test]
    fn totals_add_up(basis in any_basis()) {
        let currency = basis.currency;
        let step = i64::from(basis.round_to.max(1));
        let Computed { lines, adjustments, taxes, totals } = compute(basis).expect("small amounts");
        for line in &lines {
            let base = currency.round(Number(line.quantity.0 * line.price.0)).expect("a small amount");
            let off = line.amount - base - line.adjustments.iter().map(signed).sum::<i64>();
            // Without a price, nothing can take up the rounding of gross discounts and charges.
            assert!(off == 0 || (line.gross.is_some() && line.price == Number::ZERO && off.abs() <= 2));
            assert!(line.price >= Number::ZERO);
        }
        for total in &taxes {
            let own_lines = lines.iter().filter(|line| line.tax.key() == total.tax.key()).map(|line| line.amount);
            let own = adjustments.iter().filter(|adjustment| adjustment.tax.as_ref().map(Tax::key) == Some(total.tax.key()));
            assert_eq!(total.taxable, own_lines.chain(own.map(signed)).sum::<i64>());
            let exact = Decimal::from(total.taxable) * total.tax.percent.0 / Decimal::ONE_HUNDRED;
            assert!((exact - Decimal::from(total.amount)).abs() < Decimal::ONE);
        }
        assert_eq!(totals.lines, lines.iter().map(|line| line.amount).sum::<i64>());
        assert_eq!(totals.net, totals.lines - totals.discounts + totals.charges);
        assert_eq!(totals.net, taxes.iter().map(|total| total.taxable).sum::<i64>());
        assert_eq!(totals.tax, taxes.iter().map(|total| total.amount).sum::<i64>());
        assert_eq!(totals.total, totals.net + totals.tax);
        assert_eq!(totals.payable, totals.total - totals.prepaid + totals.rounding);
        assert!(totals.payable % step == 0 && 2 * totals.rounding.abs() <= step);
    }

    #[test]
    fn the_total_of_gross_prices_is_their_sum(basis in any_basis()) {
        let as_given = compute(Basis { prices: Prices::Net, ..basis.clone() }).expect("small amounts");
        let gross = compute(Basis { prices: Prices::Gross, ..basis }).expect("small amounts");
        let lines = gross.lines.iter().map(|line| line.gross.expect("a gross amount").amount);
        let adjustments = gross.adjustments.iter().map(|adjustment| adjustment.sign() * adjustment.gross.expect("a gross amount"));
        assert_eq!(gross.totals.total, lines.chain(adjustments).sum::<i64>());
        assert_eq!(gross.totals.total, as_given.totals.net);
    }

    #[test]
    fn extreme_input_is_computed_or_rejected(
        lines in vec((extreme_number(), extreme_number(), extreme_number(), extreme_reductions()), 0..3),
        reductions in extreme_reductions(),
        prices in select(vec![Prices::Net, Prices::Gross]),
        prepaid in extreme_amount(),
        round_to in select(vec![0, 5, u32::MAX]),
    ) {
        let items = lines.into_iter().map(|(quantity, price, percent, reductions)| {
            Item { reductions, ..item(quantity, price, Tax { percent, ..Tax::default() }) }
        });
        if let Ok(computed) = compute(Basis { prices, reductions, prepaid, round_to, ..basis(items.collect()) }) {
            assert!(computed.totals.payable.abs() <= MAX_AMOUNT);
        }
    }
}
