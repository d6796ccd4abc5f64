//! A journal's alarms, its part of a backup, and its shutdown.

use crate::{
    Journal, encode,
    journal::{TIMEOUT, lock},
};
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;
use std::{collections::BTreeSet, time::Duration};

/// The time without a commit after which pending writes raise an alarm.
const STUCK_AFTER: Duration = Duration::from_secs(60);
/// The maximum number of names in the alarm of a removed node.
const MAX_LISTED_NAMES: usize = 20;

impl Journal {
    fn alarms(&self) -> Vec<String> {
        let now = self.0.backend.host.now();
        let progress = self.positions();
        let count = self.queue().len();
        let stranded = self.stranded_writes();
        let mut health = lock(&self.0.health);
        let stalled = health
            .stalled
            .filter(|(position, _)| *position == progress.committed);
        health.stalled = (count > 0).then(|| stalled.unwrap_or((progress.committed, now)));

        let is_stuck = health
            .stalled
            .is_some_and(|(_, since)| now.since(since) > STUCK_AFTER);
        let stuck = is_stuck.then(|| {
            format!(
                "{count} writes are only in journals, and would be lost with their disks. They are committed once this node has a \
                 quorum and disk space, and all members have been reachable with data version {}",
                holdfast_tables::merge::SINCE
            )
        });
        let corrupt = health.corruption.as_ref().map(|corruption| {
            format!("{corruption}. Writes that only this node had stored may be lost. Restart the node to clear this alarm")
        });
        let failing = health.disk_error.as_ref().map(|error| {
            format!("cannot write the journal, so writes are acknowledged only once a majority has them: {error}")
        });
        [stranded.or(stuck), corrupt, failing]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Describes the writes that a removed node holds, if there are any.
    fn stranded_writes(&self) -> Option<String> {
        let queue = self.queue();
        if queue.len() == 0 || !self.0.backend.tables.replica().is_outside() {
            return None;
        }

        let names = BTreeSet::from_iter(queue.after(0).map(|pending| pending.entry.key.as_str()));
        let listed = Vec::from_iter(names.iter().take(MAX_LISTED_NAMES));
        let others = match names.len() - listed.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "this node was removed, and holds {} writes that the cluster may lack. To commit them, run `engine cluster add` \
             for it, wait until this alarm ends, and remove it again. They are to {listed:?}{others}",
            queue.len()
        ))
    }
}

impl Lifecycle for Journal {
    fn name(&self) -> &'static str {
        self.0.service
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        check.raise(self.alarms());
        Box::pin(std::future::ready(()))
    }

    fn pending_writes(&self) -> Option<Vec<u8>> {
        let entries = Vec::from_iter(self.queue().after(0).map(|pending| pending.entry.clone()));
        (!entries.is_empty()).then(|| encode(&entries))
    }

    fn shutdown(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let host = &self.0.backend.host;
            let last = self.positions().last;
            self.0.is_urgent.send_replace(true);
            let flushed = async {
                self.stored(last).await;
                // The node may be leaving the cluster for good.
                if self.has_leader() {
                    self.committed(last).await;
                }
            };
            if host.timeout(timeout.min(TIMEOUT), flushed).await.is_err() {
                tracing::warn!(
                    service = self.0.service,
                    "stopping with writes that are not committed"
                );
            }

            let shared = self.0.clone();
            let closed = host.blocking(move |disk| {
                lock(&shared.store)
                    .take()
                    .map(|mut store| store.close(disk))
            });
            if let Some(Err(error)) = closed.await {
                tracing::warn!(service = self.0.service, %error, "cannot close the journal");
            }
        })
    }
}
