//! The users that order payouts, each with a separate API key.

use super::{
    Shared, USER,
    bank::{CLOSED, IBAN, NUMBER, Ordered},
    key, server,
};
use crate::cluster::endpoints;
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_money::Currency;
use holdfast_node::{
    client::{Call, Client, ClientConfig, ClientError, Effect, Retry as RetryPolicy},
    http::{ProblemKind, Typed},
};
use holdfast_payouts::{api::*, types::Status};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The fee of the instant rail, and the amount above which a payout needs an approval.
pub(super) const FEE: i64 = 50;
const LARGE: i64 = 500_000;
/// Only a few amounts, so that payouts often have equal amounts.
const AMOUNTS: [i64; 5] = [1_999, 12_000, 12_000, 250_000, 730_001];
const IBANS: [&str; 3] = [
    "DE02120300000000202051",
    "AT611904300234573201",
    "FR1420041010050500013M02606",
];

struct User {
    client: Client,
    bank: Shared,
    draws: Draws,
    number: u32,
    requests: u64,
}

pub(super) fn client(world: &World, host: &Host, number: u32, timeout: Duration) -> Client {
    let mut config = ClientConfig::new(endpoints(world.plan().nodes));
    (config.retry, config.attempt_timeout) = (RetryPolicy::For(timeout), Duration::from_secs(8));
    (config.connect_timeout, config.api_key) = (Duration::from_secs(1), Some(key(number)));
    Client::new(host, config)
}

/// Sends a request given as JSON.
pub(super) async fn ask<T: Typed>(
    client: &Client,
    request: Value,
) -> Result<T::Reply, ClientError> {
    client
        .ask::<T>(&serde_json::from_value(request).expect("a request"))
        .await
}

/// Adds the accounts, rails, a rule and a webhook.
pub(super) async fn set_up(client: &Client) -> Result<(), ClientError> {
    ask::<SetWebhook>(
        client,
        json!({"id": "shop", "url": format!("{}/hook", server::URL)}),
    )
    .await?;
    ask::<SetAccount>(client, json!({"id": "eur", "name": "Payer", "iban": IBAN})).await?;
    ask::<SetAccount>(client, json!({"id": "usd", "name": "Payer", "routing": "121042882", "account_number": NUMBER, "company_id": "1234567890"})).await?;
    for (id, currency) in [("eur", Currency::EUR), ("usd", Currency::USD)] {
        ask::<SetRule>(
            client,
            json!({"id": id, "currency": currency, "above": currency.major(LARGE)}),
        )
        .await?;
    }
    ask::<SetRail>(
        client,
        json!({"id": "sepa", "account": "eur", "file_size": 6}),
    )
    .await?;
    ask::<SetRail>(
        client,
        json!({"id": "sepa-instant", "account": "eur", "fee": Currency::EUR.major(FEE)}),
    )
    .await?;
    ask::<SetRail>(
        client,
        json!({"id": "ach-same-day", "account": "usd", "daily_limit": "8000"}),
    )
    .await?;
    ask::<SetRail>(client, json!({"id": "ach", "account": "usd"}))
        .await
        .map(drop)
}

