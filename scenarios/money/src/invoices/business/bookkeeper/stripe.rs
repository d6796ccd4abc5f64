//! The bookkeeper's card sales, and the audit of Stripe's payments.

use super::Bookkeeper;
use crate::invoices::{
    api::Backoff,
    bank_account::{Purpose, Transfer},
    business::{
        DAY,
        accounting::{self, EUR, Movement, STRIPE_TRANSIT, Sale},
        cards::{self, Link, Payment},
    },
    check::{Check, Violation, agree, compare, ensure},
    model::{
        amounts::decimal,
        calendar::{Day, date},
        conflict, items, text,
    },
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Effect};
use http::Method;
use serde_json::{Value, json};

const PAYMENTS: &str = "/billing/stripe-payments";
/// The name of Stripe on the bank's statements.
const PAYER: &str = "Stripe Payments Europe";

impl Bookkeeper {
    pub(super) async fn sell_by_card(&mut self, day: Day) -> Check {
        let id = format!("card-{day}");
        let lines = json!([{"name": "Lamp", "price": decimal(cards::TOTAL, 2)}]);
        let draft = json!({"id": id, "customer": cards::CUSTOMER, "lines": lines, "prices_include_tax": true, "finalize": true});
        self.write(Method::POST, "/invoices", draft).await?;
        self.sales.push(Sale::new(day, EUR, cards::TOTAL));

        let now = self.stripe_time();
        let paid = self.stripe.charge(&id, now, &mut self.rng);
        self.stripe
            .publish(day, &mut self.outside.state().provider, &mut self.rng);
        if let Some(paid) = paid {
            // The refund is recorded before Stripe makes it. Afterwards it would count as a second one.
            self.deliver(&paid).await?;
            let refund = json!({"id": "recorded", "amount": cards::PART, "method": "stripe"});
            self.write(Method::POST, &format!("/invoices/{id}/refunds"), refund)
                .await?;
        }
        Ok(())
    }

    fn stripe_time(&self) -> u64 {
        (self.days.end() * DAY + DAY / 2) as u64 + self.world.now().as_secs()
    }

    /// Sets the first day that is read from Stripe, and a rule for its payouts.
    pub(super) async fn set_up_stripe(&mut self) -> Check {
        let since = json!({"since": date(*self.days.start())});
        self.write(Method::POST, "/invoices/billing/stripe-read", since)
            .await?;
        let rule =
            json!({"name": "Stripe", "direction": "credit", "ledger_account": STRIPE_TRANSIT});
        self.write(Method::PUT, "/bank/rules/stripe", rule)
            .await
            .map(drop)
    }

    /// Lets Stripe refund and dispute payments, debit a fee, and pay out.
    pub(super) fn advance_stripe(&mut self) {
        let now = self.stripe_time();
        let api = &mut self.outside.state().provider;
        self.stripe.advance(now, api, &mut self.rng);
        if self.rng.chance(0.15) {
            api.lists.charge_fee(150, EUR.code, now);
        }

        if let Some(id) = self.stripe.failing_payout.take() {
            api.lists.fail_payout(&id, now);
        }

        let amount = api.lists.balance(EUR.code);
        if amount > 0 && self.rng.chance(0.3) {
            let id = api.lists.pay_out(amount, EUR.code, now);
            if self.rng.chance(0.2) {
                self.stripe.failing_payout = Some(id);
                return;
            }
            self.incoming.push(Transfer {
                day: self.days.end() + 2,
                amount,
                purpose: Purpose::StripePayout,
                name: PAYER,
                text: format!("Payout {}", id.replace('_', " ")),
                ..Transfer::default()
            });
        }
    }

    /// Has the engine read Stripe's lists, which have the events that have not arrived.
    pub(super) async fn read_stripe(&mut self) -> Check {
        let mut backoff = Backoff::default();
        loop {
            let path = "/invoices/billing/stripe-read";
            let status = self.write(Method::POST, path, json!({})).await?;
            if status["is_complete"] == true {
                return Ok(());
            }
            let goal = || format!("Stripe's lists to be read, not {status}");
            backoff.wait(&self.world, goal).await?;
        }
    }

