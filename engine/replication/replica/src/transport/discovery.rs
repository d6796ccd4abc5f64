//! Discovery: replicas that may belong to different groups exchange descriptions of their groups.

use super::{
    MAX_INBOUND, OTHER_GROUP, call, read_frame, read_hello,
    versions::own_version,
    wire::{self, Hello},
};
use crate::{Message, RecoveryId};
use holdfast_host::{Host, Moment, Stream};
use holdfast_raft::{Body, Index, NodeId, Term};
use std::{
    collections::BTreeMap,
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
};

/// The group identity in the [`Hello`] of a caller that only requests a description of the group.
pub(super) const PROBE_GROUP: u64 = u64::MAX;

/// The flags in the state byte of a response.
const HAS_LEADER: u8 = 1;
const IS_SETTLED: u8 = 2;
const IS_WAITING: u8 = 4;
const IS_ALONE: u8 = 8;

/// A replica's description of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Met {
    /// The group's identity, including the recovery id.
    pub group: u64,
    /// The group's initial members.
    pub initial_members: Vec<NodeId>,
    /// The id of the group's last recovery. The group's identity without it is `group ^ recovery`.
    pub recovery: RecoveryId,
    /// Whether the replica knows of a leader.
    pub has_leader: bool,
    /// Whether the replica has been running in the group for a while, or has joined members that have.
    pub is_settled: bool,
    /// Whether the replica was recovered and is waiting in [`await_members`].
    pub is_waiting: bool,
    /// Whether the replica is the only member of its group.
    pub is_alone: bool,
    /// The term and index of the last log entry. While the replica is waiting, this is the last entry before the
    /// recovery.
    pub last: (Term, Index),
    /// The replica's [data id](crate::Members::data_id), or zero if it is unknown.
    pub data_id: u64,
    /// The replica's [data version](crate::DATA_VERSION), or 0 for versions before 4, which do not report it.
    pub version: u32,
}

impl Met {
    /// Encodes a response: [`OTHER_GROUP`] and the fields after it.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut response = vec![OTHER_GROUP];
        response.extend(self.group.to_le_bytes());
        response.push(self.initial_members.len() as u8);
        response.extend(self.initial_members.iter().flat_map(|id| id.to_le_bytes()));
        response.extend(self.recovery.0.to_le_bytes());
        let bits = [
            (self.has_leader, HAS_LEADER),
            (self.is_settled, IS_SETTLED),
            (self.is_waiting, IS_WAITING),
            (self.is_alone, IS_ALONE),
        ];
        response.push(bits.iter().map(|(is_so, bit)| u8::from(*is_so) * bit).sum());
        response.extend(self.last.0.to_le_bytes());
        response.extend(self.last.1.to_le_bytes());
        response.extend(self.data_id.to_le_bytes());
        response.push(self.version as u8);
        response
    }

    /// Reads the fields after [`OTHER_GROUP`].
    pub(super) async fn read(stream: &mut (impl AsyncReadExt + Unpin)) -> io::Result<Met> {
        let group = stream.read_u64_le().await?;
        let mut initial_members = Vec::new();
        for _ in 0..stream.read_u8().await? {
            initial_members.push(stream.read_u64_le().await?);
        }
        // The response of an outdated peer may end early.
        let recovery = RecoveryId(stream.read_u64_le().await.unwrap_or(0));
        let state = stream.read_u8().await.unwrap_or(0);
        let term = stream.read_u64_le().await.unwrap_or(0);
        let index = stream.read_u64_le().await.unwrap_or(0);
        let data_id = stream.read_u64_le().await.unwrap_or(0);
        let version = stream.read_u8().await.unwrap_or(0).into();
        Ok(Met {
            group,
            initial_members,
            recovery,
            has_leader: state & HAS_LEADER != 0,
            is_settled: state & IS_SETTLED != 0,
            is_waiting: state & IS_WAITING != 0,
            is_alone: state & IS_ALONE != 0,
            last: (term, index),
            data_id,
            version,
        })
    }
}

/// Requests a description of the group from the peer at `address` (`host:port`).
///
/// # Errors
/// Returns an error if the peer does not respond.
pub async fn meet(host: &Host, from: NodeId, to: NodeId, address: &str) -> io::Result<Met> {
    meet_group(host, from, to, address, 0).await
}

/// Like [`meet`], for the group with this number. A peer that does not run the group closes the connection.
pub async fn meet_group(
    host: &Host,
    from: NodeId,
    to: NodeId,
    address: &str,
    group: u64,
) -> io::Result<Met> {
    Ok(open_handshake(host, from, to, address, group).await?.0)
}

/// Requests the peer's [report](crate::ReplicaHandle::set_report), which follows the description of its first group. It
/// is empty if the peer has none.
///
/// # Errors
/// Returns an error if the peer does not respond.
pub async fn query_report(
    host: &Host,
    from: NodeId,
    to: NodeId,
    address: &str,
) -> io::Result<Vec<u8>> {
    const MAX_REPORT_BYTES: u64 = 64 << 10;
    let (_, stream) = open_handshake(host, from, to, address, 0).await?;
    let mut report = Vec::new();
    match stream.take(MAX_REPORT_BYTES).read_to_end(&mut report).await {
        // A peer with TLS closes the connection without notice.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(report),
    }
}

