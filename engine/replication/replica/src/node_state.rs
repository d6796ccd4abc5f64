//! The state that all replicas of one node share.

use crate::{ClusterClock, DiskHandle, ReplicaHandle, epochs::Epochs};
use holdfast_host::{Host, Moment};
use holdfast_planted::minority::Mutant;
use holdfast_raft::NodeId;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
};
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct NodeState {
    pub epochs: Epochs,
    /// The time until which proposals wait, if a backup has asked for that.
    pub paused_until: watch::Sender<Option<Moment>>,
    /// See [`ReplicaHandle::require_version`].
    pub required_version: AtomicU32,
    /// See [`ReplicaHandle::set_build`].
    pub build: AtomicU64,
    /// See [`ReplicaHandle::set_report`].
    pub report: watch::Sender<Vec<u8>>,
    /// The id of the data's last recovery.
    pub recovery: AtomicU64,
    /// See [`ReplicaHandle::peer_bytes`].
    pub sent_bytes: AtomicU64,
    pub received_bytes: AtomicU64,
    /// See [`ReplicaHandle::set_clock`].
    pub clock: OnceLock<Arc<ClusterClock>>,
    /// See [`ReplicaHandle::bootstrap_version`].
    pub bootstrap_versions: watch::Sender<BTreeMap<NodeId, u32>>,
    /// See [`DiskHandle::outside`].
    pub is_outside: watch::Sender<bool>,
    /// See [`ReplicaHandle::reconnect`].
    pub reconnect: watch::Sender<()>,
    pub mutant: OnceLock<Mutant>,
}

impl NodeState {
    pub fn planted(&self) -> Option<Mutant> {
        self.mutant.get().copied()
    }

    /// Waits while proposals are paused.
    pub async fn unpaused(&self, host: &Host) {
        let Some(until) = *self.paused_until.borrow() else {
            return;
        };
        let remaining = until.since(host.now());
        if !remaining.is_zero() {
            let mut pause = self.paused_until.subscribe();
            // The timeout ends the pause too.
            let _ = host
                .timeout(remaining, pause.wait_for(Option::is_none))
                .await;
        }
    }
}

impl DiskHandle {
    /// Returns an id that changes when a restore or a recovery may have discarded writes. It is `None` until all members
    /// have met, and in a single-member cluster until that has an additional group.
    pub fn history_id(&self) -> Option<u64> {
        let data_id = self.standing.borrow().birth;
        (data_id != 0).then(|| data_id ^ self.node.recovery.load(Ordering::Relaxed))
    }

    /// Returns whether the data has been through a recovery.
    #[doc(hidden)]
    pub fn is_recovered(&self) -> bool {
        self.node.recovery.load(Ordering::Relaxed) != 0
    }

    /// Returns whether this node knows that it is not, or no longer, a member of the cluster.
    #[doc(hidden)]
    pub fn is_outside(&self) -> bool {
        *self.node.is_outside.borrow()
    }

    /// Returns a watch on [`is_outside`](Self::is_outside).
    #[doc(hidden)]
    pub fn outside(&self) -> watch::Receiver<bool> {
        self.node.is_outside.subscribe()
    }

    /// Plants a bug in the node.
    #[doc(hidden)]
    pub fn plant(&self, mutant: Mutant) {
        self.node.mutant.get_or_init(|| mutant);
    }

    /// Returns the bug that is planted in the node.
    #[doc(hidden)]
    pub fn planted(&self) -> Option<Mutant> {
        self.node.planted()
    }
}

impl<S> ReplicaHandle<S> {
    /// Replaces the connections of all groups without losing a message, so that they use the node's current keys.
    #[doc(hidden)]
    pub fn reconnect(&self) {
        self.port.reconnect();
    }

    /// Declares the data version that the cluster's data needs. As leader, this node then admits no older program that
    /// has an empty data directory.
    pub fn require_version(&self, version: u32) {
        let required = &self.port.link().node.required_version;
        required.fetch_max(version, Ordering::Relaxed);
    }

    /// Identifies the program that this node runs. Only nodes with the same build compare their states, because
    /// another may have other tables.
    pub fn set_build(&self, build: u64) {
        self.port.link().node.build.store(build, Ordering::Relaxed);
    }

    /// Returns the bytes that this node has sent to other members, and the bytes of the Raft messages that it has received.
    pub fn peer_bytes(&self) -> (u64, u64) {
        let node = &self.port.link().node;
        let sent = node.sent_bytes.load(Ordering::Relaxed);
        (sent, node.received_bytes.load(Ordering::Relaxed))
    }

    /// Sets the bytes that [`query_report`](crate::query_report) returns for this node.
    pub fn set_report(&self, report: Vec<u8>) {
        self.port.link().node.report.send_replace(report);
    }

    /// Returns the number of members that could tell this node's data directory from a copy that predates this run.
    #[doc(hidden)]
    pub fn peers_with_epoch(&self) -> usize {
        self.port.link().node.epochs.announced().len()
    }

    /// Returns a watch on evidence that the cluster may have lost acknowledged writes, because a member ran from an
    /// older copy of its data.
    pub fn lost_writes(&self) -> watch::Receiver<Option<String>> {
        self.port.link().node.epochs.lost_writes.subscribe()
    }
}
