//! Serves etcd's methods on a node. [`grpc`] and [`gateway`] deliver the requests as protobuf.

mod auth;
mod background;
mod cached_status;
mod caller;
mod cluster;
pub(crate) mod gateway;
mod grpc;
mod keys;
mod lease;
mod lock;
mod maintenance;
mod metrics;
mod watch;

pub use cached_status::Pulse;
pub(crate) use caller::Caller;
pub(crate) use lease::MAX_TTL;
pub use maintenance::Backups;

use super::{
    EtcdSection,
    command::{Action, Applied, EtcdCommand, read},
    lessor::Lessor,
    users::Principal,
    watchers::{Bounds, Watchers},
};
use crate::api::Keeper;
use bytes::Bytes;
use grpc::Requests;
use holdfast_api::Backend;
use holdfast_etcd::{Error, Message, Method, messages::*};
use holdfast_host::{BoxFuture, Host};
use holdfast_http::grpc::{PREFIX_BYTES, put_prefix};
use holdfast_kv_core::{Card, Kv};
use holdfast_planted::planted;
use holdfast_replica::{Consistency, Outcome, Rejection, ReplicaHandle, RequestError};
use rand_chacha::ChaCha8Rng;
use std::{
    ops::Deref,
    sync::{Arc, Mutex, MutexGuard, OnceLock},
    time::Duration,
};
use tokio::sync::{Notify, mpsc};

/// The delay before retrying a request that found no leader.
const RETRY: Duration = Duration::from_millis(25);

/// The node components that the etcd API uses.
pub struct EtcdParts {
    /// The host, API keys, limits and the audit log.
    pub backend: Arc<Backend>,
    /// The replica of the store.
    pub replica: ReplicaHandle<Kv>,
    /// The observer of that replica.
    pub pulse: Arc<Pulse>,
    /// The enforcer of the quota.
    pub keeper: Keeper,
    /// The configuration. `name` and `client_urls` are filled in.
    pub config: EtcdSection,
    /// The cluster ID.
    pub cluster_id: u64,
    /// This node's ID.
    pub node: u64,
    /// Whether peer connections use TLS.
    pub has_peer_tls: bool,
    /// `raft.election_timeout`
    pub election_timeout: Duration,
    /// `raft.max_clock_drift_ppm`
    pub drift_ppm: u32,
    /// `limits.request_timeout`
    pub request_timeout: Duration,
    /// The source of the node's backups.
    pub backups: Backups,
}

/// The etcd API on one node. Clones share the same state.
#[derive(Clone)]
pub struct Etcd(Arc<Shared>);

/// The shared state of an [`Etcd`].
pub struct Shared {
    parts: EtcdParts,
    host: Host,
    rng: Mutex<ChaCha8Rng>,
    watchers: Mutex<Watchers>,
    /// Wakes the task that feeds the watchers. Both are created with the first watcher.
    feeder: OnceLock<Arc<Notify>>,
    lessor: Mutex<Lessor>,
    tokens: Mutex<caller::Tokens>,
    /// Limits concurrent password hashing, which is CPU-intensive.
    hashing: tokio::sync::Semaphore,
    /// Allows one read at a time to build a large response or hash the whole store.
    large_reads: tokio::sync::Semaphore,
    calls: metrics::Calls,
}

impl Deref for Etcd {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

/// The response to a call, as the bytes of a gRPC body.
enum Reply {
    One(Bytes),
    /// A stream of chunks. An error ends the stream.
    Many(mpsc::Receiver<Result<Bytes, Error>>),
}

/// The sending end of [`Reply::Many`].
type ResponseSender = mpsc::Sender<Result<Bytes, Error>>;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}

