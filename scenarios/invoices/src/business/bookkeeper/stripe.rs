//! The bookkeeper's card sales, and the audit of Stripe's payments.

use super::{Bookkeeper, balance};
use crate::{
    api::Backoff,
    business::cards::{self, Link, Payment},
    check::{Check, Violation, agree, compare, ensure},
    model::{amounts::decimal, calendar::Day, conflict, items, text},
};
use http::Method;
use serde_json::{Value, json};

const PAYMENTS: &str = "/billing/stripe-payments";

impl Bookkeeper {
    pub(super) async fn sell_by_card(&mut self, day: Day) -> Check {
        let id = format!("card-{day}");
        let lines = json!([{"name": "Lamp", "price": decimal(cards::TOTAL, 2)}]);
        let draft = json!({"id": id, "customer": cards::CUSTOMER, "lines": lines, "prices_include_tax": true, "finalize": true});
        self.write(Method::POST, "/invoices", draft).await?;

        let paid = {
            let api = &mut self.outside.state().provider.objects;
            self.stripe.charge(&id, api, &mut self.draws)
        };
        if let Some(paid) = paid {
            self.deliver(&paid).await?;
            let refund = json!({"id": "recorded", "amount": cards::PART, "method": "stripe"});
            self.write(Method::POST, &format!("/invoices/{id}/refunds"), refund)
                .await?;
        }
        Ok(())
    }

    /// Delivers up to `limit` of Stripe's events.
    pub(super) async fn deliver_events(&mut self, limit: u64) -> Check {
        for _ in 0..limit {
            let Some(event) = self.stripe.next_event(&mut self.draws) else {
                break;
            };
            self.deliver(&event).await?;
        }
        Ok(())
    }

    async fn deliver(&mut self, event: &Value) -> Check {
        let response = self.api.send_event(event, cards::SECRET, 0).await?;
        response.map(drop).map_err(|problem| {
            Violation(
                "rejection",
                format!("{event}: expected success, got {problem}"),
            )
        })
    }

    /// Assigns or dismisses the payments that name no invoice. All events must have been delivered.
    pub(super) async fn resolve_payments(&mut self) -> Check {
        self.check_unresolved().await?;
        for index in 0..self.stripe.payments.len() {
            let payment = self.stripe.payments[index].clone();
            if payment.link != Link::Missing {
                continue;
            }
            self.stripe.payments[index].link = if self.draws.chance(0.6) {
                self.assign(&payment).await?;
                Link::Linked
            } else {
                let request = json!({"payment": payment.id()});
                let reply = self
                    .write(Method::POST, "/invoices/billing/stripe-dismiss", request)
                    .await?;
                compare(
                    "card-payments",
                    &payment.id(),
                    &json!({"dismissed": 1}),
                    &reply,
                )?;
                Link::Dismissed
            };
        }

        let reply = self
            .write(
                Method::POST,
                "/invoices/billing/stripe-dismiss",
                json!({"all": true}),
            )
            .await?;
        compare(
            "card-payments",
            "all payments",
            &json!({"dismissed": 0}),
            &reply,
        )?;
        self.check_unresolved().await
    }

    /// Assigns a payment twice, and then tries another invoice.
    async fn assign(&mut self, payment: &Payment) -> Check {
        for (invoice, predicted) in [
            (&*payment.invoice, Ok(())),
            (&*payment.invoice, Ok(())),
            ("order-0", Err(conflict("it pays another invoice"))),
        ] {
            let request = json!({"payment": payment.id(), "invoice": invoice});
            let response = self
                .api
                .write(Method::POST, "/billing/stripe-assign", &request)
                .await?;
            agree(&format!("assignment {request}"), predicted, response)?;
        }
        Ok(())
    }

