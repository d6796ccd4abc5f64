//! The background task that periodically looks up, updates and republishes the cluster's item.

use super::resolve::{DiscoveryError, key_of, save};
use crate::config::DiscoveryConfig;
use holdfast_host::{
    Host, Moment, UnixTime,
    race::{First, first},
};
use holdfast_kademlia::{PutRequest, Request, SignedPut};
use holdfast_kv_core::Kv;
use holdfast_peers::{
    DhtError, DhtHandle, Outcome, Via,
    cluster::{
        Addresses, ClusterSecret, ItemName, LookError, Roster, RosterError, SignError,
        SignedRoster, Unusable, load, look,
    },
};
use holdfast_planted::planted;
use holdfast_raft::Term;
use holdfast_replica::{GroupCommand, MemberRole, ReplicaHandle, Standing};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

/// Maximum number of attempts per round when writes conflict.
const ATTEMPTS: u32 = 5;
/// Maximum delay after a failed round.
const SOON: Duration = Duration::from_secs(60);
/// Maximum delay after a round that changed the list, since other nodes may have written concurrently.
const AGAIN: Duration = Duration::from_secs(5);
/// Interval at which the leader checks for membership changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Delay after the first failed round, doubled after each further failure. The first rounds fail on a node that starts
/// before its neighbours.
const AT_ONCE: Duration = Duration::from_secs(2);
/// Maximum backoff after a write conflict, multiplied by the attempt number.
const BACKOFF: Duration = Duration::from_millis(500);
/// Maximum delay before a new leader looks up and stores the item.
const INAUGURAL: Duration = Duration::from_secs(10);
/// Maximum number of callers waiting for a round.
const MAX_WAITERS: usize = 16;
/// Error codes for a compare-and-swap mismatch and for an outdated sequence number (BEP 44, "Errors").
const OVERTAKEN: [i64; 2] = [301, 302];

/// An error from a discovery round.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RoundError {
    /// The DHT request failed.
    #[error(transparent)]
    Dht(#[from] DhtError),
    /// None of the responding nodes has the item, and this node is not a writer.
    #[error("none of the {replies} nodes that responded has the cluster's item")]
    Missing {
        /// The number of nodes that responded.
        replies: u32,
    },
    /// The item is validly signed but unusable. It is replaced only on explicit request.
    #[error(transparent)]
    Unusable(#[from] Unusable),
    /// The item lists different members. It is replaced only on explicit request.
    #[error(
        "the cluster's item with sequence number {sequence} lists the members {found:?}, but the actual members are {own:?}"
    )]
    OtherMembers {
        /// The item's sequence number.
        sequence: i64,
        /// The members that the item lists.
        found: BTreeSet<u64>,
        /// The members known to this node.
        own: BTreeSet<u64>,
    },
    /// The list is not a valid item value.
    #[error(transparent)]
    List(#[from] SignError),
    /// The item has reached the maximum sequence number.
    #[error(
        "the cluster's item has reached the maximum sequence number: the cluster needs a new key"
    )]
    Exhausted,
    /// No node stored the item.
    #[error("no node has stored the cluster's item")]
    NotStored,
    /// Every attempt conflicted with a concurrent write.
    #[error("the cluster's item was modified concurrently in all {ATTEMPTS} attempts")]
    Overtaken,
    /// This node has no secret key.
    #[error("this node cannot publish the cluster's item: it has no discovery.key_file")]
    ReadOnly,
    /// Too many callers are already waiting for a round.
    #[error("too many requests are already waiting for the cluster's item")]
    Busy,
    /// The node is shutting down.
    #[error("the node is stopping")]
    Stopped,
}

impl From<RosterError> for RoundError {
    fn from(error: RosterError) -> Self {
        RoundError::List(error.into())
    }
}

/// The last known state of the item.
#[derive(Clone, Debug)]
pub struct DiscoveryState {
    /// The item's key and salt.
    pub name: ItemName,
    /// Whether this node publishes the item.
    pub is_writer: bool,
    /// The newest list seen that has this cluster's members.
    pub known: Option<SignedRoster>,
    /// The time at which the last round ended.
    pub looked: Option<UnixTime>,
    /// The number of nodes that accepted the item when this node last stored it.
    pub stored: Option<u32>,
    /// The error of the last round, if it failed.
    pub error: Option<RoundError>,
}

