//! Connections from peers.

use super::{
    ACKNOWLEDGED, GroupEndpoint, Link, NO_MEMBER, PeerEvent, PeerPort, READ_AHEAD, SILENT_BYTES,
    announce::ANNOUNCING,
    clocks::READING_CLOCK,
    discovery, files,
    introduction::INTRODUCING,
    wire::{self, Hello},
};
use crate::Message;
use holdfast_host::{
    Moment, Sleep, Stream,
    race::{First, first as first_of},
};
use holdfast_raft::Body;
use std::{future::pending, io, net::SocketAddr, pin::pin};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt},
    sync::Notify,
};

/// The maximum number of acknowledgements within the sender's timeout.
const ACKS_PER_TIMEOUT: u32 = 32;

pub(super) async fn receive(
    port: &PeerPort,
    mut stream: Stream,
    from: SocketAddr,
) -> io::Result<()> {
    let mut body = Vec::new();
    let first = port.link();
    let hello = first
        .host
        .timeout(first.ack_timeout, read_hello(&mut stream, &mut body));
    let hello = hello
        .await
        .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    // Requests for the time and for a description are always served, because they report this node's version.
    let is_query = hello.group == READING_CLOCK || hello.cluster == discovery::PROBE_GROUP;
    let served = serve(port, stream, from, hello, body);
    if is_query {
        return served.await;
    }
    match first_of(first.wait_until_outdated(hello.from), served).await {
        First::One(()) => Err(io::Error::other("the peer's version is too old")),
        First::Other(result) => result,
    }
}

/// Serves a connection after its handshake.
async fn serve(
    port: &PeerPort,
    mut stream: Stream,
    from: SocketAddr,
    hello: Hello,
    mut body: Vec<u8>,
) -> io::Result<()> {
    let first = port.link();
    if port.is_from_member(&hello) {
        if let Some(seen) = hello.seen {
            first.check_epoch(hello.from, seen).await;
        }
        if hello.group == ANNOUNCING {
            return first.serve_exchange(hello.from, &mut stream).await;
        }
        if hello.group == READING_CLOCK {
            return first.send_time(&mut stream).await;
        }
    }
    if hello.group == INTRODUCING {
        return first.receive_introduction(&hello, &mut stream).await;
    }
    if first.node.epochs.is_fenced() || hello.group == ANNOUNCING {
        return Ok(());
    }
    let Some(endpoint) = port.endpoint_for(&hello) else {
        return Ok(());
    };
    let GroupEndpoint {
        link,
        callable,
        gossip,
        callers,
    } = &endpoint;
    if hello.cluster == discovery::PROBE_GROUP && hello.to == link.id {
        let mut response = link.described().encode();
        response.extend_from_slice(&link.node.report.borrow());
        return link.write(&mut stream, &response).await;
    }
    if hello.cluster == files::FETCHING && hello.to == link.id && callable.has(hello.from) {
        return files::give(link, &mut stream, &mut body).await;
    }
    if gossip.is_for(&hello, callable) {
        return gossip.receive(stream).await;
    }
    let is_other = hello.cluster != link.cluster || link.is_foreign(hello.data_id);
    let mut first = None;
    if !is_other && link.is_intended_recipient(&hello) && link.is_replaced(&hello) {
        first = first_message(link, &mut stream, &mut body).await;
    }
    // This replica may be the one that has not yet learned of the replacement.
    let is_ahead = first.as_ref().is_some_and(|first| link.is_behind(first));
    let is_member = callable.has(hello.from) && (is_ahead || !link.is_replaced(&hello));
    if is_other || !link.is_intended_recipient(&hello) || !is_member {
        if callable
            .rejected_callers
            .is_due(hello.from, link.host.now())
        {
            log_rejected_caller(link, from, &hello);
        }
        if !is_other && hello.to == link.id {
            // A caller that expects a different data directory gets no response, so it tries another address.
            if link.is_intended_recipient(&hello) {
                link.write(&mut stream, &[NO_MEMBER]).await?;
            }
            // A caller with a nonzero term has belonged to this group before. A new node has term zero.
            if first.is_none() {
                first = first_message(link, &mut stream, &mut body).await;
            }
            if let Some(Message::Raft(message)) = first
                && message.term > 0
            {
                let _ = link.arrivals.send(PeerEvent::NonMember(hello.from)).await;
            }
        }
        if is_other && hello.cluster != discovery::PROBE_GROUP {
            // A running member has a nonzero term. A new node that is waiting for this one does not.
            if hello.to == link.id
                && link.may_be_claimed()
                && let Some(Message::Raft(first)) =
                    first_message(link, &mut stream, &mut body).await
                && first.term > 0
            {
                let _ = link.arrivals.send(PeerEvent::Claimed(hello.from)).await;
            }
            link.write(&mut stream, &link.described().encode()).await?;
        }
        return Ok(());
    }
    link.write(&mut stream, &[ACKNOWLEDGED]).await?;
    if hello.directory_id != 0 {
        let called = PeerEvent::Called(hello.from, hello.directory_id);
        let _ = link.arrivals.send(called).await;
    }
    if let Some(first) = first.filter(|first| first.from() == hello.from) {
        let _ = link.arrivals.send(PeerEvent::Message(first)).await;
    }
    let ended = callers.note(hello.from, hello.directory_id);
    let is_over = Notify::new();
    let mut messages = pin!(take_messages(link, stream, hello, body, &is_over));
    match first_of(ended, messages.as_mut()).await {
        First::Other(result) => result,
        First::One(Err(_)) => Err(io::Error::other(
            "the peer's data directory may have changed",
        )),
        First::One(Ok(())) => {
            is_over.notify_one();
            let rest = link.host.timeout(link.ack_timeout, messages).await;
            rest.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        }
    }
}

