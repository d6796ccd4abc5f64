//! The steps that pause billing and move the nodes' clocks.

use super::{User, invoices::Verb, values::offset};
use crate::invoices::{
    SECOND,
    check::{Check, agree},
    model::{calendar::date, conflict},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The largest jump ahead, in days, that does not pause billing.
const MAX_JUMP: i64 = 31;

impl User {
    pub(super) async fn pause(&mut self) -> Check {
        self.settle_all().await?;
        self.api.post("/billing/pause").await?;
        self.model.is_paused = true;
        Ok(())
    }

    /// Pauses billing, and often queues a mail that a later request makes obsolete.
    pub(super) async fn pause_with_mail(&mut self, rng: &mut SeededRng) -> Check {
        self.pause().await?;
        let Some(index) = self.pick(rng, |invoice| invoice.open() > 0) else {
            return Ok(());
        };
        if self.model.invoices[index].status == "overdue" {
            self.apply(Verb::Remind, index, Value::Null, rng).await?;
        } else {
            self.apply(Verb::Send, index, json!({}), rng).await?;
        }
        match *rng.pick(&[Some(Verb::Pay), Some(Verb::Void), None]) {
            Some(verb) => self.apply(verb, index, json!({}), rng).await,
            None => Ok(()),
        }
    }

    pub(super) async fn resume(&mut self) -> Check {
        if self.model.is_paused {
            self.check_no_charges()?;
            for index in 0..self.model.invoices.len() {
                if !self.model.invoices[index].queued_mails.is_empty() {
                    self.check_mails(index)?;
                }
            }
        }
        self.api.post("/billing/resume").await?;
        self.model.is_paused = false;
        self.recorded_day = self.model.today;
        self.follow_renewals().await
    }

    /// Steps the clocks of all nodes.
    async fn step_clocks(&mut self, days: i64) -> Check {
        // Idempotency keys expire after a day, so a late duplicate would be applied again.
        self.api.drain().await?;
        for node in 0..self.world.plan().nodes {
            self.world
                .clock(node, |clock, _| clock.step(days * 86_400 * SECOND as i64));
        }
        {
            let offset = &mut self.outside.state().provider.lists.clock_offset;
            *offset = offset.saturating_add_signed(days * 86_400);
        }
        let today = self.model.today;
        self.world.log_call(self.world.now(), || {
            format!(
                "steps all clocks by {days} days (billing date {})",
                date(today)
            )
        });
        Ok(())
    }

    /// Checks that the service refuses to finalise an invoice.
    pub(super) async fn expect_paused(&mut self, reason: &'static str) -> Check {
        let customer = json!({"name": "Probe", "country": "DE"});
        self.set("customers", "customer-probe", &customer).await?;
        let line = json!({"name": "Probe", "price": "1"});
        let draft = json!({"customer": "customer-probe", "lines": [line], "finalize": true});
        let response = self.api.write(Method::POST, "", &draft).await?;
        agree::<()>("POST /v1/invoices", Err(conflict(reason)), response).map(drop)
    }

    /// Lets days pass, so that invoices become overdue and subscriptions renew.
    pub(super) async fn advance_date(&mut self, rng: &mut SeededRng) -> Check {
        self.settle_all().await?;
        let model = &self.model;
        let mut days = offset(
            rng,
            &[1, 1, 1, 2, 2, 3, 4, 7, 7, 15, MAX_JUMP, MAX_JUMP + 1],
        );
        for subscription in model
            .subscriptions
            .iter()
            .filter(|subscription| subscription.status != "ended")
        {
            if subscription.terms["interval"] == "day" {
                days = days.min(2);
            }
            // The final credit note would race with the reminders of its invoice, which the model cannot follow.
            let is_open = subscription
                .last_invoice
                .is_some_and(|last| model.invoices[last].open() > 0);
            let is_owed = subscription.pending.iter().any(|line| line.amount() < 0);
            if subscription.status == "ending" && is_owed && (is_open || model.is_paused) {
                days = days.min(subscription.current.map_or(0, |(_, end)| end - model.today));
            }
        }

        let is_risky = model.today + days > self.recorded_day + MAX_JUMP;
        if days <= 0 || (is_risky && model.is_paused) {
            return Ok(());
        }
        if is_risky && self.recorded_day < model.today {
            self.resume().await?;
        }
        self.step_clocks(days).await?;
        self.model.today += days;

        if days > MAX_JUMP {
            self.model.is_paused = true;
            self.expect_paused("the clock has jumped").await?;
            self.resume().await?;
        }
        self.follow_renewals().await?;
        // The command that does the day's work also records the day.
        if (0..self.model.invoices.len())
            .any(|index| self.is_busy(index) && self.model.is_dunning_due(index))
        {
            self.settle_all().await?;
            self.recorded_day = self.model.today;
        }
        Ok(())
    }

    /// Sets the clocks to a wrong date for a moment, during which nothing may be billed.
    pub(super) async fn set_wrong_clock(&mut self, rng: &mut SeededRng) -> Check {
        if self.model.is_paused {
            return Ok(());
        }
        self.settle_all().await?;
        if self.recorded_day < self.model.today {
            self.resume().await?;
        }

        let days = offset(rng, &[-3, MAX_JUMP + 1, 300]);
        self.step_clocks(days).await?;
        self.model.is_paused = true;
        self.expect_paused("the clock is wrong").await?;
        self.world.sleep(Duration::from_millis(1_100)).await;
        self.model.is_paused = false;
        self.step_clocks(-days).await
    }
}