async fn open_handshake(
    host: &Host,
    from: NodeId,
    to: NodeId,
    address: &str,
    group: u64,
) -> io::Result<(Met, Stream)> {
    let hello = Hello {
        cluster: PROBE_GROUP,
        from,
        to,
        data_id: 0,
        group,
        directory_id: 0,
        expected: 0,
        seen: None,
    };
    let mut stream = call(host, address, hello).await?;
    match stream.read_u8().await? {
        OTHER_GROUP => Ok((Met::read(&mut stream).await?, stream)),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Returns the lowest [data version](crate::DATA_VERSION) among `members`. Node `from` queries each of the others. A member
/// that does not respond within `timeout` counts as version 0.
pub async fn lowest_version(
    host: &Host,
    from: NodeId,
    members: &BTreeMap<NodeId, String>,
    timeout: Duration,
) -> u32 {
    let mut lowest = own_version(host);
    for (peer, address) in members.iter().filter(|(peer, _)| **peer != from) {
        let group_info = host.timeout(timeout, meet(host, from, *peer, address));
        let version = group_info.await.map_or(0, |group_info| {
            group_info.map_or(0, |group_info| group_info.version)
        });
        lowest = lowest.min(version);
    }
    lowest
}

/// Listens on `address` for members that still have a leader, before node `id` participates after a recovery or
/// bootstraps a cluster alone. Members keep connecting to this node as long as it belongs to their group. Returns the
/// id of the first such member, or `None` after `timeout`. `own` describes this node. If it has never been
/// recovered, any caller that has belonged to a group counts.
///
/// # Errors
/// Returns an error if listening on `address` fails.
pub async fn await_members(
    host: &Host,
    address: SocketAddr,
    id: NodeId,
    own: &Met,
    timeout: Duration,
) -> io::Result<Option<NodeId>> {
    let mut listener = host.network.listen(address).await?;
    let own = Arc::new(Met {
        is_waiting: true,
        version: own_version(host),
        ..own.clone()
    });
    let open = Arc::new(AtomicUsize::new(0));
    let (send, mut callers) = mpsc::channel(1);
    let until = host.now().saturating_add(timeout);
    while let Some(time_left) = time_left(host, until) {
        let mut accepting = pin!(listener.accept());
        let next = poll_fn(|cx| {
            if let Poll::Ready(peer) = callers.poll_recv(cx) {
                return Poll::Ready(Err(peer));
            }
            accepting.as_mut().poll(cx).map(Ok)
        });
        let stream = match host.timeout(time_left, next).await {
            Err(_) => return Ok(None),
            Ok(Err(peer)) => return Ok(peer),
            Ok(Ok(Ok((stream, _)))) => stream,
            Ok(Ok(Err(error))) => {
                tracing::warn!(%error, "failed to accept a peer connection");
                host.sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        if open.fetch_add(1, Ordering::Relaxed) >= MAX_INBOUND {
            open.fetch_sub(1, Ordering::Relaxed);
            continue;
        }
        let own = own.clone();
        let send = send.clone();
        let open = open.clone();
        let inner = host.clone();
        host.spawn("recovery-caller", async move {
            if let Ok(Ok(Some(peer))) = inner
                .timeout(time_left, handle_caller(stream, id, &own))
                .await
            {
                let _ = send.send(peer).await;
            }
            open.fetch_sub(1, Ordering::Relaxed);
        });
    }
    Ok(None)
}

fn time_left(host: &Host, until: Moment) -> Option<Duration> {
    let time_left = until.since(host.now());
    (!time_left.is_zero()).then_some(time_left)
}

/// Handles one connection. Returns the caller's id if it is a leader of the group from before the recovery.
pub(super) async fn handle_caller(
    mut stream: Stream,
    id: NodeId,
    own: &Met,
) -> io::Result<Option<NodeId>> {
    let mut body = Vec::new();
    let hello = read_hello(&mut stream, &mut body).await?;
    if hello.cluster == PROBE_GROUP {
        stream.write_all(&own.encode()).await?;
        stream.flush().await?;
        return Ok(None);
    }
    let theirs = own
        .recovery
        .interpret(hello.cluster ^ own.group ^ own.recovery.0);
    let is_former = theirs.is_some_and(|theirs| theirs.is_before(own.recovery));
    if hello.to != id || !(is_former || own.recovery.is_none()) {
        return Ok(None);
    }
    // Send no response, because a member that learns of a newer recovery may stop.
    let first: Message = read_frame(&mut stream, &mut body, wire::MAX_BODY_BYTES).await?;
    let counts = match first {
        // A new node has term zero.
        Message::Raft(message) if own.recovery.is_none() => message.term > 0,
        // Only a leader sends these with a term.
        Message::Raft(message) if message.term > 0 => matches!(
            message.body,
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot { .. }
        ),
        Message::SnapshotChunk { term, .. } => term > 0,
        _ => false,
    };
    Ok(counts.then_some(hello.from))
}

/// A predicate that returns true if a group belongs to this node's cluster.
pub type SameClusterCheck = Arc<dyn Fn(&Met) -> bool + Send + Sync>;
