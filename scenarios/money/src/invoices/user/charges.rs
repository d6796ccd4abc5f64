//! The steps that involve the payment provider.

use super::{
    User,
    invoices::Verb,
    values::{offset, one_of},
};
use crate::invoices::{
    api::Backoff,
    check::{Check, agree, compare, ensure},
    model::{ChargeResult, Invoice, invalid, items, text},
    outside::provider::{EVENT_SECRET, Stall, WITHOUT_DEFAULT, default_method, event, units},
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};
use std::time::Duration;

/// Stripe's rules for currencies with three decimals are not simulated.
fn is_collectable(invoice: &Invoice) -> bool {
    invoice.document.currency != "KWD"
}

fn has_method([customer, method]: &[Value; 2]) -> bool {
    customer != WITHOUT_DEFAULT || !method.is_null()
}

impl User {
    /// Checks what the provider has confirmed for an invoice whose charge has ended, and applies it to the model.
    pub(super) fn end_charge(&mut self, index: usize) -> Check {
        let invoice = &self.model.invoices[index];
        let Some(charge) = &invoice.charge else {
            return Ok(());
        };
        let subject = format!("charge for {}", invoice.id);
        let name = format!("id:{}", invoice.id);
        let mut confirmed = Vec::new();
        {
            let provider = &mut self.outside.state().provider;
            let is_own = |intent: &mut usize| {
                provider.intents[*intent]["metadata"]["holdfast_invoice"] == name
            };
            let own = provider.confirmed.extract_if(.., is_own);
            confirmed.extend(own.map(|intent| provider.intents[intent].clone()));
        }
        let count = confirmed.len();
        ensure(count <= 1, "exactly-once", || {
            format!("{subject}: expected one confirmed payment intent, got {count}")
        })?;

        let amount = self.model.chargeable(index).unwrap_or(0);
        let currency = &invoice.document.currency;
        let result = match confirmed.first() {
            Some(intent) => {
                let [customer, method] = &charge.details;
                let method = method
                    .as_str()
                    .map_or_else(|| default_method(text(customer)), str::to_owned);
                compare(
                    "still-owed",
                    &subject,
                    &json!({"amount": amount * units(currency)}),
                    intent,
                )?;
                let expected = json!({
                    "currency": currency.to_lowercase(), "customer": customer, "payment_method": method,
                });
                compare("charges", &subject, &expected, intent)?;
                ensure(intent["status"] != "processing", "exactly-once", || {
                    format!(
                        "{subject}: expected it to wait for the result of {}, got its end",
                        intent["id"]
                    )
                })?;
                if intent["status"] == "succeeded" {
                    ChargeResult::Succeeded(text(&intent["id"]).to_owned(), amount)
                } else {
                    ChargeResult::Declined
                }
            }
            None if has_method(&charge.details) => ChargeResult::Untouched,
            None => ChargeResult::Declined,
        };

        self.model.end_charge(index, &result);
        ensure(
            self.model.invoices[index].charge.is_none(),
            "charges",
            || {
                format!(
                    "{subject}: expected a confirmed payment intent of {amount}, got none before the charge ended"
                )
            },
        )
    }

    /// Checks that the provider has confirmed nothing beyond the charges that have ended.
    pub(super) fn check_no_charges(&self) -> Check {
        let provider = &self.outside.state().provider;
        ensure(provider.confirmed.is_empty(), "exactly-once", || {
            format!(
                "expected no further charge, got {}",
                provider.intents[provider.confirmed[0]]
            )
        })
    }

    pub(super) async fn collect(&mut self, rng: &mut SeededRng) -> Check {
        let index = self.pick(rng, |invoice| {
            invoice.open() > 0 || invoice.status == "draft"
        });
        match index.filter(|index| is_collectable(&self.model.invoices[*index])) {
            Some(index) => self.apply(Verb::Collect, index, Value::Null, rng).await,
            None => Ok(()),
        }
    }

    /// Starts a charge while the provider stalls, and changes the invoice or its customer before the card is charged.
    pub(super) async fn interrupt_charge(&mut self, rng: &mut SeededRng) -> Check {
        self.settle_all().await?;
        let Some(index) = self.pick(rng, |invoice| invoice.open() > 0) else {
            return Ok(());
        };
        let invoice = &self.model.invoices[index];
        let details = self.model.stripe_details(&invoice.document.customer);
        let is_chargeable = invoice.open() > 0
            && is_collectable(invoice)
            && details.is_ok_and(|details| has_method(&details));
        if self.model.is_paused || !is_chargeable {
            return Ok(());
        }

        let stall = *rng.pick(&[Stall::Everything, Stall::Intents, Stall::Intents]);
        self.outside.state().provider.stall = stall;
        self.apply(Verb::Collect, index, Value::Null, rng).await?;
        if stall == Stall::Intents {
            self.await_intent(index).await?;
        }

        let pauses = rng.chance(0.15) && !self.world.is_shared_by_workloads();
        if pauses {
            self.pause().await?;
        } else {
            self.interrupt(index, rng).await?;
        }
        self.outside.state().provider.stall = Stall::Nothing;
        if pauses {
            self.world.sleep(Duration::from_millis(500)).await;
            self.resume().await?;
        }
        self.settle(index).await
    }

