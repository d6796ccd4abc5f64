//! The JSON types of the cluster overview. Members of different versions exchange some of them, so every field has a
//! default.

use super::Alarm;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of a whole cluster, as collected by one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Overview {
    /// The cluster's name.
    pub cluster: String,
    /// The ID of the responding node.
    pub node: u64,
    /// The members, ordered by ID.
    pub members: Vec<MemberOverview>,
    /// The Raft groups. The first is `main`.
    pub groups: Vec<GroupOverview>,
    /// The load of the last five minutes, or of the last hour if that was requested. The oldest sample is first.
    pub history: Vec<LoadSample>,
    /// The last 200 events that the responding node has observed since it started, newest first.
    pub events: Vec<ClusterEvent>,
}

/// A change in the state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterEvent {
    /// The time at which the responding node observed it, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The kind of change.
    pub kind: EventKind,
    /// The ID of the member that it concerns.
    pub node: u64,
    /// A description.
    pub detail: String,
}

/// The kind of a [`ClusterEvent`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// A member became the leader of one or more groups.
    Election,
    /// A voter was added, removed or moved.
    Membership,
    /// A member started.
    Start,
    /// A member became unreachable, or reachable again.
    Reachability,
    /// A member raised an alarm.
    Alarm,
    /// An alarm ended.
    AlarmCleared,
    /// A member completed a backup.
    Backup,
    /// A member began to replace corrupt data.
    Repair,
    /// An event of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The replacement of a member's corrupt copy of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Repair {
    /// The time at which the copy was moved to `quarantine`.
    pub time: String,
    /// The group's name.
    pub group: String,
}

/// One member of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberOverview {
    /// The node ID.
    pub node: u64,
    /// The member's peer address.
    pub address: String,
    /// `voter`, `learner`, `coming` or `leaving`.
    pub role: String,
    /// Whether the member has responded to the responding node.
    pub is_reachable: bool,
    /// The member's own report, at most a few seconds old. Absent if it is unreachable, has just started, or has a data
    /// version before 25.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<MemberHealth>,
}

/// A member's report of its own state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberHealth {
    /// The program's version.
    pub version: String,
    /// The time since the node started, in milliseconds.
    pub uptime_ms: u64,
    /// The first 20 active alarms.
    pub alarms: Vec<Alarm>,
    /// The time of the last backup that the node has sent since it started, or of its newest scheduled one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<String>,
    /// The time at which the last complete scrub since the node started has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_scrub: Option<String>,
    /// The last repair since the node started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<Repair>,
    /// The resident memory of the process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resident_bytes: Option<u64>,
    /// The free space on the data directory's disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The size of each service's files. `tables` stands for the services that share the tables, and `kv` includes the
    /// log of `main`.
    pub disk_bytes: BTreeMap<String, u64>,
    /// The estimated memory of each service's state, caches and requests.
    pub memory_bytes: BTreeMap<String, u64>,
}

/// A Raft group, as its leader reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GroupOverview {
    /// The group's name.
    pub name: String,
    /// The current term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// The commit index.
    pub commit: u64,
    /// Whether the group is idle and has quiesced.
    pub is_quiesced: bool,
    /// The replication progress of the members. Empty if the leader has not reported.
    pub replicas: Vec<ReplicaOverview>,
}

/// The progress of one member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ReplicaOverview {
    /// The node ID.
    pub node: u64,
    /// Whether the member has responded to the group's leader recently.
    pub is_reachable: Option<bool>,
    /// The number of log entries by which it lags.
    pub behind: Option<u64>,
}

/// The load of a cluster during about five seconds, or a minute.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LoadSample {
    /// The end of the interval, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The requests to all reachable members, by service. Idle services are omitted.
    pub services: BTreeMap<String, ServiceLoad>,
    /// The resident memory of each member, by node ID.
    pub resident_bytes: BTreeMap<String, u64>,
    /// The size of each service's files on the responding node.
    pub disk_bytes: BTreeMap<String, u64>,
    /// The estimated memory of each service on the responding node.
    pub memory_bytes: BTreeMap<String, u64>,
}

/// The requests to one service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServiceLoad {
    /// Requests per second.
    pub rate: f32,
    /// Server errors per second.
    pub errors: f32,
    /// The 99th percentile of the latency in seconds, interpolated within a histogram's bucket.
    pub p99: f32,
}
