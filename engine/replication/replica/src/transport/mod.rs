//! Connections between replicas, one from each replica to each other replica. Messages flow in one direction. The
//! receiver sends back one byte before the first batch, one to acknowledge the batches of a short interval, and more
//! while a large message is arriving. Membership messages are sent only after the first of these
//! bytes. A connection without acknowledgements is closed and reopened,
//! because TCP alone can take minutes to recover after a partition heals.

use crate::{
    Message, RecoveryId, SharedFiles, Standing,
    node::{NodeState, hints::PeerHints},
};
use acks::{AckState, Acks};
use holdfast_host::{
    Host, Moment, Stream, TaskHandle,
    race::{First, first},
};
use holdfast_raft::{Index, NodeId, Term};
use inbound::{read_frame, read_hello, receive};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::{Future, poll_fn},
    io,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt, WriteHalf},
    sync::{mpsc, watch},
};
use wire::Hello;

mod acks;
mod announce;
mod clocks;
mod discovery;
mod files;
mod gossip;
mod inbound;
mod introduction;
mod port;
#[cfg(test)]
mod tests;
mod versions;
pub mod wire;

pub(crate) use announce::announce_epochs;
pub use discovery::{
    Met, SameClusterCheck, await_members, lowest_version, meet, meet_group, query_report,
};
pub use files::Fetched;
pub(crate) use files::FileFetcher;
pub use gossip::{Gossip, MAX_GOSSIP_BYTES};
pub(crate) use introduction::Introduction;
pub(crate) use port::{Callers, GroupEndpoint, PeerPort};
pub(crate) use versions::own_version;
pub use versions::{DATA_VERSION, OLDEST_PEER_VERSION};

/// Maximum number of messages queued for one peer. Further messages are dropped, which Raft treats as message loss.
const OUTBOX_MESSAGES: usize = 4096;
/// Approximate maximum bytes queued for one peer. An empty queue accepts a message of any size.
const OUTBOX_BYTES: usize = 32 << 20;
/// The size at which a batch of messages is written to a peer.
const BATCH_BYTES: usize = 256 * 1024;
/// Maximum bytes of a message that are read without sending an acknowledgement. On a slow link, a large message would
/// otherwise exceed the sender's timeout.
const SILENT_BYTES: usize = 64 * 1024;
/// The read buffer size of a connection. Additional groups use an eighth of it, because there may be many of them.
const READ_AHEAD: usize = 64 * 1024;
/// The byte that acknowledges a batch.
const ACKNOWLEDGED: u8 = 2;
/// The acknowledgement of data version 1, which reports its version in no other way.
const ACKNOWLEDGED_BY_VERSION_1: u8 = 1;
/// The response byte for a caller that uses this group's identity but is not a member.
const NO_MEMBER: u8 = 4;
/// The response byte for a caller from a different group. It is followed by these little-endian fields: the group's
/// identity (8 bytes), the number of initial members (1), the initial members (8 each), the last recovery id (8), the
/// replica's state (1), the term and index of its last entry (8 each), and the data id (8).
const OTHER_GROUP: u8 = 3;
/// Minimum interval between log messages about the same rejected peer.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum concurrent inbound connections per group: one per member, plus those that have not yet identified
/// themselves.
const MAX_INBOUND: usize = 256;

/// An event that the transport reports to the replica.
pub(crate) enum PeerEvent {
    /// A message.
    Message(Message),
    /// Part of a large message was received from this peer.
    Partial(NodeId),
    /// Part of a large message was delivered to this peer.
    Delivered(NodeId),
    /// A peer with this data directory id has connected.
    Called(NodeId, u64),
    /// A peer is unreachable.
    Unreachable(NodeId),
    /// A peer has accepted a connection.
    Met(NodeId),
    /// A peer rejected this replica as a non-member.
    Rejected(NodeId),
    /// A peer that this replica has rejected has sent the members that it knows.
    Introduced(Introduction),
    /// A node that is not a member here, but has belonged to this group, has connected.
    NonMember(NodeId),
    /// A member of another running cluster has connected, addressing this node by its id.
    Claimed(NodeId),
    /// The node's disk is stalled, and leadership should be transferred.
    GiveWay,
    /// The first group has reported a membership change.
    ClusterChanged,
    /// A peer has a newer recovery id, from a recovery that did not include this replica's data.
    LeftBehind(NodeId),
    /// A peer is running in this node's cluster, but in a different group from the one that this replica is waiting
    /// for.
    Elsewhere(NodeId),
    /// A peer has seen a later state of this node's data directory.
    RolledBack(NodeId),
}