    /// Delivers up to `limit` of Stripe's events.
    pub(super) async fn deliver_events(&mut self, limit: u64) -> Check {
        for _ in 0..limit {
            let Some(event) = self.stripe.next_event(*self.days.end(), &mut self.rng) else {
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

    /// Assigns or dismisses the payments that name no invoice. The engine must know all events.
    pub(super) async fn resolve_payments(&mut self) -> Check {
        self.check_unresolved().await?;
        for index in 0..self.stripe.payments.len() {
            let payment = self.stripe.payments[index].clone();
            // Those of the month's last days may be overlooked until after the close.
            if payment.link != Link::Missing || self.month.is_withheld(payment.day) {
                continue;
            }
            self.stripe.payments[index].link = if self.rng.chance(0.6) {
                self.assign(&payment).await?;
                Link::Assigned
            } else {
                self.book_by_hand(&payment).await?;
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

        if self.has_unresolved_payments() {
            return Ok(());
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

    fn has_unresolved_payments(&self) -> bool {
        let mut payments = self.stripe.payments.iter();
        payments.any(|payment| payment.link == Link::Missing)
    }

    /// Books what remains of a payment as other income.
    async fn book_by_hand(&mut self, payment: &Payment) -> Check {
        let movements = Vec::from_iter(payment.transactions.iter().map(Movement::of));
        let net: i64 = movements
            .iter()
            .map(|movement| movement.amount - movement.fee)
            .sum();
        let currency = movements[0].currency;
        let mut accounts = [
            accounting::stripe(currency),
            accounting::other_income(currency),
        ];
        for account in &accounts {
            // The engine may have opened it already, with another code.
            let path = format!("/v1/ledger/accounts/{account}");
            let call = Call::new(Method::PUT, path, Effect::Command);
            let call = call.json(&json!({"ledger": currency.number}));
            if let Err(problem) = self.api.send(&call).await? {
                ensure(
                    problem.kind == ProblemKind::WrongStatus,
                    "rejection",
                    || format!("opening {account}: expected success, got {problem}"),
                )?;
            }
        }

        if net < 0 {
            accounts.reverse();
        }
        let [debit, credit] = accounts;
        let day = self
            .month
            .late_date(payment.day)
            .expect("the day is not withheld");
        let entry =
            json!({"date": date(day), "debit": {debit: net.abs()}, "credit": {credit: net.abs()}});
        let path = format!("/ledger/transactions/{}", payment.id());
        self.write(Method::PUT, &path, entry).await.map(drop)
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
                    && payments.any(|payment| payment.has_all_fees() && item["id"] == payment.id())
            };
            let Some(pending) = listed.iter().find(is_pending) else {
                return Ok(listed);
            };
            backoff
                .wait(&self.world, || format!("the fees of {pending}"))
                .await?;
        }
    }

    /// Checks each payment and its invoice.
    pub(super) async fn check_stripe(&mut self) -> Check {
        let listed = self.await_fees().await?;
        let invoices = self.api.list("", 100, "&customer=card").await?;
        let payments = self.stripe.payments.iter();
        for payment in payments.filter(|payment| payment.link != Link::Missing) {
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
        Ok(())
    }
}

fn check_payment(payment: &Payment, listed: &Value, invoice: &Value) -> Check {
    let is_linked = payment.has_invoice();
    let expected = json!({
        "invoice": is_linked.then_some(&invoice["number"]),
        "received": decimal(cards::TOTAL, 2),
        "refunded": decimal(payment.refunded, 2),
        "disputed": decimal(payment.disputed, 2),
        "has_all_fees": payment.has_all_fees(),
        "problem": null,
    });
    compare("card-payments", &payment.id(), &expected, listed)?;
    let currency = payment.currency();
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
