use holdfast_api::{audit::Audit, grpc::GrpcServices, launch::Overrides};
use holdfast_kv_core::Kv;
use holdfast_replica::{Observer, SNAPSHOT_CHUNK_BYTES};
use std::sync::Arc;

/// Maximum number of snapshot bytes in flight to one follower: 80 Mb/s over a tenth of a second. It is no larger
/// because data in flight delays the messages queued behind it.
const SNAPSHOT_WINDOW: u64 = 1 << 20;

/// Test hooks and overrides for simulators. Production uses [`Hooks::default`].
#[derive(Clone)]
pub struct Hooks {
    /// Values that replace the defaults of services, which look them up by type.
    pub overrides: Overrides,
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

impl Default for Hooks {
    fn default() -> Self {
        Hooks {
            overrides: Overrides::default(),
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
