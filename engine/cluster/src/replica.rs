//! Settings and helpers shared by all replicas of a node.

use crate::config::RaftSection;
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
pub fn version_query(replica: &ReplicaHandle<Kv>) -> AskVersion {
    let replica = replica.clone();
    Arc::new(move || Box::pin(cluster_version(replica.clone())))
}

/// Returns the lowest data version of the members, or 0 if one of them does not respond.
pub(crate) async fn cluster_version(replica: ReplicaHandle<Kv>) -> u32 {
    // A node that is still receiving the log knows only some of the members.
    if replica.confirm_current().await.is_err() {
        return 0;
    }
    let own = replica.disk().standing().borrow().id;
    let members = replica.cluster().borrow().members.clone();
    lowest_version(replica.host(), own, &members, VERSION_TIMEOUT).await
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
