//! Sets up the services for the shop.

use crate::{
    NAME, RANKING, Result, Shop,
    catalog::{GONE, PRODUCTS},
    expect,
};
use serde_json::{Value, json};

const RANKER: &[u8] = include_bytes!("../ranker.onnx");
const MAX_RESUMES: usize = 100;

impl Shop {
    /// Performs all setup steps needed before the first visitor.
    pub async fn open(&self) -> Result {
        self.crawl().await?;
        self.check_links().await?;
        self.add_model().await?;
        self.start_experiment().await?;
        self.open_books().await
    }

    /// Crawls the site into the search index. Returns the number of pages.
    pub(crate) async fn crawl(&self) -> Result<usize> {
        let job = json!({"urls": [format!("{}/", self.settings.site)], "index": NAME});
        let job = self.rest.post("/v1/crawl/jobs", job).await?;
        let target = format!("/v1/crawl/jobs/{}", text(&job["id"]));
        let has_stopped = |job: &Value| job["status"] != "running";
        let mut job = self.rest.wait(&target, has_stopped).await?;
        // A full disk pauses a job.
        for _ in 0..MAX_RESUMES {
            if job["is_stuck"] != true {
                break;
            }
            let resume = format!("{target}/resume");
            self.rest.post(&resume, json!({})).await?;
            job = self.rest.wait(&target, has_stopped).await?;
        }
        let pages = PRODUCTS.len() + 1;
        expect("the crawl", &job["status"], &json!("finished"))?;
        expect("pages crawled", &job["pages"], &json!(pages))?;
        Ok(pages)
    }

    /// Checks the site's links, exactly one of which is broken. Returns that link's target.
    pub(crate) async fn check_links(&self) -> Result<String> {
        let site = &self.settings.site;
        let job = json!({"start_urls": [format!("{site}/")], "options": {"gap_ms": 0}});
        let job = self.rest.post("/v1/links/jobs", job).await?;
        let target = format!("/v1/links/jobs/{}", text(&job["id"]));
        let is_done = |job: &Value| job["status"] == "completed";
        self.rest.wait(&target, is_done).await?;
        let broken = format!("{target}/results?filter=broken");
        let broken = self.rest.get(&broken).await?;
        let broken = broken["results"].as_array().into_iter().flatten();
        let gone = format!("{site}{GONE}");
        let targets = Vec::from_iter(broken.map(|link| text(&link["target"])));
        expect("broken links", targets, vec![&gone])?;
        Ok(gone)
    }

    pub(crate) async fn add_model(&self) -> Result {
        let added = self.rest.upload("/v1/models/ranker/versions", RANKER);
        added.await.map(drop)
    }

    /// Creates the flag that selects the ranking of hits, and starts an experiment that assigns its variants.
    pub(crate) async fn start_experiment(&self) -> Result {
        let variants = json!({"relevance": "relevance", "model": "model"});
        let flag = json!({"state": "ENABLED", "variants": variants, "defaultVariant": "relevance"});
        let file = json!({"flags": {RANKING: flag}}).to_string();
        let file = json!({"set": NAME, "definition": file});
        self.rest.put("/v1/flags/definition", file).await?;
        let plan = json!({
            "id": RANKING,
            "hypothesis": "More visitors buy if the model ranks their hits.",
            "flag": RANKING,
            "set": NAME,
            "variants": ["relevance", "model"],
            "window": "1m",
            "metrics": [{"name": "bought", "kind": "proportion", "event": "order"}],
        });
        self.rest
            .post("/v1/experiments", json!({"plan": plan}))
            .await?;
        let start = format!("/v1/experiments/{RANKING}/start");
        self.rest.post(&start, json!({})).await?;
        let flags = format!("/v1/flags/definition?set={NAME}");
        let flags = self.rest.get(&flags).await?;
        self.record().flags_version = flags["version"].as_u64().unwrap_or(0);
        Ok(())
    }

    /// Registers the seller, its bank account and its supplier, and creates the sales table.
    pub(crate) async fn open_books(&self) -> Result {
        let name = "Demo Shop GmbH";
        let iban = "DE89370400440532013000";
        let seller = json!({
            "name": name, "street": "Marktplatz 1", "postcode": "20095", "city": "Hamburg", "country": "DE", "vat_id": "DE123456789",
        });
        let account = json!({"name": name, "iban": iban, "currency": self.settings.currency});
        let workshop = json!({"name": "Demo Workshop", "iban": "DE02120300000000202051"});
        for (target, record) in [
            ("/v1/invoices/seller", seller),
            ("/v1/payouts/accounts/shop", account),
            // This rail pays immediately and needs no bank.
            ("/v1/payouts/rails/test", json!({"account": "shop"})),
            ("/v1/payouts/recipients/workshop", workshop),
        ] {
            self.rest.patch(target, record).await?;
        }
        let table = "CREATE TABLE IF NOT EXISTS sales (id text, at timestamptz, visitor text, variant text, product text, net numeric(12,2))";
        self.rest.sql(table, json!([])).await.map(drop)
    }
}

/// Returns a JSON value as a string, or an empty string if it is not one.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
