//! The hosts that the node connects to: configured, added and cached ones.

use crate::{
    EndedLink, Error, Gnutella, LinkStatus, PeersStatus, Role, StartError,
    config::{InvalidPeer, MAX_PEERS, split_peer},
    service::Shared,
    stored,
    tasks::lock,
};
use holdfast_gnutella::{PeerInfo, SECOND};
use holdfast_host::Disk;
use holdfast_planted::planted;
use std::{
    collections::BTreeSet,
    io,
    net::{SocketAddr, SocketAddrV4},
    path::Path,
    sync::Arc,
    time::Duration,
};

const HOSTS: &str = "hosts";
const PEERS: &str = "peers";
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval before a name is resolved again after success.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(60);
/// Interval before a name is resolved again after a failure.
const RESOLVE_RETRY_INTERVAL: Duration = Duration::from_secs(5);
const MAX_ADDRESSES_OF_NAME: usize = 8;
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// The hosts saved by the previous run.
pub(crate) struct SavedHosts {
    pub(super) hosts: Vec<SocketAddrV4>,
    pub(super) added: BTreeSet<String>,
}

impl SavedHosts {
    pub fn load(disk: &mut dyn Disk, directory: &Path) -> Result<SavedHosts, StartError> {
        let hosts = stored::load_cache(disk, &directory.join(HOSTS));
        let path = directory.join(PEERS);
        let added = stored::load_or_default(disk, &path);
        let added = added.map_err(|error| StartError::Disk { path, error })?;
        Ok(SavedHosts { hosts, added })
    }
}

/// Adds a peer and starts the task that periodically resolves its name.
pub(super) fn follow(shared: &Arc<Shared>, peer: String) {
    let mut core = lock(&shared.overlay.core);
    if core.named.contains_key(&peer) {
        return;
    }
    let removed = crate::tasks::Signal::default();
    core.named
        .insert(peer.clone(), (removed.clone(), Vec::new()));
    let task_shared = shared.clone();
    shared.spawn("gnutella-peer", async move {
        let work = async {
            loop {
                let pause = match resolve(&task_shared, &peer).await {
                    Ok(addresses) => {
                        task_shared
                            .overlay
                            .turn(|core, turn| core.point(turn, &peer, addresses));
                        RESOLVE_INTERVAL
                    }
                    Err(error) => {
                        lock(&task_shared.overlay.core).note_end(
                            task_shared.host.now().as_nanos(),
                            peer.clone(),
                            error.to_string(),
                        );
                        RESOLVE_RETRY_INTERVAL
                    }
                };
                task_shared.host.sleep(pause).await;
            }
        };
        holdfast_host::race::first(removed.raised(), work).await;
    });
}

