//! The JSON types of the REST API, shared by the server and the client.
//!
//! Keys are arbitrary bytes, written as in a URL: percent-encoded except for unreserved characters and `/`. Values are
//! arbitrary bytes in base64 (RFC 4648, with padding).

#[cfg(feature = "links")]
pub mod links;

/// The JSON types of the DHT API.
#[cfg(feature = "dht")]
pub mod dht {
    pub use holdfast_discovery::api::DhtClusterReply;
    pub use holdfast_peers::api::types::*;
}

/// The JSON types for API keys. Times are RFC 3339 strings.
pub mod keys {
    pub use holdfast_keys::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};
}

pub use holdfast_api::{Consistency, Value};
#[cfg(feature = "dht")]
pub use holdfast_blobs_server::wire as blobs;
pub use holdfast_cluster::wire::{
    Alarm, GroupReply, NodeStatus, StatusReply, TaskReply, TransferRequest, cluster, overview,
};
pub use holdfast_kv::api::types::*;
