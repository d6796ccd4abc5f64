//! Short messages between members that are not stored, such as who is here. They have connections of their own, so that they never
//! hold up Raft, and are lost when a peer is away or slow.

use super::{ACKNOWLEDGED, Callable, Link, call, read_frame};
use crate::{hints::PeerHints, wire, wire::Hello};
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

/// Marks a connection for gossip: its [`Hello`] has the group's identity combined with this number by exclusive or.
const GOSSIP: u64 = 0x676f_7373_6970;
/// Most messages that wait for a peer, and for a listener here. Above it, some are lost.
const WAITING: usize = 256;
/// Most bytes of one piece of news.
pub const MAX_GOSSIP_BYTES: usize = 64 << 10;
/// The pause before a peer that was not reached is called again.
const AGAIN: Duration = Duration::from_secs(1);
/// The pause before a peer is called again that did not want to hear: an earlier version knows no gossip.
const REFUSED: Duration = Duration::from_secs(300);
/// A connection that is not used for so long is closed.
const IDLE: Duration = Duration::from_secs(60);

/// The way to tell all other members something at once, and to hear what they tell. Nothing is stored, and news may be lost.
#[derive(Clone)]
pub struct Gossip(Arc<Shared>);

struct Shared {
    link: Link,
    hints: PeerHints,
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    heard: broadcast::Sender<Bytes>,
}

struct Peer {
    address: String,
    /// The way to the task that sends, while there is one.
    queue: Option<mpsc::Sender<Bytes>>,
    not_before: Moment,
}

impl Gossip {
    pub(crate) fn new(link: &Link, hints: &PeerHints) -> Gossip {
        Gossip(Arc::new(Shared {
            link: link.clone(),
            hints: hints.clone(),
            peers: Mutex::default(),
            heard: broadcast::Sender::new(WAITING),
        }))
    }

    /// A peer is there, from now on or elsewhere.
    pub(super) fn meet(&self, peer: NodeId, address: &str) {
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        let known = peers.entry(peer).or_insert_with(|| Peer {
            address: String::new(),
            queue: None,
            not_before: Moment::from_nanos(0),
        });
        address.clone_into(&mut known.address);
    }

    /// Tells all other members something. What is longer than [`MAX_GOSSIP_BYTES`] is not told.
    pub fn tell(&self, news: &Bytes) {
        if news.len() > MAX_GOSSIP_BYTES || !self.0.link.standing.borrow().is_upgraded {
            return;
        }
        let now = self.0.link.host.now();
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        for (id, peer) in peers.iter_mut().filter(|(_, peer)| peer.not_before <= now) {
            let queue = peer.queue.get_or_insert_with(|| {
                let (queue, waiting) = mpsc::channel(WAITING);
                let task = self.clone().send(*id, peer.address.clone(), waiting);
                self.0.link.host.spawn("replica-gossip", task);
                queue
            });
            // A slow peer misses it.
            let _ = queue.try_send(news.clone());
        }
    }

    /// Hears what other members tell from now on.
    pub fn listen(&self) -> broadcast::Receiver<Bytes> {
        self.0.heard.subscribe()
    }

    /// Sends to a peer until it cannot be reached, or nothing is to be told.
    async fn send(self, id: NodeId, address: String, mut waiting: mpsc::Receiver<Bytes>) {
        let mut is_heard = false;
        let ended = self.talk(id, &address, &mut waiting, &mut is_heard).await;
        tracing::debug!(peer = id, ?ended, "gossip with a peer ended");
        let pause = match (&ended, is_heard) {
            (Ok(()), _) => Duration::ZERO,
            (Err(error), false) if error.kind() == io::ErrorKind::UnexpectedEof => REFUSED,
            (Err(_), _) => AGAIN,
        };
        let mut peers = self.0.peers.lock().expect("no panic under this lock");
        if let Some(peer) = peers.get_mut(&id) {
            peer.queue = None;
            peer.not_before = self.0.link.host.now().saturating_add(pause);
        }
    }

    async fn talk(
        &self,
        id: NodeId,
        address: &str,
        waiting: &mut mpsc::Receiver<Bytes>,
        is_heard: &mut bool,
    ) -> io::Result<()> {
        let link = &self.0.link;
        let hello = link.hello(link.cluster ^ GOSSIP, id);
        let late = |_| io::Error::from(io::ErrorKind::TimedOut);
        let hint = self.0.hints.get(id);
        let address = hint.as_deref().unwrap_or(address);
        let connected = link
            .host
            .timeout(link.patience, call(&link.host, address, hello));
        let mut stream = connected.await.map_err(late)??;
        let mut batch = Vec::new();
        loop {
            // An answer before the first news says that they are welcome, and one after each batch that it was heard.
            let answer = link.host.timeout(link.patience, stream.read_u8());
            if answer.await.map_err(late)?? != ACKNOWLEDGED {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            *is_heard = true;
            let Ok(Some(first)) = link.host.timeout(IDLE, waiting.recv()).await else {
                return Ok(());
            };
            let mut news = vec![first];
            while news.len() < WAITING / 4
                && let Ok(more) = waiting.try_recv()
            {
                news.push(more);
            }
            batch.clear();
            wire::encode(&news, &mut batch);
            link.write(&mut stream, &batch).await?;
        }
    }

    /// Whether a caller brings gossip.
    pub(super) fn is_for(&self, hello: &Hello, callable: &Callable) -> bool {
        let link = &self.0.link;
        hello.cluster == link.cluster ^ GOSSIP
            && !link.is_foreign(hello.birth)
            && link.is_meant(hello)
            && !link.is_replaced(hello)
            && callable.has(hello.from)
    }

    /// Passes a peer's news on until its connection ends.
    pub(super) async fn hear(&self, mut stream: Stream) -> io::Result<()> {
        let mut body = Vec::new();
        loop {
            stream.write_all(&[ACKNOWLEDGED]).await?;
            stream.flush().await?;
            let frame = read_frame(&mut stream, &mut body, wire::MAX_BODY_BYTES);
            // One that has died says nothing any more.
            let frame = self.0.link.host.timeout(IDLE * 2, frame).await;
            let news: Vec<Bytes> =
                frame.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            for one in news {
                // Nobody needs to listen.
                let _ = self.0.heard.send(one);
            }
        }
    }
}
