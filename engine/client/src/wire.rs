//! The JSON of the REST interface, as both its server and its client read and write it.
//!
//! Keys are any bytes and are written as they stand in a URL: percent-encoded, with unreserved characters and `/` as
//! they are. Values are any bytes, in base64 (RFC 4648, with padding).

#[cfg(feature = "links")]
pub mod links;

/// The JSON of the DHT's interface.
#[cfg(feature = "dht")]
pub mod dht {
    pub use holdfast_discovery::api::DhtClusterReply;
    pub use holdfast_peers::api::types::*;
}

/// The JSON of API keys. Times are texts of RFC 3339.
pub mod keys {
    pub use holdfast_keys::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};
}

pub use holdfast_api::{Consistency, Value};
#[cfg(feature = "dht")]
pub use holdfast_blobs_server::wire as blobs;
pub use holdfast_cluster::wire::{
    Alarm, GroupReply, NodeStatus, StatusReply, TaskReply, TransferRequest, cluster,
};
pub use holdfast_kv::api::types::*;
