//! Background work that protects a node's data: the scrub, repairs, and the fencing of older programs.

use super::{Maintenance, POLL_INTERVAL};
use crate::{
    data_dir::{Identity, replica_of},
    groups::{Group, RESTORE_ADVICE},
    repair::has_quorum_elsewhere,
    wire::Alarm,
};
use holdfast_kv::etcd::Etcd;
use holdfast_replica::Mark;
use holdfast_tables::TablesHandle;
use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

/// The maximum time from startup to the first scrub, so that a node that restarts often is scrubbed too.
const FIRST_SCRUB_DELAY: Duration = Duration::from_secs(60);
/// The data version that introduced the commands of the etcd API.
const ETCD_VERSION: u32 = 14;
/// The interval between two attempts to seal the data directory.
const SEAL_RETRY_INTERVAL: Duration = Duration::from_secs(10);

impl Maintenance {
    /// Returns the running groups with their names. The first has none.
    pub(super) fn all_groups(&self) -> Vec<(Option<String>, Arc<dyn Group>)> {
        let first: Arc<dyn Group> = Arc::new(self.replica.clone());
        let others = self
            .groups
            .running()
            .into_iter()
            .map(|(name, group)| (Some(name), group));
        [(None, first)].into_iter().chain(others).collect()
    }

    pub(super) async fn scrub(&self) {
        let settings = &self.scrub;
        let mut delay = settings.interval.min(FIRST_SCRUB_DELAY);
        while !settings.interval.is_zero() {
            self.host
                .sleep(std::mem::replace(&mut delay, settings.interval))
                .await;
            let mut is_complete = true;
            for (name, group) in self.all_groups() {
                // A group that has stopped is reported elsewhere.
                let Ok(bytes) = group.scrub(settings.bytes_per_second).await else {
                    is_complete = false;
                    continue;
                };
                tracing::debug!(group = name, bytes, "scrub finished");
                let status = *group.disk().standing().borrow();
                if status.leads && !status.is_alone && bytes < settings.compare_bytes {
                    // The next pass tries again.
                    let _ = group.compare().await;
                }
            }
            if is_complete {
                self.findings().last_scrub = Some(self.host.unix_time());
            }
        }
    }

    /// Restarts a replica to replace its corrupt data, once the other members can do without it. The first group restarts
    /// with the node.
    pub(super) async fn repair(&self) {
        let groups = self.all_groups();
        let unrepaired = self.groups.corruptions();
        for (name, group) in groups {
            let reason = group
                .corruption()
                .or_else(|| unrepaired.get(name.as_ref()?).cloned());
            let is_allowed = if name.is_some() {
                self.scrub.repair
            } else {
                self.can_repair_first_group
            };
            let Some(reason) = reason.filter(|_| is_allowed) else {
                continue;
            };
            if !has_quorum_elsewhere(&self.replica, name.as_deref()).await {
                continue;
            }

            let directory = name.as_ref().map_or(replica_of(&self.data), |name| {
                self.data.join("groups").join(name)
            });
            let cause = reason.clone();
            let marked = self
                .host
                .blocking(move |disk| Mark::Corrupt.set(disk, &directory, &cause));
            match (marked.await, name) {
                (Ok(()), Some(name)) => self.groups.restart(&name, &reason),
                (Ok(()), None) => self.groups.restart_node(reason),
                (Err(error), _) => tracing::warn!(%error, "cannot mark the data as corrupt"),
            }
        }
    }

    /// Returns the alarms about corrupt, diverged and lost data.
    pub(super) fn integrity_alarms(&self) -> Vec<Alarm> {
        let alarm = |name: &str, detail| Alarm {
            name: name.to_owned(),
            detail,
        };
        let remedy = match self.replica.disk().standing().borrow().is_alone {
            true => RESTORE_ADVICE,
            false if self.can_repair_first_group => {
                "The node repairs itself once the other members have a quorum without it"
            }
            false => "Start this node with an empty data directory and the --peer list",
        };

        let mut corruptions: BTreeMap<_, _> = self
            .groups
            .corruptions()
            .into_iter()
            .map(|(name, reason)| (Some(name), reason))
            .collect();
        corruptions.retain(|name, _| name.as_ref().is_none_or(|name| !self.host.is_stopped(name)));
        let mut alarms = Vec::new();
        for (name, group) in self.all_groups() {
            if let Some(index) = group.split_at() {
                let group = name
                    .as_deref()
                    .map_or("the keys or tables".to_owned(), |name| format!("`{name}`"));
                let detail = format!(
                    "the members' copies of {group} differ at entry {index}, and none has a majority. Compare them with \
                     `engine status --digest`, and rebuild the members that are wrong"
                );
                alarms.push(alarm("diverged", detail));
            }
            if let Some(corruption) = group.corruption() {
                corruptions
                    .entry(name)
                    .or_insert(format!("{corruption}. {remedy}"));
            }
        }
        alarms.extend(corruptions.into_iter().map(|(name, detail)| {
            alarm(
                "corrupt",
                name.map_or(detail.clone(), |name| format!("group `{name}`: {detail}")),
            )
        }));
        alarms.extend(self.replica.lost_writes().borrow().as_ref().map(|evidence| {
            let detail = format!(
                "{evidence}, so acknowledged writes may be lost. Invoices and payouts are paused: resume them as after \
                 a restore, then restart this node"
            );
            alarm("lost-writes", detail)
        }));
        alarms
    }

    /// Keeps programs that are too old for the cluster's data from being admitted, and from opening this node's data
    /// directory once the cluster has had a leader.
    pub async fn fence_old_versions(&self, tables: &TablesHandle, etcd: &Etcd) -> Infallible {
        let mut changed = tables.changed();
        let mut seal_at = Some(self.host.now());
        changed.mark_changed();
        loop {
            if changed.has_changed().is_ok_and(|has_changed| has_changed) {
                changed.mark_unchanged();
                match tables.required_version().await {
                    Ok(version) => self.replica.require_version(version),
                    Err(_) => changed.mark_changed(),
                }
            }
            if etcd.is_used() {
                self.replica.require_version(ETCD_VERSION);
            }
            let has_leader = self.replica.disk().standing().borrow().leader.is_some();
            if seal_at.is_some_and(|at| at <= self.host.now()) && has_leader {
                let is_sealed = self.seal().await;
                seal_at = (!is_sealed).then(|| self.host.now().saturating_add(SEAL_RETRY_INTERVAL));
            }
            self.host.sleep(POLL_INTERVAL).await;
        }
    }

    async fn seal(&self) -> bool {
        let data = self.data.clone();
        self.host
            .blocking(move |disk| Identity::seal_checksums(disk, &data))
            .await
    }
}