/// A request to run a round.
struct RoundRequest {
    /// Whether to overwrite an item that lists different members or is not a valid list.
    replace: bool,
    reply: oneshot::Sender<Result<DiscoveryState, RoundError>>,
}

/// A handle to the task, which ends when the last handle is dropped.
#[derive(Clone)]
pub struct DiscoveryHandle {
    requests: mpsc::Sender<RoundRequest>,
    state: Arc<Mutex<DiscoveryState>>,
}

impl DiscoveryHandle {
    /// Returns the current state.
    pub fn state(&self) -> DiscoveryState {
        self.state.lock().expect("no panic under this lock").clone()
    }

    /// Stores the item now and returns the resulting state. With `replace`, also overwrites an item that lists
    /// different members or is not a valid list, for an operator who knows that it is stale.
    pub async fn publish(&self, replace: bool) -> Result<DiscoveryState, RoundError> {
        if !self.state().is_writer {
            return Err(RoundError::ReadOnly);
        }
        let (reply, outcome) = oneshot::channel();
        let sent = self.requests.try_send(RoundRequest { replace, reply });
        sent.map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => RoundError::Busy,
            mpsc::error::TrySendError::Closed(_) => RoundError::Stopped,
        })?;
        outcome.await.unwrap_or(Err(RoundError::Stopped))
    }
}

/// The task's dependencies.
pub struct PublisherParts<'a> {
    /// The node's host.
    pub host: &'a Host,
    /// The node's configuration.
    pub config: DiscoveryConfig<'a>,
    /// The cluster's secret key, if this node has it.
    pub secret: Option<ClusterSecret>,
    /// The node's DHT service.
    pub dht: DhtHandle,
    /// The replica of the first Raft group.
    pub replica: ReplicaHandle<Kv>,
    /// The bound address of this node's client listener.
    pub client: SocketAddr,
    /// The initial members of the cluster.
    pub initial_members: BTreeSet<u64>,
    /// The file that caches the last list found.
    pub file: PathBuf,
}

/// The discovery task.
pub struct Publisher {
    host: Host,
    dht: DhtHandle,
    replica: ReplicaHandle<Kv>,
    name: ItemName,
    secret: Option<ClusterSecret>,
    node: u64,
    addresses: Addresses,
    /// The members and their addresses: initially from the configuration, later from the replica.
    members: BTreeMap<u64, String>,
    initial_members: BTreeSet<u64>,
    /// Whether this node determines the list's members: it is the leader, and the membership has changed since
    /// bootstrap.
    decides: bool,
    interval: Duration,
    file: PathBuf,
    rng: ChaCha8Rng,
    state: Arc<Mutex<DiscoveryState>>,
    known: Option<SignedRoster>,
}

impl Publisher {
    /// Starts the task. Returns `None` if discovery is disabled.
    pub async fn start(
        parts: PublisherParts<'_>,
    ) -> Result<Option<DiscoveryHandle>, DiscoveryError> {
        let PublisherParts {
            host,
            config,
            secret,
            dht,
            replica,
            client,
            initial_members,
            file,
        } = parts;
        if !config.discovery.is_on() {
            return Ok(None);
        }
        let key = key_of(&config, secret.as_ref())?;
        let name = ItemName::new(key, config.base.cluster.identity());
        let path = file.clone();
        let file_name = name.clone();
        let known = host
            .blocking(move |disk| load(disk, &path, &file_name))
            .await;
        let members = config.base.members();
        let known = known.filter(|known| known.roster().lists(members.keys()));
        let discovery = &config.discovery;
        let peer = discovery.advertise_peer.clone();
        let client = discovery
            .advertise_client
            .clone()
            .unwrap_or(client.to_string());
        let addresses = Addresses {
            peer: Some(peer.unwrap_or_else(|| replica.address().to_string())),
            client: Some(client),
        };
        let state = Arc::new(Mutex::new(DiscoveryState {
            name: name.clone(),
            is_writer: secret.is_some(),
            known: known.clone(),
            looked: None,
            stored: None,
            error: None,
        }));
        let (requests, queue) = mpsc::channel(MAX_WAITERS);
        let publisher = Publisher {
            rng: host.rng("discovery"),
            host: host.clone(),
            dht,
            replica,
            name,
            secret,
            node: config.base.node.id,
            addresses,
            members,
            initial_members,
            decides: false,
            interval: discovery.interval,
            file,
            state: state.clone(),
            known,
        };
        drop(host.spawn("discovery", publisher.run(queue)));
        Ok(Some(DiscoveryHandle { requests, state }))
    }

