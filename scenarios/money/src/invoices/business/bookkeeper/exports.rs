//! The invoices of an importer, in dollars or euros. Their euros never arrive in full.

use super::Bookkeeper;
use crate::invoices::{
    bank_account::{Purpose, Transfer},
    business::accounting::{BANK_FEES, EUR, RATES, Sale, USD, in_euros},
    check::Check,
    model::{
        amounts::decimal,
        calendar::{Day, date},
        text,
    },
};
use http::Method;
use serde_json::{Value, json};

pub(super) const IMPORTER: &str = "Eagle Imports";
const TOTAL: i64 = 23_800;

impl Bookkeeper {
    /// Adds the customer, and the exchange rates of both months.
    pub(super) async fn set_up_exports(&mut self) -> Check {
        let customer = json!({"name": IMPORTER, "country": "DE"});
        self.write(Method::PATCH, "/invoices/customers/importer", customer)
            .await?;
        let home = json!({"currency": "EUR"});
        self.write(Method::PUT, "/ledger/home-currency", home)
            .await?;

        // The company works from the last week of one month to the second of the next.
        for (day, cents) in RATES {
            let month = if day < 15 {
                self.month.last_day + 1
            } else {
                self.month.first_day
            };
            let path = format!("/ledger/rates/USD/{}", date(month + day - 1));
            self.write(Method::PUT, &path, json!({"rate": decimal(cents, 2)}))
                .await?;
        }
        Ok(())
    }

    /// May settle the importer's oldest invoice, and issue another.
    pub(super) async fn export(&mut self, day: Day) -> Check {
        if !self.exports.is_empty() && self.rng.chance(0.5) {
            let (id, sale) = self.exports.remove(0);
            if self.rng.chance(0.25) {
                let path = format!("/invoices/{id}/credit-notes");
                self.write(Method::POST, &path, json!({})).await?;
                self.sales.push(Sale {
                    day,
                    total: -sale.total,
                    ..sale
                });
            } else {
                self.receive_export(day, id, &sale);
            }
        }

        if self.rng.chance(0.5) {
            let currency = *self.rng.pick(&[USD, USD, EUR]);
            let id = format!("{}-{day}", currency.code.to_lowercase());
            let draft = json!({
                "id": id, "customer": "importer", "currency": currency.code,
                "lines": [{"name": "Work", "price": decimal(TOTAL, 2)}], "prices_include_tax": true, "finalize": true,
            });
            self.write(Method::POST, "/invoices", draft).await?;
            let sale = Sale::new(day, currency, TOTAL);
            self.sales.push(sale);
            self.exports.push((id, sale));
        }
        Ok(())
    }

    fn receive_export(&mut self, day: Day, id: String, sale: &Sale) {
        // The banks deduct charges, or convert at a worse rate than the official one.
        let loss = self.rng.range(1, 300) as i64;
        let (value, purpose) = if sale.currency == EUR {
            (sale.total, Purpose::Short { charges: loss })
        } else {
            let purpose = Purpose::Export {
                billed_on: sale.day,
                dollars: sale.total,
            };
            (in_euros(sale.total, day), purpose)
        };
        self.account.0.push(Transfer {
            day,
            amount: value - loss,
            purpose,
            name: IMPORTER,
            text: id,
            ..Transfer::default()
        });
    }

    /// Returns the assignment of a line from the importer, whose text is the invoice's id.
    pub(super) fn export_target(&self, line: &Value) -> Value {
        // MT940 has upper case, and a tag before the text.
        let id = text(&line["text"])
            .trim_start_matches("SVWZ+")
            .to_lowercase();
        if id.starts_with("eur") {
            self.world.mark("line-split");
            json!({"invoices": [id], "ledger_account": BANK_FEES})
        } else {
            self.world.mark("exchange-difference");
            json!({"invoices": [id]})
        }
    }
}
