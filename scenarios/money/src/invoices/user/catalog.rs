//! The steps that change the seller, customers, products, rates, series and webhooks.

use super::{
    User,
    values::{CURRENCIES, maybe, offset, one_of, price, tax},
};
use crate::invoices::{
    SECOND,
    api::call,
    check::{Check, agree, compare},
    model::{
        EXCHANGE_RATES,
        amounts::{SCALE, STACKED, decimal},
        calendar::date,
        text,
    },
    outside::{SENDER, WEB},
};
use holdfast_sim::{clock::WORLD_BEGINS, draw::SeededRng};
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

pub const CUSTOMERS: [&str; 3] = ["customer-1", "customer-2", "customer-3"];
pub const PRODUCTS: [&str; 2] = ["seat", "chair"];
/// Time zones with their offsets in hours. A run starts near noon there, so no clock fault changes the date.
const TIME_ZONES: [(&str, i64); 2] = [("Pacific/Auckland", 13), ("Pacific/Honolulu", -10)];
/// The seller's optional fields. Another workload may set its own.
const SELLER_DETAILS: [(&str, &str); 11] = [
    ("street", "Am Markt 1\nHinterhaus"),
    ("postcode", "53111"),
    ("city", "Bonn"),
    ("region", "NRW"),
    ("tax_number", "205/5701/0815"),
    ("legal", "Registered in Bonn"),
    ("contact", "Accounts"),
    ("phone", "+49 228 0000"),
    ("bic", "COBADEFFXXX"),
    ("account_name", "Seller & Partners"),
    ("peppol_id", "9930:DE123456789"),
];

fn customer(id: &str) -> Value {
    match id {
        "customer-1" => json!({
            "name": "Café des Arts", "country": "FR", "vat_id": "FR40303265045", "email": "arts@buyer.example",
            "iban": "FR1420041010050500013M02606", "stripe_customer": "cus_1", "stripe_payment_method": "pm_1",
            "street": "3 rue Neuve\nBâtiment B\n2e étage", "postcode": "69001", "city": "Lyon", "region": "Rhône",
            "registration": "RCS 303265045", "contact": "Purchasing", "peppol_id": "9957:FR40303265045",
        }),
        "customer-2" => json!({
            "name": "Kreis Druck", "country": "DE", "vat_id": "DE811907980", "email": "druck@buyer.example",
            "due_days": 1, "language": "de", "stripe_customer": "cus_2", "postcode": "50667", "city": "Köln",
            "buyer_reference": "04011000-12345-03",
        }),
        _ => json!({
            "name": "Alpen Sport", "country": "CH", "email": "sport@buyer.example", "currency": "CHF",
            "iban": "CH9300762011623852957", "buyer_reference": "Sports", "stripe_customer": "cus_1",
        }),
    }
}

fn product(id: &str, rng: &mut SeededRng) -> Value {
    let prices = json!({"EUR": price(rng), "CHF": price(rng), "JPY": price(rng)});
    let mut product = json!({"name": format!("Deluxe {id}"), "prices": prices});
    maybe(&mut product, "tax", 0.6, rng, |rng| {
        one_of(rng, &["7", "reduced", "changing", ""])
    });
    product
}

fn customer_update(rng: &mut SeededRng) -> Value {
    match rng.range(0, 10) {
        7 => json!({"peppol_id": one_of(rng, &["", "9930:DE811907980"])}),
        8 => json!({*rng.pick(&["city", "postcode", "buyer_reference"]): ""}),
        0 => json!({"email": one_of(rng, &["", "new@buyer.example"])}),
        1 => json!({"tax": if rng.chance(0.5) { tax(rng) } else { json!("") }}),
        2 => json!({"name": one_of(rng, &["Renamed Ltd", ""])}),
        3 => json!({"due_days": offset(rng, &[0, 2, 10]), "language": "fr"}),
        4 => json!({"stripe_customer": one_of(rng, &["", "cus_3"]), "stripe_payment_method": ""}),
        5 => json!({"vat_id": one_of(rng, &["", "ATU13585627"])}),
        6 => json!({"currency": one_of(rng, &["EUR", "CHF"])}),
        _ => json!({"stripe_payment_method": "pm_2"}),
    }
}

fn seller_update(rng: &mut SeededRng) -> Value {
    match rng.range(0, 6) {
        4 => {
            let codes = [
                ("sort_code", "12-34-56"),
                ("routing_number", "021000021"),
                ("bank_code", "062-000"),
            ];
            let (name, code) = *rng.pick(&codes);
            let mut fields = json!({"account_number": "7".repeat(40), "sort_code": "", "routing_number": "", "bank_code": ""});
            fields[name] = json!(code);
            fields
        }
        0..2 => json!({"reminders": one_of(rng, &["", "1", "1,2,3", "2,5", "3,10"])}),
        2 => {
            json!({"due_days": offset(rng, &[0, 3, 7]), "language": one_of(rng, &["en", "fr"])})
        }
        3 => {
            json!({"tax": one_of(rng, &["19", "20"]), "currency": one_of(rng, &["EUR", "CHF"])})
        }
        _ => {
            json!({"note": one_of(rng, &["", "Closed in August"]), "terms": one_of(rng, &["", "Net"])})
        }
    }
}

