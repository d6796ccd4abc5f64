//! Generates the values that several kinds of request share.

use crate::invoices::model::amounts::decimal;
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

/// Stripe counts ISK in other units than ISO 4217, and KWD has no e-invoice.
pub const CURRENCIES: [&str; 5] = ["EUR", "CHF", "JPY", "ISK", "KWD"];

/// Sets a field with the given probability.
pub fn maybe(
    request: &mut Value,
    name: &str,
    probability: f64,
    rng: &mut SeededRng,
    value: impl FnOnce(&mut SeededRng) -> Value,
) {
    if rng.chance(probability) {
        request[name] = value(rng);
    }
}

/// Returns one of the given strings.
pub fn one_of(rng: &mut SeededRng, choices: &[&str]) -> Value {
    json!(rng.pick(choices))
}

pub fn offset(rng: &mut SeededRng, choices: &[i64]) -> i64 {
    *rng.pick(choices)
}

pub fn tax(rng: &mut SeededRng) -> Value {
    if rng.chance(0.8) {
        return one_of(rng, &["19", "19", "7", "5.5", "reduced", "changing"]);
    }
    one_of(
        rng,
        &[
            "0",
            "100",
            "zero",
            "exempt",
            "reverse-charge",
            "intra-community",
            "export",
            "outside-scope",
        ],
    )
}

pub fn price(rng: &mut SeededRng) -> Value {
    json!(match rng.range(0, 10) {
        0..3 => decimal(offset(rng, &[10, 50, 70]), 0),
        3 => decimal(rng.range(100_000, 999_999) as i64, 4),
        _ => decimal(rng.range(500, 9_999) as i64, 2),
    })
}
