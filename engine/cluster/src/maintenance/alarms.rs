//! Computes a node's alarms from one reading of its state.

use crate::wire::Alarm;
use holdfast_host::Moment;
use holdfast_kv::api::full;
use holdfast_kv_core::Size;
use holdfast_replica::{MemberStatus, Status};
use holdfast_units::format_bytes;
use std::{collections::BTreeMap, time::Duration};

/// A member counts as lagging if it is missing more than this many entries of a log.
const BEHIND_ENTRIES: u64 = 10_000;
/// The time for which a slow fsync keeps its alarm raised.
const SLOW_ALARM_DURATION: Duration = Duration::from_secs(60);
/// A log write raises the slow-disk alarm once it has been in flight for this long.
pub(super) const SLOW_WRITE: Duration = Duration::from_millis(500);
/// The free disk space required in addition to the reserve and the next snapshot of the keys.
const HEADROOM_BYTES: u64 = 512 << 20;

/// The state of a node at one point in time.
pub(crate) struct Reading {
    pub now: Moment,
    /// The first group, unless its replica has stopped.
    pub main: Option<Status>,
    /// The other groups, by name.
    pub groups: Vec<(String, Status)>,
    /// The cluster's groups whose service is disabled on this node.
    pub disabled: Vec<String>,
    /// The services stopped by a panic, each with the reason.
    pub stopped: BTreeMap<String, String>,
    pub size: Size,
    /// The storage quota for keys; 0 if there is none.
    pub quota: u64,
    /// The free space on the data directory's disk.
    pub free_bytes: Option<u64>,
    pub reserve_bytes: u64,
    /// The age of the oldest log write in flight.
    pub writing_for: Duration,
    /// The number of failed handshakes with peers.
    pub failed_handshakes: u64,
    /// Warnings about certificates and the cluster key.
    pub credentials: Vec<String>,
    /// The peers that run as another cluster of the same name.
    pub conflicting_peers: Vec<u64>,
    /// The alarms about the data and its backups, and those that services have raised.
    pub services: Vec<Alarm>,
}

