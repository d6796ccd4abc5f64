//! Answers etcd's methods on a node. [`grpc`] and [`gateway`] bring the requests, as protobuf.

mod auth;
mod background;
mod caller;
mod cluster;
pub(crate) mod gateway;
mod grpc;
mod keys;
mod lease;
mod lock;
mod maintenance;
mod metrics;
mod pulse;
mod watch;

pub(crate) use caller::Caller;
pub use maintenance::Backups;
pub use pulse::Pulse;

use super::{
    EtcdSection,
    lessor::Lessor,
    order::{Action, Applied, Order, read},
    users::Who,
    watchers::{Bounds, Watchers},
};
use crate::{EtcdMutant, Kv, api::Keeper, store::Card};
use bytes::Bytes;
use grpc::Requests;
use holdfast_api::Backend;
use holdfast_etcd::{Error, Message, Method, messages::*};
use holdfast_host::{BoxFuture, Host};
use holdfast_http::grpc::{PREFIX_BYTES, put_prefix};
use holdfast_replica::{
    Consistency, DATA_VERSION, Outcome, Rejection, ReplicaHandle, RequestError, lowest_version,
};
use rand_chacha::ChaCha8Rng;
use std::{
    ops::Deref,
    sync::{Arc, Mutex, MutexGuard, OnceLock},
    time::Duration,
};
use tokio::sync::{Notify, mpsc};

/// The data version that brought [`Order`]s.
const SINCE_VERSION: u32 = 14;
const _: () = assert!(SINCE_VERSION <= DATA_VERSION);
/// The longest time that a member may take to tell its data version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a request that has found no leader is tried again.
const RETRY: Duration = Duration::from_millis(25);

/// The parts of a node that etcd's interface uses.
pub struct EtcdParts {
    /// The host, API keys, limits and the audit log.
    pub backend: Arc<Backend>,
    /// The replica of the store.
    pub replica: ReplicaHandle<Kv>,
    /// It must observe that replica.
    pub pulse: Arc<Pulse>,
    /// Knows the quota.
    pub keeper: Keeper,
    /// The configuration. `name` and `client_urls` are filled in.
    pub config: EtcdSection,
    /// The cluster's identity.
    pub cluster_id: u64,
    /// This node's number.
    pub node: u64,
    /// Whether members encrypt.
    pub has_peer_tls: bool,
    /// `raft.election_timeout`
    pub election_timeout: Duration,
    /// `raft.max_clock_drift_ppm`
    pub drift_ppm: u32,
    /// `limits.request_timeout`
    pub request_timeout: Duration,
    /// Makes the node's backups.
    pub backups: Backups,
    /// A bug to plant.
    pub mutant: Option<EtcdMutant>,
}

/// etcd's interface on one node. Clones are the same.
#[derive(Clone)]
pub struct Etcd(Arc<Shared>);

/// The state behind an [`Etcd`].
#[doc(hidden)]
pub struct Shared {
    parts: EtcdParts,
    host: Host,
    rng: Mutex<ChaCha8Rng>,
    watchers: Mutex<Watchers>,
    /// Wakes the task that feeds the watchers. Both begin with the first watcher.
    feeder: OnceLock<Arc<Notify>>,
    lessor: Mutex<Lessor>,
    tokens: Mutex<caller::Tokens>,
    /// Each hash of a password takes a core for a while.
    hashing: tokio::sync::Semaphore,
    /// Lets one read at a time make a large answer, or hash the whole store.
    large_reads: tokio::sync::Semaphore,
    /// Held while the members are asked for their versions.
    meeting: tokio::sync::Mutex<()>,
    calls: metrics::Calls,
}

impl Deref for Etcd {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

/// The answer to a call, as the bytes of a gRPC body.
enum Reply {
    One(Bytes),
    /// Pieces as they come. An error is the last.
    Many(mpsc::Receiver<Result<Bytes, Error>>),
}

/// The sending end of [`Reply::Many`].
type Answers = mpsc::Sender<Result<Bytes, Error>>;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}

