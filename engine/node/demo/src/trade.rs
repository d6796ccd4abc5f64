//! A visit, from the search to the order's invoice and payout.

use crate::{
    Fault, NAME, NOTES, RANKING, Result, Shop,
    catalog::{PRODUCTS, Product, VAT, WORDS, major},
    expect,
    open::text,
};
use holdfast_api::{percent_encode, rfc3339};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::json;

/// The share of a price that goes to the workshop, in percent.
const WORKSHOP_SHARE: i64 = 60;

/// An order that all services have acknowledged.
#[derive(Clone, Debug)]
pub(crate) struct Order {
    /// The ID of its invoice, payment, payout, row and event.
    pub id: String,
    /// The price in cents, excluding VAT.
    pub net: i64,
}

impl Order {
    pub fn gross(&self) -> i64 {
        self.net * (100 + VAT) / 100
    }

    pub fn payout(&self) -> i64 {
        self.net * WORKSHOP_SHARE / 100
    }
}

/// Returns the name of a visitor.
pub(crate) fn visitor(number: usize) -> String {
    format!("visitor-{}", number + 1)
}

impl Shop {
    /// Serves the next visitor, who searches for a word and may buy the first hit. Visits must not run concurrently.
    pub async fn visit(&self) -> Result {
        let number = self.record().variants.len();
        let mut taste = ChaCha8Rng::seed_from_u64(number as u64);
        let variant = self.variant(&visitor(number)).await?;
        self.record().variants.push(variant.clone());
        let hits = self.search(WORDS[number % WORDS.len()]).await?;
        let first = match variant.as_str() {
            "model" => self.best(&hits).await?,
            _ => hits[0],
        };
        let percent = (first.appeal() * 10.0 - 15.0) as u32;
        if taste.next_u32() % 100 < percent {
            let order = self.order(&visitor(number), &variant, first).await?;
            self.record().orders.push(order);
        }
        Ok(())
    }

    /// Adds a line to the staff notes. Each line must be unique.
    pub async fn note(&self, line: String) -> Result {
        let changes = json!({"changes": [{"write": {"text": format!("{line}\n")}}]});
        self.rest.post(NOTES, changes).await?;
        self.record().notes.push(line);
        Ok(())
    }

    /// Evaluates the flag for a visitor and returns the variant. This also records an exposure to the experiment.
    async fn variant(&self, visitor: &str) -> Result<String> {
        let context = json!({"targetingKey": visitor}).to_string();
        let context = percent_encode(context.as_bytes());
        let version = self.record().flags_version;
        let target =
            format!("/v1/flags/evaluate/{RANKING}?set={NAME}&at_least={version}&context={context}");
        Ok(text(&self.rest.get(&target).await?["variant"]).to_owned())
    }

    /// Finds the products with a word in their name, most relevant first.
    async fn search(&self, word: &str) -> Result<Vec<&'static Product>> {
        let target = format!("/v1/search/indexes/{NAME}/query?q=title:{word}");
        let found = self.rest.get(&target).await?;
        let hits = found["hits"].as_array().into_iter().flatten();
        let product = |title| PRODUCTS.iter().find(|product| product.name == title);
        let hits = Vec::from_iter(hits.filter_map(|hit| product(text(&hit["document"]["title"]))));
        let mut names = Vec::from_iter(hits.iter().map(|product| product.name));
        names.sort_unstable();
        let all = PRODUCTS.iter().map(|product| product.name);
        let expected = all.filter(|name| name.ends_with(word)).collect();
        expect(&format!("hits for {word}"), names, expected)?;
        Ok(hits)
    }

    /// Scores the hits with the model and returns the best.
    async fn best(&self, hits: &[&'static Product]) -> Result<&'static Product> {
        let rows = Vec::from_iter(
            hits.iter()
                .flat_map(|product| [product.rating, product.price as f32]),
        );
        let input =
            json!({"name": "features", "datatype": "FP32", "shape": [hits.len(), 2], "data": rows});
        let response = self
            .rest
            .post("/v2/models/ranker/infer", json!({"inputs": [input]}));
        let response = response.await?;
        let mut best = (f64::MIN, hits[0]);
        for (row, hit) in hits.iter().enumerate() {
            let score = response["outputs"][0]["data"][row].as_f64();
            let score = score.filter(|score| (score - f64::from(hit.appeal())).abs() < 1e-4);
            let score = score.ok_or_else(|| Fault::Wrong(format!("{hits:?} score {response}")))?;
            if score > best.0 {
                best = (score, hit);
            }
        }
        Ok(best.1)
    }

    /// Bills the visitor, pays the workshop, and records the sale. The first two steps produce the ledger entries.
    async fn order(&self, visitor: &str, variant: &str, product: &Product) -> Result<Order> {
        let rest = &self.rest;
        let currency = self.settings.currency;
        let id = visitor.replace("visitor", "order");
        let order = Order {
            id: id.clone(),
            net: product.price * 100,
        };
        let customer = json!({"name": visitor, "street": "Lindenweg 2", "postcode": "50667", "city": "Köln", "country": "DE"});
        rest.patch(&format!("/v1/invoices/customers/{visitor}"), customer)
            .await?;
        let line = json!({"name": product.name, "price": product.price, "tax": VAT});
        let invoice = json!({"id": id, "customer": visitor, "currency": currency, "lines": [line], "finalize": true});
        rest.post("/v1/invoices", invoice).await?;
        let payment = json!({"id": id, "method": "card"});
        rest.post(&format!("/v1/invoices/{id}/payments"), payment)
            .await?;
        let payout = json!({"id": id, "recipient": "workshop", "amount": major(order.payout()), "currency": currency, "reference": product.name});
        rest.post("/v1/payouts", payout).await?;
        let now = rfc3339(self.host.unix_time());
        let net = major(order.net);
        let row = json!([id, now, visitor, variant, product.name, net]);
        rest.sql("INSERT INTO sales VALUES ($1, $2, $3, $4, $5, $6)", row)
            .await?;
        let event = json!([{"time": now, "unit": visitor, "event": "order", "id": id}]);
        rest.post("/v1/experiments/events", event).await?;
        Ok(order)
    }
}