impl Reading {
    /// Returns the active alarms.
    pub fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        if let Some(status) = &self.main {
            alarms.extend(self.of_leader(status));
            alarms.extend(members_down(status));
            alarms.extend(self.of_group("", status));
        }
        for (name, status) in &self.groups {
            alarms.extend(self.of_group(&format!(" of `{name}`"), status));
            alarms.extend(self.of_majority(name, status));
        }
        alarms.extend(self.disabled.iter().map(|name| {
            let detail = format!("the cluster has `{name}`, but this node holds no replica of it. Start it with {name}.enabled = true");
            alarm("service-off", detail)
        }));
        alarms.extend(self.stopped.iter().map(|(service, reason)| {
            let detail = format!("service `{service}` is stopped: {reason}. Restart this node; if the alarm returns, upgrade it");
            alarm("service-stopped", detail)
        }));
        if self.writing_for >= SLOW_WRITE {
            alarms.push(alarm("slow-disk", stalled(self.writing_for)));
        }
        alarms.extend(self.of_quota());
        alarms.extend(self.of_disk());
        alarms.extend(self.split_brain_alarm());
        alarms.extend(self.services.iter().cloned());
        alarms.extend(
            self.credentials
                .iter()
                .map(|warning| alarm("certificate", warning.clone())),
        );
        alarms
    }

    fn of_leader(&self, status: &Status) -> Option<Alarm> {
        let handshakes = match self.failed_handshakes {
            0 => String::new(),
            count => {
                format!(", and {count} peer handshakes have failed because of keys or certificates")
            }
        };
        let detail =
            format!("this node has no known leader{handshakes}. See its log for the cause");
        status.leader.is_none().then(|| alarm("no-leader", detail))
    }

    /// Returns alarms for a group that is missing its leader or a member, unless the first group is missing them too.
    fn of_majority(&self, name: &str, status: &Status) -> Vec<Alarm> {
        let Some(main) = self
            .main
            .as_ref()
            .filter(|main| main.leader.is_some() && !status.is_resting)
        else {
            return Vec::new();
        };
        if status.leader.is_none() {
            let detail = format!(
                "this node has no known leader for `{name}`. Check that it is enabled on a majority of the members"
            );
            return vec![alarm("no-leader", detail)];
        }
        let is_down = |node| silent(main).any(|member| member.id == node);
        let missing = silent(status)
            .map(|member| member.id)
            .filter(|node| !is_down(*node));
        let detail_for = |node| {
            format!("node {node} is unreachable for `{name}`. Start it with {name}.enabled = true")
        };
        missing
            .map(|node| alarm("member-down", detail_for(node)))
            .collect()
    }

    fn of_group(&self, of: &str, status: &Status) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        if let Some((at, elapsed)) = status.storage.last_slow
            && self.now.since(at) < SLOW_ALARM_DURATION
        {
            let elapsed = elapsed.as_millis();
            let detail = format!(
                "an fsync of the log{of} took {elapsed} ms in the last minute. Move the data directory to a faster or dedicated disk"
            );
            alarms.push(alarm("slow-disk", detail));
        }
        for member in &status.members {
            if let (Some(true), Some(behind)) = (member.is_responsive, status.behind(member))
                && behind > BEHIND_ENTRIES
            {
                let node = member.id;
                let detail = format!(
                    "node {node} is {behind} entries behind in the log{of}. Do not stop another member until it has caught up"
                );
                alarms.push(alarm("member-behind", detail));
            }
        }
        alarms
    }

    fn of_quota(&self) -> Option<Alarm> {
        let used = self.size.bytes;
        let quota = self.quota;
        if quota == 0 || used < quota - quota / 5 {
            return None;
        }
        if used >= quota {
            return Some(alarm("quota", full(quota)));
        }
        let used = format_bytes(used);
        let quota = format_bytes(quota);
        let detail = format!(
            "the keys use {used} of their quota of {quota}. Delete keys, or raise kv.quota_bytes"
        );
        Some(alarm("quota-near", detail))
    }

    fn split_brain_alarm(&self) -> Option<Alarm> {
        let conflicting_peers = &self.conflicting_peers;
        let detail = format!(
            "this node is a single-member cluster, and its peers {conflicting_peers:?} run separately from it, possibly because a \
             backup was restored on each. Keep one node, start the others with empty data directories, and run `engine \
             cluster add` for each"
        );
        (!conflicting_peers.is_empty()).then(|| alarm("other-cluster", detail))
    }

    fn of_disk(&self) -> Option<Alarm> {
        if let Some(free) = self.free_bytes.filter(|free| *free < self.reserve_bytes) {
            let detail = format!(
                "the data directory's disk has only {} left, so this node accepts only reads and deletes. Delete data or \
                 enlarge the disk",
                format_bytes(free)
            );
            return Some(alarm("disk-full", detail));
        }
        let needed = self.reserve_bytes + HEADROOM_BYTES + self.size.bytes + self.size.old_bytes;
        let free = format_bytes(self.free_bytes.filter(|free| *free < needed)?);
        let detail = format!(
            "the data directory's disk has only {free} left, and writes are rejected before it is full. Free up space on it"
        );
        Some(alarm("disk-space", detail))
    }
}

/// Describes a write that has been in flight for `writing_for`.
pub(super) fn stalled(writing_for: Duration) -> String {
    format!(
        "a log write has been in flight for {} ms, and this node cannot store anything until it completes. Check the \
         data directory's disk",
        writing_for.as_millis()
    )
}

fn silent(status: &Status) -> impl Iterator<Item = &MemberStatus> {
    status
        .members
        .iter()
        .filter(|member| member.is_responsive == Some(false))
}

fn members_down(status: &Status) -> impl Iterator<Item = Alarm> {
    silent(status).map(|member| {
        let node = member.id;
let address = &member.address;
        let detail = format!(
            "node {node} is unreachable at {address}. Start it, or run `engine cluster add {node} HOST:PORT` if it has moved"
        );
        alarm("member-down", detail)
    })
}

