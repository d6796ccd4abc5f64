//! Waits for single alarms and findings, and checks that monitoring sees them.

use super::Workload;
use crate::{
    api::post,
    json::{items, text},
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_node::client::{Call, Effect};
use holdfast_sim::check::Violation;
use http::Method;

impl Workload {
    /// Returns the alarms of one node.
    pub(super) async fn alarms(&mut self) -> Checked<String> {
        Ok(self.api.get("/troubles").await?["troubles"].to_string())
    }

    /// The inner error is a difference, which may still disappear.
    pub(super) async fn compare_alarm(&mut self, words: &str, is_raised: bool) -> Checked<Checked> {
        let alarms = self.alarms().await?;
        let subject = format!("whether the alarms {alarms} say `{words}`");
        Ok(expect_equal(
            "alarms",
            subject,
            is_raised,
            alarms.contains(words),
        ))
    }

    /// Waits until any node raises an alarm.
    pub(super) async fn await_alarm(&mut self, words: &str) -> Checked {
        let began = self.world.now();
        while let Err(difference) = self.compare_alarm(words, true).await? {
            self.poll_again(began, difference).await?;
            self.api.switch_nodes();
        }
        Ok(())
    }

    /// Waits until all nodes have cleared an alarm.
    pub(super) async fn await_alarm_end(&mut self, words: &str) -> Checked {
        let began = self.world.now();
        for _ in 0..self.world.plan().nodes {
            while let Err(difference) = self.compare_alarm(words, false).await? {
                self.poll_again(began, difference).await?;
            }
            self.api.switch_nodes();
        }
        Ok(())
    }

    /// Returns the id and the text of an open finding that contains `words`.
    async fn find_finding(&mut self, words: &str) -> Checked<Option<(String, String)>> {
        let findings = self.api.list("/findings?", 500).await?;
        let found = findings
            .iter()
            .find(|finding| text(&finding["text"]).contains(words));
        Ok(found.map(|finding| (finding["id"].to_string(), finding["text"].to_string())))
    }

    /// Waits for a finding, and dismisses it.
    pub(super) async fn await_finding(&mut self, words: &str) -> Checked {
        let began = self.world.now();
        loop {
            if let Some((id, _)) = self.find_finding(words).await? {
                let dismiss = post(&format!("/findings/{id}/dismiss"));
                return self.api.succeed(dismiss).await.map(drop);
            }
            let message = format!("expected a finding that says `{words}`");
            self.poll_again(began, Violation::new("findings", message))
                .await?;
        }
    }

    pub(super) async fn expect_no_finding(&mut self, words: &str) -> Checked {
        let found = self.find_finding(words).await?;
        expect_equal("findings", "unexpected finding", None, found)
    }

    /// Checks that open findings appear in the alarms, in the node's status and in its metrics.
    pub(super) async fn audit_monitoring(&mut self) -> Checked {
        let began = self.world.now();
        while let Err(difference) = self.compare_monitoring().await? {
            self.poll_again(began, difference).await?;
        }
        Ok(())
    }

    async fn compare_monitoring(&mut self) -> Checked<Checked> {
        let findings = self.api.list("/findings?", 500).await?.len();
        let alarms = self.alarms().await?;
        let status = self.api.get("/v1/status").await?;
        let call = Call::new(Method::GET, "/metrics", Effect::Read);
        let metrics = self.api.expect(0, call, &Ok(())).await?.outcome;
        let metrics = String::from_utf8_lossy(metrics.as_deref().unwrap_or_default());

        let expected = (findings > 0, alarms != "[]", true);
        let actual = (
            alarms.contains(&format!("lists all {findings} findings")),
            items(&status["alarms"])
                .iter()
                .any(|alarm| alarm["name"] == "payouts-stuck"),
            metrics.contains(&format!(
                "\nholdfast_payouts_waiting{{kind=\"findings\"}} {findings}\n"
            )),
        );
        let subject = format!(
            "whether the alarms, the status and the metrics show {findings} findings and {alarms}"
        );
        Ok(expect_equal("alarms", subject, expected, actual))
    }
}