    async fn await_intent(&mut self, index: usize) -> Check {
        let id = self.model.invoices[index].id.clone();
        let mut backoff = Backoff::default();
        loop {
            let proof = self.read_proof(index).await?;
            let task = items(&proof["tasks"])
                .iter()
                .rfind(|task| !task["work"]["charge"].is_null());
            let task = task.unwrap_or(&Value::Null);
            if !task["work"]["charge"]["intent"].is_null() || task["state"] == "done" {
                break;
            }
            if task["state"] == "waiting" {
                self.api.post("/billing/resume").await?;
            }
            backoff
                .wait(&self.world, || format!("a payment intent for {id}"))
                .await?;
        }
        if let Some(charge) = &mut self.model.invoices[index].charge {
            charge.is_prepared = true;
        }
        Ok(())
    }

    async fn interrupt(&mut self, index: usize, rng: &mut SeededRng) -> Check {
        let invoice = &self.model.invoices[index];
        let (verb, body) = match rng.range(0, 10) {
            0..4 => (Verb::Pay, self.payment(index, invoice.open(), rng)),
            4 => (Verb::Credit, self.credit_note(index, rng)),
            5 => (Verb::WriteOff, json!({})),
            6 => (Verb::Void, json!({})),
            7 => (Verb::Collect, Value::Null),
            _ => {
                let customer = invoice.document.customer.clone();
                let field = *rng.pick(&["stripe_customer", "stripe_payment_method"]);
                let value = if field == "stripe_customer" {
                    "cus_4"
                } else {
                    "pm_new"
                };
                return self
                    .set("customers", &customer, &json!({field: value}))
                    .await;
            }
        };
        self.apply(verb, index, body, rng).await
    }

    /// Sends the event for a payment at the seller's own checkout, or an event that must have no effect.
    pub(super) async fn checkout(&mut self, rng: &mut SeededRng) -> Check {
        let Some(index) = self.pick(rng, |invoice| {
            invoice.open() > 0 || invoice.status == "draft"
        }) else {
            return Ok(());
        };
        self.settle_overpaid().await?;
        self.settle(index).await?;
        let invoice = &self.model.invoices[index];
        let currency = if rng.chance(0.1) {
            "USD".to_owned()
        } else {
            invoice.document.currency.clone()
        };
        let amount = offset(
            rng,
            &[invoice.open(), invoice.open(), invoice.open() / 2, 500],
        );
        let id = format!("pi_checkout_{}", self.step);
        let intent = json!({
            "id": id, "status": "succeeded", "currency": currency.to_lowercase(),
            "amount": (amount + offset(rng, &[0, 100])) * units(&currency),
            "amount_received": amount * units(&currency),
            "metadata": {"holdfast_invoice": self.name(index, rng)},
        });
        let succeeded = event("payment_intent.succeeded", &intent);

        if rng.chance(0.6) {
            for _ in 0..rng.range(1, 3) {
                let response = self.api.send_event(&succeeded, EVENT_SECRET, 0).await?;
                let predicted = self.model.atomically(Some(index), |model| {
                    model.receive(index, &id, amount, &currency)
                });
                agree("Stripe event", predicted, response)?;
            }
        } else if rng.chance(0.4) {
            let response = self.api.send_event(&succeeded, "whsec_forged", 0).await?;
            agree::<()>(
                "Stripe event",
                Err(invalid("the signature is forged")),
                response,
            )?;
        } else {
            let kind = one_of(
                rng,
                &["payment_intent.created", "payment_intent.payment_failed"],
            );
            let age = offset(rng, &[0, 290, -290, 310, -310]);
            let response = self
                .api
                .send_event(&event(text(&kind), &intent), EVENT_SECRET, age)
                .await?;
            let predicted = if age.abs() <= 300 {
                Ok(())
            } else {
                Err(invalid("the signature has expired"))
            };
            agree("Stripe event", predicted, response)?;
        }
        self.prove(index).await
    }
}
