//! The alarms about wrong clocks.

use super::Maintenance;
use crate::wire::Alarm;
use holdfast_api::rfc3339;
use std::collections::BTreeMap;

impl Maintenance {
    /// Returns the members whose clocks are wrong, each with the seconds by which it is ahead.
    pub(super) fn wrong_clocks(&self) -> BTreeMap<u64, i64> {
        let own_id = self.replica.disk().standing().borrow().id;
        let skewed = self.replica.clock().map(|clock| clock.wrong_clocks(own_id));
        skewed.unwrap_or_default()
    }

    pub(super) fn clock_alarms(&self) -> Vec<Alarm> {
        let mut details = Vec::new();
        for (node, seconds) in self.wrong_clocks() {
            let direction = if seconds > 0 { "ahead of" } else { "behind" };
            details.push(format!(
                "the clock of node {node} is {} s {direction} the cluster's. Correct it",
                seconds.abs()
            ));
        }
        if let Some(time) = self
            .replica
            .clock()
            .and_then(|clock| clock.future_timestamp())
        {
            details.push(format!(
                "the log has a command dated {}, and no later command gets an earlier time. Correct the members' \
                 clocks. To move the time back, then take a backup and run `engine restore FILE --data DIR --reset-time`",
                rfc3339(time)
            ));
        }

        let alarm = |detail| Alarm {
            name: "clock".to_owned(),
            detail,
        };
        details.into_iter().map(alarm).collect()
    }
}
