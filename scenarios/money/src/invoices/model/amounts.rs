//! The arithmetic of a document, in integers.

use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The decimal places of quantities, prices and percentages.
pub const SCALE: u32 = 4;
pub const ONE: i64 = 10_i64.pow(SCALE);
pub const HUNDRED: i64 = 100 * ONE;

/// The taxes of the only rate that consists of several. No other rate has their sum.
pub const STACKED: [(&str, i64); 2] = [("GST", 50_000), ("QST", 99_750)];

pub const CATEGORIES: [&str; 7] = [
    "standard",
    "zero",
    "exempt",
    "reverse-charge",
    "intra-community",
    "export",
    "outside-scope",
];

/// Parses a decimal string or number into an integer with `scale` decimal places, if that is exact.
pub fn fixed(number: &Value, scale: u32) -> Option<i64> {
    let text = match number {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let fraction = fraction.trim_end_matches('0');
    let width = scale as usize;
    if whole.is_empty() || fraction.len() > width {
        return None;
    }
    format!("{whole}{fraction:0<width$}").parse().ok()
}

/// Formats an integer with `scale` decimal places.
pub fn decimal(number: i64, scale: u32) -> String {
    if scale == 0 {
        return number.to_string();
    }
    let sign = if number < 0 { "-" } else { "" };
    let unit = 10_i64.pow(scale);
    let width = scale as usize;
    format!(
        "{sign}{}.{:0width$}",
        number.abs() / unit,
        number.abs() % unit
    )
}

/// Returns the decimal places of a currency in ISO 4217.
pub fn decimals(currency: &str) -> u32 {
    match currency {
        "JPY" | "ISK" => 0,
        "KWD" => 3,
        _ => 2,
    }
}

/// Returns `amount × part / whole`. Halves are rounded away from zero.
pub fn share(amount: i64, part: i64, total: i64) -> i64 {
    let product = i128::from(amount) * i128::from(part) * i128::from(total.signum());
    let total = i128::from(total.abs());
    ((2 * product.abs() + total) / (2 * total) * product.signum()) as i64
}

/// Splits a non-negative amount by the largest remainder method. Ties favour earlier weights.
pub fn split(amount: i64, weights: &[i64]) -> Vec<i64> {
    let total: i128 = weights.iter().map(|weight| i128::from(*weight)).sum();
    let mut parts = vec![0; weights.len()];
    if total == 0 {
        parts.iter_mut().take(1).for_each(|part| *part = amount);
        return parts;
    }

    let mut remainders = Vec::new();
    for (index, weight) in weights.iter().enumerate() {
        let product = i128::from(amount) * i128::from(*weight);
        parts[index] = (product / total) as i64;
        remainders.push((-(product % total), index));
    }
    remainders.sort_unstable();
    let missing = amount - parts.iter().sum::<i64>();
    for (_, index) in &remainders[..missing as usize] {
        parts[*index] += 1;
    }
    parts
}

/// A VAT rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rate {
    /// An index into [`CATEGORIES`].
    pub category: usize,
    pub percent: i64,
}

impl Rate {
    pub fn category(self) -> &'static str {
        CATEGORIES[self.category]
    }

    pub fn is_stacked(self) -> bool {
        self.percent == STACKED.iter().map(|(_, percent)| percent).sum::<i64>()
    }

    /// Returns the tax on a net amount. Stacked taxes are rounded separately.
    fn tax_on(self, net: i64) -> i64 {
        if self.is_stacked() {
            STACKED
                .iter()
                .map(|(_, percent)| share(net, *percent, HUNDRED))
                .sum()
        } else {
            share(net, self.percent, HUNDRED)
        }
    }

    /// Formats the percentage without trailing zeros.
    pub fn percent_text(self) -> String {
        let text = decimal(self.percent, SCALE);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    }

    fn json(self) -> Value {
        json!({"category": self.category(), "percent": self.percent_text()})
    }
}

/// Returns the size of a discount or a charge on `base`.
pub fn adjustment(request: &Value, base: i64, currency: &str) -> i64 {
    match fixed(&request["percent"], SCALE) {
        Some(percent) => share(base, percent, HUNDRED),
        None => fixed(&request["amount"], decimals(currency)).expect("an exact amount"),
    }
}

/// A line. Its amounts include VAT if the document's prices do.
#[derive(Clone, Debug)]
pub struct Line {
    /// The name, unless the service chooses it.
    pub name: Option<String>,
    pub product: Option<String>,
    pub quantity: i64,
    pub price: i64,
    pub rate: Rate,
    /// Quantity × price, in minor units.
    pub base: i64,
    /// The charges, and the discounts as negative amounts.
    pub adjustments: Vec<i64>,
}