impl User {
    pub(super) async fn set_up(&mut self, rng: &mut SeededRng) -> Check {
        let (time_zone, hours) = *rng.pick(&TIME_ZONES);
        let seconds = WORLD_BEGINS.as_nanos() / SECOND + self.world.now().as_secs();
        self.model.today = (seconds as i64 + hours * 3_600) / 86_400;

        let mut seller = json!({
            "name": "Seller", "country": "DE", "vat_id": "DE123456789", "registration": "HRB 1", "email": SENDER,
            "iban": "DE89370400440532013000", "tax": "19", "reminders": "1,3", "time_zone": time_zone,
        });
        maybe(&mut seller, "due_days", 0.8, rng, |_| json!(3));
        for (name, value) in SELLER_DETAILS {
            if rng.chance(0.7) && !self.world.is_shared_by_workloads() {
                seller[name] = json!(value);
            }
        }
        // The model has the rules of data version 20.
        let policy = call(
            Method::PUT,
            "/billing/credit-policy",
            &json!({"mode": if self.model.is_credit_automatic { "automatic" } else { "manual" }}),
        );
        self.api.expect(&policy).await?;
        if rng.chance(0.3) && !self.world.is_shared_by_workloads() {
            seller["tax_currency"] = json!("EUR");
            for currency in ["CHF", "JPY", "ISK"] {
                self.set_exchange_rate(currency, rng).await?;
            }
        }
        self.set("seller", "", &seller).await?;
        // Another workload may rename the seller.
        self.model
            .records
            .entry("seller")
            .or_default()
            .entry(String::new())
            .and_modify(|seller| {
                seller.as_object_mut().map(|fields| fields.remove("name"));
            });
        self.resume().await?;

        for id in ["reduced", "changing"] {
            let rate = self.rate(id, rng);
            self.set("rates", id, &rate).await?;
        }
        let parts: Value = STACKED
            .iter()
            .map(|(name, percent)| (*name, decimal(*percent, SCALE)))
            .collect();
        self.set(
            "rates",
            "stacked",
            &json!({"percent": "14.975", "parts": parts}),
        )
        .await?;
        for id in CUSTOMERS {
            self.set("customers", id, &customer(id)).await?;
        }
        for id in PRODUCTS {
            self.set("products", id, &product(id, rng)).await?;
        }
        self.set("series", "retail", &json!({"pattern": "RET-{000}-X"}))
            .await?;
        self.set(
            "series",
            "monthly",
            &json!({"pattern": "MON{yy}{month}-{00}"}),
        )
        .await?;
        self.add_webhook("shop", json!({})).await
    }

    /// Creates or updates a record, and checks the response.
    pub(super) async fn set(
        &mut self,
        collection: &'static str,
        id: &str,
        fields: &Value,
    ) -> Check {
        self.settle_all().await?;
        let path = format!("/{collection}/{id}");
        let path = path.trim_end_matches('/');
        let response = self.api.write(Method::PATCH, path, fields).await?;
        let subject = format!("PATCH {path}");
        if let Some(((), record)) =
            agree(&subject, self.model.set(collection, id, fields), response)?
        {
            compare(
                "records",
                &subject,
                self.model.record(collection, id),
                &record,
            )?;
            if let Some(secret) = record["secret"].as_str() {
                let secrets = &mut self.outside.state().webhooks.secrets;
                let known = secrets
                    .entry(id.to_owned())
                    .or_insert_with(|| secret.to_owned());
                compare("webhooks", &subject, &json!({"secret": known}), &record)?;
            }
        }
        self.follow_renewals().await
    }

    pub(super) async fn remove(&mut self, collection: &'static str, id: &str) -> Check {
        self.settle_all().await?;
        let path = format!("/{collection}/{id}");
        let response = self.api.write(Method::DELETE, &path, &Value::Null).await?;
        agree(
            &format!("DELETE {path}"),
            self.model.remove(collection, id),
            response,
        )
        .map(drop)
    }

    async fn set_exchange_rate(&mut self, currency: &str, rng: &mut SeededRng) -> Check {
        let day = self.model.today + offset(rng, &[-31, -30, -5, -5, 0, 1]);
        let rate = json!({"rate": decimal(rng.range(50, 20_000) as i64, SCALE)});
        self.set(
            EXCHANGE_RATES,
            &format!("{currency}-EUR-{}", date(day)),
            &rate,
        )
        .await
    }

    fn rate(&self, id: &str, rng: &mut SeededRng) -> Value {
        let mut rate = json!({"percent": one_of(rng, &["7", "8.1", "16"])});
        if id == "changing" {
            let soon = self.model.today + offset(rng, &[0, 1, 2]);
            rate["changes"] = json!({date(soon): "21", date(soon + 7): "23"});
        }
        rate
    }

