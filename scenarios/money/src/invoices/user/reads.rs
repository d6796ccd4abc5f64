//! The steps that read invoices, lists and events.

use super::{User, catalog::CUSTOMERS, is_own, values::offset};
use crate::invoices::{
    api::call,
    check::{Check, agree, compare, ensure},
    model::{
        Invoice,
        calendar::{Day, date},
        not_found, text,
    },
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

/// The conditions of a list of invoices.
#[derive(Default)]
pub struct Filter {
    status: Option<&'static str>,
    customer: Option<&'static str>,
    is_unpaid: bool,
    search: Option<&'static str>,
    since: Option<Day>,
    until: Option<Day>,
}

impl Filter {
    fn query(&self) -> String {
        let parameters = [
            self.status.map(|status| format!("&status={status}")),
            self.customer
                .map(|customer| format!("&customer={customer}")),
            self.is_unpaid.then(|| "&unpaid=true".to_owned()),
            self.search.map(|search| format!("&search={search}")),
            self.since.map(|day| format!("&since={}", date(day))),
            self.until.map(|day| format!("&until={}", date(day))),
        ];
        parameters.into_iter().flatten().collect()
    }

    fn admits(&self, invoice: &Invoice) -> bool {
        let document = &invoice.document;
        let words = [
            &invoice.id,
            &document.customer,
            invoice.number.as_deref().unwrap_or_default(),
            invoice.subscription.as_deref().unwrap_or_default(),
            text(&document.fields["buyer"]["name"]),
            text(&document.fields["order_reference"]),
            text(&document.fields["buyer_reference"]),
        ];
        let is_found = |search: &str| {
            words.iter().any(|word| {
                word.to_lowercase()
                    .replace('é', "e")
                    .contains(&search.to_lowercase())
            })
        };
        !invoice.is_deleted
            && self.status.is_none_or(|status| status == invoice.status)
            && self
                .customer
                .is_none_or(|customer| customer == document.customer)
            && (!self.is_unpaid || invoice.open() > 0)
            && self.search.is_none_or(is_found)
            && self.since.is_none_or(|since| document.issue_date >= since)
            && self.until.is_none_or(|until| document.issue_date <= until)
    }
}

impl User {
    pub(super) async fn read(&mut self, rng: &mut SeededRng) -> Check {
        let index = self.pick(rng, |_| true);
        match (rng.range(0, 17), index) {
            (0..2, Some(index)) => self.show(index, rng).await,
            (2..5, Some(index)) => self.prove(index).await,
            (5, _) => self.read_events(rng.range(20, 101)).await,
            (6..8, _) => self.read_catalog(rng).await,
            (8, _) => self.read_subscriptions(rng.range(1, 4)).await,
            (9, _) => self.read_bank_lines(rng).await,
            (10..13, _) => self.read_reports(rng).await,
            _ => {
                let filter = self.filter(rng);
                self.read_invoices(&filter, rng.range(2, 12)).await
            }
        }
    }

    async fn show(&mut self, index: usize, rng: &mut SeededRng) -> Check {
        let path = format!("/{}", self.name(index, rng));
        let response = self
            .api
            .send(&call(Method::GET, &path, &Value::Null))
            .await?;
        let predicted = if self.model.invoices[index].is_deleted {
            Err(not_found("the draft was deleted"))
        } else {
            Ok(())
        };
        match agree(&path, predicted, response)? {
            Some(((), actual)) => self.check_document(index, &actual),
            None => Ok(()),
        }
    }

    pub(super) async fn prove(&mut self, index: usize) -> Check {
        if self.model.invoices[index].is_deleted {
            return Ok(());
        }
        // Settling checks the last proof that it reads.
        if self.is_busy(index) {
            return self.settle(index).await;
        }
        let proof = self.read_proof(index).await?;
        self.check_proof(index, &proof)
    }

    fn filter(&self, rng: &mut SeededRng) -> Filter {
        let statuses = [
            "draft",
            "open",
            "sent",
            "partly-paid",
            "overdue",
            "paid",
            "credited",
            "void",
            "uncollectible",
            "issued",
        ];
        let searches = [
            "CAFE",
            "druck",
            "po-2",
            "INV-",
            "-0002",
            "sale-1",
            "plan-",
            "Purchasing",
            "customer-3",
        ];
        Filter {
            status: rng.chance(0.3).then(|| *rng.pick(&statuses)),
            customer: rng.chance(0.3).then(|| *rng.pick(&CUSTOMERS)),
            is_unpaid: rng.chance(0.3),
            search: rng.chance(0.3).then(|| *rng.pick(&searches)),
            since: rng
                .chance(0.2)
                .then(|| self.model.today + offset(rng, &[-3, -1, 0, 1])),
            until: rng
                .chance(0.2)
                .then(|| self.model.today + offset(rng, &[-3, -1, 0])),
        }
    }

    pub(super) async fn read_invoices(&mut self, filter: &Filter, limit: u64) -> Check {
        self.settle_all().await?;
        let query = filter.query();
        let mut listed = self.api.list("", limit, &query).await?;
        listed.retain(is_own);
        let invoices = Vec::from_iter(
            self.model
                .invoices
                .iter()
                .rev()
                .filter(|invoice| filter.admits(invoice)),
        );

        let expected = Vec::from_iter(invoices.iter().map(|invoice| invoice.id.as_str()));
        let actual = Vec::from_iter(listed.iter().map(|summary| text(&summary["id"])));
        ensure(expected == actual, "lists", || {
            format!("invoices{query}: expected {expected:?}, got {actual:?}")
        })?;
        for (invoice, summary) in invoices.iter().zip(&listed) {
            compare("invoice-state", &invoice.id, &invoice.summary(), summary)?;
        }
        Ok(())
    }

    /// Reads the events since the last call, and checks that each invoice has had exactly the model's.
    pub(super) async fn read_events(&mut self, limit: u64) -> Check {
        self.settle_all().await?;
        for event in self
            .api
            .list("/events", limit, &format!("&after={}", self.last_sequence))
            .await?
        {
            let sequence = event["sequence"].as_i64().unwrap_or(0);
            let last = std::mem::replace(&mut self.last_sequence, sequence);
            ensure(sequence > last, "events", || {
                format!("expected a sequence number above {last}, got {event}")
            })?;

            let id = text(&event["invoice"]);
            if let Some(index) = self.model.find(id) {
                let count = self.listed.entry(id.to_owned()).or_default();
                let kind = self.model.invoices[index]
                    .events
                    .get(*count)
                    .map(|event| event.kind);
                *count += 1;
                compare(
                    "events",
                    &format!("event of {id}"),
                    &json!({"type": kind, "version": count}),
                    &event,
                )?;
            }
        }

        for invoice in &self.model.invoices {
            let expected = invoice.events.len();
            let actual = self.listed.get(&invoice.id).copied().unwrap_or(0);
            ensure(expected == actual, "events", || {
                format!(
                    "events of {}: expected {expected}, got {actual}",
                    invoice.id
                )
            })?;
        }
        Ok(())
    }
}
