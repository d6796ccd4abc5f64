//! The exchange of [epochs](crate::node::epochs) between members.
//!
//! The caller first receives and checks its last epoch that the peer has seen, and only then announces the current one.
//! An older copy of a directory therefore never overwrites the evidence against it.

use super::{
    Link, PeerEvent, PeerPort, call, read_frame,
    wire::{self, Hello},
};
use crate::{
    Cluster,
    node::{
        epochs::{Epoch, Finding},
        hints::PeerHints,
    },
};
use holdfast_host::Stream;
use holdfast_raft::NodeId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};
use tokio::{io::AsyncReadExt, sync::watch};

/// The group number in the [`Hello`] of an exchange.
pub(super) const ANNOUNCING: u64 = u64::MAX;
/// The minimum interval between epochs of a run.
const EPOCH_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between attempts to reach a peer, and the timeout of each.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const MAX_FRAME_BYTES: usize = 256;

#[derive(Serialize, Deserialize)]
struct Announcement {
    epoch: Option<Epoch>,
    /// Whether the caller has committed entries that the other members lack.
    has_diverged: bool,
}

/// Advances this node's epoch and announces it, until aborted.
pub(crate) async fn announce_epochs(
    port: PeerPort,
    hints: PeerHints,
    configured: Arc<BTreeMap<NodeId, String>>,
    cluster: watch::Receiver<Arc<Cluster>>,
) {
    let link = port.link();
    let host = &link.host;
    let epochs = &link.node.epochs;
    let log_ends = || Vec::from_iter(port.links().iter().map(|link| link.last.get()));
    let mut advanced_at = host.now();
    let mut ends = log_ends();
    loop {
        let mut peers = cluster.borrow().members.clone();
        if peers.is_empty() {
            peers = (*configured).clone();
        }
        peers.remove(&link.id);
        epochs.peers.send_replace(peers.clone());

        if host.now().since(advanced_at) >= EPOCH_INTERVAL && ends != log_ends() {
            advanced_at = host.now();
            ends = log_ends();
            epochs.advance();
        }
        if !peers.is_empty() && epochs.durable().is_none() {
            link.save_epochs().await;
        }
        for (peer, address) in peers {
            let is_new = |epoch: &Epoch| epochs.announced().get(&peer) != Some(epoch);
            let Some(epoch) = epochs.durable().filter(is_new) else {
                continue;
            };
            for address in hints.candidates(peer, configured.get(&peer), address) {
                let announcement = Announcement {
                    epoch: Some(epoch),
                    has_diverged: false,
                };
                if link.announce(peer, &address, announcement).await.is_ok() {
                    epochs.announced().insert(peer, epoch);
                    break;
                }
            }
        }
        host.sleep(RETRY_INTERVAL).await;
    }
}

impl Link {
    /// Tells the other members that they have lost entries which this replica had committed.
    pub(crate) async fn announce_divergence(&self) {
        let peers = self.node.epochs.peers.borrow().clone();
        for (peer, address) in peers {
            let announcement = Announcement {
                epoch: None,
                has_diverged: true,
            };
            if let Err(error) = self.announce(peer, &address, announcement).await {
                tracing::warn!(peer, %error, "cannot notify a member of the divergence");
            }
        }
    }

    async fn announce(
        &self,
        peer: NodeId,
        address: &str,
        announcement: Announcement,
    ) -> io::Result<()> {
        let hello = Hello {
            group: ANNOUNCING,
            ..self.hello(self.cluster, peer)
        };
        let exchange = async {
            let mut stream = call(&self.host, address, hello).await?;
            let seen: Option<Epoch> =
                read_frame(&mut stream, &mut Vec::new(), MAX_FRAME_BYTES).await?;
            self.check_epoch(peer, seen.unwrap_or_default()).await;
            if self.node.epochs.is_fenced() {
                return Err(io::Error::other("this node is fenced"));
            }
            self.write_frame(&mut stream, &announcement).await?;
            // The peer acknowledges once the epoch is durable.
            stream.read_u8().await.map(drop)
        };
        let exchanged = self.host.timeout(RETRY_INTERVAL, exchange).await;
        exchanged.map_err(|_| io::ErrorKind::TimedOut)?
    }

    /// Serves an exchange.
    pub(super) async fn serve_exchange(&self, peer: NodeId, stream: &mut Stream) -> io::Result<()> {
        let epochs = &self.node.epochs;
        self.write_frame(stream, &epochs.seen(peer)).await?;
        let mut body = Vec::new();
        let read = read_frame::<Announcement>(stream, &mut body, MAX_FRAME_BYTES);
        let announcement = self.host.timeout(self.ack_timeout, read).await;
        let announcement = announcement.map_err(|_| io::ErrorKind::TimedOut)??;

        if announcement.has_diverged {
            self.record_lost_writes(format!(
                "node {peer} has committed entries that the other members lack"
            ));
        }
        if let Some(epoch) = announcement.epoch {
            epochs.note_seen(peer, epoch);
            epochs.save(&self.host).await?;
        }
        self.write(stream, &[super::ACKNOWLEDGED]).await
    }

    /// Checks the last epoch of this node that `peer` has seen, and acts on a rollback.
    pub(super) async fn check_epoch(&self, peer: NodeId, seen: Epoch) {
        match self.node.epochs.check(peer, seen) {
            Finding::Consistent => {}
            // The replica may have stopped already.
            Finding::RolledBack => drop(self.arrivals.send(PeerEvent::RolledBack(peer)).await),
            Finding::RolledBackEarlier => self.record_lost_writes(format!(
                "this node has voted with an older copy of its data directory, as node {peer} has now shown"
            )),
        }
    }

    fn record_lost_writes(&self, evidence: String) {
        tracing::error!("{evidence}: acknowledged writes may be lost");
        self.node.epochs.lost_writes.send_replace(Some(evidence));
    }

    pub(crate) async fn save_epochs(&self) {
        if let Err(error) = self.node.epochs.save(&self.host).await {
            tracing::warn!(%error, "cannot write the epochs file");
        }
    }

    pub(super) async fn write_frame(
        &self,
        stream: &mut Stream,
        body: &impl Serialize,
    ) -> io::Result<()> {
        let mut frame = Vec::new();
        wire::encode(body, &mut frame);
        self.write(stream, &frame).await
    }
}