/// State shared by inbound and outbound connections.
#[derive(Clone)]
pub(crate) struct Link {
    pub host: Host,
    /// The group's identity, including the recovery id.
    pub cluster: u64,
    /// This group's number in the cluster. The first group is 0.
    pub group: u64,
    pub id: NodeId,
    /// The group's initial members.
    pub initial_members: Arc<Vec<NodeId>>,
    /// The id of the group's last recovery.
    pub recovery: RecoveryId,
    /// The [data id](crate::Members::data_id), or zero while it is unknown.
    pub data_id: Arc<AtomicU64>,
    /// The id of this node's data directory. `directory_ids` has the known ids of all members.
    pub directory_id: u64,
    pub directory_ids: DirectoryIds,
    pub standing: watch::Receiver<Standing>,
    /// The time after which a peer's newer recovery id no longer stops this replica.
    pub settled_at: Moment,
    /// The term and index of the last log entry.
    pub last: Arc<Last>,
    /// The acknowledgement timeout after which a connection is closed.
    pub ack_timeout: Duration,
    /// The idle timeout after which a connection is closed, or `None` for no timeout.
    pub idle: Option<Duration>,
    pub same_cluster_check: Option<SameClusterCheck>,
    /// The disk state machine's files that other members can fetch.
    pub files: Option<Arc<dyn SharedFiles>>,
    pub node: Arc<NodeState>,
    pub arrivals: mpsc::Sender<PeerEvent>,
}

/// Returns true if both ids are known and differ. Zero means unknown.
fn differ(left: u64, other: u64) -> bool {
    left != 0 && other != 0 && left != other
}

