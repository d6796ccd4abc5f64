//! Waits for single alarms, and checks that monitoring sees the findings.

use super::Workload;
use crate::payouts::json::items;
use holdfast_client::{Call, Effect};
use holdfast_harness::expect::{Checked, expect_equal};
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