/// Locks although a holder has panicked, as it does when it reads a corrupt file. The value may be partly updated.
fn locked_after_panic<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn to_etcd_error(error: RequestError) -> Error {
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
    /// Creates the API without starting any task. The caller must run [`tend`](Etcd::tend).
    pub fn new(parts: EtcdParts) -> Etcd {
        let mut bounds = Bounds {
            watchers: parts.config.watchers,
            stream_bytes: parts.config.stream_bytes as usize,
            fragment_bytes: parts.config.request_bytes as usize,
        };
        if planted!("watch-buffer-unbounded") {
            bounds.stream_bytes = usize::MAX;
        }
        let host = parts.backend.host.clone();
        Etcd(Arc::new(Shared {
            rng: Mutex::new(host.rng("etcd")),
            watchers: Mutex::new(Watchers::new(bounds)),
            feeder: OnceLock::new(),
            lessor: Mutex::default(),
            tokens: Mutex::default(),
            hashing: tokio::sync::Semaphore::new(1),
            large_reads: tokio::sync::Semaphore::new(1),
            calls: metrics::Calls::default(),
            host,
            parts,
        }))
    }

    /// Handles a call from an authenticated client.
    async fn dispatch(
        &self,
        method: Method,
        caller: Caller,
        mut requests: Requests,
    ) -> Result<Reply, Error> {
        use Method as M;
        // A removed member's copy is outdated. Its status remains available to operators.
        if method != M::Status && self.parts.backend.check_member().is_err() {
            return Err(Error::STOPPED);
        }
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
            _ => self.dispatch_rare(method, &caller, &request).await?,
        }))
    }

    /// Handles the less frequent methods in boxed futures, to keep the future of the frequent ones small.
    fn dispatch_rare<'a>(
        &'a self,
        method: Method,
        caller: &'a Caller,
        request: &'a Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        if method == Method::Txn {
            return Box::pin(self.txn(caller, request));
        }
        if method == Method::Compact {
            return Box::pin(self.compact(caller, request));
        }
        match method.path().split('/').nth(1) {
            Some("etcdserverpb.Lease") => Box::pin(self.lease(method, caller, request)),
            Some("etcdserverpb.Cluster") => Box::pin(self.cluster(method, caller, request)),
            Some("etcdserverpb.Maintenance") => Box::pin(self.maintain(method, caller, request)),
            Some("etcdserverpb.Auth") => Box::pin(self.auth(method, caller, request)),
            _ => Box::pin(self.coordinate(method, caller, request)),
        }
    }

    /// Whether the store has applied an etcd command, and so needs data version 14.
    pub fn is_used(&self) -> bool {
        self.parts.pulse.is_used()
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

    /// Frames a response of `len` bytes, prepending the header, which is the first field of every response.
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

    fn reply(&self, revision: u64, response: &impl Message) -> Bytes {
        self.frame(revision, response.encoded_len(), |out| {
            response.encode_raw(out)
        })
    }

    fn reply_applied(&self, applied: &Applied) -> Bytes {
        let write = |out: &mut Vec<u8>| out.extend_from_slice(&applied.response);
        self.frame(applied.revision, applied.response.len(), write)
    }

    /// Sends a request to the replica, retrying while there is no leader. etcd clients expect a request to wait out an
    /// election, and do not retry writes.
    async fn with_retries<T, F: Future<Output = Result<T, RequestError>>>(
        &self,
        send: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut since = None;
        loop {
            match send().await {
                Err(RequestError::Rejected(Rejection::NoLeader | Rejection::LeaderChanged)) => {}
                result => return result.map_err(to_etcd_error),
            }
            let now = self.host.now();
            if now.since(*since.get_or_insert(now)) >= self.parts.request_timeout {
                return Err(Error::TIMED_OUT);
            }
            self.host.sleep(RETRY).await;
        }
    }

    /// Returns a linearizable snapshot of the store.
    pub(crate) async fn current(&self) -> Result<Kv, Error> {
        self.read(Consistency::Linearizable).await
    }

    /// Returns this node's local snapshot of the store, which may be stale.
    async fn local(&self) -> Result<Kv, Error> {
        self.read(Consistency::Stale).await
    }

    async fn read(&self, consistency: Consistency) -> Result<Kv, Error> {
        self.with_retries(|| self.parts.replica.read(consistency))
            .await
    }

    /// Replicates a command.
    async fn replicate(
        &self,
        principal: &Principal,
        action: Action,
        request: &[u8],
    ) -> Result<Applied, Error> {
        self.propose(EtcdCommand::encode(principal, &action, request))
            .await
    }

    async fn propose(&self, command: Bytes) -> Result<Applied, Error> {
        let backend = &self.parts.backend;
        let replica = &self.parts.replica;
        backend.begin_proposal().map_err(|_| Error::STOPPED)?;
        match self
            .with_retries(|| replica.propose(None, command.clone()))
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

    /// Returns this node's member attributes, from its configuration.
    fn local_attributes(&self, store: &Kv) -> Card {
        let known = store.metadata.cards.get(&self.parts.node);
        Card {
            name: self.parts.config.name.clone(),
            client_urls: self.parts.config.client_urls.clone(),
            has_peer_tls: self.parts.has_peer_tls,
            was_learner: known.is_some_and(|card| card.was_learner),
        }
    }
}
