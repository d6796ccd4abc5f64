//! Summarises a node for the other members, and combines their summaries into an overview of the cluster.

use super::{Maintenance, Period, Reading, events::EventLog, history::History};
use crate::{
    process,
    summary::{Requests, Summary},
    wire::{
        Alarm,
        cluster::ClusterMember,
        overview::{GroupOverview, MemberHealth, MemberOverview, Overview, ReplicaOverview},
    },
};
use holdfast_api::rfc3339;
use holdfast_host::UnixTime;
use holdfast_replica::Status;
use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

/// The limits that keep a summary well below the size of a report.
const MAX_ALARMS: usize = 20;
const MAX_ALARM_BYTES: usize = 400;

/// The results of background work that a summary reports.
#[derive(Default)]
pub(crate) struct Findings {
    pub last_backup: Option<UnixTime>,
    pub last_scrub: Option<UnixTime>,
    pub disk_bytes: BTreeMap<String, u64>,
    pub memory_bytes: BTreeMap<String, u64>,
}

/// The cluster's load histories and event log, computed from the members' summaries.
pub(super) struct Observations {
    five_minutes: History,
    hour: History,
    events: EventLog,
}

impl Default for Observations {
    fn default() -> Self {
        Observations {
            five_minutes: History::new(Period::FiveMinutes),
            hour: History::new(Period::Hour),
            events: EventLog::default(),
        }
    }
}

impl Maintenance {
    /// Records the results of a poll of the members. `node` is the ID of this node.
    pub(super) fn observe(&self, node: u64, summaries: &BTreeMap<u64, Summary>) {
        let time_ms = self.host.unix_time().as_nanos() / 1_000_000;
        let voters = self.replica.cluster().borrow().members.clone();
        let mut observations = self.observations();
        observations.five_minutes.add(time_ms, node, summaries);
        observations.hour.add(time_ms, node, summaries);
        observations.events.observe(time_ms, &voters, summaries);
    }

    pub(super) async fn summary(&self, reading: &Reading) -> Summary {
        let resident_bytes = process::resident_bytes(&self.host).await;
        let alarms = reading.alarms().into_iter().take(MAX_ALARMS).map(truncated);
        let main = reading.main.iter().map(|status| group("main", status));
        let others = reading
            .groups
            .iter()
            .map(|(name, status)| group(name, status));
        let services = self.metrics.telemetry().services().into_iter();
        let requests = services.map(|(service, traffic)| {
            let requests = Requests {
                buckets: traffic
                    .latencies
                    .buckets()
                    .map(|(_, count)| count)
                    .collect(),
                errors: traffic.server_errors.load(Relaxed),
            };
            (service.to_owned(), requests)
        });

        let findings = self.findings();
        Summary {
            health: MemberHealth {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                uptime_ms: self.host.now().since(self.started_at).as_millis() as u64,
                alarms: alarms.collect(),
                last_backup: findings.last_backup.map(rfc3339),
                last_scrub: findings.last_scrub.map(rfc3339),
                last_repair: self.groups.last_repair(),
                resident_bytes,
                free_bytes: reading.free_bytes,
                disk_bytes: findings.disk_bytes.clone(),
                memory_bytes: findings.memory_bytes.clone(),
            },
            groups: main.chain(others).collect(),
            requests: requests.collect(),
        }
    }

    /// Queries the other members, and describes the cluster.
    pub(crate) async fn overview(
        &self,
        cluster: &str,
        node: u64,
        members: Vec<ClusterMember>,
        period: Period,
    ) -> Overview {
        let mut summaries = self.agreement.query_summaries().await;
        summaries.insert(node, Some(self.summary(&self.read(None).await).await));

        let members = members.into_iter().map(|member| MemberOverview {
            is_reachable: summaries.contains_key(&member.node),
            health: summaries
                .get(&member.node)
                .and_then(|summary| Some(summary.as_ref()?.health.clone())),
            node: member.node,
            address: member.address,
            role: member.role,
        });
        let observations = self.observations();
        let history = match period {
            Period::FiveMinutes => &observations.five_minutes,
            Period::Hour => &observations.hour,
        };
        Overview {
            cluster: cluster.to_owned(),
            node,
            members: members.collect(),
            groups: newest_groups(summaries.values().flatten()),
            history: history.samples(),
            events: observations.events.events(),
        }
    }
}

fn truncated(mut alarm: Alarm) -> Alarm {
    if alarm.detail.len() > MAX_ALARM_BYTES {
        alarm
            .detail
            .truncate(alarm.detail.floor_char_boundary(MAX_ALARM_BYTES));
        alarm
            .detail
            .push_str("… Run `engine status` on that node for the rest");
    }
    alarm
}

fn group(name: &str, status: &Status) -> GroupOverview {
    let members = status
        .members
        .iter()
        .filter(|_| status.leader == Some(status.id));
    let replicas = members.map(|member| ReplicaOverview {
        node: member.id,
        is_reachable: member.is_responsive,
        behind: status
            .behind(member)
            .or((member.id == status.id).then_some(0)),
    });
    GroupOverview {
        name: name.to_owned(),
        term: status.term,
        leader: status.leader,
        commit: status.commit,
        is_quiesced: status.is_resting,
        replicas: replicas.collect(),
    }
}

/// Returns each group as of its latest term, preferring the leader's report.
pub(super) fn newest_groups<'a>(
    summaries: impl Iterator<Item = &'a Summary>,
) -> Vec<GroupOverview> {
    let mut groups: Vec<&GroupOverview> = summaries.flat_map(|summary| &summary.groups).collect();
    groups.sort_by_key(|group| {
        let freshness = (group.term, !group.replicas.is_empty(), group.commit);
        (
            group.name != "main",
            &group.name,
            std::cmp::Reverse(freshness),
        )
    });
    groups.dedup_by_key(|group| &group.name);
    groups.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_overview_ignores_reports_from_a_deposed_leader() {
        let report = |term, leader, is_leader: bool| Summary {
            groups: vec![GroupOverview {
                name: "main".to_owned(),
                term,
                leader: Some(leader),
                replicas: vec![ReplicaOverview::default(); usize::from(is_leader)],
                ..GroupOverview::default()
            }],
            ..Summary::default()
        };
        let reports = [report(3, 1, true), report(4, 3, false), report(4, 3, true)];
        assert_eq!(newest_groups(reports.iter()), reports[2].groups);
    }
}
