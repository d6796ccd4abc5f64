//! The background work of a node: it keeps the store within its bounds, renews certificates, and raises alarms.

use crate::{
    Mutant,
    config::NodeConfig,
    credentials::Credentials,
    groups::{Groups, Starter},
    http::units::format_bytes,
    wire::Alarm,
};
use holdfast_host::{Host, race::both};
use holdfast_kv::{
    Kv,
    api::{Keeper, full},
};
use holdfast_replica::{Consistency, ReplicaHandle, Status};
use std::{convert::Infallible, path::PathBuf, time::Duration};

/// The names of all alarms, each with whether it is logged here. The replica logs the others when they happen.
pub(crate) const ALARMS: [(&str, bool); 8] = [
    ("no-leader", false),
    ("member-down", false),
    ("member-behind", true),
    ("slow-disk", false),
    ("disk-space", true),
    ("quota-near", true),
    ("quota", true),
    ("certificate", true),
];
/// The time between two looks at the certificates' files and at the alarms.
const LOOK: Duration = Duration::from_secs(2);
/// A member that lacks more entries of a log than this is behind.
const BEHIND_ENTRIES: u64 = 10_000;
/// A slow sync raises its alarm for so long.
const SLOW_FOR: Duration = Duration::from_secs(60);
/// The room that a disk should have, beside that for the next snapshot of the keys.
const SPARE_BYTES: u64 = 512 << 20;

/// The parts of a node that need looking after. Clones are the same.
#[derive(Clone)]
pub(crate) struct Upkeep {
    pub host: Host,
    pub replica: ReplicaHandle<Kv>,
    pub groups: Groups,
    pub keeper: Keeper,
    pub credentials: Credentials,
    /// The data folder.
    pub data: PathBuf,
    pub mutant: Option<Mutant>,
}

impl Upkeep {
    pub fn new(
        starter: &Starter,
        config: &NodeConfig,
        credentials: Credentials,
        mutant: Option<Mutant>,
    ) -> Upkeep {
        Upkeep {
            host: starter.host.clone(),
            replica: starter.first.clone(),
            groups: starter.groups.clone(),
            keeper: Keeper::new(&starter.host, starter.first.clone(), config.kv),
            credentials,
            data: config.node.data.clone(),
            mutant,
        }
    }

    pub async fn run(self) -> Infallible {
        both(self.keeper.run(), self.watch()).await;
        unreachable!("the watch has no end")
    }

    async fn watch(&self) {
        let mut raised: Vec<Alarm> = Vec::new();
        loop {
            self.host.sleep(LOOK).await;
            if !Mutant::FilesReadOnce.is_in(self.mutant) {
                self.credentials.renew().await;
            }
            let mut now = self.alarms().await;
            now.retain(|alarm| ALARMS.contains(&(&alarm.name, true)));
            // The words of the other alarms change with their numbers.
            let is_in = |all: &[Alarm], one: &Alarm| {
                all.iter().any(|other| {
                    other == one || other.name == one.name && one.name != "certificate"
                })
            };
            for alarm in now.iter().filter(|alarm| !is_in(&raised, alarm)) {
                tracing::warn!(alarm = alarm.name, "{}", alarm.detail);
            }
            for alarm in raised.iter().filter(|alarm| !is_in(&now, alarm)) {
                tracing::info!(alarm = alarm.name, "an alarm is over");
            }
            raised = now;
        }
    }

    /// The room on the data folder's disk.
    pub async fn free_bytes(&self) -> Option<u64> {
        let data = self.data.clone();
        self.host.blocking(move |disk| disk.free_bytes(&data)).await
    }

    /// Returns the alarms that are raised now.
    pub async fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        let mut raise = |name: &str, detail: String| {
            alarms.push(Alarm {
                name: name.to_owned(),
                detail,
            });
        };
        if let Ok(status) = self.replica.status().await {
            of_members(&status, self.credentials.peers_refused(), &mut raise);
            self.of_group("", &status, &mut raise);
        }
        for (name, status) in self.groups.status().await {
            self.of_group(&format!(" of `{name}`"), &status, &mut raise);
        }
        let store = self.replica.read(Consistency::Stale).await;
        let size = store.map(|store| store.size()).unwrap_or_default();
        let quota = self.keeper.bounds().quota_bytes;
        if quota > 0 && size.bytes >= quota {
            raise("quota", full(quota));
        } else if quota > 0 && size.bytes >= quota - quota / 5 {
            let (used, quota) = (format_bytes(size.bytes), format_bytes(quota));
            raise(
                "quota-near",
                format!(
                    "the keys take {used} of their quota of {quota}. Delete keys, or raise kv.quota_bytes"
                ),
            );
        }
        let needed = SPARE_BYTES + size.bytes + size.old_bytes;
        if let Some(free) = self.free_bytes().await.filter(|free| *free < needed) {
            let free = format_bytes(free);
            raise(
                "disk-space",
                format!(
                    "the data folder's disk has only {free} left, and the node stops when it is full. Make room on it"
                ),
            );
        }
        for warning in self.credentials.warnings() {
            raise("certificate", warning);
        }
        alarms
    }

    fn of_group(&self, of: &str, status: &Status, raise: &mut impl FnMut(&str, String)) {
        if let Some((at, took)) = status.storage.last_slow
            && self.host.now().since(at) < SLOW_FOR
        {
            let took = took.as_millis();
            raise(
                "slow-disk",
                format!(
                    "a sync of the log{of} took {took} ms in the last minute. Give the data folder a faster disk, or one of its own"
                ),
            );
        }
        for member in status
            .members
            .iter()
            .filter(|member| member.answers == Some(true))
        {
            if let Some(behind) = status.behind(member)
                && behind > BEHIND_ENTRIES
            {
                let node = member.id;
                raise(
                    "member-behind",
                    format!(
                        "node {node} lacks {behind} entries of the log{of}. Stop no other member until it has caught up"
                    ),
                );
            }
        }
    }
}

fn of_members(status: &Status, refused: u64, raise: &mut impl FnMut(&str, String)) {
    if status.leader.is_none() {
        let handshakes = match refused {
            0 => String::new(),
            _ => format!(
                ", and {refused} handshakes with peers have failed over keys or certificates"
            ),
        };
        raise(
            "no-leader",
            format!("this node knows no leader{handshakes}. Its log says why"),
        );
    }
    for member in status
        .members
        .iter()
        .filter(|member| member.answers == Some(false))
    {
        let (node, address) = (member.id, &member.address);
        raise(
            "member-down",
            format!(
                "node {node} does not answer at {address}. Start it, or say `engine cluster add {node} HOST:PORT` if it has moved"
            ),
        );
    }
}
