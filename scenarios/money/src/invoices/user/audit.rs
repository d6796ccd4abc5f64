//! The final checks, once no task is pending.

use super::{User, files::E_INVOICES, reads::Filter, values::CURRENCIES};
use crate::invoices::{
    api::{Api, Backoff},
    check::{Check, Violation, compare, ensure},
    model::{amounts::fixed, items, text},
};
use holdfast_client::{Call, Effect};
use holdfast_harness::cluster;
use holdfast_host::Host;
use holdfast_sim::draw::{Domain, SeededRng};
use http::Method;
use serde_json::json;
use std::collections::BTreeMap;

/// Maximum number of documents whose e-invoices are checked.
const MAX_EXPORTS: usize = 8;
/// The codes of the ledger accounts that invoices and the bank book open.
const LEDGER_CODES: [u16; 2] = [380, 493];

impl User {
    /// Checks the complete state from a new machine, which must be the caller's.
    pub async fn audit(&mut self, host: &Host) -> Check {
        let requests = self.api.requests;
        self.api = Api::new(&self.world, host);
        self.api.requests = requests;
        if cluster::is_restored(&self.world) {
            self.resume_after_restore().await?;
        }
        self.await_idle().await?;

        self.read_invoices(&Filter::default(), 100).await?;
        self.read_events(100).await?;
        self.read_subscriptions(100).await?;
        self.check_failed_tasks().await?;
        self.check_no_charges()?;
        self.check_deliveries()?;
        self.check_ledger().await?;
        let trail = cluster::check_audit_trail(&self.world, "invoices").await;
        trail.map_err(|violation| Violation(violation.property, violation.message))?;
        for index in 0..self.model.invoices.len() {
            self.check_mails(index)?;
            if !self.model.invoices[index].entries.is_empty() {
                let proof = self.read_proof(index).await?;
                self.check_proof(index, &proof)?;
                compare(
                    "books-agree",
                    &self.model.invoices[index].id,
                    &json!({"books_agree": true}),
                    &proof,
                )?;
            }
        }
        self.audit_files().await
    }

    /// Checks the reports, and the e-invoices of some documents.
    async fn audit_files(&mut self) -> Check {
        let mut rng = SeededRng::new(
            self.world.plan().seed,
            Domain::Workload,
            crate::invoices::SWARM + 1,
        );
        let invoices = &self.model.invoices;
        let is_issued =
            |index: &usize| invoices[*index].number.is_some() && !invoices[*index].is_deleted;
        let mut issued = Vec::from_iter((0..invoices.len()).filter(is_issued));
        rng.shuffle(&mut issued);

        for index in issued.into_iter().take(MAX_EXPORTS) {
            let format = *rng.pick(&E_INVOICES);
            self.export(index, format).await?;
        }
        self.read_reports(&mut rng).await
    }

    /// Follows the manual's procedure. Nothing was billed after the backup, so no subscription must be cancelled.
    async fn resume_after_restore(&mut self) -> Check {
        self.model.is_paused = true;
        self.expect_paused("a backup was restored").await?;
        let last = self
            .model
            .last_counter(self.model.pattern("invoice").unwrap_or_default());
        self.set("series", "invoice", &json!({"first": last + 10}))
            .await?;
        self.resume().await?;

        let draft = json!({"customer": "customer-probe", "lines": [{"name": "Probe", "price": "1"}], "finalize": true});
        let mut rng = SeededRng::new(
            self.world.plan().seed,
            Domain::Workload,
            crate::invoices::SWARM,
        );
        self.create_from(draft, &mut rng).await
    }

    /// Waits until all tasks have ended.
    async fn await_idle(&mut self) -> Check {
        let mut backoff = Backoff::default();
        loop {
            let tasks = self.api.list("/tasks", 100, "").await?;
            let Some(pending) = tasks.iter().rfind(|task| task["task"]["state"] != "failed") else {
                return Ok(());
            };
            if pending["task"]["state"] == "waiting" {
                self.api.post("/billing/resume").await?;
            }
            backoff
                .wait(&self.world, || format!("the end of the task {pending}"))
                .await?;
        }
    }

    /// Checks that each webhook has received all of its events, and no others.
    fn check_deliveries(&mut self) -> Check {
        self.check_webhooks()?;
        let state = self.outside.state();
        for webhook in state.webhooks.secrets.keys() {
            for invoice in &self.model.invoices {
                let key = (webhook.clone(), invoice.id.clone());
                let expected = invoice
                    .events
                    .iter()
                    .filter(|event| event.webhooks.contains(webhook))
                    .count();
                let unchecked = state
                    .webhooks
                    .inbox
                    .get(&key)
                    .map_or(0, |queue| queue.len());
                let actual = self.delivered.get(&key).unwrap_or(&0) + unchecked;
                ensure(expected == actual, "webhooks", || {
                    format!(
                        "webhook {webhook}, invoice {}: expected {expected} events, got {actual}",
                        invoice.id
                    )
                })?;
            }
        }
        Ok(())
    }

    /// Checks the balance of each account. A new leader may first have to book entries again.
    async fn check_ledger(&mut self) -> Check {
        let mut expected = self.model.balances();
        expected.retain(|_, balance| *balance != 0);
        let mut backoff = Backoff::default();
        loop {
            let mut actual = BTreeMap::new();
            for code in LEDGER_CODES {
                actual.extend(self.read_balances(code).await?);
            }
            let mut accounts = expected.keys().chain(actual.keys());
            let Some(account) =
                accounts.find(|account| expected.get(*account) != actual.get(*account))
            else {
                return Ok(());
            };
            let [expected, actual] =
                [&expected, &actual].map(|balances| balances.get(account).unwrap_or(&0));
            ensure(
                cluster::time_since_faults(&self.world).as_secs() < 60,
                "books-agree",
                || format!("balance of {account}: expected {expected}, got {actual}"),
            )?;
            backoff
                .wait(&self.world, || format!("the balance of {account}"))
                .await?;
        }
    }

    /// Reads the non-zero balances of the accounts with a code in this workload's currencies.
    async fn read_balances(&mut self, code: u16) -> Check<BTreeMap<String, i64>> {
        let mut balances = BTreeMap::new();
        let mut cursor = String::new();
        loop {
            let call = Call::new(
                Method::GET,
                format!("/v1/ledger/accounts?code={code}{cursor}"),
                Effect::Read,
            );
            let page = self.api.expect(&call).await?;
            for account in items(&page["accounts"]) {
                let name = text(&account["name"]);
                let [debits, credits] = ["debits_posted", "credits_posted"]
                    .map(|side| fixed(&account[side], 0).unwrap_or(0));
                if debits != credits && CURRENCIES.iter().any(|currency| name.contains(currency)) {
                    balances.insert(name.to_owned(), debits - credits);
                }
            }
            match page["next"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Ok(balances),
            }
        }
    }
}
