//! The state that all replicas of one node share: its [`clock`], its [`epochs`], [`hints`] about its peers' addresses,
//! and the log [`writes`] in flight.

mod clock;
pub(crate) mod epochs;
pub(crate) mod hints;
pub(crate) mod writes;

pub use clock::{ClusterClock, MAX_CLOCK_OFFSET};
pub use epochs::EPOCHS_FILE;

use epochs::Epochs;
use holdfast_host::{Host, Moment};
use holdfast_raft::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU32, AtomicU64},
    },
};
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct NodeState {
    pub epochs: Epochs,
    /// The time until which proposals wait, if a backup has asked for that.
    pub paused_until: watch::Sender<Option<Moment>>,
    /// See [`ReplicaHandle::require_version`](crate::ReplicaHandle::require_version).
    pub required_version: AtomicU32,
    /// See [`ReplicaHandle::set_build`](crate::ReplicaHandle::set_build).
    pub build: AtomicU64,
    /// See [`ReplicaHandle::set_report`](crate::ReplicaHandle::set_report).
    pub report: watch::Sender<Vec<u8>>,
    /// The id of the data's last recovery.
    pub recovery: AtomicU64,
    /// See [`ReplicaHandle::peer_bytes`](crate::ReplicaHandle::peer_bytes).
    pub sent_bytes: AtomicU64,
    pub received_bytes: AtomicU64,
    /// See [`ReplicaHandle::set_clock`](crate::ReplicaHandle::set_clock).
    pub clock: OnceLock<Arc<ClusterClock>>,
    /// See [`ReplicaHandle::bootstrap_version`](crate::ReplicaHandle::bootstrap_version).
    pub bootstrap_versions: watch::Sender<BTreeMap<NodeId, u32>>,
    /// The peers that are known to be older than [`OLDEST_PEER_VERSION`](crate::OLDEST_PEER_VERSION).
    pub outdated_peers: watch::Sender<BTreeSet<NodeId>>,
    /// See [`DiskHandle::outside`](crate::DiskHandle::outside).
    pub is_outside: watch::Sender<bool>,
    /// See [`ReplicaHandle::reconnect`](crate::ReplicaHandle::reconnect).
    pub reconnect: watch::Sender<()>,
}

impl NodeState {
    /// Waits while proposals are paused.
    pub async fn unpaused(&self, host: &Host) {
        let Some(until) = *self.paused_until.borrow() else {
            return;
        };
        let remaining = until.since(host.now());
        if !remaining.is_zero() {
            let mut pause = self.paused_until.subscribe();
            // The timeout ends the pause too. Boxed, because every proposal would otherwise move this large future.
            let _ = Box::pin(host.timeout(remaining, pause.wait_for(Option::is_none))).await;
        }
    }
}
