//! Connections between replicas: one from each replica to each other. Messages go in one direction; in the other goes
//! one byte before the first batch, one to acknowledge each batch, and more while a long message arrives. The byte is
//! the sender's version of the protocol: 2 if it supports changes of the group, otherwise 1. Messages about such
//! changes go only to version 2. A connection without acknowledgements is closed and made anew: TCP alone would go on
//! for minutes after a partition has healed.

use crate::{
    Kin, Message, RecoveryId, SharedFiles, Standing,
    hints::PeerHints,
    wire::{self, Hello},
};
use holdfast_host::{Host, Moment, Stream, TaskHandle};
use holdfast_raft::{Index, NodeId, Term};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::{Future, poll_fn},
    io,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf},
    sync::{mpsc, watch},
};

mod files;
mod gossip;
mod inbound;
mod meeting;
mod port;
#[cfg(test)]
mod tests;

pub use files::Fetched;
pub use gossip::{Gossip, MAX_GOSSIP_BYTES};
use inbound::{read_frame, read_hello, receive};
pub use meeting::{DATA_VERSION, Met, await_members, lowest_version, meet};
pub(crate) use port::{Callers, Door, PeerPort};

/// Most messages that wait for one peer; when it is full new ones are dropped, which Raft treats as loss.
const OUTBOX_MESSAGES: usize = 4096;
/// Most bytes of messages that wait for one peer, about; a message is taken whatever its size when none waits.
const OUTBOX_BYTES: usize = 32 << 20;
/// Most bytes written to a peer at once.
const BATCH_BYTES: usize = 256 * 1024;
/// Most bytes of a message that are read without an acknowledgement: on a slow link a long one takes longer than the
/// sender would wait.
const SILENT_BYTES: usize = 64 * 1024;
/// Most bytes that are read from a connection at once; an eighth of it in groups beside the first, of which there may be many.
const READ_AHEAD: usize = 64 * 1024;
/// The byte with which batches are acknowledged.
const ACKNOWLEDGED: u8 = 2;
/// The byte that answers a caller of this group that is no member.
const NO_MEMBER: u8 = 4;
/// The byte that answers a caller of another group. These fields follow, little endian: the group's identity (8 bytes),
/// the number of founders (1), the founders (8 each), the last recovery (8), the replica's state (1), the term and
/// index of its last entry (8 each), and the birth mark of its data (8).
const OTHER_GROUP: u8 = 3;
/// After this long it is told again that somebody is turned away.
const TELL_AGAIN: Duration = Duration::from_secs(30);
/// Most connections from peers at a time, for each group: one of each member, and those that have not said yet whose they
/// are.
const MAX_INBOUND: usize = 256;

/// What the transport tells the replica.
pub(crate) enum Arrival {
    /// A message.
    Message(Message),
    /// A part of a long message has come from this peer, or has arrived there.
    Partial(NodeId),
    /// A peer has called that has the data folder of this id.
    Called(NodeId, u64),
    /// A peer cannot be reached.
    Unreachable(NodeId),
    /// A peer was reached that knows changes of the group.
    Met(NodeId),
    /// A peer does not count this replica among the members.
    Refused,
    /// Somebody called who is no member here, and has belonged to this group.
    Stranger(NodeId),
    /// A member of another cluster that works has called this node by its number.
    Claimed(NodeId),
    /// The node's disk hangs: another member is to lead.
    GiveWay,
    /// The first group tells of other members.
    ClusterChanged,
    /// A peer has a newer recovery, which did not include this replica's data.
    LeftBehind(NodeId),
    /// A peer works in this node's cluster, as a member of another group than the one that this replica waits for.
    Elsewhere(NodeId),
}

