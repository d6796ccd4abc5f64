//! Computes a node's alarms from one reading of its state.

use crate::{http::units::format_bytes, wire::Alarm};
use holdfast_host::Moment;
use holdfast_kv::{Size, api::full};
use holdfast_replica::Status;
use std::time::Duration;

/// A member that lacks more entries of a log than this is behind.
const BEHIND_ENTRIES: u64 = 10_000;
/// A slow sync raises its alarm for so long.
const SLOW_FOR: Duration = Duration::from_secs(60);
/// The room that a disk should have, beside that for the next snapshot of the keys.
const SPARE_BYTES: u64 = 512 << 20;

/// The state of a node at one time.
pub(crate) struct Reading {
    pub now: Moment,
    /// The first group, unless its replica has stopped.
    pub main: Option<Status>,
    /// The other groups, by name.
    pub groups: Vec<(String, Status)>,
    pub size: Size,
    /// The quota of the keys; 0 without one.
    pub quota: u64,
    /// The room on the data folder's disk.
    pub free_bytes: Option<u64>,
    /// The number of failed handshakes with peers.
    pub peers_refused: u64,
    /// Warnings about certificates and the cluster key.
    pub credentials: Vec<String>,
}

impl Reading {
    /// Returns the alarms that are raised.
    pub fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        if let Some(status) = &self.main {
            alarms.extend(self.of_leader(status));
            alarms.extend(members_down(status));
            alarms.extend(self.of_group("", status));
        }
        for (name, status) in &self.groups {
            alarms.extend(self.of_group(&format!(" of `{name}`"), status));
        }
        alarms.extend(self.of_quota());
        alarms.extend(self.of_disk());
        alarms.extend(
            self.credentials
                .iter()
                .map(|warning| alarm("certificate", warning.clone())),
        );
        alarms
    }

    fn of_leader(&self, status: &Status) -> Option<Alarm> {
        let handshakes = match self.peers_refused {
            0 => String::new(),
            refused => format!(
                ", and {refused} handshakes with peers have failed over keys or certificates"
            ),
        };
        let detail = format!("this node knows no leader{handshakes}. Its log says why");
        status.leader.is_none().then(|| alarm("no-leader", detail))
    }

    fn of_group(&self, of: &str, status: &Status) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        if let Some((at, took)) = status.storage.last_slow
            && self.now.since(at) < SLOW_FOR
        {
            let took = took.as_millis();
            let detail = format!(
                "a sync of the log{of} took {took} ms in the last minute. Give the data folder a faster disk, or one of its own"
            );
            alarms.push(alarm("slow-disk", detail));
        }
        for member in &status.members {
            if let (Some(true), Some(behind)) = (member.answers, status.behind(member))
                && behind > BEHIND_ENTRIES
            {
                let node = member.id;
                let detail = format!(
                    "node {node} lacks {behind} entries of the log{of}. Stop no other member until it has caught up"
                );
                alarms.push(alarm("member-behind", detail));
            }
        }
        alarms
    }

    fn of_quota(&self) -> Option<Alarm> {
        let (used, quota) = (self.size.bytes, self.quota);
        if quota == 0 || used < quota - quota / 5 {
            return None;
        }
        if used >= quota {
            return Some(alarm("quota", full(quota)));
        }
        let (used, quota) = (format_bytes(used), format_bytes(quota));
        let detail = format!(
            "the keys take {used} of their quota of {quota}. Delete keys, or raise kv.quota_bytes"
        );
        Some(alarm("quota-near", detail))
    }

    fn of_disk(&self) -> Option<Alarm> {
        let needed = SPARE_BYTES + self.size.bytes + self.size.old_bytes;
        let free = format_bytes(self.free_bytes.filter(|free| *free < needed)?);
        let detail = format!(
            "the data folder's disk has only {free} left, and the node stops when it is full. Make room on it"
        );
        Some(alarm("disk-space", detail))
    }
}

fn members_down(status: &Status) -> impl Iterator<Item = Alarm> {
    let silent = status
        .members
        .iter()
        .filter(|member| member.answers == Some(false));
    silent.map(|member| {
        let (node, address) = (member.id, &member.address);
        let detail = format!(
            "node {node} does not answer at {address}. Start it, or say `engine cluster add {node} HOST:PORT` if it has moved"
        );
        alarm("member-down", detail)
    })
}

fn alarm(name: &str, detail: String) -> Alarm {
    let name = name.to_owned();
    Alarm { name, detail }
}
