//! Detects peers that run as another cluster of the same name, for example after a restore on each of them.

use crate::{config::Config, lineage::same_cluster_check, replica::VERSION_TIMEOUT};
use holdfast_kv_core::Kv;
use holdfast_replica::{Met, ReplicaHandle, SameClusterCheck, meet};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

/// The peers in a node's configuration, and those among them that run in another cluster. Clones share the results.
#[derive(Clone)]
pub(crate) struct SplitBrainDetector {
    peers: Arc<BTreeMap<u64, String>>,
    same_cluster_check: SameClusterCheck,
    conflicting_peers: Arc<Mutex<Vec<u64>>>,
}

impl SplitBrainDetector {
    pub fn new(config: &Config) -> SplitBrainDetector {
        let mut peers = config.members();
        peers.remove(&config.node.id);
        SplitBrainDetector {
            peers: Arc::new(peers),
            same_cluster_check: same_cluster_check(config),
            conflicting_peers: Arc::default(),
        }
    }

    /// Probes the peers if this node is the only member of its cluster, because it then has no other contact with them.
    pub async fn probe(&self, replica: &ReplicaHandle<Kv>) {
        let host = replica.host();
        let local = *replica.disk().standing().borrow();
        let is_conflicting = |info: &Met| {
            let has_other_data =
                info.is_alone || info.data_id != 0 && info.data_id != local.data_id;
            (self.same_cluster_check)(info) && info.has_leader && has_other_data
        };
        let mut found = Vec::new();
        for (peer, address) in self.peers.iter().filter(|_| local.is_alone && local.leads) {
            let info = host.timeout(VERSION_TIMEOUT, meet(host, local.id, *peer, address));
            if matches!(info.await, Ok(Ok(info)) if is_conflicting(&info)) {
                found.push(*peer);
            }
        }
        *self.lock() = found;
    }

    /// Returns the IDs of the peers that were in another cluster at the last check.
    pub fn conflicting_peers(&self) -> Vec<u64> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.conflicting_peers
            .lock()
            .expect("no panic under this lock")
    }
}
