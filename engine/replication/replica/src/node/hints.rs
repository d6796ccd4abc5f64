//! Unverified hints about peer addresses.

use holdfast_raft::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// Alternative peer addresses, which may be wrong. A hint is tried alternately with the configured address, and the
/// node that responds must be the intended peer.
#[derive(Clone, Default)]
pub(crate) struct PeerHints(Arc<Mutex<BTreeMap<NodeId, String>>>);

impl PeerHints {
    pub fn set(&self, peer: NodeId, address: String) {
        let mut hints = self.0.lock().expect("no panic under this lock");
        hints.insert(peer, address);
    }

    pub fn get(&self, peer: NodeId) -> Option<String> {
        let hints = self.0.lock().expect("no panic under this lock");
        hints.get(&peer).cloned()
    }

    /// Returns the addresses at which to try a peer, in order.
    pub fn candidates(
        &self,
        peer: NodeId,
        configured: Option<&String>,
        last_known: String,
    ) -> Vec<String> {
        let addresses = [configured.cloned(), Some(last_known), self.get(peer)];
        let mut addresses = Vec::from_iter(addresses.into_iter().flatten());
        addresses.dedup();
        addresses
    }
}
