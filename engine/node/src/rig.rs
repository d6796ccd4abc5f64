use holdfast_api::{Planted, audit::Audit, grpc::GrpcServices};
use holdfast_cluster::Mutant as NodeMutant;
use holdfast_kv::Kv;
use holdfast_replica::{Mutant, Observer, SNAPSHOT_CHUNK_BYTES};
use holdfast_tables::OutboxBounds;
use std::sync::Arc;

/// Most bytes of a snapshot under way to one follower: 80 Mb/s over a tenth of a second. What is under way delays what
/// is sent behind it, so no more than that.
const SNAPSHOT_WINDOW: u64 = 1 << 20;

/// Settings of a node for simulators. Production runs [`Rig::default`].
#[derive(Clone)]
pub struct Rig {
    /// A bug of the zoo to plant; has an effect only where debug assertions are on.
    pub mutant: Option<Mutant>,
    /// Another, in the key-value store.
    pub kv_mutant: Option<holdfast_kv::Mutant>,
    /// Another, in the tables.
    pub tables_mutant: Option<holdfast_tables::Mutant>,
    /// The number of links that a checker holds in memory.
    pub outbox: OutboxBounds,
    /// Other bugs, in the services.
    pub planted: Planted,
    /// The choices for the ledger.
    #[cfg(feature = "ledger")]
    pub ledger: holdfast_ledger_service::LedgerRig,
    /// Another, in the store of blobs.
    #[cfg(feature = "blobs")]
    pub blobs_mutant: Option<holdfast_blobs::Mutant>,
    /// Another, in the node itself.
    pub node_mutant: Option<NodeMutant>,
    /// Observes the replica of the key-value store.
    pub observer: Option<Arc<dyn Observer<Kv>>>,
    /// Observes the tables.
    pub witness: Option<Arc<dyn holdfast_tables::Witness>>,
    /// Receives an entry for every change that clients ask for, beside the log.
    pub audit: Option<Arc<dyn Audit>>,
    /// Adds gRPC services to those that every node has, or puts others in their place.
    pub grpc: Option<fn(GrpcServices) -> GrpcServices>,
    /// Bytes in which snapshots are sent.
    pub snapshot_chunk_bytes: usize,
    /// Most bytes of a snapshot under way to one follower.
    pub snapshot_window: u64,
}

impl Rig {
    /// Returns the bugs and overrides for services, which find them by their types.
    pub(crate) fn for_services(&self) -> Planted {
        let planted = self.planted.clone().with(Some(self.outbox));
        #[cfg(feature = "ledger")]
        let planted = planted.with(Some(self.ledger));
        #[cfg(feature = "dht")]
        let planted = planted.with(holdfast_discovery::dht_mutant(self.node_mutant));
        #[cfg(feature = "blobs")]
        let planted = planted.with(self.blobs_mutant);
        planted.with(self.tables_mutant).with(self.node_mutant)
    }
}

impl Default for Rig {
    fn default() -> Self {
        Rig {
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
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            snapshot_window: SNAPSHOT_WINDOW,
        }
    }
}