/// The reason why a peer's name yields no address.
#[derive(Debug, thiserror::Error)]
enum ResolveError {
    #[error(transparent)]
    Invalid(#[from] InvalidPeer),
    #[error("DNS lookup timed out")]
    TimedOut,
    #[error("failed to resolve the host name: {0}")]
    Failed(io::Error),
    #[error("the host name has no IPv4 address")]
    NoIpv4Address,
}

async fn resolve(shared: &Shared, peer: &str) -> Result<Vec<SocketAddrV4>, ResolveError> {
    let (name, port) = split_peer(peer)?;
    let found = shared
        .host
        .timeout(RESOLVE_TIMEOUT, shared.host.network.resolve(name, port))
        .await;
    let found = found.map_err(|_| ResolveError::TimedOut)?;
    let found = found.map_err(ResolveError::Failed)?;
    let usable = found.into_iter().filter_map(|address| match address {
        SocketAddr::V4(address) => Some(address),
        SocketAddr::V6(_) => None,
    });
    let usable = Vec::from_iter(usable.take(MAX_ADDRESSES_OF_NAME));
    (!usable.is_empty())
        .then_some(usable)
        .ok_or(ResolveError::NoIpv4Address)
}

/// Saves the hosts that the core has learned, if they have changed.
pub(super) async fn save_hosts(shared: &Shared) {
    let mut saved = shared.overlay.saved_hosts.lock().await;
    let hosts = {
        let core = lock(&shared.overlay.core);
        let mut hosts = core.servent.known_hosts();
        hosts.retain(|host| !core.is_named(*host));
        hosts
    };
    if hosts.is_empty() || hosts == *saved {
        return;
    }
    let directory = shared.directory.clone();
    let copy = hosts.clone();
    match shared
        .host
        .blocking(move |disk| stored::save(disk, &directory, HOSTS, &copy))
        .await
    {
        Ok(()) => *saved = hosts,
        Err(error) => tracing::warn!(%error, "failed to save the Gnutella host cache"),
    }
}

pub(super) async fn keep_hosts(shared: Arc<Shared>) {
    loop {
        shared.host.sleep(SAVE_EVERY).await;
        save_hosts(&shared).await;
    }
}

async fn save_added(
    shared: &Shared,
    added: &mut BTreeSet<String>,
    edited: BTreeSet<String>,
) -> Result<(), Error> {
    if planted!("added-peers-unsaved") {
        *added = edited;
        return Ok(());
    }
    let directory = shared.directory.clone();
    let copy = edited.clone();
    let saved = shared
        .host
        .blocking(move |disk| stored::save(disk, &directory, PEERS, &copy))
        .await;
    saved.map_err(|error| Error::Disk(format!("failed to save the peer list: {error}")))?;
    *added = edited;
    Ok(())
}

impl Gnutella {
    /// Adds a persistent peer at `host:port`, which is kept across restarts.
    pub async fn add_peer(&self, peer: &str) -> Result<(), Error> {
        split_peer(peer).map_err(|error| Error::Invalid(error.to_string()))?;
        let peer = peer.to_owned();
        self.run_to_completion(|shared| async move {
            let mut added = shared.overlay.added.lock().await;
            if added.contains(&peer) || shared.section.peers.contains(&peer) {
                return Ok(());
            }
            if added.len() >= MAX_PEERS {
                return Err(Error::Full(format!(
                    "at most {MAX_PEERS} peers can be added: remove some"
                )));
            }
            let edited = added.iter().chain([&peer]).cloned().collect();
            save_added(&shared, &mut added, edited).await?;
            follow(&shared, peer);
            Ok(())
        })
        .await
    }

    /// Removes an added peer and closes the link to it. With `discover`, the two may reconnect.
    pub async fn remove_peer(&self, peer: &str) -> Result<(), Error> {
        let peer = peer.to_owned();
        self.run_to_completion(|shared| async move {
            if shared.section.peers.contains(&peer) {
                return Err(Error::NotReady(format!(
                    "{peer} is set in `gnutella.peers`: remove it there and restart the node"
                )));
            }
            let mut added = shared.overlay.added.lock().await;
            let mut edited = added.clone();
            if !edited.remove(&peer) {
                return Err(Error::NotFound(format!(
                    "`{peer:.80}` not found among the added peers"
                )));
            }
            save_added(&shared, &mut added, edited).await?;
            shared.overlay.turn(|core, turn| {
                let addresses = core
                    .named
                    .get(&peer)
                    .map(|(_, addresses)| addresses.clone());
                for address in addresses.unwrap_or_default() {
                    core.servent.disconnect(turn, address);
                }
                core.point(turn, &peer, Vec::new());
                core.named
                    .remove(&peer)
                    .inspect(|(removed, _)| removed.raise());
            });
            Ok(())
        })
        .await
    }

    /// Returns the open links, recent disconnects and failed connection attempts.
    pub fn peers(&self) -> PeersStatus {
        let shared = self.shared();
        let core = lock(&shared.overlay.core);
        let age = |since: u64| shared.host.now().as_nanos().saturating_sub(since) / SECOND;
        let link = |peer: PeerInfo| LinkStatus {
            address: peer.address.to_string(),
            role: match peer.role {
                holdfast_gnutella::Role::Leaf => Role::Leaf,
                holdfast_gnutella::Role::Ultrapeer => Role::Ultrapeer,
            },
            agent: peer.agent,
            is_incoming: peer.is_incoming,
            has_table: peer.has_table,
            seconds: age(peer.since),
            silent_seconds: age(peer.last_received),
            received_bytes: peer.received,
            sent_bytes: peer.sent,
        };
        let ended = |(at, ended): &(u64, EndedLink)| EndedLink {
            seconds_ago: age(*at),
            ..ended.clone()
        };
        PeersStatus {
            address: shared.address.to_string(),
            role: shared.section.role,
            configured: core.named.keys().cloned().collect(),
            links: core.servent.peers().into_iter().map(link).collect(),
            ended: core.ended.iter().map(ended).collect(),
        }
    }
}
