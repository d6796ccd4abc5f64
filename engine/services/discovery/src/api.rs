//! The JSON reply about the cluster's list of members in the DHT.

use super::{DiscoveryState, SignedRoster};
use holdfast_api::rfc3339;
use holdfast_kademlia::Id;
use holdfast_peers::api::types::DhtMember;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The cluster's list of members in the DHT, as this node last saw it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtClusterReply {
    /// The public key that signs it, 64 hexadecimal digits.
    pub key: String,
    /// The item's salt.
    pub salt: String,
    /// What the item is stored under.
    #[schemars(with = "String")]
    pub target: Id,
    /// Whether this node writes it.
    pub writes: bool,
    /// The sequence number of the newest one that was seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i64>,
    /// The members that it lists, by number.
    pub members: Vec<DhtMember>,
    /// When it was last looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub looked_at: Option<String>,
    /// Nodes that took it when this node stored it last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<u64>,
    /// The error of the last look, if it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl From<&DiscoveryState> for DhtClusterReply {
    fn from(state: &DiscoveryState) -> Self {
        let roster = state.known.as_ref().map(SignedRoster::roster);
        DhtClusterReply {
            key: state.name.key.to_string(),
            salt: state.name.salt.clone(),
            target: state.name.target(),
            writes: state.is_writer,
            sequence: state.known.as_ref().map(SignedRoster::sequence),
            members: roster.map(Into::into).unwrap_or_default(),
            looked_at: state.looked.map(rfc3339),
            stored: state.stored.map(u64::from),
            error: state.error.as_ref().map(ToString::to_string),
        }
    }
}