    pub(super) async fn edit_catalog(&mut self, rng: &mut SeededRng) -> Check {
        if !self.model.seller()["tax_currency"].is_null() && rng.chance(0.3) {
            let currency = *rng.pick(&CURRENCIES[1..]);
            return self.set_exchange_rate(currency, rng).await;
        }
        let (collection, id) = match rng.range(0, 12) {
            0..4 => ("customers", *rng.pick(&CUSTOMERS)),
            4..6 => ("products", *rng.pick(&PRODUCTS)),
            6..8 => ("rates", *rng.pick(&["reduced", "changing"])),
            8..10 => return self.edit_series(rng).await,
            _ => return self.set("seller", "", &seller_update(rng)).await,
        };
        if rng.chance(0.15) {
            self.remove(collection, id).await?;
            if rng.chance(0.5) {
                return Ok(());
            }
        }

        let is_missing = self.model.record(collection, id).is_null();
        let fields = match collection {
            "customers" if rng.chance(if is_missing { 0.9 } else { 0.25 }) => customer(id),
            "customers" => customer_update(rng),
            "products" => product(id, rng),
            _ => self.rate(id, rng),
        };
        self.set(collection, id, &fields).await
    }

    async fn edit_series(&mut self, rng: &mut SeededRng) -> Check {
        let all = ["invoice", "credit-note", "retail", "monthly"];
        let id = *rng.pick(&all[usize::from(self.world.is_shared_by_workloads())..]);
        let fields = if rng.chance(0.25) {
            json!({"pattern": one_of(rng, &["RE-{year}-{0000}", "RET-{000}-X"])})
        } else {
            let last = self
                .model
                .last_counter(self.model.pattern(id).unwrap_or_default());
            json!({"first": (last + offset(rng, &[0, 1, 2, 98])).max(1)})
        };
        self.set("series", id, &fields).await
    }

    async fn add_webhook(&mut self, id: &str, mut fields: Value) -> Check {
        fields["url"] = json!(format!("{WEB}/hooks/{id}"));
        self.set("webhooks", id, &fields).await
    }

    pub(super) async fn edit_webhook(&mut self, rng: &mut SeededRng) -> Check {
        let kinds = [
            "invoice.finalized",
            "invoice.paid",
            "invoice.sent",
            "invoice.credited",
            "credit_note.issued",
        ];
        let events = Vec::from_iter(kinds.into_iter().filter(|_| rng.chance(0.4)));
        let mut fields = json!({"events": events});
        let extra = self.model.records["webhooks"]
            .keys()
            .find(|id| *id != "shop")
            .cloned();

        match (rng.range(0, 4), extra) {
            (0, _) => {
                // The outage outlasts the outbox's own retries.
                self.outside.state().webhooks.down_until =
                    self.world.now() + Duration::from_secs(6);
                Ok(())
            }
            (_, None) => {
                maybe(&mut fields, "secret", 0.5, rng, |_| {
                    json!(format!("whsec_{}", "c2VjcmV0".repeat(4)))
                });
                self.add_webhook(&format!("hook-{}", self.step), fields)
                    .await
            }
            (1, Some(id)) => self.set("webhooks", &id, &fields).await,
            (_, Some(id)) => {
                {
                    let receiver = &mut self.outside.state().webhooks;
                    receiver.secrets.remove(&id);
                    receiver.inbox.retain(|(webhook, _), _| *webhook != id);
                }
                self.remove("webhooks", &id).await
            }
        }
    }

    /// Reads the records of a collection, as a list and one by one.
    pub(super) async fn read_catalog(&mut self, rng: &mut SeededRng) -> Check {
        let collection = *rng.pick(&[
            "seller",
            "customers",
            "products",
            "rates",
            "series",
            "webhooks",
        ]);
        let records = self
            .model
            .records
            .get(collection)
            .cloned()
            .unwrap_or_default();
        if collection == "seller" {
            return compare(
                "records",
                "seller",
                &records[""],
                &self.api.get("/seller").await?,
            );
        }

        let mut listed = self
            .api
            .list(&format!("/{collection}"), rng.range(1, 4), "")
            .await?;
        listed.retain(|record| {
            collection != "customers" || text(&record["id"]).starts_with("customer-")
        });
        let expected = records.iter().map(|(id, record)| {
            let mut record = record.clone();
            record["id"] = json!(id);
            if collection == "webhooks" {
                record["secret"] = Value::Null;
                record["url"] = json!("http://outside/…");
            }
            record
        });
        compare("records", collection, &expected.collect(), &json!(listed))?;

        if let Some((id, record)) = records
            .first_key_value()
            .filter(|_| matches!(collection, "customers" | "products"))
        {
            compare(
                "records",
                id,
                record,
                &self.api.get(&format!("/{collection}/{id}")).await?,
            )?;
        }
        Ok(())
    }
}
