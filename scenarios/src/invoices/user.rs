//! The users of the service. Each has a separate customer, and all share the number series.

use super::{
    USER,
    outside::{Outside, WEB, invoice_of},
};
use crate::cluster::endpoints;
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_invoices::{api::*, types::Summary};
use holdfast_node::{
    client::{Call, Client, ClientConfig, ClientError, Effect, Retry as RetryPolicy},
    http::{ProblemKind, Typed},
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The results that were returned to a user and must remain true.
#[derive(Default)]
pub(super) struct Notes {
    pub requests: u64,
    /// The invoices and credit notes reported as final, as first reported.
    pub issued: BTreeMap<String, Summary>,
    /// The payments that were acknowledged: the invoice, the payment's id, and its amount.
    pub payments: Vec<(String, String, i64)>,
    /// The sum of the bank's transfers for each invoice.
    pub transferred: BTreeMap<String, i64>,
    /// The invoices that the provider was asked to charge, each once.
    pub collected: Vec<String>,
}

struct User {
    world: World,
    host: Host,
    outside: Arc<Outside>,
    client: Client,
    draws: Draws,
    customer: String,
    notes: Notes,
    /// The ids of the invoices that this user tried to create.
    invoices: Vec<String>,
    /// The rows of its bank statement so far.
    statement: Vec<String>,
}

pub(super) fn client(world: &World, host: &Host, timeout: Duration) -> Client {
    let mut config = ClientConfig::new(endpoints(world.plan().nodes));
    (config.retry, config.attempt_timeout) = (RetryPolicy::For(timeout), Duration::from_secs(3));
    config.connect_timeout = Duration::from_secs(1);
    Client::new(host, config)
}

/// Sends requests until the last fault has ended.
pub(super) async fn work(world: World, host: Host, outside: Arc<Outside>, number: u32) -> Notes {
    let mut user = User {
        client: client(&world, &host, Duration::from_secs(3)),
        draws: Draws::new(
            world.plan().seed,
            Domain::Workload,
            USER + u64::from(number),
        ),
        world: world.clone(),
        host: host.clone(),
        outside,
        customer: format!("customer-{number}"),
        notes: Notes::default(),
        invoices: Vec::new(),
        statement: Vec::new(),
    };
    let mut is_set_up = false;
    while world.now() < world.horizon() {
        host.sleep(Duration::from_millis(user.draws.range(50, 900)))
            .await;
        // Spreads the users over the nodes.
        user.client.go_on();
        let result = if is_set_up {
            user.act().await
        } else {
            user.set_up().await
        };
        is_set_up |= result.is_ok();
        if let Err(error) = result
            && matches!(
                error.problem_kind(),
                Some(ProblemKind::Internal | ProblemKind::BadRequest)
            )
        {
            world.fail(
                "refusal",
                format!("a valid request was rejected: {error}"),
                None,
            );
        }
    }
    user.notes
}

impl User {
    async fn once<T: Typed>(&mut self, request: &Value) -> Result<T::Reply, ClientError> {
        self.notes.requests += 1;
        self.client
            .ask::<T>(&serde_json::from_value(request.clone()).expect("a request"))
            .await
    }

    /// Sends a request, and sometimes repeats it with a new idempotency key, like a job that has lost its state.
    async fn ask<T: Typed>(&mut self, request: Value) -> Result<T::Reply, ClientError> {
        let first = self.once::<T>(&request).await;
        match first.is_err() || self.draws.chance(0.3) {
            true => self.once::<T>(&request).await.or(first),
            false => first,
        }
    }

    async fn set_up(&mut self) -> Result<(), ClientError> {
        let seller = json!({"name": "Seller", "country": "DE", "vat_id": "DE123456789", "email": "a@seller.example", "tax": 19,
                            "due_days": 3, "reminders": "1,3"});
        self.ask::<SetSeller>(seller).await?;
        self.ask::<SetWebhook>(json!({"id": "shop", "url": format!("{WEB}/hook")}))
            .await?;
        let customer = json!({"id": self.customer, "name": self.customer, "country": "FR", "email": "b@buyer.example",
                              "stripe_customer": "cus_1", "stripe_payment_method": "pm_1"});
        self.ask::<SetCustomer>(customer).await.map(drop)
    }

    fn note(&mut self, told: Summary) {
        if told.number.is_some() {
            self.notes.issued.entry(told.id.clone()).or_insert(told);
        }
    }

    fn lines(&mut self) -> Value {
        let lines = (0..self.draws.range(1, 4)).map(|_| {
            let (quantity, cents, is_reduced) = (self.draws.range(1, 9), self.draws.range(500, 9_999), self.draws.chance(0.3));
            json!({"name": "Item", "quantity": quantity, "price": cents as f64 / 100.0, "tax": if is_reduced { 7 } else { 19 }})
        });
        lines.collect()
    }

    async fn act(&mut self) -> Result<(), ClientError> {
        let (choice, id) = (
            self.draws.range(0, 100),
            format!("{}-{}", self.customer, self.notes.requests),
        );
        if choice < 25 || self.invoices.is_empty() {
            return self.create(id).await;
        }
        let count = self.invoices.len() as u64;
        let invoice =
            self.invoices[self.draws.range(count.saturating_sub(3), count) as usize].clone();
        let named = json!({"invoice": invoice});
        let told = match choice {
            25..33 => self.ask::<Finalize>(named).await?,
            33..36 => return self.ask::<Delete>(named).await,
            36..44 => self.once::<SendInvoice>(&named).await?,
            44..54 => {
                let amount = self.draws.range(1, 3_000) as i64;
                let told = self
                    .ask::<Pay>(
                        json!({"invoice": invoice, "id": id, "amount": amount, "method": "cash"}),
                    )
                    .await?;
                self.notes.payments.push((invoice, id, amount));
                told
            }
            54..66 if !self.notes.collected.contains(&invoice) => {
                self.notes.collected.push(invoice.clone());
                if choice < 58 {
                    self.outside.seen().stalled.insert(invoice.clone());
                    let result = self.pay_during_charge(&invoice, id).await;
                    self.outside.seen().stalled.remove(&invoice);
                    return result;
                }
                self.once::<Collect>(&named).await?
            }
            54..74 => return self.transfer(invoice).await,
            74..84 => {
                let total = self
                    .notes
                    .issued
                    .get(&invoice)
                    .map_or(100, |told| told.total);
                let amount = self.draws.chance(0.7).then_some(total * 6 / 10);
                let told = self
                    .ask::<Credit>(json!({"invoice": invoice, "id": id, "amount": amount}))
                    .await;
                if told
                    .as_ref()
                    .is_err_and(|error| error.to_string().contains("left to credit"))
                {
                    self.world.mark("credit-refused");
                }
                told?
            }
            84..86 => self.ask::<Void>(named).await?,
            86..88 => self.ask::<WriteOff>(named).await?,
            88..90 => {
                self.ask::<Refund>(json!({"invoice": invoice, "id": id}))
                    .await?
            }
            90..94 => return self.prove(&named).await,
            _ => return self.subscribe().await,
        };
        self.note(told.summary);
        Ok(())
    }

    async fn create(&mut self, id: String) -> Result<(), ClientError> {
        self.invoices.push(id.clone());
        let draft = json!({
            "id": id,
            "customer": self.customer,
            "lines": self.lines(),
            "currency": if self.draws.chance(0.2) { "CHF" } else { "EUR" },
            "prices_include_tax": self.draws.chance(0.3),
            "discounts": if self.draws.chance(0.3) { json!([{"percent": 7.5}]) } else { json!([]) },
            "finalize": self.draws.chance(0.6),
        });
        let told = self.ask::<Create>(draft).await?;
        self.note(told.summary);
        self.prove(&json!({"invoice": id})).await
    }

    /// Collects an invoice while the provider is stalled, and records a full or partial payment before the card can be
    /// charged.
    async fn pay_during_charge(&mut self, invoice: &str, id: String) -> Result<(), ClientError> {
        let collected = self.once::<Collect>(&json!({"invoice": invoice})).await?;
        let open = collected.summary.open.max(1);
        self.note(collected.summary);

        let is_prepared = |intent: &Value| invoice_of(intent) == invoice;
        for _ in 0..10 {
            let has_intent = self.outside.seen().intents.iter().any(is_prepared);
            self.host.sleep(Duration::from_millis(100)).await;
            if has_intent {
                break;
            }
        }

        let amount = if self.draws.chance(0.5) {
            open
        } else {
            (open + 1) / 2
        };
        let payment = json!({"invoice": invoice, "id": id, "amount": amount, "method": "cash"});
        let paid = self.ask::<Pay>(payment).await?;
        self.notes.payments.push((invoice.to_owned(), id, amount));
        self.outside
            .seen()
            .owed
            .insert(invoice.to_owned(), paid.summary.open);
        Ok(())
    }

    /// Checks that an invoice's proof shows no inconsistency. This must hold at all times.
    async fn prove(&mut self, named: &Value) -> Result<(), ClientError> {
        let proof = self.once::<Prove>(named).await?;
        if let Some(fault) = proof.faults.first() {
            self.world.fail(
                "books-agree",
                format!("{}: {fault}", proof.invoice.name()),
                None,
            );
        }
        if proof.entries.iter().any(|entry| entry.booked.is_empty()) {
            self.world.mark("entry-under-way");
        }
        Ok(())
    }

    /// Adds a transfer for a part of an invoice to the statement, and imports the whole statement.
    async fn transfer(&mut self, invoice: String) -> Result<(), ClientError> {
        if let Some(told) = self.notes.issued.get(&invoice) {
            let (amount, row) = (told.total / 5, self.statement.len());
            let text = format!(
                "transfer {row} for {}",
                told.name().replace('-', " ").to_lowercase()
            );
            self.statement.push(format!(
                "2027-01-05;{};{};{};{text}",
                told.currency.major(amount),
                told.currency,
                self.customer
            ));
            *self.notes.transferred.entry(invoice).or_default() += amount;
        }
        if !self.statement.is_empty() {
            let file = format!(
                "Date;Amount;Currency;Payer;Description\n{}\n",
                self.statement.join("\n")
            );
            let call = Call {
                body: Bytes::from(file).into(),
                ..Call::new(Method::POST, ImportStatement::PATH, Effect::Command)
            };
            self.notes.requests += 1;
            self.client.once(call).await?;
        }
        Ok(())
    }

    /// Starts the customer's subscription, which may already exist, and changes or cancels it.
    async fn subscribe(&mut self) -> Result<(), ClientError> {
        let (id, lines) = (
            self.customer.clone(),
            json!([{"name": "Plan", "price": 70}]),
        );
        self.ask::<Subscribe>(
            json!({"id": id, "customer": id, "lines": lines, "interval": "week", "send": true}),
        )
        .await?;
        let lines = self.lines();
        match self.draws.chance(0.1) {
            true => self.ask::<Cancel>(json!({"id": id})).await.map(drop),
            false => self
                .ask::<Change>(json!({"id": id, "lines": lines}))
                .await
                .map(drop),
        }
    }
}
