//! Settings and helpers that all replicas of a node share.

use crate::config::RaftSection;
use holdfast_host::Host;
use holdfast_kv::Kv;
use holdfast_replica::{
    ENVELOPE_BYTES, ReplicaHandle, SNAPSHOT_CHUNK_BYTES, StoreOptions, lowest_version,
};
use holdfast_tables::AskVersion;
use std::{sync::Arc, time::Duration};

/// Largest command of the replicated log. A limit of the cluster, equal on all nodes, whatever a node is told to accept
/// of its clients: a follower takes what its leader took.
pub const MAX_COMMAND_BYTES: usize = 8 << 20;
/// The longest time that a member may take to tell its data version.
pub const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks the other members of the cluster for their data versions.
pub fn ask_version(host: &Host, replica: &ReplicaHandle<Kv>) -> AskVersion {
    let (host, cluster, standing) = (host.clone(), replica.cluster(), replica.disk().standing());
    Arc::new(move || {
        let (host, id) = (host.clone(), standing.borrow().id);
        let members = cluster.borrow().members.clone();
        Box::pin(async move { lowest_version(&host, id, &members, VERSION_TIMEOUT).await })
    })
}

/// How the storage of a node's replica is laid out, for a program that opens it without running the node.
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
