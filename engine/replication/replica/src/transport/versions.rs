//! Data versions, and the rejection of peers that are too old.
//!
//! A handshake has no version. A node learns a peer's version when it [reads its clock](super::clocks): before its first
//! message to that peer, and periodically. From then on it exchanges nothing with an outdated peer, except those readings.

use super::Link;
use holdfast_host::Host;
use holdfast_raft::NodeId;

/// The data version that this build can write. Older versions ignore command types that were added later.
pub const DATA_VERSION: u32 = 32;

/// The oldest data version that a running peer may have. Data of every version opens.
pub const OLDEST_PEER_VERSION: u32 = 32;

/// Returns the data version that this process reports. In a simulated rolling upgrade, it may be an older one.
pub(crate) fn own_version(host: &Host) -> u32 {
    let simulated = host.probe().and_then(|probe| probe.data_version());
    simulated.unwrap_or(DATA_VERSION)
}

/// Returns the log message about an outdated peer.
pub(super) fn describe_outdated(peer: NodeId, version: u32) -> String {
    format!(
        "node {peer} runs data version {version}, but this node needs peers of version {OLDEST_PEER_VERSION} or later. \
         Upgrade all members to version {OLDEST_PEER_VERSION} first, or stop all members and upgrade them together"
    )
}

impl Link {
    /// Records the version that a peer has reported, and logs an error if that makes it outdated.
    pub(super) fn record_version(&self, peer: NodeId, version: u32) {
        let outdated = &self.node.outdated_peers;
        if version >= OLDEST_PEER_VERSION {
            outdated.send_if_modified(|peers| peers.remove(&peer));
        } else if outdated.send_if_modified(|peers| peers.insert(peer)) {
            tracing::error!("rejected a peer: {}", describe_outdated(peer, version));
        }
    }

    /// Returns whether the last version that a peer has reported is too old.
    pub(super) fn is_outdated(&self, peer: NodeId) -> bool {
        self.node.outdated_peers.borrow().contains(&peer)
    }

    /// Completes once a peer is known to be outdated.
    pub(super) async fn wait_until_outdated(&self, peer: NodeId) {
        let mut outdated = self.node.outdated_peers.subscribe();
        // This link keeps the sender alive, so the wait cannot fail.
        let _ = outdated.wait_for(|peers| peers.contains(&peer)).await;
    }
}
