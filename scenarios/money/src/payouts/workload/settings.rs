//! Steps that change rules, recipients, rails and notices, and requests that lack a scope.

use super::{Workload, orders::RECIPIENTS};
use crate::payouts::{
    api::{LIMITED_USER, USERS, delete, post, request},
    catalog::{EEA_PAYEES, Rail},
    json::expect_fields,
    model::{CONFLICT, Prediction, Rule},
    webdav::URL,
};
use holdfast_api::ProblemKind::{self, BadRequest, InsufficientScope, NotFound};
use holdfast_client::Call;
use holdfast_harness::expect::Checked;
use http::Method;
use serde_json::{Value, json};

fn patch(target: &str, body: &Value) -> Call {
    request(Method::PATCH, target, body)
}

impl Workload {
    async fn delete_record<T>(&mut self, target: &str, removed: Option<T>) -> Checked {
        let predicted = removed.map(drop).ok_or(NotFound);
        self.api
            .expect(0, delete(target), &predicted)
            .await
            .map(drop)
    }

    pub(super) async fn change_rule(&mut self) -> Checked {
        let id = *self.rng.pick(&["large", "larger", "largest"]);
        let target = format!("/rules/{id}");
        if self.rng.chance(0.15) {
            let removed = self.model.rules.remove(id);
            return self.delete_record(&target, removed).await;
        }

        let excluded = self.rng.chance(0.35).then(|| self.user());
        let rejects = self.rng.chance(0.15);
        let rule = Rule {
            currency: self.pick_rail().account.currency,
            above: if rejects {
                350_000
            } else {
                *self.rng.pick(&[50_000, 150_000, 250_000])
            },
            approvals: self.rng.range(1, 3) as usize,
            approvers: (0..USERS)
                .filter(|user| excluded.is_some_and(|excluded| excluded != *user))
                .collect(),
            rejects,
        };
        let fields = json!({
            "currency": rule.currency.code,
            "above": rule.currency.format(rule.above),
            "approvals": rule.approvals,
            "approvers": Vec::from_iter(rule.approvers.iter().map(|user| &self.model.users[*user])),
            "refuse": rule.rejects,
        });
        self.model.rules.insert(id, rule);
        let reply = self.api.succeed(patch(&target, &fields)).await?;
        expect_fields("response", &target, &fields, &reply)
    }

    pub(super) async fn change_recipient(&mut self) -> Checked {
        // A change matters most while a payout to the recipient is waiting.
        let waiting = self.model.select(|attempt| {
            attempt
                .delivery
                .as_ref()
                .is_none_or(|file| !file.is_handed_over)
                && !attempt.status.is_unpaid()
        });
        let mut ids: Vec<&str> = waiting
            .iter()
            .filter_map(|id| self.model.order(*id).recipient)
            .collect();
        ids.push(*self.rng.pick(&RECIPIENTS));
        let id = *self.rng.pick(&ids);
        let target = format!("/recipients/{id}");
        if self.rng.chance(0.15) {
            let removed = self.model.recipients.remove(id);
            return self.delete_record(&target, removed).await;
        }

        let rail = self.pick_rail();
        let payee = self.pick_payee(&rail);
        self.model.recipients.insert(id, payee);
        self.api.succeed(patch(&target, &payee.fields())).await?;
        let shown = self.api.get(&target).await?;
        let routing = Some(payee.routing).filter(|routing| !routing.is_empty());
        expect_fields(
            "response",
            &target,
            &json!({"name": payee.name, "routing": routing}),
            &shown,
        )
    }