    async fn check_unresolved(&mut self) -> Check {
        let listed = self.api.list(PAYMENTS, 2, "&unresolved=true").await?;
        let mut actual = Vec::from_iter(listed.iter().map(|payment| text(&payment["id"])));
        actual.sort_unstable();
        let payments = self.stripe.payments.iter();
        let unresolved = payments.filter(|payment| payment.link == Link::Missing);
        let expected = Vec::from_iter(unresolved.map(Payment::id));
        ensure(expected == actual, "card-payments", || {
            format!("unresolved payments: expected {expected:?}, got {actual:?}")
        })
    }

    /// Waits until the engine has looked up all fees that it can know. Returns its list of payments.
    async fn await_fees(&mut self) -> Check<Vec<Value>> {
        let mut backoff = Backoff::default();
        loop {
            let listed = self.api.list(PAYMENTS, 100, "").await?;
            let is_pending = |item: &&Value| {
                let mut payments = self.stripe.payments.iter();
                item["has_all_fees"] == false
                    && payments.any(|it| it.has_all_fees() && item["id"] == it.id())
            };
            let Some(pending) = listed.iter().find(is_pending) else {
                return Ok(listed);
            };
            backoff
                .wait(&self.world, || format!("the fees of {pending}"))
                .await?;
        }
    }

    /// Checks each payment and its invoice, and waits until the ledger has Stripe's balances and fees.
    pub(super) async fn check_stripe(&mut self) -> Check {
        let listed = self.await_fees().await?;
        let invoices = self.api.list("", 100, "&customer=card").await?;
        for payment in &self.stripe.payments {
            let find = |list: &[Value], id: &str| {
                list.iter()
                    .find(|item| item["id"] == id)
                    .cloned()
                    .unwrap_or_default()
            };
            check_payment(
                payment,
                &find(&listed, &payment.id()),
                &find(&invoices, &payment.invoice),
            )?;
        }

        for (currency, ledger) in [("EUR", 978), ("USD", 840)] {
            let payments = Vec::from_iter(
                self.stripe
                    .linked()
                    .filter(|payment| payment.balance().0 == currency),
            );
            let expected = [
                (
                    format!("assets:stripe:{currency}"),
                    payments.iter().map(|payment| payment.balance().1).sum(),
                ),
                (
                    format!("expenses:stripe-fees:{currency}"),
                    payments.iter().flat_map(|payment| payment.fees()).sum(),
                ),
            ];
            let mut backoff = Backoff::default();
            loop {
                let report = self
                    .get(&format!("/ledger/trial-balance?ledger={ledger}"))
                    .await?;
                let booked = expected.clone().map(|(name, _)| {
                    let booked = balance(&report, &name).unwrap_or(0);
                    (name, booked)
                });
                if booked == expected {
                    break;
                }
                backoff
                    .wait(&self.world, || {
                        format!("the balances {expected:?}, not {booked:?}")
                    })
                    .await?;
            }
        }
        Ok(())
    }
}

fn check_payment(payment: &Payment, listed: &Value, invoice: &Value) -> Check {
    let is_linked = payment.link == Link::Linked;
    let expected = json!({
        "invoice": is_linked.then_some(&invoice["number"]),
        "received": decimal(cards::TOTAL, 2),
        "refunded": decimal(payment.refunded, 2),
        "disputed": decimal(payment.disputed, 2),
        "has_all_fees": payment.has_all_fees(),
        "problem": null,
    });
    compare("card-payments", &payment.id(), &expected, listed)?;
    let currency = payment.balance().0;
    let fees = payment.fees();
    let mut expected = Vec::from_iter(fees.map(|fee| format!("{} {currency}", decimal(fee, 2))));
    let mut actual = Vec::from_iter(items(&listed["fees"]).iter().map(text));
    expected.sort_unstable();
    actual.sort_unstable();
    ensure(expected == actual, "card-payments", || {
        format!(
            "{}: expected the fees {expected:?}, got {actual:?}",
            payment.id()
        )
    })?;

    let cents = |field: &str| invoice[field].as_i64().unwrap_or_default();
    let expected = if is_linked { payment.net() } else { 0 };
    ensure(
        cents("paid") - cents("refunded") == expected,
        "card-payments",
        || format!("expected {expected} cents to be received, got {invoice}"),
    )
}
