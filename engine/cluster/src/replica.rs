//! Settings and helpers shared by all replicas of a node.

use crate::config::RaftSection;
use holdfast_host::Host;
use holdfast_kv_core::Kv;
use holdfast_replica::{
    DATA_VERSION, ENVELOPE_BYTES, ReplicaHandle, SNAPSHOT_CHUNK_BYTES, StoreOptions, lowest_version,
};
use holdfast_tables::{AskVersion, TablesHandle};
use std::{sync::Arc, time::Duration};

/// Maximum size of a command in the replicated log. It is the same on all nodes, regardless of their client limits,
/// because a follower must accept whatever its leader accepted.
pub const MAX_COMMAND_BYTES: usize = 8 << 20;
/// Timeout for a member to report its data version.
pub const VERSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The first and the longest delay between two attempts to record the cluster's data version.
const MIN_RECORD_DELAY: Duration = Duration::from_millis(50);
const MAX_RECORD_DELAY: Duration = Duration::from_secs(10);

/// Returns a function that finds the cluster's data version.
pub fn version_query(replica: &ReplicaHandle<Kv>) -> AskVersion {
    let replica = replica.clone();
    Arc::new(move || Box::pin(cluster_version(replica.clone())))
}

/// Returns a data version that all members are known to have. Until this program's version is recorded, the members are
/// queried.
pub(crate) async fn cluster_version(replica: ReplicaHandle<Kv>) -> u32 {
    let tables = TablesHandle::new(replica.disk(), replica.applied());
    let recorded = tables.required_version().await.unwrap_or(0);
    // A node that is still receiving the log may lack the record, and knows only some of the members.
    if recorded >= DATA_VERSION || replica.confirm_current().await.is_err() {
        return recorded;
    }
    let recorded = tables.required_version().await.unwrap_or(recorded);

    let known = recorded.max(replica.bootstrap_version());
    if known >= DATA_VERSION {
        return known;
    }

    let own_id = replica.disk().standing().borrow().id;
    let members = replica.cluster().borrow().members.clone();
    known.max(lowest_version(replica.host(), own_id, &members, VERSION_TIMEOUT).await)
}

/// Records the cluster's data version as soon as all members have this program's: after bootstrap, and after an upgrade. A
/// single member needs no record, because it has no other member to query. After a recovery it does: the record keeps out
/// versions that would ignore the recovery's commands.
pub async fn record_cluster_version(host: &Host, tables: &TablesHandle) {
    let mut status = tables.standing();
    let mut delay = MIN_RECORD_DELAY;
    loop {
        let is_ready = status.wait_for(|status| {
            status.leader.is_some() && (!status.is_alone || tables.replica().is_recovered())
        });
        let has_stopped = is_ready.await.is_err();
        if has_stopped || tables.record_version().await.is_ok() {
            return;
        }
        host.sleep(delay).await;
        delay = MAX_RECORD_DELAY.min(2 * delay);
    }
}

/// Returns the storage options of a node's replica, for a program that opens it without running the node.
pub(crate) fn store_options(group: u64, node: u64) -> StoreOptions {
    StoreOptions {
        segment_bytes: RaftSection::default().segment_bytes,
        max_entry_bytes: (MAX_COMMAND_BYTES + ENVELOPE_BYTES) as u32,
        group,
        node,
        snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
    }
}
