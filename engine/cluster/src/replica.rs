//! Settings and helpers shared by all replicas of a node.

use crate::config::RaftSection;
use holdfast_host::Host;
use holdfast_kv::Kv;
use holdfast_replica::{
    ENVELOPE_BYTES, ReplicaHandle, SNAPSHOT_CHUNK_BYTES, StoreOptions, lowest_version,
};
use holdfast_tables::AskVersion;
use std::{sync::Arc, time::Duration};

/// Maximum size of a command in the replicated log. It is the same on all nodes, regardless of their client limits,
/// because a follower must accept whatever its leader accepted.
pub const MAX_COMMAND_BYTES: usize = 8 << 20;
/// Timeout for a member to report its data version.
pub const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns a function that queries the other members for the lowest data version in the cluster.
pub fn version_query(host: &Host, replica: &ReplicaHandle<Kv>) -> AskVersion {
    let (host, cluster, standing) = (host.clone(), replica.cluster(), replica.disk().standing());
    Arc::new(move || {
        let (host, id) = (host.clone(), standing.borrow().id);
        let members = cluster.borrow().members.clone();
        Box::pin(async move { lowest_version(&host, id, &members, VERSION_TIMEOUT).await })
    })
}

/// Returns the storage options of a node's replica, for a program that opens it without running the node.
pub(crate) fn store_options(group: u64, node: u64) -> StoreOptions {
    StoreOptions {
        segment_bytes: RaftSection::default().segment_bytes,
        max_entry_bytes: (MAX_COMMAND_BYTES + ENVELOPE_BYTES) as u32,
        group,
        node,
        snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
        mutant: None,
    }
}
