//! Steps that act on existing payouts.

use super::Workload;
use crate::payouts::{
    api::{escape, post, request},
    json::expect_fields,
    model::{Attempt, AttemptId, Status},
};
use holdfast_harness::expect::Checked;
use http::Method;
use serde_json::{Value, json};

const RECALL_REASONS: [(&str, &str); 6] = [
    ("duplicate", "DUPL"),
    ("technical", "TECH"),
    ("fraud", "FRAD"),
    ("wrong-amount", "AM09"),
    ("wrong-account", "AC03"),
    ("other", "CUST"),
];

impl Workload {
    /// Returns the target of an operation on a payout, which is compared afterwards even if it must not change.
    fn target(&mut self, id: AttemptId, operation: &str) -> String {
        self.verified[id.0] = None;
        let name = if self.rng.chance(0.2) {
            self.model.end_to_end(id)
        } else {
            escape(&self.model.payouts[id.0].id)
        };
        format!("/{name}/{operation}")
    }

    pub(super) async fn approve(&mut self) -> Checked {
        let Some(id) = self.pick_payout(|attempt| attempt.approval.missing > 0) else {
            return Ok(());
        };
        for _ in 0..self.rng.range(1, 3) {
            // The payment would have to be booked by hand.
            if self.model[id].status == Status::Batched && !self.model[id].is_reserved {
                break;
            }

            let user = self.user();
            let call = post(&self.target(id, "approve"));
            let predicted = self.model.approve(id, user);
            self.api.expect(user, call, &predicted).await?;
            self.sync().await?;
        }
        Ok(())
    }

    pub(super) async fn cancel(&mut self) -> Checked {
        let Some(id) = self.pick_payout(|attempt| attempt.status <= Status::Sent) else {
            return Ok(());
        };
        let user = self.user();
        let call = post(&self.target(id, "cancel"));
        let predicted = self.model.cancel(id);
        self.api.expect(user, call, &predicted).await.map(drop)
    }

    pub(super) async fn retry(&mut self) -> Checked {
        let Some(id) = self.pick_payout(|attempt| attempt.status.is_unpaid()) else {
            return Ok(());
        };
        // Which of two equal payouts is held depends on a race if both are due at once.
        let is_unsent =
            |other: &usize| self.model[self.model.current(*other)].status <= Status::Batched;
        if self.model.lookalikes(id.0).iter().any(is_unsent) {
            return Ok(());
        }

        // A source that does not exist fails every attempt, up to the limit.
        let is_hopeless = self.model.order(id).source.as_deref() == Some("liabilities:unknown");
        let rounds = if is_hopeless && self.rng.chance(0.2) {
            15
        } else {
            1
        };
        let user = self.user();
        let rail = self.rng.chance(0.2).then(|| self.pick_rail().id);
        let operation = rail.map_or("retry".to_owned(), |rail| format!("retry?rail={rail}"));
        for _ in 0..rounds {
            let call = post(&self.target(id, &operation));
            let predicted = self.model.retry(id.0, rail, user);
            self.api.expect(user, call, &predicted).await?;
            self.sync().await?;
        }
        Ok(())
    }

    pub(super) async fn recall(&mut self) -> Checked {
        let Some(id) =
            self.pick_payout(|attempt| (Status::Sent..=Status::Settled).contains(&attempt.status))
        else {
            return Ok(());
        };
        let (reason, code) = *self.rng.pick(&RECALL_REASONS);
        let call = request(
            Method::POST,
            &self.target(id, "recall"),
            &json!({"reason": reason}),
        );
        let predicted = self.model.recall(id, code);
        self.api.expect(0, call, &predicted).await.map(drop)
    }

    pub(super) async fn send_now(&mut self) -> Checked {
        let rail = self.rng.chance(0.3).then(|| self.pick_rail().id);
        let target = rail.map_or("/send".to_owned(), |rail| format!("/send?rail={rail}"));
        let predicted = self.model.send_now(rail);
        let response = self.api.expect(0, post(&target), &predicted).await?;
        match predicted {
            Ok((sent, deferred)) if !response.was_repeated => expect_fields(
                "response",
                &target,
                &json!({"sent": sent, "put_off": deferred}),
                &response.json(),
            ),
            _ => Ok(()),
        }
    }

    pub(super) async fn resolve(&mut self) -> Checked {
        let is_contested =
            |attempt: &Attempt| attempt.is_in_doubt() || attempt.reports.dispute.is_some();
        let contested = self
            .pick(&self.model.select(is_contested))
            .filter(|_| self.rng.chance(0.7));
        let Some(id) =
            contested.or_else(|| self.pick_payout(|attempt| attempt.status.is_at_bank()))
        else {
            return Ok(());
        };
        let outcome = *self.rng.pick(&[
            Status::Settled,
            Status::Failed,
            Status::Failed,
            Status::Returned,
        ]);
        let can_settle_late = self.model.can_settle_late(id);
        if outcome == Status::Settled && self.model[id].is_in_doubt() && !can_settle_late {
            return Ok(());
        }
        if outcome == Status::Failed && self.model[id].status.is_at_bank() {
            if !self.bank.is_untouched(id) {
                return Ok(());
            }
            // Otherwise the bank breaks its promise and pays later.
            if !can_settle_late || self.rng.chance(0.3) {
                self.bank.close(id);
            }
        }

        self.verified[id.0] = None;
        let target = format!("/{}/resolve", self.model.end_to_end(id));
        let call = request(
            Method::POST,
            &target,
            &json!({"outcome": outcome.name(), "note": "by phone"}),
        );
        let predicted = self.model.resolve(id, outcome);
        self.api.expect(0, call, &predicted).await.map(drop)
    }

    /// Voids the reservation of a waiting payout directly in the ledger.
    pub(super) async fn void_reservation(&mut self) -> Checked {
        let waiting = self
            .model
            .select(|attempt| attempt.status <= Status::Batched && attempt.is_reserved);
        let Some(id) = self.pick(&waiting) else {
            return Ok(());
        };
        let shown = self
            .api
            .get(&format!("/{}", self.model.end_to_end(id)))
            .await?;
        self.model[id].is_reserved = false;
        self.close_reservation(&shown["attempts"][id.1], "void")
            .await
    }

    /// Posts or voids the reservation of an attempt. A step can do so once.
    pub(super) async fn close_reservation(&mut self, attempt: &Value, kind: &str) -> Checked {
        let transfer = json!({"kind": kind, "pending_id": attempt["reservation"]});
        let target = format!("/v1/ledger/transfers/{}", 1_000 + self.number);
        self.api
            .succeed(request(Method::PUT, &target, &transfer))
            .await
            .map(drop)
    }
}
