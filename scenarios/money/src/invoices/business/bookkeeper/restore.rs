//! Charges of a saved card, and a restore that loses a day with one of them.

use super::Bookkeeper;
use crate::invoices::{
    api::Backoff,
    business::{
        accounting::{EUR, Sale},
        cards,
    },
    check::{Check, Violation, ensure},
    model::{amounts::decimal, text},
};
use holdfast_harness::cluster::{self, Procedures};
use holdfast_host::Host;
use http::Method;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The customer whose saved card the company charges.
pub(super) const SUBSCRIBER: &str = "subscriber";
/// The invoice that is open in the backup.
const INVOICE: &str = "charged-after-backup";

impl Bookkeeper {
    pub(super) async fn add_subscriber(&mut self) -> Check {
        let customer = json!({"name": "Subscriber", "country": "DE", "stripe_customer": "cus_1"});
        let path = format!("/invoices/customers/{SUBSCRIBER}");
        self.write(Method::PATCH, &path, customer).await.map(drop)
    }

    pub(super) async fn bill_subscriber(&mut self, id: &str) -> Check {
        let lines = json!([{"name": "Plan", "price": decimal(cards::TOTAL, 2)}]);
        let draft = json!({"id": id, "customer": SUBSCRIBER, "lines": lines, "prices_include_tax": true, "finalize": true});
        self.write(Method::POST, "/invoices", draft).await?;
        self.sales
            .push(Sale::new(*self.days.end(), EUR, cards::TOTAL));
        Ok(())
    }

    /// Returns the invoice that each successful charge of the saved card names.
    pub(super) fn charged(&self) -> Vec<String> {
        let state = self.outside.state();
        let intents = state.provider.intents.iter();
        let succeeded = intents.filter(|intent| intent["status"] == "succeeded");
        let names = succeeded.map(|intent| text(&intent["metadata"]["holdfast_invoice"]));
        names
            .map(|name| name.trim_start_matches("id:").to_owned())
            .collect()
    }

    fn is_charged(&self, invoice: &str) -> bool {
        self.charged().iter().any(|charged| charged == invoice)
    }

    pub(super) fn check_charged_once(&self) -> Check {
        let charged = self.charged();
        ensure(
            BTreeSet::from_iter(&charged).len() == charged.len(),
            "charged-once",
            || format!("expected at most one charge for each invoice, got {charged:?}"),
        )
    }

    /// Starts a charge, which may be rejected only if the card has paid the invoice.
    pub(super) async fn collect(&mut self, invoice: &str) -> Check {
        let path = format!("/{invoice}/collect");
        if let Err(problem) = self.api.write(Method::POST, &path, &Value::Null).await? {
            ensure(self.is_charged(invoice), "rejection", || {
                format!("{path}: expected success, got {problem}")
            })?;
        }
        self.charging.push(invoice.to_owned());
        Ok(())
    }

    pub(super) async fn await_charges(&mut self) -> Check {
        while let Some(invoice) = self.charging.pop() {
            let mut backoff = Backoff::default();
            while self.api.get(&format!("/{invoice}/proof")).await?["under_way"] != 0 {
                let goal = || format!("the end of the charge of {invoice}");
                backoff.wait(&self.world, goal).await?;
            }
        }
        Ok(())
    }

    /// Takes the backup, and works for a day that the restore will lose. The bank and Stripe remember it.
    pub(super) async fn work_after_backup(&mut self, host: &Host) -> Check {
        self.bill_subscriber(INVOICE).await?;
        self.await_charges().await?;
        let node = *self.rng.pick(&cluster::healthy_nodes(&self.world));
        let operator = Procedures::new(&self.world, host);
        let result = operator.set_restore_point(node).await;
        result.map_err(|violation| Violation(violation.property, violation.message))?;
        let mut missing = self.missing.clone();

        let day = self.begin_day().await?;
        self.receive(day);
        self.advance_stripe();
        self.read_mail().await?;
        // The card may be declined.
        for _ in 0..2 {
            self.collect(INVOICE).await?;
            self.await_charges().await?;
            if self.is_charged(INVOICE) {
                self.world.mark("charge-lost-in-restore");
                break;
            }
        }

        // The restore is on the next day, so that what it finds again must be dated in the past.
        missing.extend([day, self.begin_day().await?]);
        self.missing = missing;
        Ok(())
    }

    /// Resumes billing after the restore, and at once charges the invoice that was open in the backup.
    pub(super) async fn recover(&mut self) -> Check {
        self.api.post("/billing/resume").await?;
        self.collect(INVOICE).await?;
        self.await_charges().await?;
        self.check_charged_once()
    }
}
