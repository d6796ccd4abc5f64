//! Gossip: short, unlogged messages between members, such as presence updates. They use separate connections so that
//! they never delay Raft, and are dropped if a peer is down or slow.

use super::{
    ACKNOWLEDGED, Callable, Link, call, read_frame,
    wire::{self, Hello},
};
use crate::node::hints::PeerHints;
use bytes::Bytes;
use holdfast_host::{Moment, Stream};
use holdfast_raft::NodeId;
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{broadcast, mpsc},
};

/// The marker of a gossip connection, whose [`Hello`] has the group's identity XORed with this value.
const GOSSIP: u64 = 0x676f_7373_6970;
/// Maximum number of messages queued per peer and per local subscriber. Beyond this limit, messages are dropped.
const MAX_QUEUED: usize = 256;
/// Maximum size of one gossip message, in bytes.
pub const MAX_GOSSIP_BYTES: usize = 64 << 10;
/// The delay before reconnecting to an unreachable peer.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// The delay before reconnecting to a peer that rejected the connection.
const REJECTED_DELAY: Duration = Duration::from_secs(300);
/// The idle timeout of a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A handle for broadcasting messages to all other members and receiving theirs. Messages are not stored and may be
/// lost.
#[derive(Clone)]
pub struct Gossip(Arc<Shared>);

struct Shared {
    link: Link,
    hints: PeerHints,
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    received: broadcast::Sender<Bytes>,
}

struct Peer {
    address: String,
    /// The queue of the sending task, while that task is running.
    queue: Option<mpsc::Sender<Bytes>>,
    not_before: Moment,
}

impl Gossip {
    pub(crate) fn new(link: &Link, hints: &PeerHints) -> Gossip {
        Gossip(Arc::new(Shared {
            link: link.clone(),
            hints: hints.clone(),
            peers: Mutex::default(),
            received: broadcast::Sender::new(MAX_QUEUED),
        }))
    }

    /// Adds a peer or updates its address.
    pub(super) fn meet(&self, peer: NodeId, address: &str) {
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        let known = peers.entry(peer).or_insert_with(|| Peer {
            address: String::new(),
            queue: None,
            not_before: Moment::from_nanos(0),
        });
        address.clone_into(&mut known.address);
    }

    /// Broadcasts a message to all other members. A message longer than [`MAX_GOSSIP_BYTES`] is dropped.
    pub fn broadcast(&self, message: &Bytes) {
        self.send_where(message, |_| true);
    }

    /// Like [`broadcast`](Gossip::broadcast), for one member.
    pub fn send_to(&self, peer: NodeId, message: &Bytes) {
        self.send_where(message, |id| id == peer);
    }

    fn send_where(&self, message: &Bytes, is_recipient: impl Fn(NodeId) -> bool) {
        if message.len() > MAX_GOSSIP_BYTES {
            return;
        }
        let now = self.0.link.host.now();
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        for (id, peer) in peers.iter_mut() {
            if peer.not_before > now || !is_recipient(*id) || self.0.link.is_outdated(*id) {
                continue;
            }
            let queue = peer.queue.get_or_insert_with(|| {
                let (queue, waiting) = mpsc::channel(MAX_QUEUED);
                let task = self.clone().send(*id, peer.address.clone(), waiting);
                self.0.link.host.spawn("replica-gossip", task);
                queue
            });
            // Drop the message if a slow peer's queue is full.
            let _ = queue.try_send(message.clone());
        }
    }

    /// Subscribes to future messages from other members.
    pub fn listen(&self) -> broadcast::Receiver<Bytes> {
        self.0.received.subscribe()
    }

    /// Sends messages to a peer until it becomes unreachable or the connection is idle.
    async fn send(self, id: NodeId, address: String, mut waiting: mpsc::Receiver<Bytes>) {
        let mut is_acknowledged = false;
        let ended = self
            .run_connection(id, &address, &mut waiting, &mut is_acknowledged)
            .await;
        tracing::debug!(peer = id, ?ended, "gossip connection to peer ended");
        let delay = match (&ended, is_acknowledged) {
            (Ok(()), _) => Duration::ZERO,
            (Err(error), false) if error.kind() == io::ErrorKind::UnexpectedEof => REJECTED_DELAY,
            (Err(_), _) => RECONNECT_DELAY,
        };
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        if let Some(peer) = peers.get_mut(&id) {
            peer.queue = None;
            peer.not_before = self.0.link.host.now().saturating_add(delay);
        }
    }

    async fn run_connection(
        &self,
        id: NodeId,
        address: &str,
        waiting: &mut mpsc::Receiver<Bytes>,
        is_acknowledged: &mut bool,
    ) -> io::Result<()> {
        let link = &self.0.link;
        let hello = link.hello(link.cluster ^ GOSSIP, id);
        let late = |_| io::Error::from(io::ErrorKind::TimedOut);
        let hint = self.0.hints.get(id);
        let address = hint.as_deref().unwrap_or(address);
        let connected = link
            .host
            .timeout(link.ack_timeout, call(&link.host, address, hello));
        let mut stream = connected.await.map_err(late)??;
        let mut batch = Vec::new();
        loop {
            // The peer sends one byte to accept the connection, and one to acknowledge each batch.
            let response = link.host.timeout(link.ack_timeout, stream.read_u8());
            if response.await.map_err(late)?? != ACKNOWLEDGED {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            *is_acknowledged = true;
            let Ok(Some(first)) = link.host.timeout(IDLE_TIMEOUT, waiting.recv()).await else {
                return Ok(());
            };
            let mut messages = vec![first];
            while messages.len() < MAX_QUEUED / 4
                && let Ok(more) = waiting.try_recv()
            {
                messages.push(more);
            }
            batch.clear();
            wire::encode(&messages, &mut batch);
            link.write(&mut stream, &batch).await?;
        }
    }

    /// Returns whether the handshake is for a valid gossip connection.
    pub(super) fn is_for(&self, hello: &Hello, callable: &Callable) -> bool {
        let link = &self.0.link;
        hello.cluster == link.cluster ^ GOSSIP
            && !link.is_foreign(hello.data_id)
            && link.is_intended_recipient(hello)
            && !link.is_replaced(hello)
            && callable.has(hello.from)
    }

    /// Forwards a peer's messages to local subscribers until the connection closes.
    pub(super) async fn receive(&self, mut stream: Stream) -> io::Result<()> {
        let mut body = Vec::new();
        loop {
            stream.write_all(&[ACKNOWLEDGED]).await?;
            stream.flush().await?;
            let frame = read_frame(&mut stream, &mut body, wire::MAX_BODY_BYTES);
            // The timeout detects a dead peer.
            let frame = self.0.link.host.timeout(IDLE_TIMEOUT * 2, frame).await;
            let messages: Vec<Bytes> =
                frame.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            for message in messages {
                // It is not an error if there are no subscribers.
                let _ = self.0.received.send(message);
            }
        }
    }
}