/// Reads the caller's first message, or returns `None` on a timeout or error.
async fn first_message(link: &Link, stream: &mut Stream, body: &mut Vec<u8>) -> Option<Message> {
    let first = read_frame(stream, body, wire::MAX_BODY_BYTES);
    link.host.timeout(link.ack_timeout, first).await.ok()?.ok()
}

impl Link {
    /// Returns true if this node is its cluster's only initial member and has started recently.
    fn may_be_claimed(&self) -> bool {
        *self.initial_members == [self.id] && self.host.now() < self.settled_at
    }

    /// Returns true if a message shows that its sender is ahead of this replica, either as leader or with a more
    /// up-to-date log. A replaced directory is always behind every node that knows of the replacement.
    fn is_behind(&self, message: &Message) -> bool {
        let term = self.standing.borrow().term;
        match message {
            Message::SnapshotChunk { term: of, .. } => *of >= term,
            Message::SnapshotReceived { .. } => false,
            Message::Raft(message) => match message.body {
                Body::Append { .. } | Body::Heartbeat { .. } => message.term >= term,
                Body::Vote {
                    last_index,
                    last_term,
                    ..
                } => (last_term, last_index) > self.last.get(),
                _ => false,
            },
        }
    }
}

fn log_rejected_caller(link: &Link, from: SocketAddr, hello: &Hello) {
    let caller = hello.from;
    let called = hello.to;
    let reason = if !link.is_intended_recipient(hello) {
        "it was addressed to a different node"
    } else if link.is_replaced(hello) {
        "the caller's data directory has been replaced: restart it with an empty directory, or stop it"
    } else if link.is_foreign(hello.data_id) {
        "the caller has the data of another cluster with the same name and initial members"
    } else if hello.cluster == link.cluster {
        "the caller is not a member of this cluster; add it with `engine cluster add`"
    } else if link.recovery_of(hello).is_some() {
        "the caller has data from before or after `engine cluster recover`"
    } else {
        "the caller belongs to another cluster, or was configured with different initial members"
    };
    tracing::warn!(%from, caller, called, initial_members = ?link.initial_members, "rejected a peer connection: {reason}");
}

