//! The port at which a node listens for its peers. All groups of the node share it, and each has a door of its own: the first
//! frame of a connection names the group.

use super::{Callable, Gossip, Link, MAX_INBOUND, receive};
use crate::{Mutant, wire::Hello};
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

/// A node's port for its peers; clones are the same port.
#[derive(Clone)]
pub(crate) struct PeerPort(Arc<Shared>);

struct Shared {
    address: SocketAddr,
    /// The door of the first group, which answers for the node.
    first: Door,
    /// The others' doors, by their numbers.
    doors: Mutex<BTreeMap<u64, Door>>,
    mutant: Option<Mutant>,
}

/// The way into one group.
#[derive(Clone)]
pub(crate) struct Door {
    pub link: Link,
    pub callable: Callable,
    pub gossip: Gossip,
    pub callers: Callers,
}

/// The newest connection of each peer: who calls again has given the one before up, and its end may never be told here
/// (a peer that lost power says nothing, and a peer with nothing to say is silent too).
#[derive(Clone, Default)]
pub(crate) struct Callers(Arc<Mutex<BTreeMap<NodeId, Caller>>>);

/// A connection from a peer.
struct Caller {
    /// The id of the data folder that the peer had when it called.
    folder: u64,
    /// Ends the connection: at once if this is dropped, and once all is read that was sent if something comes.
    end: oneshot::Sender<()>,
}

impl Callers {
    /// Notes a peer's connection; completes when it is to end, with an error if what comes on it does not count any more.
    pub fn note(&self, peer: NodeId, folder: u64) -> oneshot::Receiver<()> {
        let (end, ended) = oneshot::channel();
        let before = self.lock().insert(peer, Caller { folder, end });
        if let Some(before) = before.filter(|before| before.folder == folder) {
            let _ = before.end.send(());
        }
        ended
    }

    /// Ends a peer's connection when all is read that was sent. The peer calls again, and says anew which data folder it
    /// has.
    fn ask_again(&self, peer: NodeId) {
        if let Some(caller) = self.lock().remove(&peer) {
            let _ = caller.end.send(());
        }
    }

    /// Ends a peer's connection at once.
    fn hang_up(&self, peer: NodeId) {
        self.lock().remove(&peer);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Caller>> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl PeerPort {
    /// The port at `address`, with the door of the first group.
    pub fn new(address: SocketAddr, first: Door, mutant: Option<Mutant>) -> PeerPort {
        PeerPort(Arc::new(Shared {
            address,
            first,
            doors: Mutex::default(),
            mutant,
        }))
    }

    /// The port's address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// The first group's part in connections. That of another group differs in its number only.
    pub fn link(&self) -> &Link {
        &self.0.first.link
    }

    /// The links of all groups that run.
    pub fn links(&self) -> Vec<Link> {
        let doors = self.doors();
        let all = std::iter::once(&self.0.first).chain(doors.values());
        all.map(|door| door.link.clone()).collect()
    }

    /// The node's way to tell all others something; the groups share it.
    pub fn gossip(&self) -> Gossip {
        self.0.first.gossip.clone()
    }

    /// Takes over the ids of the members' data folders. A member whose id was forgotten has to say it again.
    pub fn set_folders(&self, folders: &BTreeMap<NodeId, u64>) {
        let forgotten = self.link().folders.set(folders);
        if planted!(self.0.mutant, FolderNotAsked) {
            return;
        }
        let callers = &self.0.first.callers;
        forgotten.into_iter().for_each(|peer| callers.hang_up(peer));
    }

    /// Has a member say again which data folder it has.
    pub fn ask_folder(&self, peer: NodeId) {
        let callers = &self.0.first.callers;
        if planted!(self.0.mutant, MessagesCutOff) {
            callers.hang_up(peer)
        } else {
            callers.ask_again(peer)
        }
    }

    /// Opens the door of another group.
    pub fn open(&self, door: Door) {
        self.doors().insert(door.link.group, door);
    }

    /// Closes the door of a group that ends.
    pub fn close(&self, group: u64) {
        self.doors().remove(&group);
    }

    fn doors(&self) -> MutexGuard<'_, BTreeMap<u64, Door>> {
        self.0.doors.lock().expect("no panic under this lock")
    }

    /// The door that a caller wants. `None`: that group does not run here, or not yet.
    pub fn door_for(&self, hello: &Hello) -> Option<Door> {
        match hello.group {
            0 => Some(self.0.first.clone()),
            _ if planted!(self.0.mutant, GroupUnnamed) => self.doors().values().next().cloned(),
            group => self.doors().get(&group).cloned(),
        }
    }

    /// Accepts peers' connections until aborted. Who is not callable is turned away.
    pub async fn accept(self, mut listener: Listener) {
        let host = self.link().host.clone();
        let open = Arc::new(AtomicUsize::new(0));
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a peer's connection");
                    host.sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            if open.load(Ordering::Relaxed) >= MAX_INBOUND * (1 + self.doors().len()) {
                tracing::warn!(%from, "too many connections from peers");
                continue;
            }
            open.fetch_add(1, Ordering::Relaxed);
            let (port, open) = (self.clone(), open.clone());
            host.spawn("replica-receive", async move {
                if let Err(error) = receive(&port, stream, from).await {
                    tracing::debug!(%from, %error, "connection from peer ended");
                }
                open.fetch_sub(1, Ordering::Relaxed);
            });
        }
    }
}