    pub(super) fn vary_price_or_limit(&mut self, rail: &mut Rail, fields: &mut Value) {
        let (name, amount) = match self.rng.range(0, 6) {
            0 | 1 => {
                rail.cost = *self.rng.pick(&[0, 10, 25]);
                ("cost", rail.cost)
            }
            2 => {
                rail.max_amount = 300_000;
                ("max_amount", rail.max_amount)
            }
            // Elsewhere, the order in which payouts use up the limit depends on seconds.
            3 | 4 if rail.hours.is_batched => (
                "daily_limit",
                *rail.daily_limit.insert(*self.rng.pick(&[400_000, 600_000])),
            ),
            _ => {
                rail.fee = *self.rng.pick(&[1, 50, 75]);
                ("fee", rail.fee)
            }
        };
        fields[name] = rail.account.currency.format(amount).into();
    }

    pub(super) async fn change_rail(&mut self) -> Checked {
        let disabled = self
            .model
            .rails
            .values()
            .find(|rail| !rail.is_enabled)
            .cloned();
        let mut rail = disabled.unwrap_or_else(|| self.pick_rail());
        let target = format!("/rails/{}", rail.id);
        let is_used = !self
            .model
            .select(|attempt| attempt.rail == rail.id)
            .is_empty();
        if is_used && self.rng.chance(0.2) {
            return self.expect_rejection(0, delete(&target), CONFLICT).await;
        }

        rail.is_enabled = !rail.is_enabled || self.rng.chance(0.6);
        let mut fields = json!({"enabled": rail.is_enabled});
        self.vary_price_or_limit(&mut rail, &mut fields);
        let id = rail.id;
        self.model.rails.insert(id, rail);
        self.model.reschedule(id);
        self.api.succeed(patch(&target, &fields)).await?;
        let shown = self.api.get(&target).await?;

        // A payout may have been rescheduled and deferred again, which must have ended before the next step.
        for attempt in self
            .model
            .select(|attempt| attempt.rail == id && attempt.delivery.is_none())
        {
            self.verified[attempt.0] = None;
        }
        expect_fields("response", &target, &fields, &shown)
    }

    pub(super) async fn forget_notice(&mut self) -> Checked {
        let accounts: Vec<String> = self.model.notices.keys().cloned().collect();
        let account = self.pick(&accounts).unwrap_or_else(|| EEA_PAYEES[0].key());
        let removed = self.model.notices.remove(&account);
        self.delete_record(&format!("/notices/{account}"), removed)
            .await
    }

    async fn expect_rejection(&mut self, user: usize, call: Call, kind: ProblemKind) -> Checked {
        self.api
            .expect(user, call, &Prediction::<()>::Err(kind))
            .await
            .map(drop)
    }

    pub(super) async fn send_invalid_request(&mut self) -> Checked {
        if self.rng.chance(0.3) {
            return self.add_and_delete_records().await;
        }
        let targets = [
            "/pause",
            "/resume",
            "/any/approve",
            "/lists/any/approve",
            "/files/any/take",
            "/inbox",
        ];
        let call = post(self.rng.pick::<&str>(&targets));
        self.expect_rejection(LIMITED_USER, call, InsufficientScope)
            .await
    }

    /// Adds records that no payout uses, so that they can be deleted.
    async fn add_and_delete_records(&mut self) -> Checked {
        let account =
            json!({"name": "Spare", "iban": "SE4550000000058398257466", "currency": "SEK"});
        self.api.succeed(patch("/accounts/spare", &account)).await?;
        let sepa = json!({"account": "spare", "scheme": "sepa"});
        self.expect_rejection(0, patch("/rails/spare", &sepa), BadRequest)
            .await?;
        self.api
            .succeed(patch(
                "/rails/spare",
                &json!({"account": "spare", "scheme": "test"}),
            ))
            .await?;
        self.expect_rejection(0, delete("/accounts/spare"), CONFLICT)
            .await?;
        self.api
            .succeed(patch(
                "/webhooks/spare",
                &json!({"url": format!("{URL}/spare")}),
            ))
            .await?;
        self.api.succeed(delete("/webhooks/spare")).await?;
        self.api.succeed(delete("/rails/spare")).await?;
        self.api.succeed(delete("/accounts/spare")).await?;
        self.expect_rejection(0, delete("/accounts/spare"), NotFound)
            .await
    }
}
