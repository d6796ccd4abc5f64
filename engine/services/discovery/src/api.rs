//! The JSON response for the cluster's member list in the DHT.

use super::DiscoveryState;
use holdfast_api::rfc3339;
use holdfast_kademlia::Id;
use holdfast_peers::{api::types::DhtMember, cluster::SignedRoster};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The cluster's member list in the DHT, as last seen by this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtClusterReply {
    /// The public key that signs the list, as 64 hexadecimal digits.
    pub key: String,
    /// The item's salt.
    pub salt: String,
    /// The DHT target under which the item is stored.
    #[schemars(with = "String")]
    pub target: Id,
    /// Whether this node publishes the list.
    pub writes: bool,
    /// The highest sequence number seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i64>,
    /// The listed members, ordered by ID.
    pub members: Vec<DhtMember>,
    /// The time of the last lookup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub looked_at: Option<String>,
    /// The number of DHT nodes that accepted the item when this node last stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<u64>,
    /// The error of the last lookup, if it failed.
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
