//! Deprecated aliases for released names, and released methods of [`Node`] and [`Api`] that refer to individual services.

use crate::{api::Api, node::Node};
use holdfast_api::{audit::Audit, grpc::GrpcServices};
use std::{any::Any, sync::Arc};

#[cfg(feature = "dht")]
use {crate::discovery::DiscoveryHandle, holdfast_peers::DhtHandle};
#[cfg(feature = "blobs")]
use {holdfast_blobs_server::NodeBlobs, holdfast_cluster::backup::BlobSource};

#[doc(hidden)]
#[deprecated(note = "renamed to `TestHooks`")]
pub use crate::test_hooks::TestHooks as Rig;

#[cfg(feature = "ledger")]
#[doc(hidden)]
#[deprecated(note = "renamed to `LedgerTestHooks`")]
pub use holdfast_ledger_service::LedgerTestHooks as LedgerRig;

impl Node {
    /// Returns the DHT node, if `dht.enabled` is set.
    #[cfg(feature = "dht")]
    pub fn dht(&self) -> Option<&DhtHandle> {
        self.part()
    }

    /// Returns the member discovery service, if `[discovery]` is set.
    #[cfg(feature = "dht")]
    pub fn discovery(&self) -> Option<&DiscoveryHandle> {
        self.part()
    }

    /// Returns the blob store, if `blobs.enabled` is set.
    #[cfg(feature = "blobs")]
    pub fn blobs(&self) -> Option<&NodeBlobs> {
        self.part()
    }

    /// Returns the Gnutella service, if `gnutella.listen` is set.
    #[cfg(feature = "gnutella")]
    pub fn gnutella(&self) -> Option<&holdfast_gnutella_service::Gnutella> {
        self.part()
    }
}

impl Api {
    /// Reports changes to `audit`, in addition to the log.
    #[must_use]
    pub fn with_audit(mut self, audit: Option<Arc<dyn Audit>>) -> Self {
        self.dispatcher.audit = audit;
        self
    }

    /// Changes the gRPC services.
    #[must_use]
    pub fn with_grpc(mut self, change: Option<fn(GrpcServices) -> GrpcServices>) -> Self {
        if let Some(change) = change {
            self.dispatcher.grpc = change(self.dispatcher.grpc);
        }
        self
    }

    /// Adds state for a service's operations.
    #[must_use]
    pub fn with_part(mut self, part: impl Any + Send + Sync) -> Self {
        self.dispatcher.parts.insert(part);
        self
    }

    /// Adds the DHT.
    #[cfg(feature = "dht")]
    #[must_use]
    pub fn with_dht(self, dht: Option<DhtHandle>) -> Self {
        self.with_part(holdfast_peers::api::DhtApi::new(dht.clone()))
            .with_service(dht)
    }

    /// Adds member discovery.
    #[cfg(feature = "dht")]
    #[must_use]
    pub fn with_discovery(self, discovery: Option<DiscoveryHandle>) -> Self {
        self.with_service(discovery)
    }

    /// Adds blobs.
    #[cfg(feature = "blobs")]
    #[must_use]
    pub fn with_blobs(self, blobs: Option<NodeBlobs>) -> Self {
        let Some(blobs) = blobs else { return self };
        self.with_part(Arc::new(blobs.clone()) as Arc<dyn BlobSource>)
            .with_service(Some(blobs))
    }

    /// Adds Gnutella.
    #[cfg(feature = "gnutella")]
    #[must_use]
    pub fn with_gnutella(self, gnutella: Option<holdfast_gnutella_service::Gnutella>) -> Self {
        self.with_service(gnutella)
    }

    /// Adds the ledger.
    #[cfg(feature = "ledger")]
    #[must_use]
    pub fn with_ledger(self, ledger: Option<holdfast_ledger_service::LedgerHandle>) -> Self {
        let Some(ledger) = ledger else { return self };
        self.with_part(ledger)
    }

    #[cfg(feature = "dht")]
    fn with_service<S>(self, service: Option<S>) -> Self
    where
        S: holdfast_api::lifecycle::Lifecycle + Clone + Any,
    {
        let Some(service) = service else { return self };
        self.maintenance.register(Arc::new(service.clone()));
        self.with_part(service)
    }
}
