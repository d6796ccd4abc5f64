//! Client operations: keys, ranges, transactions, watches, leases and locks.

pub mod convert;
pub mod import;
mod keys;
mod leased;
pub mod leases;
mod quota;
mod range;
mod table;
mod txn;
pub mod types;
mod watch;

pub use keys::conditions;
pub use quota::{Keeper, full};
pub use table::{MANIFEST, SERVICE};

use bytes::Bytes;
use holdfast_api::{
    Backend, Consistency, Problem, ProblemKind, Scope, backend::unread, table::Call,
};
use holdfast_kv_core::{KeyRange, Kv};
use holdfast_replica::{Outcome, ReplicaHandle, Session};
use std::sync::Arc;
use watch::Watches;

/// Limits on keys, commands and range reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvLimits {
    /// The maximum size of a key, in bytes.
    pub key_bytes: u64,
    /// The maximum size of an encoded command, in bytes.
    pub command_bytes: u64,
    /// The maximum number of pairs in a range response.
    pub range_keys: usize,
    /// The maximum bytes of keys and values in a range response.
    pub range_bytes: u64,
}

/// The state shared by the service's handlers.
pub struct KvApi {
    backend: Arc<Backend>,
    replica: ReplicaHandle<Kv>,
    limits: KvLimits,
    watches: Watches,
    keeper: Option<Keeper>,
}

/// Returns the state shared by the service's handlers.
fn kv<'a>(call: &Call<'a>) -> &'a KvApi {
    call.parts.get().expect("the node brings its store")
}

/// Rejects (403) a client that lacks `scope` for any of these keys. Every operation must call this, because the
/// dispatcher admits a client that has the scope for any prefix.
fn check_scope(call: &Call<'_>, scope: Scope, keys: &KeyRange) -> Result<(), Problem> {
    let identity = call.identity.as_ref();
    identity.map_or(Ok(()), |identity| {
        identity.check_keys(scope, |prefix| keys.is_under(prefix))
    })
}

/// Checks the scope for a write. If the response includes previous values (`returns_previous`), the client also needs read access.
fn check_change(call: &Call<'_>, keys: &KeyRange, returns_previous: bool) -> Result<(), Problem> {
    check_scope(call, Scope::KV_WRITE, keys)?;
    if returns_previous {
        check_scope(call, Scope::KV_READ, keys)
    } else {
        Ok(())
    }
}

/// Like [`check_scope`], for one key.
fn check_key_scope(call: &Call<'_>, scope: Scope, key: &[u8]) -> Result<(), Problem> {
    let identity = call.identity.as_ref();
    identity.map_or(Ok(()), |identity| {
        identity.check_keys(scope, |prefix| key.starts_with(prefix))
    })
}

/// Like [`check_change`], for one key.
fn check_key_change(call: &Call<'_>, key: &[u8], returns_previous: bool) -> Result<(), Problem> {
    check_key_scope(call, Scope::KV_WRITE, key)?;
    if returns_previous {
        check_key_scope(call, Scope::KV_READ, key)?;
    }
    Ok(())
}

impl KvApi {
    /// Creates the API for this replica's store.
    pub fn new(backend: Arc<Backend>, replica: ReplicaHandle<Kv>, limits: KvLimits) -> KvApi {
        let watches = Watches::start(&backend.host, &backend.listeners, replica.clone());
        KvApi {
            backend,
            replica,
            limits,
            watches,
            keeper: None,
        }
    }

    /// Enforces the quota of `keeper`.
    #[must_use]
    pub fn with_keeper(mut self, keeper: Keeper) -> KvApi {
        self.keeper = Some(keeper);
        self
    }

    /// Returns a snapshot of the store with the given consistency.
    async fn read(&self, consistency: Consistency) -> Result<Kv, Problem> {
        self.replica.read(consistency.into()).await.map_err(unread)
    }

    /// Replicates an encoded command and returns its encoded outcome.
    async fn propose(&self, session: Option<Session>, command: Bytes) -> Result<Bytes, Problem> {
        self.backend.begin_proposal()?;
        let proposed = self.replica.propose(session, command).await;
        let (index, outcome) = proposed.map_err(|error| self.backend.not_proposed(error))?;
        let problem = match outcome {
            Outcome::Applied(bytes) | Outcome::Duplicate(bytes) => return Ok(bytes),
            Outcome::NotRetained => Problem::new(
                ProblemKind::OutcomeNotRetained,
                "an earlier attempt with this session and sequence number was already applied",
            ),
            Outcome::StaleSequence => Problem::new(
                ProblemKind::StaleSequence,
                "the session has already applied a command with a higher sequence number",
            ),
            Outcome::SequenceReused => Problem::new(
                ProblemKind::SequenceReused,
                "the session already used this sequence number for a different command; this command was not applied",
            ),
            Outcome::UnknownSession => Problem::new(
                ProblemKind::UnknownSession,
                "a session must start at sequence 1, and expires after a long idle period; start a new session, using \
                 this problem's `index` as the first 16 digits of its ID",
            ),
        };
        Err(problem.with("index", index))
    }

    fn check_key(&self, key: &Bytes) -> Result<(), Problem> {
        if key.is_empty() {
            return Err(Problem::bad_request("the key must not be empty"));
        }
        let limit = self.limits.key_bytes;
        check_size("the key", key.len(), limit)
    }
}

fn check_size(label: &str, len: usize, limit: u64) -> Result<(), Problem> {
    if len as u64 <= limit {
        return Ok(());
    }
    let detail = format!("{label} is {len} bytes; the limit is {limit}");
    Err(Problem::new(ProblemKind::TooLarge, detail).with("limit", limit))
}