/// Forwards a peer's messages until the connection closes or the replica stops. When `is_over` is signaled, the write
/// side is shut down to notify the peer, and messages that it has already sent are still delivered.
async fn take_messages(
    link: &Link,
    stream: Stream,
    hello: Hello,
    mut body: Vec<u8>,
    is_over: &Notify,
) -> io::Result<()> {
    let ahead = match link.group {
        0 => READ_AHEAD,
        _ => READ_AHEAD / 8,
    };
    let mut stream = tokio::io::BufReader::with_capacity(ahead, stream);
    let mut is_shut_down = false;
    let mut acks = DelayedAcks::new(link);
    loop {
        if !is_shut_down {
            match first_of(is_over.notified(), first_of(acks.due(), stream.fill_buf())).await {
                First::One(()) => {
                    stream.get_mut().shutdown().await?;
                    is_shut_down = true;
                }
                First::Other(First::One(())) => {
                    link.write(stream.get_mut(), &[ACKNOWLEDGED]).await?;
                    continue;
                }
                First::Other(First::Other(_)) => {}
            }
        }
        let header = read_header(&mut stream, &mut body, wire::MAX_BODY_BYTES).await?;
        let mut chunks = body.chunks_mut(SILENT_BYTES).peekable();
        while let Some(chunk) = chunks.next() {
            stream.read_exact(chunk).await?;
            if chunks.peek().is_some() && !is_shut_down {
                link.write(stream.get_mut(), &[ACKNOWLEDGED]).await?;
                let _ = link.arrivals.send(PeerEvent::Partial(hello.from)).await;
            }
        }
        let received = &link.node.received_bytes;
        received.fetch_add(
            (header.len() + body.len()) as u64,
            std::sync::atomic::Ordering::Relaxed,
        );
        let message: Message = wire::decode(&header, &body).map_err(io::Error::other)?;
        if message.from() != hello.from {
            return Err(io::Error::other(
                "the message's sender does not match the handshake",
            ));
        }
        if let Some(probe) = link.host.probe()
            && let Some(stall) = probe.group_stall(link.group, stream.get_ref().peer_addr().ip())
        {
            link.host.sleep(stall).await;
        }
        if link
            .arrivals
            .send(PeerEvent::Message(message))
            .await
            .is_err()
        {
            return Ok(());
        }
        acks.record_message();
    }
}

/// Limits the acknowledgements of a busy connection. Each would cost both nodes a system call, and the sender a wake-up.
struct DelayedAcks<'a> {
    link: &'a Link,
    /// The earliest time of the next acknowledgement.
    next_at: Moment,
    is_ack_due: bool,
    timer: Option<Sleep>,
}

impl DelayedAcks<'_> {
    fn new(link: &Link) -> DelayedAcks<'_> {
        DelayedAcks {
            link,
            next_at: link.host.now(),
            is_ack_due: false,
            timer: None,
        }
    }

    fn record_message(&mut self) {
        self.is_ack_due = true;
    }

    /// Completes when an acknowledgement must be sent. Dropping the future loses nothing.
    async fn due(&mut self) {
        let host = &self.link.host;
        if !self.is_ack_due {
            return pending().await;
        }
        if self.timer.is_some() || host.now() < self.next_at {
            let timer = self
                .timer
                .get_or_insert_with(|| host.clock.sleep_until(self.next_at));
            timer.as_mut().await;
        }
        self.is_ack_due = false;
        self.timer = None;
        self.next_at = host
            .now()
            .saturating_add(self.link.ack_timeout / ACKS_PER_TIMEOUT);
    }
}

/// Reads the handshake frame. The caller is not yet identified, so a strict size limit applies.
pub(super) async fn read_hello(
    stream: &mut (impl AsyncReadExt + Unpin),
    body: &mut Vec<u8>,
) -> io::Result<Hello> {
    let header = read_header(stream, body, wire::MAX_HELLO_BYTES).await?;
    stream.read_exact(body).await?;
    Hello::decode(&header, body).map_err(io::Error::other)
}

/// Reads a frame with a body of at most `limit` bytes. A longer frame is rejected before any memory is allocated for
/// it.
pub(super) async fn read_frame<T: serde::de::DeserializeOwned>(
    stream: &mut (impl AsyncReadExt + Unpin),
    body: &mut Vec<u8>,
    limit: usize,
) -> io::Result<T> {
    let header = read_header(stream, body, limit).await?;
    stream.read_exact(body).await?;
    wire::decode(&header, body).map_err(io::Error::other)
}

/// Reads a frame header and resizes `body` to the length of the body that follows.
async fn read_header(
    stream: &mut (impl AsyncReadExt + Unpin),
    body: &mut Vec<u8>,
    limit: usize,
) -> io::Result<[u8; wire::HEADER_BYTES]> {
    let mut header = [0; wire::HEADER_BYTES];
    stream.read_exact(&mut header).await?;
    let len = wire::body_len(&header, limit).map_err(io::Error::other)?;
    body.resize(len, 0);
    Ok(header)
}