    async fn run(mut self, mut requests: mpsc::Receiver<RoundRequest>) {
        if let Some(known) = self.known.clone() {
            self.hint(known.roster());
        }
        // Jitter keeps members that start together from writing at the same time.
        let mut next = self.within(Duration::from_secs(1).min(self.interval));
        let mut failed = 0;
        let mut status = self.replica.disk().standing();
        let mut led = 0;
        loop {
            let woken = first(requests.recv(), leads_anew(&mut status, &mut led));
            let poll_at = next.min(self.host.now().saturating_add(POLL_INTERVAL));
            let request = match first(woken, self.host.clock.sleep_until(poll_at)).await {
                First::One(First::One(None)) => return,
                First::One(First::One(Some(request))) => Some(request),
                First::One(First::Other(())) => {
                    // The previous leader may have failed just when a refresh was due.
                    next = next.min(self.within(INAUGURAL.min(self.interval)));
                    continue;
                }
                First::Other(()) if self.host.now() >= next || self.is_outdated().await => None,
                First::Other(()) => continue,
            };
            let before = self.known.as_ref().map(SignedRoster::sequence);
            let replace = request.as_ref().is_some_and(|request| request.replace);
            let round = self.round(request.is_some(), replace).await;
            if let Err(error) = &round
                && self.last_error().as_ref() != Some(error)
            {
                tracing::warn!(item = %self.name.target(), %error, "member discovery through the DHT failed");
            }
            let has_changed = before != self.known.as_ref().map(SignedRoster::sequence);
            let state = self.note(&round);
            if let Some(request) = request {
                // The caller may have stopped waiting.
                let _ = request.reply.send(round.clone().map(|_| state));
            }
            failed = if round.is_err() { failed + 1 } else { 0 };
            let pause = match (failed, has_changed) {
                (0, false) => self.interval,
                (0, true) => AGAIN.min(self.interval),
                (failed, _) => {
                    let pause = AT_ONCE.saturating_mul(1 << (failed - 1).min(10));
                    pause.min(SOON).min(self.interval)
                }
            };
            let early = self.jitter(pause / 10);
            next = self.host.now().saturating_add(pause - early);
        }
    }

    fn last_error(&self) -> Option<RoundError> {
        let state = self.state.lock().expect("no panic under this lock");
        state.error.clone()
    }

    fn note(&self, round: &Result<Option<u32>, RoundError>) -> DiscoveryState {
        let mut state = self.state.lock().expect("no panic under this lock");
        state.known.clone_from(&self.known);
        state.looked = Some(self.host.unix_time());
        if let Ok(Some(stored)) = round {
            state.stored = Some(*stored);
        }
        state.error = round.as_ref().err().cloned();
        state.clone()
    }

    /// Returns a random instant at most `max` from now.
    fn within(&mut self, max: Duration) -> Moment {
        let pause = self.jitter(max);
        self.host.now().saturating_add(pause)
    }

    fn jitter(&mut self, max: Duration) -> Duration {
        max.mul_f64(f64::from(self.rng.next_u32()) / f64::from(u32::MAX))
    }

