//! The node components that a service uses at startup.

use crate::{
    operation::backend::{Backend, Parts},
    server::grpc::GrpcServices,
};
use holdfast_replica::Gossip;
use std::sync::Arc;

/// The context in which a service starts on a node.
pub struct Begin<'a> {
    /// The host, the tables, keys and limits.
    pub backend: &'a Arc<Backend>,
    /// Best-effort messaging between nodes.
    pub gossip: Gossip,
    /// State shared by request handlers. A service adds its own, including background tasks, which stop with the node.
    pub parts: &'a mut Parts,
    /// The node's gRPC services. A service adds its own.
    pub grpc: &'a mut GrpcServices,
}
