//! The JSON types of a node's status.

pub mod cluster;
pub mod overview;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::collections::BTreeMap;

/// The response to `/v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatusReply {
    /// The program's version.
    pub version: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster ID in hexadecimal.
    pub cluster_id: String,
    /// The ID of the responding node.
    pub node: u64,
    /// Every member's ID and peer address.
    #[schemars(with = "BTreeMap<String, String>")]
    pub members: BTreeMap<u64, String>,
    /// The node's Raft role: `leader`, `follower`, `candidate`, ...
    pub role: String,
    /// The current Raft term.
    pub term: u64,
    /// The leader's ID, if known.
    pub leader: Option<u64>,
    /// The commit index known to this node.
    pub commit: u64,
    /// The last index applied on this node.
    pub applied: u64,
    /// The first index in the log.
    pub first_index: u64,
    /// The last index in the log.
    pub last_index: u64,
    /// The index of the latest snapshot; 0 if there is none.
    pub snapshot_index: u64,
    /// The store's revision on this node.
    pub revision: u64,
    /// The oldest revision still readable on this node.
    pub compact_revision: u64,
    /// The number of keys in the store.
    pub keys: u64,
    /// A hexadecimal digest of the keys in memory, if requested.
    ///
    /// It matches on nodes that have applied the same index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// A hexadecimal digest of the services' tables, if `digest` was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables_digest: Option<String>,
    /// The reason the node has failed, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// The Raft groups that replicate individual services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupReply>,
    /// The ID of the cluster's data in hexadecimal. A restored cluster gets a new one. Empty while unknown, and in a
    /// cluster that has always had one member.
    #[serde(default)]
    pub data_id: String,
    /// The size of the keys in bytes, as counted against the quota.
    #[serde(default)]
    pub bytes: u64,
    /// The active alarms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<Alarm>,
}

/// The whole response of `/v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "StatusReply")]
pub struct NodeStatus {
    /// The node and its replicas.
    #[serde(flatten)]
    pub status: StatusReply,
    /// The background tasks of the services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskReply>,
    /// Digests of the tables and of each service's group, by name, if `digest` was requested.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub digests: BTreeMap<String, DigestReply>,
}

/// A digest of one state machine. It matches on nodes that have the same index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DigestReply {
    /// The index of the last command that the state machine has applied.
    pub index: u64,
    /// The digest in hexadecimal.
    pub digest: String,
}

// A derived implementation cannot read the numeric keys of `members` through `flatten`.
impl<'de> Deserialize<'de> for NodeStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeStatus, D::Error> {
        let json = serde_json::Value::deserialize(deserializer)?;
        let tasks = Option::deserialize(&json["tasks"]).map_err(D::Error::custom)?;
        let digests = Option::deserialize(&json["digests"]).map_err(D::Error::custom)?;
        Ok(NodeStatus {
            digests: digests.unwrap_or_default(),
            status: StatusReply::deserialize(&json).map_err(D::Error::custom)?,
            tasks: tasks.unwrap_or_default(),
        })
    }
}

/// The state and last result of a background task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskReply {
    /// The task's name, such as `invoices-scheduler`.
    pub name: String,
    /// `running`, `idle`, or `standby` while another member is the leader.
    pub state: String,
    /// The number of completed runs since the node started.
    pub runs: u64,
    /// The time since the last run ended, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run_ms: Option<u64>,
    /// The number of consecutive failed runs.
    pub failures: u32,
    /// The error of the last run, if it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A problem with a node or its cluster. It clears automatically when its cause is resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    /// The kind of alarm, such as `quota` or `member-down`.
    pub name: String,
    /// A description of the problem, with advice.
    pub detail: String,
}

/// The state of a group other than the first on the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupReply {
    /// The group's name.
    pub name: String,
    /// The node's role in the group: `leader`, `follower`, `candidate`, ..., or `failed`.
    pub role: String,
    /// The group's current term.
    pub term: u64,
    /// The group's leader, if known.
    pub leader: Option<u64>,
    /// The group's commit index.
    pub commit: u64,
    /// The last index applied on this node.
    pub applied: u64,
    /// The last index in the group's log.
    pub last_index: u64,
    /// Whether the group has quiesced after a long idle period, so that it has no overhead.
    pub rests: bool,
    /// A description of corruption in the group's data on this node, with advice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

/// A request to transfer leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// The ID of the new leader.
    pub to: u64,
}