/// What both directions need to know.
#[derive(Clone)]
pub(crate) struct Link {
    pub host: Host,
    /// The group's identity, recovery included.
    pub cluster: u64,
    /// The number of this group among those of the cluster; the first has 0.
    pub group: u64,
    pub id: NodeId,
    /// The nodes that founded the group.
    pub founders: Arc<Vec<NodeId>>,
    /// The group's last recovery.
    pub recovery: RecoveryId,
    /// The [birth mark](crate::Members::birth) of the data, zero while it is not known.
    pub birth: Arc<AtomicU64>,
    /// The id of this node's data folder, and those of the members' folders as far as they are known.
    pub folder: u64,
    pub folders: Folders,
    pub standing: watch::Receiver<Standing>,
    /// The time from which a peer's newer recovery does not stop this replica any more.
    pub settled_at: Moment,
    /// The last entry of the log.
    pub last: Arc<Last>,
    /// After this long without an acknowledgement a connection is given up.
    pub patience: Duration,
    /// After this long without a message a connection is closed; `None`: never.
    pub idle: Option<Duration>,
    pub kin: Option<Kin>,
    /// The disk machine's files that other members may have.
    pub files: Option<Arc<dyn SharedFiles>>,
    pub arrivals: mpsc::Sender<Arrival>,
}

/// Returns true if both numbers are known and differ. Zero is not known.
fn differ(one: u64, other: u64) -> bool {
    one != 0 && other != 0 && one != other
}

