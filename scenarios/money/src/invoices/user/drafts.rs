//! Generates drafts and their lines.

use super::{
    User, catalog,
    values::{CURRENCIES, maybe, offset, one_of, price, tax},
};
use crate::invoices::model::{amounts::decimals, calendar::date, items, text};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

fn adjustment(rng: &mut SeededRng) -> Value {
    match rng.range(0, 40) {
        0 => json!({"percent": "100"}),
        1 => json!({"amount": "5000"}),
        2..25 => json!({"percent": one_of(rng, &["2", "7.5", "10", "33.33"])}),
        _ => json!({"amount": one_of(rng, &["1", "2"]), "reason": "Agreed"}),
    }
}

pub fn line(rng: &mut SeededRng) -> Value {
    let mut line = json!({});
    if rng.chance(0.3) {
        line["product"] = one_of(rng, &catalog::PRODUCTS);
        maybe(&mut line, "price", 0.3, rng, price);
        maybe(&mut line, "name", 0.2, rng, |_| json!("Special"));
    } else {
        line["name"] = one_of(
            rng,
            &["Design", "Support", "Manual", "Hosting", "Tea & <Cake>"],
        );
        line["price"] = price(rng);
    }
    maybe(&mut line, "quantity", 0.7, rng, |rng| {
        one_of(rng, &["2", "3", "4", "7", "1.5", "2.25"])
    });
    maybe(&mut line, "tax", 0.45, rng, tax);
    maybe(&mut line, "description", 0.2, rng, |_| json!("As agreed"));
    maybe(&mut line, "unit", 0.1, rng, |rng| {
        one_of(rng, &["hour", "kg"])
    });
    maybe(&mut line, "discounts", 0.2, rng, |rng| {
        json!([adjustment(rng)])
    });
    maybe(&mut line, "charges", 0.1, rng, |rng| {
        json!([adjustment(rng)])
    });
    line
}

pub fn lines(rng: &mut SeededRng) -> Value {
    (0..rng.range(1, 4)).map(|_| line(rng)).collect()
}

impl User {
    /// Returns a date relative to today.
    pub(super) fn some_date(&self, rng: &mut SeededRng, offsets: &[i64]) -> Value {
        json!(date(self.model.today + offset(rng, offsets)))
    }

    /// Returns the fields that drafts and subscriptions have in common.
    pub(super) fn terms(&self, rng: &mut SeededRng) -> Value {
        let mut terms = json!({"customer": one_of(rng, &catalog::CUSTOMERS), "lines": lines(rng)});
        maybe(&mut terms, "prices_include_tax", 0.3, rng, |_| json!(true));
        // Other workloads take numbers from the default series.
        let probability = if self.world.is_shared_by_workloads() {
            1.0
        } else {
            0.3
        };
        maybe(&mut terms, "series", probability, rng, |rng| {
            one_of(rng, &["retail", "retail", "monthly"])
        });
        terms
    }

    pub(super) fn draft(&self, rng: &mut SeededRng) -> Value {
        let mut draft = self.terms(rng);
        maybe(&mut draft, "currency", 0.3, rng, |rng| {
            one_of(rng, &CURRENCIES)
        });
        maybe(&mut draft, "language", 0.15, rng, |rng| {
            one_of(rng, &["en", "de", "fr"])
        });
        maybe(&mut draft, "tax", 0.15, rng, tax);
        maybe(&mut draft, "order_reference", 0.2, rng, |rng| {
            json!(format!("PO-{}", rng.range(1, 4)))
        });
        maybe(&mut draft, "buyer_reference", 0.1, rng, |_| {
            json!("Purchasing")
        });
        maybe(&mut draft, "note", 0.25, rng, |_| json!("Thank you"));
        maybe(
            &mut draft,
            "delivery_address",
            0.15,
            rng,
            |_| json!({"street": "Dock 4", "postcode": "3011", "city": "Rotterdam", "country": "NL"}),
        );
        self.add_dates(&mut draft, rng);
        // Subscriptions have no stacked rate, because a proration may lose its parts.
        maybe(&mut draft["lines"][0], "tax", 0.1, rng, |_| {
            json!("stacked")
        });
        self.add_amounts(&mut draft, rng);

        match rng.range(0, 10) {
            0..5 => draft["finalize"] = json!(true),
            5..7 => draft["send"] = json!(true),
            _ => {}
        }
        draft
    }

    fn add_dates(&self, draft: &mut Value, rng: &mut SeededRng) {
        maybe(draft, "issue_date", 0.2, rng, |rng| {
            self.some_date(rng, &[-40, -10, -4, -3, -1, 1, 366, 367])
        });
        maybe(draft, "delivery_date", 0.15, rng, |rng| {
            self.some_date(rng, &[-5, -1, 1, 2, 5])
        });
        maybe(draft, "period", 0.1, rng, |rng| self.some_period(rng));
        match rng.range(0, 10) {
            0 => draft["due_date"] = self.some_date(rng, &[-1, 0, 1, 5]),
            1..3 => draft["due_days"] = json!(offset(rng, &[0, 1, 2, 14, 3_660])),
            _ => {}
        }
        if rng.chance(0.1) {
            draft["lines"][0]["period"] = self.some_period(rng);
        }
    }

    fn some_period(&self, rng: &mut SeededRng) -> Value {
        json!({"start": self.some_date(rng, &[-9, -1]), "end": self.some_date(rng, &[-1, 1, 2, 9])})
    }

    fn add_amounts(&self, draft: &mut Value, rng: &mut SeededRng) {
        maybe(draft, "round_to", 0.15, rng, |rng| {
            json!(offset(rng, &[1, 5, 10]))
        });
        let currency = text(&draft["currency"]);
        let cents = if decimals(currency) == 2 && !currency.is_empty() {
            "4.90"
        } else {
            "4"
        };
        maybe(draft, "prepaid", 0.12, rng, |rng| {
            one_of(rng, &[cents, cents, "10", "50"])
        });

        match rng.range(0, 40) {
            0 => draft["lines"] = json!([]),
            1..4 => {
                let returned =
                    json!({"name": "Return", "price": format!("-{}", text(&price(rng)))});
                draft["lines"] = items(&draft["lines"])
                    .iter()
                    .cloned()
                    .chain([returned])
                    .collect();
            }
            // How a discount is split between positive and negative lines is not specified.
            _ if draft["lines"].to_string().contains("5000") => {}
            _ => {
                maybe(draft, "discounts", 0.25, rng, |rng| {
                    json!([adjustment(rng)])
                });
                maybe(draft, "charges", 0.2, rng, |rng| {
                    let mut charge = json!({"reason": "Shipping", "amount": cents});
                    maybe(&mut charge, "tax", 0.4, rng, tax);
                    json!([charge])
                });
            }
        }
    }
}
