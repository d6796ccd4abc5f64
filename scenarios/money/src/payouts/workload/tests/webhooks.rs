//! A webhook that is added late, and that rejects the events of one payout.

use super::{Workload, simulate};
use crate::payouts::{
    api::{delete, post},
    calendar::QUARTER_HOUR,
    json::text,
};
use holdfast_harness::expect::{Checked, expect_equal};

const FAILURE_ALARM: &str = "the webhook `late` fails: ";
const LAG_ALARM: &str = "webhook `late` has undelivered events";
const PAYOUTS: [&str; 5] = ["HOOK-1", "HOOK-2", "HOOK-3", "HOOK-4", "HOOK-5"];

#[test]
fn a_failing_webhook_raises_alarms_and_then_gets_each_event_once() {
    simulate!(check_webhooks);
}

impl Workload {
    async fn check_webhooks(&mut self) -> Checked {
        let term = self.term().await?;
        self.server.lock().rejected_payout = Some(PAYOUTS[1]);
        self.import_list(&["EARLIER"]).await?;
        self.add_webhook("late", &[]).await?;
        let list = self.import_list(&PAYOUTS).await?;
        self.await_alarm(FAILURE_ALARM).await?;
        self.set_time(self.model.now + QUARTER_HOUR);
        self.await_alarm(LAG_ALARM).await?;

        self.server.lock().rejected_payout = None;
        let events = self.api.list("/events?", 500).await?;
        let is_new = |event: &&serde_json::Value| PAYOUTS.contains(&text(&event["payout"]));
        let events = Vec::from_iter(events.iter().filter(is_new));
        self.await_webhook("/late", &events).await?;
        self.await_alarm_end(LAG_ALARM).await?;
        if self.term().await? == term {
            let deliveries = self.server.lock().webhooks["/late"].len();
            expect_equal(
                "webhooks",
                "deliveries by one leader",
                events.len(),
                deliveries,
            )?;
        }

        self.server.lock().rejected_payout = Some(PAYOUTS[0]);
        self.api
            .succeed(post(&format!("/lists/{list}/cancel")))
            .await?;
        self.await_alarm(FAILURE_ALARM).await?;
        self.api.succeed(delete("/webhooks/late")).await?;
        self.await_alarm_end(FAILURE_ALARM).await
    }
}
