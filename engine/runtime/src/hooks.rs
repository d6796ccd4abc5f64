use holdfast_api::{Planted, audit::Audit, grpc::GrpcServices};
use holdfast_cluster::Mutant as NodeMutant;
use holdfast_kv::Kv;
use holdfast_replica::{Mutant, Observer, SNAPSHOT_CHUNK_BYTES};
use std::sync::Arc;

/// Maximum number of snapshot bytes in flight to one follower: 80 Mb/s over a tenth of a second. It is no larger
/// because data in flight delays the messages queued behind it.
const SNAPSHOT_WINDOW: u64 = 1 << 20;

/// Test hooks and overrides for simulators. Production uses [`Hooks::default`].
#[derive(Clone)]
#[non_exhaustive]
pub struct Hooks {
    /// A planted bug in replication. Takes effect only when debug assertions are enabled.
    pub mutant: Option<Mutant>,
    /// A planted bug in the key-value store.
    pub kv_mutant: Option<holdfast_kv::Mutant>,
    /// A planted bug in the tables.
    pub tables_mutant: Option<holdfast_tables::Mutant>,
    /// Planted bugs and overrides in the services, which look them up by type.
    pub planted: Planted,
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
    /// Whether the node uses its own wall clock even if the other members' clocks disagree.
    pub trusts_own_clock: bool,
}

impl Hooks {
    /// Returns all planted bugs and overrides that services may look up.
    pub(crate) fn for_services(&self) -> Planted {
        let planted = self.planted.clone();
        planted.with(self.tables_mutant).with(self.node_mutant)
    }
}

impl Default for Hooks {
    fn default() -> Self {
        Hooks {
            mutant: None,
            kv_mutant: None,
            tables_mutant: None,
            planted: Planted::default(),
            node_mutant: None,
            observer: None,
            witness: None,
            audit: None,
            grpc: None,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            snapshot_window: SNAPSHOT_WINDOW,
            trusts_own_clock: false,
        }
    }
}