fn alarm(name: &str, detail: String) -> Alarm {
    let name = name.to_owned();
    Alarm { name, detail }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_raft::Role;
    use holdfast_replica::MemberRole;

    const LAST: u64 = 50_000;

    /// A leader with one follower.
    fn leader(behind: u64, is_reachable: Option<bool>) -> Status {
        Status {
            id: 1,
            role: Role::Leader,
            term: 1,
            leader: Some(1),
            commit: LAST,
            applied: LAST,
            first_index: 1,
            last_index: LAST,
            snapshot_index: 0,
            pending: 0,
            sessions: 0,
            digest: None,
            storage: Default::default(),
            counters: Default::default(),
            members: vec![MemberStatus {
                id: 2,
                address: "b:7481".to_owned(),
                role: MemberRole::Voter,
                matched: Some(LAST - behind),
                is_responsive: is_reachable,
            }],
            is_changing: false,
            waiting: None,
            is_outside: false,
            is_resting: false,
            timings: Default::default(),
        }
    }

    /// Returns the names of the alarms of a healthy node after a change.
    fn raised(change: impl FnOnce(&mut Reading)) -> Vec<String> {
        let mut reading = Reading {
            now: Moment::from_nanos(0),
            main: Some(leader(0, Some(true))),
            groups: Vec::new(),
            disabled: Vec::new(),
            stopped: BTreeMap::new(),
            size: Size {
                bytes: 100,
                old_versions: 1,
                old_bytes: 10,
            },
            quota: 0,
            free_bytes: None,
            reserve_bytes: 0,
            writing_for: Duration::ZERO,
            failed_handshakes: 0,
            credentials: Vec::new(),
            conflicting_peers: Vec::new(),
            services: Vec::new(),
        };
        change(&mut reading);
        reading
            .alarms()
            .into_iter()
            .map(|alarm| alarm.name)
            .collect()
    }

    #[test]
    fn lag_over_10000_entries_in_any_group_raises_member_behind() {
        let main = |status| raised(|reading| reading.main = Some(status));
        assert!(main(leader(10_000, Some(true))).is_empty());
        assert_eq!(main(leader(10_001, Some(true))), ["member-behind"]);
        assert_eq!(main(leader(10_001, Some(false))), ["member-down"]);
        let ledger = ("ledger".to_owned(), leader(10_001, Some(true)));
        assert_eq!(
            raised(|reading| reading.groups.push(ledger)),
            ["member-behind"]
        );
    }

    #[test]
    fn group_missing_a_leader_or_member_raises_an_alarm() {
        let with = |main, ledger| {
            raised(|reading| {
                (reading.main, reading.groups) = (Some(main), vec![("ledger".to_owned(), ledger)])
            })
        };
        let healthy = || leader(0, Some(true));
        let lacking = || leader(0, Some(false));
        assert_eq!(with(healthy(), lacking()), ["member-down"]);
        assert_eq!(with(lacking(), lacking()), ["member-down"], "told once");
        assert_eq!(
            with(
                healthy(),
                Status {
                    leader: None,
                    ..healthy()
                }
            ),
            ["no-leader"]
        );
        assert!(
            with(
                healthy(),
                Status {
                    is_resting: true,
                    ..lacking()
                }
            )
            .is_empty()
        );
    }

    #[test]
    fn disk_space_alarm_fires_below_snapshot_size_plus_512_mib() {
        let with = |free| raised(|reading| reading.free_bytes = free);
        assert!(with(None).is_empty() && with(Some((512 << 20) + 110)).is_empty());
        assert_eq!(with(Some((512 << 20) + 109)), ["disk-space"]);
        let reserved = |free| {
            raised(|reading| (reading.free_bytes, reading.reserve_bytes) = (Some(free), 100))
        };
        assert_eq!(
            [reserved(99), reserved(100)].concat(),
            ["disk-full", "disk-space"]
        );
    }

    #[test]
    fn quota_near_alarm_fires_at_80_percent() {
        let with = |bytes| raised(|reading| (reading.quota, reading.size.bytes) = (1000, bytes));
        assert!(with(799).is_empty());
        assert_eq!(
            [with(800), with(999), with(1000)].concat(),
            ["quota-near", "quota-near", "quota"]
        );
    }

    #[test]
    fn write_pending_for_500_ms_raises_slow_disk() {
        let after = |millis| raised(|reading| reading.writing_for = Duration::from_millis(millis));
        assert!(after(499).is_empty());
        assert_eq!(after(500), ["slow-disk"]);
    }

    #[test]
    fn slow_sync_alarm_clears_after_one_minute() {
        let after = |seconds: u64| {
            let mut status = leader(0, Some(true));
            status.storage.last_slow = Some((Moment::from_nanos(0), Duration::from_secs(1)));
            let now = Moment::from_nanos(seconds * 1_000_000_000);
            raised(|reading| (reading.main, reading.now) = (Some(status), now))
        };
        assert_eq!(after(59), ["slow-disk"]);
        assert!(after(60).is_empty());
    }
}