    /// Looks up the item and writes it if this node should. If it was stored, returns the number of nodes that accepted
    /// it.
    async fn round(&mut self, mut store: bool, replace: bool) -> Result<Option<u32>, RoundError> {
        self.refresh_members().await;
        let mut anew = replace;
        let mut stored_again = None;
        for attempt in 1..=ATTEMPTS {
            let found = self.found(replace).await?;
            let Some(secret) = &self.secret else {
                return Ok(None);
            };
            let newest = self.known.as_ref();
            let desired = match newest {
                Some(newest) if !self.decides => {
                    newest.roster().with(self.node, self.addresses.clone())?
                }
                newest => self.list(newest.map(SignedRoster::roster))?,
            };
            let next = match newest.filter(|newest| *newest.roster() == desired && !anew) {
                Some(newest) => {
                    let is_missing = found != Some(newest.sequence());
                    if !store && !is_missing && !self.is_refresher().await {
                        return Ok(None);
                    }
                    newest.clone()
                }
                None => {
                    let last = found.max(newest.map(SignedRoster::sequence));
                    let mut sequence = next_sequence(last, self.host.unix_time())?;
                    if planted!("list-number-not-raised") {
                        sequence = last.unwrap_or(sequence);
                    }
                    SignedRoster::sign(secret, &self.name, sequence, desired)?
                }
            };
            let is_new = Some(next.sequence()) != found;
            let outcome = self.put(&next, found.filter(|_| is_new)).await?;
            let stored = outcome.stored();
            let is_contended = OVERTAKEN
                .iter()
                .any(|code| outcome.rejected_with(*code) > 0);
            if stored > 0 {
                self.know(next).await;
                anew = false;
            }
            match (stored, is_contended) {
                (0, false) => return Err(RoundError::NotStored),
                (_, false) => return Ok(Some(stored)),
                // Some nodes accepted this item but others hold a different one, so look it up again.
                (_, true) => stored_again = (stored > 0 && !is_new).then_some(stored),
            }
            store = true;
            let pause = self.jitter(BACKOFF * attempt);
            self.host.sleep(pause).await;
        }
        // Lookups return this item: the nodes that report a conflict are few, or malicious.
        if let Some(stored) = stored_again {
            return Ok(Some(stored));
        }
        Err(RoundError::Overtaken)
    }

    /// Looks up the item, adopts it if usable, and returns its sequence number. For a writer, a missing item or one
    /// that is to be replaced is not an error.
    async fn found(&mut self, replace: bool) -> Result<Option<i64>, RoundError> {
        let is_writer = self.secret.is_some();
        let found = match look(&self.dht, &self.name).await {
            Ok(found) => found,
            Err(LookError::Dht(error)) => return Err(error.into()),
            Err(LookError::Missing { .. }) if is_writer => return Ok(None),
            Err(LookError::Missing { replies }) => return Err(RoundError::Missing { replies }),
            Err(LookError::Unusable(unusable)) if replace => return Ok(Some(unusable.sequence)),
            Err(LookError::Unusable(unusable)) => return Err(unusable.into()),
        };
        if planted!("listed-nodes-added") {
            for (&node, addresses) in found.roster().members() {
                if let Some(address) = addresses.peer.clone()
                    && !self.members.contains_key(&node)
                {
                    // The next round tries again.
                    let _ = self
                        .replica
                        .change_group(GroupCommand::Add { node, address })
                        .await;
                }
            }
        }

        let sequence = found.sequence();
        if !found.roster().lists(self.members.keys()) && !self.have_members_changed() {
            return if replace {
                Ok(Some(sequence))
            } else {
                Err(RoundError::OtherMembers {
                    sequence,
                    found: found.roster().members().keys().copied().collect(),
                    own: self.members.keys().copied().collect(),
                })
            };
        }
        // On equal sequence numbers, prefer the item that other nodes will find.
        let known = self.known.as_ref().map(SignedRoster::sequence);
        if known <= Some(sequence) || planted!("older-list-taken") {
            self.know(found).await;
        }
        Ok(Some(sequence))
    }

    /// Adopts a list of this cluster's members that is at least as new as the known one.
    async fn know(&mut self, signed: SignedRoster) {
        if self.known.as_ref() == Some(&signed) {
            return;
        }
        tracing::info!(sequence = signed.sequence(), members = ?signed.roster().members(), "updated the member list from the DHT");
        self.hint(signed.roster());
        save(&self.host, &self.file, &signed).await;
        self.known = Some(signed);
    }

    fn hint(&self, roster: &Roster) {
        if planted!("hints-forgotten") {
            return;
        }
        for (&member, addresses) in roster.members() {
            if let Some(peer) = addresses.peer.clone().filter(|_| member != self.node) {
                self.replica.hint(member, peer);
            }
        }
    }