/// The ids of the members' data folders.
#[derive(Clone, Default)]
pub(crate) struct Folders(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl Folders {
    /// The id of a member's folder, zero if it is not known.
    fn of(&self, node: NodeId) -> u64 {
        let known = self.0.lock().expect("no panic under this lock");
        known.get(&node).copied().unwrap_or(0)
    }

    /// Takes over the ids that the cluster knows. Returns the members whose ids it has forgotten.
    pub fn set(&self, folders: &BTreeMap<NodeId, u64>) -> Vec<NodeId> {
        let mut known = self.0.lock().expect("no panic under this lock");
        if *known == *folders {
            return Vec::new();
        }
        let old = std::mem::replace(&mut *known, folders.clone());
        let forgotten = old.into_keys().filter(|node| !folders.contains_key(node));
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

/// The nodes that may connect: present, former and coming members.
#[derive(Clone, Default)]
pub(crate) struct Callable {
    peers: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Log lines about callers that were turned away.
    turned_away: News,
    /// Log lines about peers that turned this replica away.
    refused: News,
}

/// The time of the last log line about each peer, so that repeated events are logged only now and then.
#[derive(Clone, Default)]
struct News(Arc<Mutex<BTreeMap<NodeId, Moment>>>);

impl News {
    /// Whether a line about `peer` is due. If so, `now` is kept as its time.
    fn is_due(&self, peer: NodeId, now: Moment) -> bool {
        let mut told = self.0.lock().expect("no panic under this lock");
        if told.len() >= MAX_INBOUND {
            told.clear();
        }
        let is_due = told
            .get(&peer)
            .is_none_or(|at| now.since(*at) >= TELL_AGAIN);
        if is_due {
            told.insert(peer, now);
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

/// The sending side: one bounded queue and one task a peer.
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

/// The open connection to each peer: the address that was called, and what was heard there. Clones share them.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<BTreeMap<NodeId, Line>>>);

type Line = (String, Arc<Heard>);

impl Lines {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Line>> {
        self.0.lock().expect("no panic under this lock")
    }
}

struct Outbox {
    queue: mpsc::Sender<Message>,
    /// What the messages in the queue take, about.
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

    /// A peer is there, from now on or elsewhere. One that belongs to the group no more is still told so when it calls.
    pub fn note(&mut self, peer: NodeId, address: &str) {
        if peer == self.link.id || self.addresses.get(&peer).is_some_and(|a| a == address) {
            return;
        }
        self.callable.add(peer);
        self.gossip.meet(peer, address);
        self.addresses.insert(peer, address.to_owned());
        if self.queues.contains_key(&peer) {
            // The new address is newer than what a connection shows.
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
            refused: self.callable.refused.clone(),
            is_at_hint: false,
            is_strict: true,
            queue: receive,
            bytes: bytes.clone(),
        };
        self.link.host.spawn("replica-send", sender.run());
        self.queues.insert(peer, Outbox { queue: send, bytes });
    }

    /// The last known address of a peer.
    pub fn address(&self, peer: NodeId) -> Option<String> {
        let hint = self.hints.get(peer);
        hint.or_else(|| self.addresses.get(&peer).cloned())
    }

    /// The address at which a peer has answered on an open connection, or else its last known one.
    pub fn present_address(&self, peer: NodeId) -> Option<String> {
        let line = self.lines.lock().get(&peer).cloned();
        let answered = line.filter(|(_, heard)| heard.acknowledged.load(Ordering::Relaxed) > 0);
        answered
            .map(|(address, _)| address)
            .or_else(|| self.address(peer))
    }

    /// Queues a message; `false` when it was dropped.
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
    refused: News,
    /// Whether the address that is tried is the hint, not the one that was configured: the last one that led anywhere.
    is_at_hint: bool,
    /// True if the peer is told which data folder is meant. The id that is known here may be out of date.
    is_strict: bool,
    queue: mpsc::Receiver<Message>,
    bytes: Arc<AtomicUsize>,
}

impl Sender {
    async fn run(mut self) {
        let mut backoff = Duration::from_millis(20);
        while let Some(first) = self.queue.recv().await {
            self.took(&first);
            match self
                .link
                .host
                .timeout(self.link.patience, self.connect())
                .await
            {
                Ok(Ok((address, stream))) => {
                    backoff = Duration::from_millis(20);
                    let heard = Arc::new(Heard::default());
                    self.lines
                        .lock()
                        .insert(self.peer, (address, heard.clone()));
                    let result = self.serve(stream, first, heard.clone()).await;
                    self.lines.lock().remove(&self.peer);
                    // Somebody was there, but not the peer: who is not called by his name hangs up.
                    let is_answered = heard.acknowledged.load(Ordering::Relaxed) > 0;
                    self.is_at_hint ^= !is_answered;
                    self.is_strict = is_answered || !self.is_strict;
                    tracing::debug!(peer = self.peer, ?result, "connection to peer ended");
                }
                failed => {
                    tracing::trace!(peer = self.peer, ?failed, "cannot connect to peer");
                    self.is_at_hint = !self.is_at_hint;
                    self.report().await;
                    self.link.host.sleep(backoff).await;
                    backoff = (backoff * 2).min(self.link.patience);
                    // What waited meanwhile is stale: Raft sends anew what still matters.
                    while self.take_waiting().is_some() {}
                }
            }
        }
    }

    /// The next message, if one waits.
    fn take_waiting(&mut self) -> Option<Message> {
        let message = self.queue.try_recv().ok()?;
        self.took(&message);
        Some(message)
    }

    fn took(&self, message: &Message) {
        self.bytes
            .fetch_sub(message.wire_bytes(), Ordering::Relaxed);
    }

    async fn report(&self) {
        let _ = self
            .link
            .arrivals
            .send(Arrival::Unreachable(self.peer))
            .await;
    }

    /// Calls the peer. Returns the address that was called, and the connection.
    async fn connect(&self) -> io::Result<(String, Stream)> {
        let hint = self.hints.get(self.peer).filter(|_| self.is_at_hint);
        let mut hello = self.link.hello(self.link.cluster, self.peer);
        if !self.is_strict {
            hello.expected = 0;
        }
        let address = hint.unwrap_or_else(|| self.address.clone());
        let stream = call(&self.link.host, &address, hello).await?;
        Ok((address, stream))
    }

    /// Sends until the connection fails or the replica ends.
    async fn serve(&mut self, stream: Stream, first: Message, heard: Arc<Heard>) -> io::Result<()> {
        let (read, mut write) = tokio::io::split(stream);
        let acks = Acks {
            link: self.link.clone(),
            peer: self.peer,
            refused: self.refused.clone(),
            heard: heard.clone(),
        };
        let mut reader = self.link.host.spawn("replica-acks", acks.listen(read));
        let mut next = Some(first);
        let mut buffer = Vec::new();
        let mut seen = 0;
        let mut waiting: Option<Moment> = None;
        let born = self.link.birth.load(Ordering::Relaxed);
        let result = loop {
            if next.is_none() && self.link.birth.load(Ordering::Relaxed) != born {
                // It can say more of itself now, with a new connection.
                return self.take_leave(write, reader).await;
            }
            let message = match next.take() {
                Some(message) => message,
                None => match self.next_message(&mut reader).await {
                    Ok(Some(message)) => message,
                    Ok(None) => return self.take_leave(write, reader).await,
                    Err(error) => break Err(error),
                },
            };
            buffer.clear();
            let knows_changes = heard.knows_changes.load(Ordering::Relaxed);
            let mut message = Some(message);
            while let Some(one) = message.take() {
                if knows_changes || !one.is_about_group() {
                    wire::encode(&one, &mut buffer);
                }
                if buffer.len() < BATCH_BYTES {
                    message = self.take_waiting();
                }
            }
            // Looked at before the write: an acknowledgement of this batch is news at the next look.
            let known = heard.acknowledged.load(Ordering::Relaxed);
            let now = self.link.host.now();
            if known != seen {
                (seen, waiting) = (known, None);
            }
            if now.since(*waiting.get_or_insert(now)) > self.link.patience {
                break Err(io::ErrorKind::TimedOut.into());
            }
            // Only now: a connection that is dead from its beginning never says that the peer knows changes of the group.
            if buffer.is_empty() {
                continue;
            }
            let is_long = buffer.len() > SILENT_BYTES;
            heard.is_long.store(is_long, Ordering::Relaxed);
            if let Err(error) = self.link.write(&mut write, &buffer).await {
                break Err(error);
            }
        };
        reader.abort();
        self.report().await;
        result
    }

    /// Ends a connection when the peer has read everything that was written on it.
    async fn take_leave(
        &self,
        mut write: WriteHalf<Stream>,
        mut reader: TaskHandle,
    ) -> io::Result<()> {
        let leave = async {
            write.shutdown().await?;
            (&mut reader).await;
            Ok(())
        };
        let left = self.link.host.timeout(self.link.patience, leave).await;
        reader.abort();
        left.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// The next message to send. `None`: there is none for long, or the replica ends. Fails when the connection has ended,
    /// before it takes a message: followers are silent among themselves, and what one of them says to another that was
    /// restarted meanwhile, perhaps the one vote that decides, must not be written to a connection that is dead.
    async fn next_message(&mut self, reader: &mut TaskHandle) -> io::Result<Option<Message>> {
        let (host, idle) = (self.link.host.clone(), self.link.idle);
        let next = poll_fn(|cx| {
            if Pin::new(&mut *reader).poll(cx).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            self.queue.poll_recv(cx).map(Ok)
        });
        let next = match idle {
            None => next.await,
            Some(idle) => host.timeout(idle, next).await.unwrap_or(Ok(None)),
        };
        next.inspect(|message| {
            if let Some(message) = message {
                self.took(message);
            }
        })
    }
}

/// Calls a peer and says who calls.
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
    /// The first frame of a connection to a peer.
    fn hello(&self, cluster: u64, peer: NodeId) -> Hello {
        Hello {
            cluster,
            from: self.id,
            to: peer,
            birth: self.birth.load(Ordering::Relaxed),
            group: self.group,
            folder: self.folder,
            expected: self.folders.of(peer),
        }
    }

    /// Returns true if the caller has a data folder that another one has taken the place of.
    fn is_replaced(&self, hello: &Hello) -> bool {
        differ(self.folders.of(hello.from), hello.folder)
    }

    /// Returns true if this node is the one that the caller means to reach.
    fn is_meant(&self, hello: &Hello) -> bool {
        hello.to == self.id && !differ(hello.expected, self.folder)
    }

    /// Returns true if this birth mark belongs to another cluster's data.
    fn is_foreign(&self, birth: u64) -> bool {
        differ(self.birth.load(Ordering::Relaxed), birth)
    }

    /// The group of this replica.
    fn described(&self) -> Met {
        Met {
            group: self.cluster,
            founders: self.founders.to_vec(),
            recovery: self.recovery,
            has_leader: self.standing.borrow().leader.is_some(),
            is_settled: self.host.now() >= self.settled_at,
            is_waiting: false,
            is_alone: self.standing.borrow().is_alone,
            last: self.last.get(),
            birth: self.birth.load(Ordering::Relaxed),
            version: DATA_VERSION,
        }
    }

    /// Whether the other group is this one before or after a recovery.
    fn is_related(&self, other: &Met) -> bool {
        other.group ^ other.recovery.0 == self.cluster ^ self.recovery.0
            && !self.is_foreign(other.birth)
    }

    /// Returns true if this replica has no data, and the other group is that of this node's cluster, with other founders.
    fn is_elsewhere(&self, other: &Met) -> bool {
        let is_kin = |kin: &Kin| other.founders != *self.founders && kin(other);
        self.last.get().1 == 0 && other.has_leader && self.kin.as_ref().is_some_and(is_kin)
    }

    /// The last recovery of a caller's data, if the caller belongs to the same cluster.
    fn recovery_of(&self, hello: &Hello) -> Option<RecoveryId> {
        let own = self.recovery;
        own.beside(hello.cluster ^ self.cluster ^ own.0)
    }

    /// Writes all of it. Given up when the far end takes nothing for too long: on a slow link a batch may take longer.
    async fn write(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        mut bytes: &[u8],
    ) -> io::Result<()> {
        while !bytes.is_empty() {
            let written = async {
                let taken = stream.write(bytes).await?;
                // An encrypted stream keeps what the network has no room for.
                stream.flush().await.map(|()| taken)
            };
            let taken = self.host.timeout(self.patience, written).await;
            match taken.map_err(|_| io::ErrorKind::TimedOut)?? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                taken => bytes = &bytes[taken..],
            }
        }
        Ok(())
    }
}

/// What a peer has announced on a connection.
#[derive(Default)]
struct Heard {
    acknowledged: AtomicU64,
    knows_changes: AtomicBool,
    /// Whether the last batch is longer than what is read without an acknowledgement.
    is_long: AtomicBool,
}

/// The reading side of a connection to a peer.
struct Acks {
    link: Link,
    peer: NodeId,
    refused: News,
    heard: Arc<Heard>,
}

impl Acks {
    /// Counts acknowledgements until the connection ends.
    async fn listen(self, mut read: ReadHalf<Stream>) {
        let (heard, peer) = (&self.heard, self.peer);
        let mut buffer = [0; 256];
        loop {
            let bytes = match read.read(&mut buffer).await {
                Ok(0) | Err(_) => break,
                Ok(n) => &buffer[..n],
            };
            // Another program listens here, such as a node at its port for clients. Nobody has answered.
            if bytes[0] > NO_MEMBER {
                break;
            }
            heard
                .acknowledged
                .fetch_add(bytes.len() as u64, Ordering::Relaxed);
            if bytes[0] == OTHER_GROUP {
                if let Ok(other) = Met::read(&mut (&bytes[1..]).chain(read)).await {
                    self.tell_other_group(&other);
                    let is_newer = self.link.recovery.is_before(other.recovery);
                    if self.link.is_related(&other) && is_newer {
                        let _ = self.link.arrivals.send(Arrival::LeftBehind(peer)).await;
                    } else if self.link.is_elsewhere(&other) {
                        let _ = self.link.arrivals.send(Arrival::Elsewhere(peer)).await;
                    }
                }
                break;
            }
            if bytes[0] == NO_MEMBER {
                let _ = self.link.arrivals.send(Arrival::Refused).await;
                break;
            }
            let knows_changes = bytes.iter().all(|byte| *byte == ACKNOWLEDGED);
            if heard.is_long.load(Ordering::Relaxed) {
                let _ = self.link.arrivals.send(Arrival::Partial(peer)).await;
            }
            if knows_changes && !heard.knows_changes.swap(true, Ordering::Relaxed) {
                let _ = self.link.arrivals.send(Arrival::Met(peer)).await;
            }
        }
    }

    fn tell_other_group(&self, other: &Met) {
        if !self.refused.is_due(self.peer, self.link.host.now()) {
            return;
        }
        let (_, last_index) = self.link.last.get();
        let joining = match last_index {
            0 => "This node has no data, and can join the peer",
            _ => {
                "Keep the folder that has your data; start the other node with an empty one to let it join"
            }
        };
        let (why, advice) = match () {
            () if self.link.is_foreign(other.birth) => (
                "has the data of another cluster with the same name and the same founders",
                "Keep the folder that has this cluster's data; start the other node with an empty one to let it join",
            ),
            () if self.link.is_related(other) => (
                "has data from before or after `engine cluster recover`",
                joining,
            ),
            () if other.founders == *self.link.founders => (
                "belongs to a cluster of another name",
                "Start both with the same --cluster-name (cluster.name)",
            ),
            () => ("belongs to a cluster with other founders", joining),
        };
        tracing::warn!(peer = self.peer, "a peer {why}. {advice}");
    }
}
