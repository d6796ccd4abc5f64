use holdfast_api::{Planted, audit::Audit, grpc::GrpcServices};
use holdfast_cluster::Mutant as NodeMutant;
use holdfast_kv::Kv;
use holdfast_replica::{Mutant, Observer};
use holdfast_runtime::Hooks;
use holdfast_tables::OutboxBounds;
use std::sync::Arc;

/// Test hooks and overrides for simulators. Production uses [`TestHooks::default`].
#[derive(Clone)]
pub struct TestHooks {
    /// A planted bug in replication. Takes effect only when debug assertions are enabled.
    pub mutant: Option<Mutant>,
    /// A planted bug in the key-value store.
    pub kv_mutant: Option<holdfast_kv::Mutant>,
    /// A planted bug in the tables.
    pub tables_mutant: Option<holdfast_tables::Mutant>,
    /// The number of links that a link checker holds in memory.
    pub outbox: OutboxBounds,
    /// Planted bugs in the services.
    pub planted: Planted,
    /// Test hooks for the ledger.
    #[cfg(feature = "ledger")]
    pub ledger: holdfast_ledger_service::LedgerTestHooks,
    /// A planted bug in the blob store.
    #[cfg(feature = "blobs")]
    pub blobs_mutant: Option<holdfast_blobs::Mutant>,
    /// A planted bug in the node itself.
    pub node_mutant: Option<NodeMutant>,
    /// An observer of the key-value store's replica.
    pub observer: Option<Arc<dyn Observer<Kv>>>,
    /// An observer of the tables.
    pub witness: Option<Arc<dyn holdfast_tables::Witness>>,
    /// An audit sink that receives an entry for every requested change, in addition to the log.
    pub audit: Option<Arc<dyn Audit>>,
    /// A function that adds to or replaces the node's default gRPC services.
    pub grpc: Option<fn(GrpcServices) -> GrpcServices>,
    /// The chunk size for sending snapshots, in bytes.
    pub snapshot_chunk_bytes: usize,
    /// Maximum number of snapshot bytes in flight to one follower.
    pub snapshot_window: u64,
}

impl TestHooks {
    /// Converts them to the runtime's hooks, in which services find their overrides by type.
    #[doc(hidden)]
    pub fn for_runtime(&self) -> Hooks {
        let planted = self.planted.clone().with(Some(self.outbox));
        #[cfg(feature = "ledger")]
        let planted = planted.with(Some(self.ledger));
        #[cfg(feature = "dht")]
        let planted = planted.with(holdfast_discovery::dht_mutant(self.node_mutant));
        #[cfg(feature = "blobs")]
        let planted = planted.with(self.blobs_mutant);

        let mut hooks = Hooks::default();
        hooks.mutant = self.mutant;
        hooks.kv_mutant = self.kv_mutant;
        hooks.tables_mutant = self.tables_mutant;
        hooks.planted = planted;
        hooks.node_mutant = self.node_mutant;
        hooks.observer = self.observer.clone();
        hooks.witness = self.witness.clone();
        hooks.audit = self.audit.clone();
        hooks.grpc = self.grpc;
        hooks.snapshot_chunk_bytes = self.snapshot_chunk_bytes;
        hooks.snapshot_window = self.snapshot_window;
        hooks
    }
}

impl Default for TestHooks {
    fn default() -> Self {
        let defaults = Hooks::default();
        TestHooks {
            mutant: None,
            kv_mutant: None,
            tables_mutant: None,
            outbox: OutboxBounds::default(),
            planted: Planted::default(),
            #[cfg(feature = "ledger")]
            ledger: Default::default(),
            #[cfg(feature = "blobs")]
            blobs_mutant: None,
            node_mutant: None,
            observer: None,
            witness: None,
            audit: None,
            grpc: None,
            snapshot_chunk_bytes: defaults.snapshot_chunk_bytes,
            snapshot_window: defaults.snapshot_window,
        }
    }
}
