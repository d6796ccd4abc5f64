//! The JSON of a cluster's members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A new member, or a member's new address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberRequest {
    /// The node's number.
    pub node: u64,
    /// Where it listens for its peers, `host:port`.
    pub address: String,
    /// The member that it replaces, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
}

/// The members of a cluster, as a node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterReply {
    /// The node that answers.
    pub node: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// Whether a member is being added or removed.
    pub changing: bool,
    /// The members, by their numbers.
    pub members: Vec<ClusterMember>,
    /// Why the answering node does not take part yet; absent if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// A member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterMember {
    /// Its number.
    pub node: u64,
    /// Where it listens for its peers.
    pub address: String,
    /// `voter`, `learner` (receives the data, and does not vote yet), `coming` or `leaving`.
    pub role: String,
    /// Whether it has answered lately. Only the leader knows this of other members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<bool>,
    /// How many entries of the log it lacks. Only the leader knows this of other members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
}