fn unanswered(error: RequestError) -> Error {
    match error {
        RequestError::Stopped | RequestError::Rejected(Rejection::NotMember) => Error::STOPPED,
        RequestError::Rejected(Rejection::NoLeader) => Error::NO_LEADER,
        RequestError::Rejected(Rejection::LeaderChanged) => Error::LEADER_CHANGED,
        RequestError::Rejected(Rejection::Overloaded) => Error::TOO_MANY_REQUESTS,
        RequestError::Rejected(Rejection::TooLarge) => Error::REQUEST_TOO_LARGE,
        RequestError::Rejected(Rejection::TimedOut) => Error::TIMED_OUT,
    }
}

impl Etcd {
    /// Starts no task. [`tend`](Etcd::tend) must run beside it.
    pub fn new(parts: EtcdParts) -> Etcd {
        let bounds = Bounds {
            watchers: parts.config.watchers,
            stream_bytes: parts.config.stream_bytes as usize,
            fragment_bytes: parts.config.request_bytes as usize,
        };
        let host = parts.backend.host.clone();
        Etcd(Arc::new(Shared {
            rng: Mutex::new(host.rng("etcd")),
            watchers: Mutex::new(Watchers::new(bounds, parts.mutant)),
            feeder: OnceLock::new(),
            lessor: Mutex::default(),
            tokens: Mutex::default(),
            hashing: tokio::sync::Semaphore::new(1),
            large_reads: tokio::sync::Semaphore::new(1),
            meeting: tokio::sync::Mutex::default(),
            calls: metrics::Calls::default(),
            host,
            parts,
        }))
    }

    /// Answers a call whose client is known.
    async fn answer(
        &self,
        method: Method,
        caller: Caller,
        mut requests: Requests,
    ) -> Result<Reply, Error> {
        use Method as M;
        if caller.needs_leader && !self.has_leader() {
            return Err(Error::NO_LEADER);
        }
        match method {
            M::Watch => return self.watch(caller, requests),
            M::LeaseKeepAlive => return self.keep_alive(caller, requests),
            _ => {}
        }
        let timeout = self.parts.backend.limits.body_timeout;
        let request = self.host.timeout(timeout, requests.only()).await;
        let request = request.map_err(|_| Error::TIMED_OUT)??;
        Ok(Reply::One(match method {
            M::Range => self.range(&caller, read(&request)?).await?,
            M::Put | M::DeleteRange => self.change(method, &caller, &request).await?,
            M::Snapshot => return Box::pin(self.snapshot(&caller)).await,
            M::Observe => return Box::pin(self.observe(caller, read(&request)?)).await,
            _ => self.answer_rare(method, &caller, &request).await?,
        }))
    }

