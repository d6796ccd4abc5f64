//! The methods of [`ReplicaHandle`] that concern the whole node: its connections, clock and disk.

use super::ReplicaHandle;
use crate::{
    ClusterClock, Fetched, StateMachine,
    transport::{FileFetcher, PeerEvent, own_version},
};
use holdfast_raft::NodeId;
use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::sync::watch;

const CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(5);

impl<S> ReplicaHandle<S> {
    /// Replaces the connections of all groups without losing a message, so that they use the node's current keys.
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
    pub fn peers_with_epoch(&self) -> usize {
        self.port.link().node.epochs.announced().len()
    }

    /// Returns a watch on evidence that the cluster may have lost acknowledged writes, because a member ran from an
    /// older copy of its data.
    pub fn lost_writes(&self) -> watch::Receiver<Option<String>> {
        self.port.link().node.epochs.lost_writes.subscribe()
    }

    /// Adds an alternative address (`host:port`) for a peer. A wrong hint is harmless: it is tried alternately with the
    /// configured address, starting with the one that last worked, and it does not affect membership.
    pub fn hint(&self, peer: NodeId, address: String) {
        self.hints.set(peer, address);
    }

    /// Returns the age of the oldest in-flight log write in any group of this node, or zero if there is none.
    pub fn writing_for(&self) -> Duration {
        let oldest = self.writes.oldest();
        oldest.map_or(Duration::ZERO, |began| self.host.now().since(began))
    }

    /// Transfers leadership of each group that this node leads, if the other members have committed entries that are
    /// not on its disk. Otherwise they may be unable to elect a leader without this node's disk.
    pub fn give_way(&self) {
        for link in self.port.links() {
            // If a replica's queue is full, the caller retries later.
            let _ = link.arrivals.try_send(PeerEvent::GiveWay);
        }
    }

    /// Keeps `clock` supplied with the other members' times until this replica of the first group stops.
    pub fn set_clock(&self, clock: Arc<ClusterClock>) {
        let link = self.port.link().clone();
        let is_first = link.node.clock.set(clock.clone()).is_ok();
        assert!(is_first, "a node has one clock");

        let cluster = self.cluster.clone();
        let configured = self.configured.clone();
        let hints = self.hints.clone();
        self.host.spawn("replica-clocks", async move {
            while cluster.has_changed().is_ok() {
                let mut peers = cluster.borrow().members.clone();
                if peers.is_empty() {
                    peers = (*configured).clone();
                }
                peers.remove(&link.id);
                clock.retain(|peer| peers.contains_key(peer));

                for (peer, address) in peers {
                    for address in hints.candidates(peer, configured.get(&peer), address) {
                        if link.read_clock(peer, &address).await.is_ok() {
                            break;
                        }
                    }
                }
                link.host.sleep(CLOCK_POLL_INTERVAL).await;
            }
        });
    }

    /// Returns the lowest data version that the members reported before the cluster had a data id, or 0 if one did not. A
    /// bootstrap needs a response from every member, so this holds even for one that stops right afterwards.
    pub fn bootstrap_version(&self) -> u32 {
        let link = self.port.link();
        let cluster = self.cluster.borrow();
        let versions = link.node.bootstrap_versions.borrow();
        let peers = cluster.members.keys().filter(|peer| **peer != link.id);
        let lowest = peers.map(|peer| versions.get(peer).copied().unwrap_or(0));
        lowest.min().unwrap_or(0).min(own_version(&self.host))
    }

    /// Returns the clock of [`set_clock`](Self::set_clock).
    pub fn clock(&self) -> Option<&ClusterClock> {
        self.port.link().node.clock.get().map(|clock| &**clock)
    }
}

impl<S: StateMachine> ReplicaHandle<S> {
    /// Fetches a file of a group's disk state machine from another member and writes it to `target`. The group need not
    /// be running on this node. The caller must verify the content against the file name.
    pub async fn fetch_file(&self, group: &str, name: &str, target: &Path) -> Fetched {
        let cluster = self.cluster().borrow().clone();
        let fetcher = FileFetcher {
            host: &self.host,
            port: &self.port,
            hints: &self.hints,
        };
        fetcher.fetch(&cluster, group, name, target).await
    }
}