/// The members' data directory ids.
#[derive(Clone, Default)]
pub(crate) struct DirectoryIds(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl DirectoryIds {
    /// Returns a member's data directory id, or zero if it is unknown.
    fn of(&self, node: NodeId) -> u64 {
        let known = self.0.lock().expect("no panic under this lock");
        known.get(&node).copied().unwrap_or(0)
    }

    /// Replaces the ids with those in the replicated state. Returns the members whose ids were removed.
    pub fn set(&self, directory_ids: &BTreeMap<NodeId, u64>) -> Vec<NodeId> {
        let mut known = self.0.lock().expect("no panic under this lock");
        if *known == *directory_ids {
            return Vec::new();
        }
        let old = std::mem::replace(&mut *known, directory_ids.clone());
        let forgotten = old
            .into_keys()
            .filter(|node| !directory_ids.contains_key(node));
        forgotten.collect()
    }
}

/// The term and index of a log's last entry.
#[derive(Default)]
pub(crate) struct Last {
    term: AtomicU64,
    index: AtomicU64,
}

impl Last {
    pub fn set(&self, (term, index): (Term, Index)) {
        self.term.store(term, Ordering::Relaxed);
        self.index.store(index, Ordering::Relaxed);
    }

    fn get(&self) -> (Term, Index) {
        let term = self.term.load(Ordering::Relaxed);
        (term, self.index.load(Ordering::Relaxed))
    }
}

/// The nodes that may connect: current, former and joining members.
#[derive(Clone, Default)]
pub(crate) struct Callable {
    peers: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Rate limit for log messages about rejected callers.
    rejected_callers: LogLimiter,
    /// Rate limit for log messages about peers that rejected this replica.
    rejections: LogLimiter,
}

/// The time of the last log message about each peer, used to rate-limit repeated messages.
#[derive(Clone, Default)]
struct LogLimiter(Arc<Mutex<BTreeMap<NodeId, Moment>>>);

impl LogLimiter {
    /// Returns whether a message about `peer` may be logged now, and if so records the time.
    fn is_due(&self, peer: NodeId, now: Moment) -> bool {
        let mut logged_at = self.0.lock().expect("no panic under this lock");
        if logged_at.len() >= MAX_INBOUND {
            logged_at.clear();
        }
        let is_due = logged_at
            .get(&peer)
            .is_none_or(|at| now.since(*at) >= LOG_INTERVAL);
        if is_due {
            logged_at.insert(peer, now);
        }
        is_due
    }
}

impl Callable {
    pub fn add(&self, peer: NodeId) {
        let mut peers = self.peers.lock().expect("no panic under this lock");
        peers.insert(peer);
    }

    fn has(&self, peer: NodeId) -> bool {
        let peers = self.peers.lock().expect("no panic under this lock");
        peers.contains(&peer)
    }
}

/// The sending side, with one bounded queue and one task per peer.
pub(crate) struct Outboxes {
    link: Link,
    hints: PeerHints,
    callable: Callable,
    gossip: Gossip,
    queues: BTreeMap<NodeId, Outbox>,
    /// The last known address of each peer.
    addresses: BTreeMap<NodeId, String>,
    lines: Lines,
}

/// The open connection to each peer: the dialed address and the peer's responses. Clones share this state.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<BTreeMap<NodeId, Line>>>);

type Line = (String, Arc<AckState>);

impl Lines {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Line>> {
        self.0.lock().expect("no panic under this lock")
    }
}

struct Outbox {
    queue: mpsc::Sender<Message>,
    /// The approximate size of the queued messages, in bytes.
    bytes: Arc<AtomicUsize>,
}

impl Outbox {
    fn send(&self, message: Message) -> bool {
        let size = message.wire_bytes();
        let before = self.bytes.fetch_add(size, Ordering::Relaxed);
        let has_room = before == 0 || before + size <= OUTBOX_BYTES;
        let is_sent = has_room && self.queue.try_send(message).is_ok();
        if !is_sent {
            self.bytes.fetch_sub(size, Ordering::Relaxed);
        }
        is_sent
    }
}

impl Outboxes {
    pub fn start(
        link: &Link,
        peers: &BTreeMap<NodeId, String>,
        hints: &PeerHints,
        callable: &Callable,
        gossip: &Gossip,
    ) -> Self {
        let mut outboxes = Outboxes {
            link: link.clone(),
            hints: hints.clone(),
            callable: callable.clone(),
            gossip: gossip.clone(),
            queues: BTreeMap::new(),
            addresses: BTreeMap::new(),
            lines: Lines::default(),
        };
        for (peer, address) in peers {
            outboxes.note(*peer, address);
        }
        outboxes
    }

    /// Adds a peer or updates its address. Peers are never removed, so a former member that connects is still notified
    /// of its removal.
    pub fn note(&mut self, peer: NodeId, address: &str) {
        if peer == self.link.id || self.addresses.get(&peer).is_some_and(|a| a == address) {
            return;
        }
        self.callable.add(peer);
        self.gossip.meet(peer, address);
        self.addresses.insert(peer, address.to_owned());
        if self.queues.contains_key(&peer) {
            // The new address supersedes that of any open connection.
            self.lines.lock().remove(&peer);
            return self.hints.set(peer, address.to_owned());
        }
        let (send, receive) = mpsc::channel(OUTBOX_MESSAGES);
        let bytes = Arc::new(AtomicUsize::new(0));
        let sender = Sender {
            link: self.link.clone(),
            peer,
            address: address.to_owned(),
            hints: self.hints.clone(),
            lines: self.lines.clone(),
            rejections: self.callable.rejections.clone(),
            is_at_hint: false,
            is_strict: true,
            queue: receive,
            reconnect: self.link.node.reconnect.subscribe(),
            bytes: bytes.clone(),
        };
        self.link.host.spawn("replica-send", sender.run());
        self.queues.insert(peer, Outbox { queue: send, bytes });
    }

    /// Returns whether messages can be sent to a peer.
    pub fn has_peer(&self, peer: NodeId) -> bool {
        self.queues.contains_key(&peer)
    }

    /// Returns the last known address of a peer.
    pub fn address(&self, peer: NodeId) -> Option<String> {
        let hint = self.hints.get(peer);
        hint.or_else(|| self.addresses.get(&peer).cloned())
    }

    /// Returns the address of an open connection on which the peer has responded, or else its last known address.
    pub fn present_address(&self, peer: NodeId) -> Option<String> {
        let line = self.lines.lock().get(&peer).cloned();
        let acknowledged =
            line.filter(|(_, ack_state)| ack_state.acknowledged.load(Ordering::Relaxed) > 0);
        acknowledged
            .map(|(address, _)| address)
            .or_else(|| self.address(peer))
    }

    /// Queues a message. Returns `false` if it was dropped.
    pub fn send(&self, to: NodeId, message: Message) -> bool {
        self.queues
            .get(&to)
            .is_some_and(|outbox| outbox.send(message))
    }
}

struct Sender {
    link: Link,
    peer: NodeId,
    address: String,
    hints: PeerHints,
    lines: Lines,
    rejections: LogLimiter,
    /// Whether to dial the hinted address instead of the configured one. The address that last worked is preferred.
    is_at_hint: bool,
    /// Whether the handshake includes the peer's expected data directory id and its epoch. The id may be out of date, and
    /// the peer may have been downgraded.
    is_strict: bool,
    queue: mpsc::Receiver<Message>,
    /// Changes when the connection should be replaced.
    reconnect: watch::Receiver<()>,
    bytes: Arc<AtomicUsize>,
}

impl Sender {
    async fn run(mut self) {
        let mut backoff = Duration::from_millis(20);
        while let Some(first) = self.queue.recv().await {
            self.record_dequeued(&first);
            self.reconnect.mark_unchanged();
            match self
                .link
                .host
                .timeout(self.link.ack_timeout, self.connect())
                .await
            {
                Ok(Ok((address, stream))) => {
                    backoff = Duration::from_millis(20);
                    let ack_state = Arc::new(AckState::default());
                    self.lines
                        .lock()
                        .insert(self.peer, (address, ack_state.clone()));
                    let result = self.serve(stream, first, ack_state.clone()).await;
                    self.lines.lock().remove(&self.peer);
                    // No acknowledgement means that a different node accepted the connection: a node closes connections
                    // that are not addressed to it.
                    let is_acknowledged = ack_state.acknowledged.load(Ordering::Relaxed) > 0;
                    self.is_at_hint ^= !is_acknowledged;
                    self.is_strict = is_acknowledged || !self.is_strict;
                    tracing::debug!(peer = self.peer, ?result, "connection to peer ended");
                }
                failed => {
                    tracing::trace!(peer = self.peer, ?failed, "cannot connect to peer");
                    self.is_at_hint = !self.is_at_hint;
                    self.report().await;
                    self.link.host.sleep(backoff).await;
                    backoff = (backoff * 2).min(self.link.ack_timeout);
                    // Drop the stale messages queued in the meantime. Raft resends whatever is still needed.
                    while self.take_waiting().is_some() {}
                }
            }
        }
    }

    /// Returns the next queued message, if any.
    fn take_waiting(&mut self) -> Option<Message> {
        let message = self.queue.try_recv().ok()?;
        self.record_dequeued(&message);
        Some(message)
    }

    fn record_dequeued(&self, message: &Message) {
        self.bytes
            .fetch_sub(message.wire_bytes(), Ordering::Relaxed);
    }

    async fn report(&self) {
        let _ = self
            .link
            .arrivals
            .send(PeerEvent::Unreachable(self.peer))
            .await;
    }

    /// Connects to the peer. Returns the dialed address and the connection.
    async fn connect(&self) -> io::Result<(String, Stream)> {
        let hint = self.hints.get(self.peer).filter(|_| self.is_at_hint);
        let mut hello = self.link.hello(self.link.cluster, self.peer);
        if self.is_strict {
            hello.seen = self.link.node.epochs.seen(self.peer);
        } else {
            hello.expected = 0;
        }
        let address = hint.unwrap_or_else(|| self.address.clone());
        let stream = call(&self.link.host, &address, hello).await?;
        // Before the call, this would miss a peer that starts to listen between the two.
        self.link.read_unknown_clock(self.peer, &address).await;
        if self.link.is_outdated(self.peer) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok((address, stream))
    }

    /// Sends messages until the connection fails or the replica stops.
    async fn serve(
        &mut self,
        stream: Stream,
        first: Message,
        ack_state: Arc<AckState>,
    ) -> io::Result<()> {
        let (read, mut write) = tokio::io::split(stream);
        let acks = Acks {
            link: self.link.clone(),
            peer: self.peer,
            rejections: self.rejections.clone(),
            ack_state: ack_state.clone(),
        };
        let mut reader = self.link.host.spawn("replica-acks", acks.listen(read));
        let mut next = Some(first);
        let mut buffer = Vec::new();
        let mut seen = 0;
        let mut waiting: Option<Moment> = None;
        let initial_data_id = self.link.data_id.load(Ordering::Relaxed);
        let result = loop {
            if next.is_none() && self.link.data_id.load(Ordering::Relaxed) != initial_data_id {
                // The data id is now known. Reconnect to include it in the handshake.
                return self.close_gracefully(write, reader).await;
            }
            let message = match next.take() {
                Some(message) => message,
                None => match self.next_message(&mut reader).await {
                    Ok(Some(message)) => message,
                    Ok(None) => return self.close_gracefully(write, reader).await,
                    Err(error) => break Err(error),
                },
            };
            if self.link.is_outdated(self.peer) {
                break Err(io::ErrorKind::Unsupported.into());
            }
            buffer.clear();
            let is_accepted = ack_state.is_accepted.load(Ordering::Relaxed);
            let mut message = Some(message);
            while let Some(current) = message.take() {
                if is_accepted || !current.is_about_group() {
                    wire::encode(&current, &mut buffer);
                }
                if buffer.len() < BATCH_BYTES {
                    message = self.take_waiting();
                }
            }
            // Read the count before the write, so that this batch's acknowledgement counts as progress at the next
            // check.
            let known = ack_state.acknowledged.load(Ordering::Relaxed);
            let now = self.link.host.now();
            if known != seen {
                seen = known;
                waiting = None;
            }
            if now.since(*waiting.get_or_insert(now)) > self.link.ack_timeout {
                break Err(io::ErrorKind::TimedOut.into());
            }
            // Skip an empty batch only after the timeout check. A connection that was dead from the start is never
            // accepted, so its batches may all be empty.
            if buffer.is_empty() {
                continue;
            }
            let is_long = buffer.len() > SILENT_BYTES;
            ack_state.is_long.store(is_long, Ordering::Relaxed);
            if let Err(error) = self.link.write(&mut write, &buffer).await {
                break Err(error);
            }
        };
        reader.abort();
        self.report().await;
        result
    }

    /// Closes a connection gracefully, after the peer has read all data written to it.
    async fn close_gracefully(
        &self,
        mut write: WriteHalf<Stream>,
        mut reader: TaskHandle,
    ) -> io::Result<()> {
        let leave = async {
            write.shutdown().await?;
            (&mut reader).await;
            Ok(())
        };
        let left = self.link.host.timeout(self.link.ack_timeout, leave).await;
        reader.abort();
        left.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Returns the next message to send, or `None` after the idle timeout, for a reconnection or when the replica stops. If
    /// the connection has closed, fails without taking a message. Followers rarely message each other, and a message to a
    /// restarted peer, which may be the deciding vote, must not be lost on a dead connection.
    async fn next_message(&mut self, reader: &mut TaskHandle) -> io::Result<Option<Message>> {
        let host = self.link.host.clone();
        let idle = self.link.idle;
        let next = poll_fn(|cx| {
            if Pin::new(&mut *reader).poll(cx).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            self.queue.poll_recv(cx).map(Ok)
        });
        let next = async {
            match first(next, self.reconnect.changed()).await {
                First::One(next) => next,
                First::Other(_) => Ok(None),
            }
        };
        let next = match idle {
            None => next.await,
            Some(idle) => host.timeout(idle, next).await.unwrap_or(Ok(None)),
        };
        next.inspect(|message| {
            if let Some(message) = message {
                self.record_dequeued(message);
            }
        })
    }
}

/// Connects to a peer and sends the handshake.
async fn call(host: &Host, address: &str, hello: Hello) -> io::Result<Stream> {
    let (name, port) = address
        .rsplit_once(':')
        .and_then(|(name, port)| Some((name, port.parse().ok()?)))
        .ok_or(io::ErrorKind::InvalidInput)?;
    let name = name.trim_start_matches('[').trim_end_matches(']');
    let mut last = io::ErrorKind::NotFound.into();
    for address in host.network.resolve(name, port).await? {
        match host.network.connect(address).await {
            Ok(mut stream) => {
                let mut frame = Vec::new();
                hello.encode(&mut frame);
                stream.write_all(&frame).await?;
                stream.flush().await?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

impl Link {
    /// Returns the handshake frame for a connection to a peer.
    fn hello(&self, cluster: u64, peer: NodeId) -> Hello {
        Hello {
            cluster,
            from: self.id,
            to: peer,
            data_id: self.data_id.load(Ordering::Relaxed),
            group: self.group,
            directory_id: self.directory_id,
            expected: self.directory_ids.of(peer),
            seen: None,
        }
    }

    /// Returns true if the caller's data directory has been replaced by another one.
    fn is_replaced(&self, hello: &Hello) -> bool {
        differ(self.directory_ids.of(hello.from), hello.directory_id)
    }

    /// Returns true if this node is the caller's intended recipient.
    fn is_intended_recipient(&self, hello: &Hello) -> bool {
        hello.to == self.id && !differ(hello.expected, self.directory_id)
    }

    /// Returns true if this data id belongs to a different cluster.
    fn is_foreign(&self, data_id: u64) -> bool {
        differ(self.data_id.load(Ordering::Relaxed), data_id)
    }

    /// Returns a description of this replica's group.
    fn described(&self) -> Met {
        Met {
            group: self.cluster,
            initial_members: self.initial_members.to_vec(),
            recovery: self.recovery,
            has_leader: self.standing.borrow().leader.is_some(),
            is_settled: self.host.now() >= self.settled_at,
            is_waiting: false,
            is_alone: self.standing.borrow().is_alone,
            last: self.last.get(),
            data_id: self.data_id.load(Ordering::Relaxed),
            version: own_version(&self.host),
        }
    }

    /// Returns whether the other group is the same as this one, apart from its recovery id.
    fn is_related(&self, other: &Met) -> bool {
        other.group ^ other.recovery.0 == self.cluster ^ self.recovery.0
            && !self.is_foreign(other.data_id)
    }

    /// Returns true if this replica has no data, and the other group belongs to this node's cluster but has different
    /// initial members.
    fn has_other_initial_members(&self, other: &Met) -> bool {
        let is_same_cluster = |check: &SameClusterCheck| {
            other.initial_members != *self.initial_members && check(other)
        };
        self.last.get().1 == 0
            && other.has_leader
            && self
                .same_cluster_check
                .as_ref()
                .is_some_and(is_same_cluster)
    }

    /// Returns the caller's last recovery id, if the caller belongs to the same cluster.
    fn recovery_of(&self, hello: &Hello) -> Option<RecoveryId> {
        let own = self.recovery;
        own.interpret(hello.cluster ^ self.cluster ^ own.0)
    }

    /// Writes all of `bytes`. The timeout applies to each partial write, because a whole batch may take longer on a
    /// slow link.
    async fn write(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        mut bytes: &[u8],
    ) -> io::Result<()> {
        let sent = &self.node.sent_bytes;
        sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        while !bytes.is_empty() {
            let written = async {
                let accepted = stream.write(bytes).await?;
                // An encrypted stream buffers data that the socket cannot accept yet.
                stream.flush().await.map(|()| accepted)
            };
            let accepted = self.host.timeout(self.ack_timeout, written).await;
            match accepted.map_err(|_| io::ErrorKind::TimedOut)?? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                accepted => bytes = &bytes[accepted..],
            }
        }
        Ok(())
    }
}
