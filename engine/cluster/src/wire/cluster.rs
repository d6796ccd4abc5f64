//! The JSON types of cluster membership.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A new member, or a member's new address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberRequest {
    /// The node ID.
    pub node: u64,
    /// The node's peer address, as `host:port`.
    pub address: String,
    /// The member that it replaces, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
}

/// The members of a cluster, as known to one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterReply {
    /// The ID of the responding node.
    pub node: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// Whether a member is being added or removed.
    pub changing: bool,
    /// The members, ordered by ID.
    pub members: Vec<ClusterMember>,
    /// The reason the responding node is not participating yet; absent if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// A member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterMember {
    /// The node ID.
    pub node: u64,
    /// The member's peer address.
    pub address: String,
    /// `voter`, `learner` (receives data but does not vote yet), `coming` or `leaving`.
    pub role: String,
    /// Whether the member has responded recently. Only the leader reports this for other members.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "answers")]
    pub is_responsive: Option<bool>,
    /// The number of log entries by which the member lags. Only the leader reports this for other members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
}
