//! The JSON types of the REST API, shared by the server and the client.
//!
//! Keys are arbitrary bytes, written as in a URL: percent-encoded except for unreserved characters and `/`. Values are
//! arbitrary bytes in base64 (RFC 4648, with padding).

pub use holdfast_api::{Consistency, Value};
pub use holdfast_cluster::wire::{
    Alarm, GroupReply, NodeStatus, StatusReply, TaskReply, TransferRequest, cluster, overview,
};
pub use holdfast_kv::api::types::*;
