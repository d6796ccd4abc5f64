//! The node components that a service uses at startup.

use crate::{
    operation::backend::{Backend, Parts},
    server::grpc::GrpcServices,
};
use holdfast_replica::Gossip;
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::Arc,
};

/// The context in which a service starts on a node.
pub struct Begin<'a> {
    /// The host, the tables, keys and limits.
    pub backend: &'a Arc<Backend>,
    /// Best-effort messaging between nodes.
    pub gossip: Gossip,
    /// The bugs planted by the simulator.
    pub planted: &'a Planted,
    /// State shared by request handlers. A service adds its own, including background tasks, which stop with the node.
    pub parts: &'a mut Parts,
    /// The node's gRPC services. A service adds its own.
    pub grpc: &'a mut GrpcServices,
}

/// Bugs that the simulator plants in services, at most one of each type.
#[derive(Clone, Default)]
pub struct Planted(BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>);

impl Planted {
    /// Adds `mutant`, if it is `Some`.
    #[must_use]
    pub fn with<M: Any + Send + Sync>(mut self, mutant: Option<M>) -> Planted {
        if let Some(mutant) = mutant {
            self.0.insert(TypeId::of::<M>(), Arc::new(mutant));
        }
        self
    }

    /// Returns the planted bug of this type, if any.
    pub fn get<M: Any + Copy>(&self) -> Option<M> {
        self.0.get(&TypeId::of::<M>())?.downcast_ref().copied()
    }
}