/// Runs a user until the last fault ends. Returns its request count.
pub(super) async fn work(world: World, host: Host, bank: Shared, number: u32) -> u64 {
    let draws = Draws::new(
        world.plan().seed,
        Domain::Workload,
        USER + u64::from(number),
    );
    let mut user = User {
        client: client(&world, &host, number, Duration::from_secs(3)),
        bank,
        draws,
        number,
        requests: 0,
    };
    let mut is_set_up = false;
    while world.now() < world.horizon() {
        host.sleep(Duration::from_millis(user.draws.range(50, 700)))
            .await;
        // Spreads the users over the nodes.
        user.client.go_on();
        let result = if is_set_up {
            user.act().await
        } else {
            set_up(&user.client).await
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
    user.requests
}

impl User {
    /// Sends a request, and sometimes repeats it with a new idempotency key, like a job that has lost its state.
    async fn ask<T: Typed>(&mut self, request: Value) -> Result<T::Reply, ClientError> {
        self.requests += 1;
        let first = ask::<T>(&self.client, request.clone()).await;
        match first.is_err() || self.draws.chance(0.2) {
            true => ask::<T>(&self.client, request).await.or(first),
            false => first,
        }
    }

    fn note(&self, id: &str, change: impl FnOnce(&mut Ordered)) {
        change(self.bank.lock().ordered.entry(id.to_owned()).or_default());
    }

    /// Picks one of the latest payouts with the given status.
    async fn pick(&mut self, status: Status) -> Result<Option<String>, ClientError> {
        let page = ask::<List>(
            &self.client,
            json!({"status": status, "limit": 3, "consistency": "stale"}),
        )
        .await?;
        Ok((!page.items.is_empty()).then(|| self.draws.pick(&page.items).id.clone()))
    }

    async fn act(&mut self) -> Result<(), ClientError> {
        let choice = self.draws.range(0, 100);
        let status = match choice {
            0..42 => return self.create().await,
            42..47 => return self.import().await,
            47..51 => return self.ask::<SendNow>(json!({})).await.map(drop),
            51..64 => Status::AwaitingApproval,
            64..72 => *self
                .draws
                .pick(&[Status::Approved, Status::Batched, Status::Sent]),
            72..78 => Status::Settled,
            _ => *self.draws.pick(&[
                Status::Failed,
                Status::Returned,
                Status::Returned,
                Status::Cancelled,
                Status::Accepted,
            ]),
        };
        let Some(id) = self.pick(status).await? else {
            return Ok(());
        };
        let (named, number) = (json!({"payout": id}), self.number);
        match choice {
            51..64 => {
                self.note(&id, |it| it.lacks_approval &= it.user == number);
                self.ask::<Approve>(named).await
            }
            64..72 => {
                self.note(&id, |it| it.is_unwanted = true);
                self.ask::<Cancel>(named).await
            }
            72..78 => {
                self.note(&id, |it| it.is_unwanted = true);
                self.ask::<Recall>(json!({"payout": id, "reason": "duplicate"}))
                    .await
            }
            _ => {
                // This user becomes the maker of the next attempt, so the original maker may approve it.
                self.note(&id, |it| it.lacks_approval &= it.user == number);
                self.ask::<Retry>(named).await
            }
        }
        .map(drop)
    }

    /// Records a new payout. Returns its id and amount.
    fn order(&mut self, part: u64, more: Ordered) -> (String, String) {
        let (id, amount) = (
            format!("C{}-{}-{part}", self.number, self.requests),
            *self.draws.pick(&AMOUNTS),
        );
        self.note(&id, |it| {
            *it = Ordered {
                amount,
                user: self.number,
                lacks_approval: amount > LARGE,
                ..more
            }
        });
        (id, Currency::EUR.major(amount).to_string())
    }

    async fn create(&mut self) -> Result<(), ClientError> {
        let (is_unfunded, is_in_euros, is_closed) = (
            self.draws.chance(0.08),
            self.draws.chance(0.6),
            self.draws.chance(0.04),
        );
        let (has_rail, today) = (
            is_in_euros && self.draws.chance(0.1),
            self.bank.lock().today(),
        );
        let on = self.draws.chance(0.1).then(|| today.plus(3));
        let (id, amount) = self.order(
            0,
            Ordered {
                is_unfunded,
                has_rail,
                on,
                ..Ordered::default()
            },
        );
        let mut request = json!({
            "id": id, "reference": id, "amount": amount, "name": "Payee", "on": on,
            "speed": if self.draws.chance(0.5) { "fastest" } else { "cheapest" },
            "source": is_unfunded.then_some("liabilities:nobody"),
            "rail": has_rail.then_some("sepa-instant"),
            "currency": if is_in_euros { "EUR" } else { "USD" },
        });
        if is_in_euros {
            request["iban"] = if is_closed {
                CLOSED[0]
            } else {
                self.draws.pick(&IBANS)
            }
            .into();
        } else {
            let number = if is_closed {
                CLOSED[1].to_owned()
            } else {
                self.draws.range(1_001, 1_004).to_string()
            };
            (request["routing"], request["account_number"]) = ("231380104".into(), number.into());
        }
        self.ask::<Create>(request.clone()).await?;
        self.note(&id, |it| it.is_acknowledged = true);

        if self.draws.chance(0.05) {
            request["id"] = id.to_lowercase().into();
            if self.ask::<Create>(request).await.is_ok() {
                let message =
                    format!("{id} was acknowledged again in lower case, but is paid only once");
                self.bank.lock().world.fail("durability", message, None);
            }
        }
        Ok(())
    }

    async fn import(&mut self) -> Result<(), ClientError> {
        let rows: Vec<(String, String)> = (1..5)
            .map(|part| self.order(part, Ordered::default()))
            .collect();
        let table: String = rows
            .iter()
            .map(|(id, amount)| format!("{id},Payee,{},{amount},EUR,{id}\n", IBANS[0]))
            .collect();
        let body = Bytes::from(format!(
            "Payout id,Name,IBAN,Amount,Currency,Reference\n{table}"
        ));
        self.requests += 1;
        for _ in 0..2 {
            let call = Call {
                body: body.clone().into(),
                ..Call::new(Method::POST, IMPORT_PATH, Effect::Command)
            };
            self.client.once(call).await?;
            rows.iter()
                .for_each(|(id, _)| self.note(id, |it| it.is_acknowledged = true));
        }
        Ok(())
    }
}