impl Line {
    pub fn new(quantity: i64, price: i64, rate: Rate, currency: &str) -> Line {
        let minor_units = 10_i64.pow(decimals(currency));
        Line {
            name: None,
            product: None,
            quantity: if price < 0 { -quantity } else { quantity },
            price: price.abs(),
            rate,
            base: share(quantity * minor_units, price, ONE * ONE),
            adjustments: Vec::new(),
        }
    }

    /// Creates a line for one piece at an amount in minor units.
    pub fn flat(amount: i64, rate: Rate, currency: &str) -> Line {
        let price = amount * 10_i64.pow(SCALE - decimals(currency));
        Line::new(ONE, price, rate, currency)
    }

    pub fn amount(&self) -> i64 {
        self.base + self.adjustments.iter().sum::<i64>()
    }

    pub fn is_overdrawn(&self) -> bool {
        self.amount() < 0 && self.quantity > 0
    }
}

/// The amounts at one rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Subtotal {
    pub net: i64,
    pub tax: i64,
}

impl Subtotal {
    pub fn gross(self) -> i64 {
        self.net + self.tax
    }
}

/// Returns subtotals in the order of a VAT breakdown.
pub fn breakdown(subtotals: &BTreeMap<Rate, Subtotal>) -> Vec<(Rate, Subtotal)> {
    let mut rows = Vec::from_iter(subtotals.clone());
    rows.sort_by_key(|(rate, _)| (rate.category, -rate.percent));
    rows
}

/// The amounts of a document.
#[derive(Clone, Debug, Default)]
pub struct Amounts {
    pub is_gross: bool,
    pub lines: Vec<Line>,
    /// The document's charges, and its discounts as negative amounts.
    pub adjustments: Vec<(Rate, i64)>,
    pub subtotals: BTreeMap<Rate, Subtotal>,
    pub prepaid: i64,
    pub rounding: i64,
}

impl Amounts {
    /// Returns the sum of the lines at each rate.
    pub fn line_sums(&self) -> BTreeMap<Rate, i64> {
        let mut sums = BTreeMap::new();
        for line in &self.lines {
            *sums.entry(line.rate).or_default() += line.amount();
        }
        sums
    }

    /// Computes the subtotals from the lines and adjustments.
    pub fn with_subtotals(mut self) -> Amounts {
        let mut sums = self.line_sums();
        for (rate, amount) in &self.adjustments {
            *sums.entry(*rate).or_default() += amount;
        }
        for (rate, sum) in sums {
            let subtotal = if self.is_gross {
                let tax = share(sum, rate.percent, HUNDRED + rate.percent);
                Subtotal {
                    net: sum - tax,
                    tax,
                }
            } else {
                Subtotal {
                    net: sum,
                    tax: rate.tax_on(sum),
                }
            };
            self.subtotals.insert(rate, subtotal);
        }
        self
    }

    pub fn net(&self) -> i64 {
        self.subtotals.values().map(|subtotal| subtotal.net).sum()
    }

    pub fn total(&self) -> i64 {
        self.subtotals
            .values()
            .map(|subtotal| subtotal.gross())
            .sum()
    }

    pub fn payable(&self) -> i64 {
        self.total() - self.prepaid + self.rounding
    }

    /// Returns the expected `lines`, `taxes` and `totals` of a document.
    pub fn json(&self) -> Value {
        let lines = self.lines.iter().map(|line| {
            let mut expected =
                json!({"quantity": decimal(line.quantity, SCALE), "tax": line.rate.json()});
            if let Some(name) = &line.name {
                expected["name"] = json!(name);
                expected["product"] = json!(line.product);
            }
            if self.is_gross {
                expected["gross"] = json!({"amount": line.amount()});
            } else {
                expected["amount"] = json!(line.amount());
            }
            expected
        });
        let taxes = breakdown(&self.subtotals).into_iter().map(|(rate, subtotal)| {
            json!({"tax": rate.json(), "taxable": subtotal.net, "amount": subtotal.tax})
        });
        json!({
            "lines": Vec::from_iter(lines),
            "taxes": Vec::from_iter(taxes),
            "totals": {
                "net": self.net(), "tax": self.total() - self.net(), "total": self.total(),
                "prepaid": self.prepaid, "rounding": self.rounding, "payable": self.payable(),
            },
        })
    }
}
