//! The JSON of a node's status.

pub mod cluster;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::collections::BTreeMap;

/// Answers `/v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatusReply {
    /// The program's version.
    pub version: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's identity, hexadecimal.
    pub cluster_id: String,
    /// The node that answers.
    pub node: u64,
    /// Every member and where it listens for peers.
    #[schemars(with = "BTreeMap<String, String>")]
    pub members: BTreeMap<u64, String>,
    /// What the node is in its term: `leader`, `follower`, `candidate`, ...
    pub role: String,
    /// The term.
    pub term: u64,
    /// Who leads, when that is known.
    pub leader: Option<u64>,
    /// The commit index that it knows.
    pub commit: u64,
    /// How far its state is.
    pub applied: u64,
    /// The first index in its log.
    pub first_index: u64,
    /// The last index in its log.
    pub last_index: u64,
    /// The index of its newest snapshot, 0 without one.
    pub snapshot_index: u64,
    /// The store's revision here.
    pub revision: u64,
    /// The oldest revision that is still readable here.
    pub compact_revision: u64,
    /// Keys in the store.
    pub keys: u64,
    /// A hash over the keys in memory, hexadecimal, when it was asked for.
    ///
    /// Nodes that have applied the same index have the same one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// A hash over the tables of the services, hexadecimal, when `digest` was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables_digest: Option<String>,
    /// Why the node has failed, when it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// The groups that replicate services of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupReply>,
    /// The mark of the cluster's data, hexadecimal. A restored cluster has another one. Empty while it is not known, and in a
    /// cluster that has always had one member.
    #[serde(default)]
    pub data_id: String,
    /// The size of the keys in bytes, as the quota counts it.
    #[serde(default)]
    pub bytes: u64,
    /// The alarms that are raised now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<Alarm>,
}

/// The whole response of `/v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "StatusReply")]
#[non_exhaustive]
pub struct NodeStatus {
    /// The node and its replicas.
    #[serde(flatten)]
    pub status: StatusReply,
    /// The background tasks of the services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskReply>,
}

// A derived implementation cannot read the numeric keys of `members` through `flatten`.
impl<'de> Deserialize<'de> for NodeStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeStatus, D::Error> {
        let json = serde_json::Value::deserialize(deserializer)?;
        let tasks = Option::deserialize(&json["tasks"]).map_err(D::Error::custom)?;
        Ok(NodeStatus {
            status: StatusReply::deserialize(&json).map_err(D::Error::custom)?,
            tasks: tasks.unwrap_or_default(),
        })
    }
}

/// The state and last result of a background task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct TaskReply {
    /// Its name, such as `invoices-scheduler`.
    pub name: String,
    /// `running`, `idle`, or `standby` while another member leads.
    pub state: String,
    /// The number of completed runs since the node started.
    pub runs: u64,
    /// The time since the last run ended, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run_ms: Option<u64>,
    /// The number of runs in a row that have failed.
    pub failures: u32,
    /// The error of the last run, if it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Something that is wrong with a node or its cluster. It ends by itself when its cause does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    /// Its kind, such as `quota` or `member-down`.
    pub name: String,
    /// A description of the problem, with advice.
    pub detail: String,
}

/// A group beside the first, as the node that answers has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupReply {
    /// Its name.
    pub name: String,
    /// The node's role in it: `leader`, `follower`, `candidate`, ..., or `failed`.
    pub role: String,
    /// Its term.
    pub term: u64,
    /// Its leader, if that is known.
    pub leader: Option<u64>,
    /// Its commit index.
    pub commit: u64,
    /// The last index that is applied here.
    pub applied: u64,
    /// The last index in its log.
    pub last_index: u64,
    /// True if nothing was asked of it for long, so that it costs nothing.
    pub rests: bool,
    /// Damage in its data on this node, and what to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

/// Orders the leader to hand its office over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// To whom.
    pub to: u64,
}
