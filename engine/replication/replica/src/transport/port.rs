//! The node's peer port, shared by all its groups. Each group has its own endpoint, selected by the first frame of a
//! connection.

use super::{Callable, Gossip, Link, MAX_INBOUND, receive, wire::Hello};
use holdfast_host::Listener;
use holdfast_planted::planted;
use holdfast_raft::NodeId;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::oneshot;

/// A node's peer port. Clones refer to the same port.
#[derive(Clone)]
pub(crate) struct PeerPort(Arc<Shared>);

struct Shared {
    address: SocketAddr,
    /// The endpoint of the first group, which also responds on behalf of the node.
    first: GroupEndpoint,
    /// The endpoints of the additional groups, by group number.
    endpoints: Mutex<BTreeMap<u64, GroupEndpoint>>,
}

/// The endpoint that accepts connections for one group.
#[derive(Clone)]
pub(crate) struct GroupEndpoint {
    pub link: Link,
    pub callable: Callable,
    pub gossip: Gossip,
    pub callers: Callers,
}

/// The latest connection from each peer. A new connection supersedes the previous one, whose closure may never be
/// detected, because a peer that has lost power looks the same as an idle one.
#[derive(Clone, Default)]
pub(crate) struct Callers(Arc<Mutex<BTreeMap<NodeId, Caller>>>);

/// A connection from a peer.
struct Caller {
    /// The peer's data directory id at the time that it connected.
    directory_id: u64,
    /// Closes the connection: immediately if dropped, or after all sent data has been read if signaled.
    end: oneshot::Sender<()>,
}

impl Callers {
    /// Registers a peer's connection. The receiver completes when the connection should close, with an error if its
    /// remaining messages must be discarded.
    pub fn note(&self, peer: NodeId, directory_id: u64) -> oneshot::Receiver<()> {
        let (end, ended) = oneshot::channel();
        let before = self.lock().insert(peer, Caller { directory_id, end });
        if let Some(before) = before.filter(|before| before.directory_id == directory_id) {
            let _ = before.end.send(());
        }
        ended
    }

    /// Closes a peer's connection after all sent data has been read. The peer then reconnects and resends its data
    /// directory id.
    fn request_again(&self, peer: NodeId) {
        if let Some(caller) = self.lock().remove(&peer) {
            let _ = caller.end.send(());
        }
    }

    /// Closes all connections after all sent data has been read.
    fn close_all(&self) {
        for caller in std::mem::take(&mut *self.lock()).into_values() {
            let _ = caller.end.send(());
        }
    }

    /// Closes a peer's connection immediately.
    fn disconnect(&self, peer: NodeId) {
        self.lock().remove(&peer);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Caller>> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl PeerPort {
    /// Creates the port at `address`, with the first group's endpoint.
    pub fn new(address: SocketAddr, first: GroupEndpoint) -> PeerPort {
        PeerPort(Arc::new(Shared {
            address,
            first,
            endpoints: Mutex::default(),
        }))
    }

    /// Returns the port's address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Returns the first group's connection state. Other groups present the same node identity, with their own group
    /// number.
    pub fn link(&self) -> &Link {
        &self.0.first.link
    }

    /// Returns whether a caller is a member of this cluster, in its current data directory, that means this node.
    pub(super) fn is_from_member(&self, hello: &Hello) -> bool {
        let GroupEndpoint { link, callable, .. } = &self.0.first;
        let is_same_cluster = hello.cluster == link.cluster && !link.is_foreign(hello.data_id);
        is_same_cluster
            && hello.to == link.id
            && callable.has(hello.from)
            && !link.is_replaced(hello)
    }

    /// Returns the links of all running groups.
    pub fn links(&self) -> Vec<Link> {
        let endpoints = self.endpoints();
        let all = std::iter::once(&self.0.first).chain(endpoints.values());
        all.map(|endpoint| endpoint.link.clone()).collect()
    }

    /// Returns the node's gossip handle, which all groups share.
    pub fn gossip(&self) -> Gossip {
        self.0.first.gossip.clone()
    }

    /// Updates the members' data directory ids. A member whose id was removed is disconnected, so that it resends the
    /// id.
    pub fn set_directory_ids(&self, directory_ids: &BTreeMap<NodeId, u64>) {
        let forgotten = self.link().directory_ids.set(directory_ids);
        if planted!("folder-not-asked") {
            return;
        }
        let callers = &self.0.first.callers;
        forgotten
            .into_iter()
            .for_each(|peer| callers.disconnect(peer));
    }

    /// Makes a member resend its data directory id.
    pub fn request_directory_id(&self, peer: NodeId) {
        let callers = &self.0.first.callers;
        if planted!("messages-cut-off") {
            callers.disconnect(peer)
        } else {
            callers.request_again(peer)
        }
    }

    /// Replaces the connections of all groups, in both directions, without losing a message.
    pub fn reconnect(&self) {
        self.link().node.reconnect.send_replace(());
        self.0.first.callers.close_all();
        for endpoint in self.endpoints().values() {
            endpoint.callers.close_all();
        }
    }

    /// Registers the endpoint of an additional group.
    pub fn open(&self, endpoint: GroupEndpoint) {
        self.endpoints().insert(endpoint.link.group, endpoint);
    }

    /// Removes the endpoint of a group that is stopping.
    pub fn close(&self, group: u64) {
        self.endpoints().remove(&group);
    }

    fn endpoints(&self) -> MutexGuard<'_, BTreeMap<u64, GroupEndpoint>> {
        self.0.endpoints.lock().expect("no panic under this lock")
    }

    /// Returns the endpoint that a caller requests, or `None` if that group is not running on this node.
    pub fn endpoint_for(&self, hello: &Hello) -> Option<GroupEndpoint> {
        if hello.group == 0 {
            Some(self.0.first.clone())
        } else if planted!("group-unnamed") {
            self.endpoints().values().next().cloned()
        } else {
            self.endpoints().get(&hello.group).cloned()
        }
    }

    /// Accepts peer connections until aborted. Unknown nodes are rejected.
    pub async fn accept(self, mut listener: Listener) {
        let host = self.link().host.clone();
        let open = Arc::new(AtomicUsize::new(0));
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a peer connection");
                    host.sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            if open.load(Ordering::Relaxed) >= MAX_INBOUND * (1 + self.endpoints().len()) {
                tracing::warn!(%from, "too many connections from peers");
                continue;
            }
            open.fetch_add(1, Ordering::Relaxed);
            let port = self.clone();
            let open = open.clone();
            host.spawn("replica-receive", async move {
                if let Err(error) = receive(&port, stream, from).await {
                    tracing::debug!(%from, %error, "connection from peer ended");
                }
                open.fetch_sub(1, Ordering::Relaxed);
            });
        }
    }
}
