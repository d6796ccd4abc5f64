//! Invoices in dollars, which are paid in euros or credited.

use super::Bookkeeper;
use crate::{
    business::{
        accounting::{RATES, Sale, USD, in_euros},
        bank::{Purpose, Transfer},
    },
    check::Check,
    model::{
        amounts::decimal,
        calendar::{Day, date},
        text,
    },
};
use http::Method;
use serde_json::json;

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

    /// May settle the oldest invoice in dollars, and issue another.
    pub(super) async fn export(&mut self, day: Day) -> Check {
        if !self.exports.is_empty() && self.draws.chance(0.5) {
            let (number, sale) = self.exports.remove(0);
            if self.draws.chance(0.3) {
                let path = format!("/invoices/{number}/credit-notes");
                self.write(Method::POST, &path, json!({})).await?;
                self.sales.push(Sale {
                    day,
                    total: -sale.total,
                    ..sale
                });
            } else {
                // The customer's bank converts at a worse rate than the official one.
                let margin = self.draws.range(0, 300) as i64;
                self.account.0.push(Transfer {
                    day,
                    amount: in_euros(sale.total, day) - margin,
                    purpose: Purpose::Export {
                        billed_on: sale.day,
                        dollars: sale.total,
                    },
                    name: IMPORTER,
                    text: number,
                    ..Transfer::default()
                });
            }
        }

        if self.draws.chance(0.4) {
            let draft = json!({
                "id": format!("export-{day}"), "customer": "importer", "currency": USD.code,
                "lines": [{"name": "Work", "price": decimal(TOTAL, 2)}], "prices_include_tax": true, "finalize": true,
            });
            let invoice = self.write(Method::POST, "/invoices", draft).await?;
            let sale = Sale::new(day, USD, TOTAL);
            self.sales.push(sale);
            self.exports
                .push((text(&invoice["number"]).to_owned(), sale));
        }
        Ok(())
    }
}