    /// The other methods, each in a future of its own, so that those of the frequent ones stay small.
    fn answer_rare<'a>(
        &'a self,
        method: Method,
        caller: &'a Caller,
        request: &'a Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        match method.path().split('/').nth(1) {
            _ if method == Method::Txn => Box::pin(self.txn(caller, request)),
            _ if method == Method::Compact => Box::pin(self.compact(caller, request)),
            Some("etcdserverpb.Lease") => Box::pin(self.lease(method, caller, request)),
            Some("etcdserverpb.Cluster") => Box::pin(self.cluster(method, caller, request)),
            Some("etcdserverpb.Maintenance") => Box::pin(self.maintain(method, caller, request)),
            Some("etcdserverpb.Auth") => Box::pin(self.auth(method, caller, request)),
            _ => Box::pin(self.coordinate(method, caller, request)),
        }
    }

    /// Whether the store has data of version 14, which older programs would misread.
    pub fn is_used(&self) -> bool {
        self.parts.pulse.is_extended()
    }

    fn has_leader(&self) -> bool {
        self.parts.pulse.leader().is_some()
    }

    fn header(&self, revision: u64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.parts.cluster_id,
            member_id: self.parts.node,
            revision: revision as i64,
            raft_term: self.parts.pulse.term(),
        }
    }

    /// Frames an answer of `len` bytes that lacks its header. Every answer has that as its first field.
    fn frame(&self, revision: u64, len: usize, write: impl FnOnce(&mut Vec<u8>)) -> Bytes {
        let header = Some(self.header(revision));
        let head = Done { header };
        let len = head.encoded_len() + len;
        let mut frame = Vec::with_capacity(PREFIX_BYTES + len);
        put_prefix(len, &mut frame);
        head.encode_raw(&mut frame);
        write(&mut frame);
        frame.into()
    }

    fn reply(&self, revision: u64, answer: &impl Message) -> Bytes {
        self.frame(revision, answer.encoded_len(), |out| answer.encode_raw(out))
    }

    fn reply_applied(&self, applied: &Applied) -> Bytes {
        let write = |out: &mut Vec<u8>| out.extend_from_slice(&applied.answer);
        self.frame(applied.revision, applied.answer.len(), write)
    }

    /// Asks the replica, and again while it has no leader. etcd's clients expect to wait out an election, and do not repeat a write.
    async fn patiently<T, F: Future<Output = Result<T, RequestError>>>(
        &self,
        ask: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut since = None;
        loop {
            match ask().await {
                Err(RequestError::Rejected(Rejection::NoLeader | Rejection::LeaderChanged)) => {}
                answer => return answer.map_err(unanswered),
            }
            let now = self.host.now();
            if now.since(*since.get_or_insert(now)) >= self.parts.request_timeout {
                return Err(Error::TIMED_OUT);
            }
            self.host.sleep(RETRY).await;
        }
    }

    /// The store, with everything that was acknowledged before.
    pub(crate) async fn current(&self) -> Result<Kv, Error> {
        self.read(Consistency::Linearizable).await
    }

    /// The store as far as this node has it.
    async fn local(&self) -> Result<Kv, Error> {
        self.read(Consistency::Stale).await
    }

    async fn read(&self, consistency: Consistency) -> Result<Kv, Error> {
        self.patiently(|| self.parts.replica.read(consistency))
            .await
    }

    /// Refuses the first order of a cluster until all members have a program that applies it.
    pub(crate) async fn check_versions(&self) -> Result<(), Error> {
        if self.parts.pulse.is_extended() {
            return Ok(());
        }
        let _one_at_a_time = self.meeting.lock().await;
        if self.parts.pulse.is_extended() || self.current().await?.metadata.is_used {
            return Ok(());
        }
        let status = self.parts.replica.status().await.map_err(unanswered)?;
        let members = status.members.into_iter();
        let members = members.map(|member| (member.id, member.address)).collect();
        let host = self.parts.replica.host();
        if lowest_version(host, self.parts.node, &members, VERSION_TIMEOUT).await < SINCE_VERSION {
            let text = "etcdserver: not capable: before leases or the etcd API are first used, every member must report a version \
             that supports them. Start or upgrade all members";
            return Err(Error::new(Error::NOT_CAPABLE.code, text));
        }
        // Those who wait need not ask again.
        let first = Order::encode(&Who::Node, &Action::Sweep { changes: 0 }, &[]);
        self.propose(first).await.map(drop)
    }

    /// Replicates an order.
    async fn order(&self, who: &Who, action: Action, request: &[u8]) -> Result<Applied, Error> {
        if !self.parts.pulse.is_extended() {
            Box::pin(self.check_versions()).await?;
        }
        self.propose(Order::encode(who, &action, request)).await
    }

    async fn propose(&self, order: Bytes) -> Result<Applied, Error> {
        let (backend, replica) = (&self.parts.backend, &self.parts.replica);
        backend.begin_proposal().map_err(|_| Error::STOPPED)?;
        match self
            .patiently(|| replica.propose(None, order.clone()))
            .await
        {
            Ok((_, Outcome::Applied(outcome))) => Applied::decode(outcome),
            Ok((_, other)) => {
                unreachable!("unexpected outcome for a command without a session: {other:?}")
            }
            Err(error) => {
                self.calls.count_failed_proposal();
                Err(error)
            }
        }
    }

    /// This node's card, as its configuration has it.
    fn own_card(&self, store: &Kv) -> Card {
        let known = store.metadata.cards.get(&self.parts.node);
        Card {
            name: self.parts.config.name.clone(),
            client_urls: self.parts.config.client_urls.clone(),
            has_peer_tls: self.parts.has_peer_tls,
            was_learner: known.is_some_and(|card| card.was_learner),
        }
    }
}
