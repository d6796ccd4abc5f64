//! Waits until the service has reached the model's state.

use super::Workload;
use crate::payouts::{
    api::escape,
    calendar::{parse_time, quarter_hour},
    json::{expect_fields, items, text},
    model::{AttemptId, Balances, Status},
};
use holdfast_harness::{
    cluster::time_since_faults,
    expect::{Checked, expect_equal},
};
use holdfast_sim::check::Violation;
use serde_json::Value;
use std::time::Duration;

/// The time that the service's worker may take without faults.
const WORKER_TIMEOUT: Duration = Duration::from_secs(45);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Workload {
    /// Waits before the next poll. Fails with the latest difference if the wait since `began` has been too long.
    pub(super) async fn poll_again(&self, began: Duration, difference: Violation) -> Checked {
        let waited = self.world.now() - began;
        if waited.min(time_since_faults(&self.world)) > WORKER_TIMEOUT {
            return Err(difference);
        }
        self.world
            .sleep(waited.clamp(Duration::from_millis(40), MAX_POLL_INTERVAL))
            .await;
        Ok(())
    }

    /// Waits until a condition holds that takes no request to check.
    pub(super) async fn await_that(
        &self,
        property: &'static str,
        subject: &str,
        holds: impl Fn(&Workload) -> bool,
    ) -> Checked {
        let began = self.world.now();
        while !holds(self) {
            let difference = Violation::new(property, format!("expected that {subject}"));
            self.poll_again(began, difference).await?;
        }
        Ok(())
    }

    pub(super) async fn sync(&mut self) -> Checked {
        self.model.run_worker();
        self.verified.resize(self.model.payouts.len(), None);

        let began = self.world.now();
        for index in 0..self.model.payouts.len() {
            if self.verified[index].as_ref() == Some(&self.model.payouts[index]) {
                continue;
            }
            while let Err(difference) = self.compare_payout(index).await? {
                self.poll_again(began, difference).await?;
            }
            self.verified[index] = Some(self.model.payouts[index].clone());
            self.mark_coverage(index);
        }

        while let Err(difference) = self.collect_files()? {
            self.poll_again(began, difference).await?;
        }

        let balances = self.model.balances();
        while balances != self.verified_balances
            && let Err(difference) = self.compare_ledger(&balances).await?
        {
            self.poll_again(began, difference).await?;
        }
        self.verified_balances = balances;
        Ok(())
    }

    /// The outer error is a violation. The inner one is a difference, which may still disappear.
    async fn compare_payout(&mut self, index: usize) -> Checked<Checked> {
        let id = self.model.payouts[index].id.clone();
        let mut actual = self.api.get(&format!("/{}", escape(&id))).await?;
        let attempts = actual["attempts"].as_array_mut().into_iter().flatten();
        for (shown, attempt) in attempts.zip(&mut self.model.payouts[index].attempts) {
            check_history(shown)?;
            // The clocks are only accurate to minutes.
            shown["departs"] = parse_time(text(&shown["departs"])).map(quarter_hour).into();
            if let Some(delivery) = attempt
                .delivery
                .as_mut()
                .filter(|delivery| delivery.file.is_none())
            {
                delivery.file = shown["file"].as_str().map(str::to_owned);
                delivery.trace = shown["trace"].as_str().map(str::to_owned);
            }
        }
        if let Err(difference) =
            expect_fields("as-predicted", &id, &self.model.view(index), &actual)
        {
            return Ok(Err(difference));
        }

        // A file takes its bank details from the moment at which it is written.
        let current = &self.model[self.model.current(index)];
        if let Some(file) = current.file().filter(|_| current.status == Status::Batched) {
            let target = format!("/files/{file}");
            let shown = self.api.get(&target).await?;
            return Ok(expect_equal(
                "as-predicted",
                format!("whether {target} is written"),
                true,
                shown["name"].is_string(),
            ));
        }
        Ok(Ok(()))
    }

    fn collect_files(&mut self) -> Checked<Checked> {
        let collected = std::mem::take(&mut self.server.lock().dav.collected);
        for (name, bytes) in collected {
            self.bank.receive(&mut self.model, &name, &bytes)?;
        }
        Ok(self.bank.check_complete(&self.model))
    }

    async fn compare_ledger(&mut self, expected: &Balances) -> Checked<Checked> {
        let reply = self.api.get("/v1/ledger/accounts").await?;
        let mut actual = Balances::new();
        for account in items(&reply["accounts"]) {
            let name = text(&account["name"]);
            let number = |field: &str| text(&account[field]).parse::<i64>().unwrap_or_default();
            actual.insert(
                name.to_owned(),
                number("debits_posted") - number("credits_posted"),
            );
            actual.insert(format!("reserved in {name}"), number("debits_pending"));
        }

        let mut names = expected.keys().chain(actual.keys());
        Ok(names.try_for_each(|name| {
            expect_equal(
                "books-agree",
                name,
                expected.get(name).unwrap_or(&0),
                actual.get(name).unwrap_or(&0),
            )
        }))
    }

    fn mark_coverage(&self, index: usize) {
        for (number, attempt) in self.model.payouts[index].attempts.iter().enumerate() {
            let order = self.model.order(AttemptId(index, number));
            let is_corrected = attempt
                .delivery
                .as_ref()
                .is_some_and(|delivery| delivery.payee != attempt.payee);
            let marks = [
                ("corrected-account-used", is_corrected),
                ("held", attempt.approval.is_on_hold),
                (
                    "held-in-file",
                    attempt.approval.is_on_hold && attempt.status == Status::Batched,
                ),
                (
                    "paid-at-second-attempt",
                    number > 0 && attempt.status == Status::Settled,
                ),
                ("paid-then-rejected", attempt.reports.dispute.is_some()),
                ("rejected-then-paid", attempt.is_in_doubt()),
                ("rerouted", attempt.status == Status::Rerouted),
                ("returned", attempt.status == Status::Returned),
                ("unfunded", !attempt.is_reserved && order.source.is_some()),
            ];
            for (mark, _) in marks.iter().filter(|(_, is_reached)| *is_reached) {
                self.world.mark(mark);
            }
        }
    }
}

/// Checks that an attempt has only made legal transitions. They are permanent, so a later poll cannot excuse them.
fn check_history(attempt: &Value) -> Checked {
    let history: Vec<&str> = items(&attempt["history"])
        .iter()
        .map(|step| text(&step["status"]))
        .collect();
    let subject = format!(
        "the history {history:?} of {}",
        text(&attempt["end_to_end"])
    );
    let ends = (history.first().copied(), history.last().copied());
    expect_equal(
        "transitions",
        &subject,
        (Some("created"), attempt["status"].as_str()),
        ends,
    )?;

    let rank = |name: &str| Status::NAMES.iter().position(|known| *known == name);
    let is_legal = |pair: &&[&str]| match (pair[0], pair[1]) {
        ("approved", "awaiting-approval") | ("failed", "settled") => true,
        ("created" | "awaiting-approval" | "approved", "failed" | "cancelled") => true,
        ("created" | "awaiting-approval", next) => {
            ["awaiting-approval", "approved"].contains(&next)
        }
        ("returned" | "failed" | "cancelled" | "rerouted", _) | (_, "cancelled") => false,
        (previous, next) => rank(previous) < rank(next),
    };
    let illegal = history.windows(2).find(|pair| !is_legal(pair));
    expect_equal(
        "transitions",
        format!("illegal transition in {subject}"),
        None,
        illegal,
    )
}