    /// Builds the member list: this node with its own addresses, and the others with those in `known`, falling back to
    /// the locally known ones.
    fn list(&self, known: Option<&Roster>) -> Result<Roster, RosterError> {
        let address = |(&member, peer): (&u64, &String)| {
            let known = known.and_then(|known| known.members().get(&member));
            let advertised = Addresses {
                peer: Some(peer.clone()).filter(|peer| !peer.is_empty()),
                client: None,
            };
            (member, known.cloned().unwrap_or(advertised))
        };
        let others = self
            .members
            .iter()
            .filter(|(member, _)| **member != self.node);
        let local = (self.node, self.addresses.clone());
        Roster::new(others.map(address).chain([local]).collect())
    }

    /// Updates the members from the replica. A node that is not a member yet keeps those of its configuration.
    async fn refresh_members(&mut self) {
        let Ok(status) = self.replica.status().await else {
            return;
        };
        let staying = status.members.into_iter();
        let staying = staying.filter(|member| member.role != MemberRole::Leaving);
        let members: BTreeMap<u64, String> = staying.map(|m| (m.id, m.address)).collect();
        if status.applied > 0 && members.contains_key(&self.node) {
            self.members = members;
        }
        self.decides = self.have_members_changed() && status.leader == Some(self.node);
    }

    /// Whether the cluster's members differ from the initial ones.
    fn have_members_changed(&self) -> bool {
        !self.members.keys().eq(&self.initial_members)
    }

    /// Returns whether the list lacks a membership change that this node must publish.
    async fn is_outdated(&mut self) -> bool {
        if self.secret.is_none() {
            return false;
        }
        self.refresh_members().await;
        let known = self.known.as_ref().map(SignedRoster::roster);
        self.decides && known.is_none_or(|known| !known.lists(self.members.keys()))
    }

    /// Returns whether this node republishes an unchanged item: the leader does, or any node if no leader is known. If
    /// the leader fails to, the item eventually expires, and the first node to notice stores it.
    async fn is_refresher(&self) -> bool {
        match self.replica.status().await {
            Ok(status) => status.leader.is_none_or(|leader| leader == self.node),
            Err(_) => false,
        }
    }

    async fn put(&self, signed: &SignedRoster, cas: Option<i64>) -> Result<Outcome, DhtError> {
        let request = Request::Put(PutRequest {
            value: signed.value().to_vec(),
            mutable: Some(SignedPut {
                key: self.name.key.0,
                salt: self.name.salt.as_bytes().to_vec(),
                sequence: signed.sequence(),
                signature: *signed.signature(),
                cas,
            }),
        });
        self.dht.run_via(Via::Any, request).await
    }
}

/// Completes when this node is leader in a term later than `led`.
async fn leads_anew(status: &mut watch::Receiver<Standing>, led: &mut Term) {
    loop {
        let now = *status.borrow_and_update();
        if now.leads && now.term > *led {
            *led = now.term;
            return;
        }
        if status.changed().await.is_err() {
            // The replica has stopped.
            return pending().await;
        }
    }
}

/// Returns the next sequence number: the time in microseconds, so that two writers do not collide, or the last number
/// plus one if that is higher.
fn next_sequence(last: Option<i64>, now: UnixTime) -> Result<i64, RoundError> {
    let now = i64::try_from(now.as_nanos() / 1_000).unwrap_or(i64::MAX);
    match last {
        None => Ok(now),
        Some(last) => last
            .checked_add(1)
            .map(|next| next.max(now))
            .ok_or(RoundError::Exhausted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_increase_regardless_of_the_clock() {
        let at = |micros: u64| UnixTime::from_nanos(micros * 1_000);
        assert_eq!(next_sequence(None, at(100)), Ok(100));
        assert_eq!(next_sequence(Some(57), at(100)), Ok(100));
        assert_eq!(next_sequence(Some(100), at(100)), Ok(101));
        assert_eq!(next_sequence(Some(5_000), at(100)), Ok(5_001));
        assert_eq!(
            next_sequence(Some(i64::MAX), at(100)),
            Err(RoundError::Exhausted)
        );
    }
}
