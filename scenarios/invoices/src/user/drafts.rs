//! Generates drafts and their lines.

use super::{User, catalog};
use crate::model::{
    amounts::{decimal, decimals},
    calendar::date,
    items, text,
};
use holdfast_sim::draw::Draws;
use serde_json::{Value, json};

/// Stripe counts ISK in other units than ISO 4217, and KWD has no e-invoice.
pub const CURRENCIES: [&str; 5] = ["EUR", "CHF", "JPY", "ISK", "KWD"];

/// Sets a field with the given probability.
pub fn maybe(
    request: &mut Value,
    name: &str,
    probability: f64,
    draws: &mut Draws,
    value: impl FnOnce(&mut Draws) -> Value,
) {
    if draws.chance(probability) {
        request[name] = value(draws);
    }
}

/// Returns one of the given strings.
pub fn one_of(draws: &mut Draws, choices: &[&str]) -> Value {
    json!(draws.pick(choices))
}

pub fn offset(draws: &mut Draws, choices: &[i64]) -> i64 {
    *draws.pick(choices)
}

pub fn tax(draws: &mut Draws) -> Value {
    if draws.chance(0.8) {
        return one_of(draws, &["19", "19", "7", "5.5", "reduced", "changing"]);
    }
    one_of(
        draws,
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

pub fn price(draws: &mut Draws) -> Value {
    json!(match draws.range(0, 10) {
        0..3 => decimal(offset(draws, &[10, 50, 70]), 0),
        3 => decimal(draws.range(100_000, 999_999) as i64, 4),
        _ => decimal(draws.range(500, 9_999) as i64, 2),
    })
}

fn adjustment(draws: &mut Draws) -> Value {
    match draws.range(0, 40) {
        0 => json!({"percent": "100"}),
        1 => json!({"amount": "5000"}),
        2..25 => json!({"percent": one_of(draws, &["2", "7.5", "10", "33.33"])}),
        _ => json!({"amount": one_of(draws, &["1", "2"]), "reason": "Agreed"}),
    }
}

pub fn line(draws: &mut Draws) -> Value {
    let mut line = json!({});
    if draws.chance(0.3) {
        line["product"] = one_of(draws, &catalog::PRODUCTS);
        maybe(&mut line, "price", 0.3, draws, price);
        maybe(&mut line, "name", 0.2, draws, |_| json!("Special"));
    } else {
        line["name"] = one_of(
            draws,
            &["Design", "Support", "Manual", "Hosting", "Tea & <Cake>"],
        );
        line["price"] = price(draws);
    }
    maybe(&mut line, "quantity", 0.7, draws, |draws| {
        one_of(draws, &["2", "3", "4", "7", "1.5", "2.25"])
    });
    maybe(&mut line, "tax", 0.45, draws, tax);
    maybe(&mut line, "description", 0.2, draws, |_| json!("As agreed"));
    maybe(&mut line, "unit", 0.1, draws, |draws| {
        one_of(draws, &["hour", "kg"])
    });
    maybe(&mut line, "discounts", 0.2, draws, |draws| {
        json!([adjustment(draws)])
    });
    maybe(&mut line, "charges", 0.1, draws, |draws| {
        json!([adjustment(draws)])
    });
    line
}

pub fn lines(draws: &mut Draws) -> Value {
    (0..draws.range(1, 4)).map(|_| line(draws)).collect()
}

impl User {
    /// Returns a date relative to today.
    pub(super) fn some_date(&self, draws: &mut Draws, offsets: &[i64]) -> Value {
        json!(date(self.model.today + offset(draws, offsets)))
    }

    /// Returns the fields that drafts and subscriptions have in common.
    pub(super) fn terms(&self, draws: &mut Draws) -> Value {
        let mut terms =
            json!({"customer": one_of(draws, &catalog::CUSTOMERS), "lines": lines(draws)});
        maybe(&mut terms, "prices_include_tax", 0.3, draws, |_| {
            json!(true)
        });
        // Other workloads take numbers from the default series.
        let probability = if self.world.is_shared_by_workloads() {
            1.0
        } else {
            0.3
        };
        maybe(&mut terms, "series", probability, draws, |draws| {
            one_of(draws, &["retail", "retail", "monthly"])
        });
        terms
    }

    pub(super) fn draft(&self, draws: &mut Draws) -> Value {
        let mut draft = self.terms(draws);
        maybe(&mut draft, "currency", 0.3, draws, |draws| {
            one_of(draws, &CURRENCIES)
        });
        maybe(&mut draft, "language", 0.15, draws, |draws| {
            one_of(draws, &["en", "de", "fr"])
        });
        maybe(&mut draft, "tax", 0.15, draws, tax);
        maybe(&mut draft, "order_reference", 0.2, draws, |draws| {
            json!(format!("PO-{}", draws.range(1, 4)))
        });
        maybe(&mut draft, "buyer_reference", 0.1, draws, |_| {
            json!("Purchasing")
        });
        maybe(&mut draft, "note", 0.25, draws, |_| json!("Thank you"));
        maybe(
            &mut draft,
            "delivery_address",
            0.15,
            draws,
            |_| json!({"street": "Dock 4", "postcode": "3011", "city": "Rotterdam", "country": "NL"}),
        );
        self.add_dates(&mut draft, draws);
        // Subscriptions have no stacked rate, because a proration may lose its parts.
        maybe(&mut draft["lines"][0], "tax", 0.1, draws, |_| {
            json!("stacked")
        });
        self.add_amounts(&mut draft, draws);

        match draws.range(0, 10) {
            0..5 => draft["finalize"] = json!(true),
            5..7 => draft["send"] = json!(true),
            _ => {}
        }
        draft
    }

    fn add_dates(&self, draft: &mut Value, draws: &mut Draws) {
        maybe(draft, "issue_date", 0.2, draws, |draws| {
            self.some_date(draws, &[-40, -10, -4, -3, -1, 1, 366, 367])
        });
        maybe(draft, "delivery_date", 0.15, draws, |draws| {
            self.some_date(draws, &[-5, -1, 1, 2, 5])
        });
        maybe(draft, "period", 0.1, draws, |draws| self.some_period(draws));
        match draws.range(0, 10) {
            0 => draft["due_date"] = self.some_date(draws, &[-1, 0, 1, 5]),
            1..3 => draft["due_days"] = json!(offset(draws, &[0, 1, 2, 14, 3_660])),
            _ => {}
        }
        if draws.chance(0.1) {
            draft["lines"][0]["period"] = self.some_period(draws);
        }
    }

    fn some_period(&self, draws: &mut Draws) -> Value {
        json!({"start": self.some_date(draws, &[-9, -1]), "end": self.some_date(draws, &[-1, 1, 2, 9])})
    }

    fn add_amounts(&self, draft: &mut Value, draws: &mut Draws) {
        maybe(draft, "round_to", 0.15, draws, |draws| {
            json!(offset(draws, &[1, 5, 10]))
        });
        let currency = text(&draft["currency"]);
        let cents = if decimals(currency) == 2 && !currency.is_empty() {
            "4.90"
        } else {
            "4"
        };
        maybe(draft, "prepaid", 0.12, draws, |draws| {
            one_of(draws, &[cents, cents, "10", "50"])
        });

        match draws.range(0, 40) {
            0 => draft["lines"] = json!([]),
            1..4 => {
                let returned =
                    json!({"name": "Return", "price": format!("-{}", text(&price(draws)))});
                draft["lines"] = items(&draft["lines"])
                    .iter()
                    .cloned()
                    .chain([returned])
                    .collect();
            }
            // How a discount is split between positive and negative lines is not specified.
            _ if draft["lines"].to_string().contains("5000") => {}
            _ => {
                maybe(draft, "discounts", 0.25, draws, |draws| {
                    json!([adjustment(draws)])
                });
                maybe(draft, "charges", 0.2, draws, |draws| {
                    let mut charge = json!({"reason": "Shipping", "amount": cents});
                    maybe(&mut charge, "tax", 0.4, draws, tax);
                    json!([charge])
                });
            }
        }
    }
}
