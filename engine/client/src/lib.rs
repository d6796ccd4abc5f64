//! A client for the REST API, built on a [`Host`].
//!
//! # Examples
//!
//! Create a key if it does not exist, and read it back:
//!
//! ```no_run
//! use holdfast_client::{Client, ClientConfig, ClientError, Condition, wire::Consistency};
//! use holdfast_host::Host;
//!
//! async fn create_greeting(host: &Host) -> Result<(), ClientError> {
//!     let config = ClientConfig::new(vec!["127.0.0.1:7480".to_owned()]);
//!     let client = Client::new(host, config);
//!
//!     let created = client.put(b"greeting", "hello", Condition::Absent).await?;
//!
//!     let reply = client.get(b"greeting", None, Consistency::Linearizable).await?;
//!     assert_eq!(reply.map(|reply| reply.pair.create_revision), Some(created.revision));
//!     Ok(())
//! }
//! ```

mod backup;
mod cluster;
mod watch;
pub mod wire;

pub use backup::{BackupQuery, BackupSink};
pub use watch::{Watch, WatchItem};

pub use holdfast_api::client::{Call, ClientConfig, ClientError, Effect, Retry, Sessions};

use crate::wire::{
    CompactReply, CompactRequest, Consistency, DeleteReply, GetReply, KeySet, NodeStatus, PutReply,
    RangeReply, StatusReply, TransferRequest, TxnReply, TxnRequest,
};
use bytes::Bytes;
use holdfast_api::{
    ProblemKind,
    client::{self, Content, Opened, Retries, decode},
    percent_encode,
};
use holdfast_host::Host;
use http::Method;
use std::{fmt::Write, ops::Deref};

/// Maximum number of keys in one batch of a large deletion.
const MAX_DELETE_BATCH: u64 = 10_000;

/// The precondition of a put or a delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// No precondition.
    #[default]
    None,
    /// The key was last modified at this revision.
    ModRevision(u64),
    /// The key exists.
    Exists,
    /// The key does not exist.
    Absent,
}

/// The parameters of a range read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeQuery {
    /// The keys to read.
    pub keys: KeySet,
    /// Maximum number of keys; `None` for the node's limit.
    pub limit: Option<u64>,
    /// The revision to read at; `None` for the current revision.
    pub revision: Option<u64>,
    /// The pagination cursor: the previous page's `next`.
    pub cursor: Option<String>,
    /// Whether to omit the values.
    pub keys_only: bool,
    /// Whether to return only the number of keys.
    pub count_only: bool,
    /// The consistency level of the read.
    pub consistency: Consistency,
}

/// A cluster client with a method for each operation. Clones share connections and the session.
#[derive(Clone)]
pub struct Client(client::Client);

/// Gives access to the client core, which can call any operation.
impl Deref for Client {
    type Target = client::Client;

    fn deref(&self) -> &client::Client {
        &self.0
    }
}

/// Adds the headers of a condition.
fn with_condition(mut call: Call, condition: Condition) -> Call {
    let header = match condition {
        Condition::None => return call,
        Condition::ModRevision(revision) => (http::header::IF_MATCH, format!("\"{revision}\"")),
        Condition::Exists => (http::header::IF_MATCH, "*".to_owned()),
        Condition::Absent => (http::header::IF_NONE_MATCH, "*".to_owned()),
    };
    call.headers.push(header);
    call
}

impl Client {
    /// Creates a client without connecting.
    ///
    /// # Panics
    /// If there are no endpoints.
    pub fn new(host: &Host, config: ClientConfig) -> Self {
        Client(client::Client::new(host, config))
    }

    /// Puts a key.
    pub async fn put(
        &self,
        key: &[u8],
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<PutReply, ClientError> {
        let mut call = Call::new(Method::PUT, key_target(key), Effect::Command);
        call.body = Content::Bytes(value.into());
        self.call(with_condition(call, condition)).await
    }

    /// Puts a key that is deleted when its lease ends.
    pub async fn put_leased(
        &self,
        key: &[u8],
        value: impl Into<Bytes>,
        condition: Condition,
        lease: &str,
    ) -> Result<PutReply, ClientError> {
        let lease = holdfast_api::percent_encode(lease.as_bytes());
        let target = format!("{}?lease={lease}", key_target(key));
        let mut call = Call::new(Method::PUT, target, Effect::Command);
        call.body = Content::Bytes(value.into());
        self.call(with_condition(call, condition)).await
    }

    /// Reads a key at `revision`, or at the current revision. Returns `None` if the key does not exist.
    pub async fn get(
        &self,
        key: &[u8],
        revision: Option<u64>,
        consistency: Consistency,
    ) -> Result<Option<GetReply>, ClientError> {
        let mut target = format!("{}?consistency={}", key_target(key), consistency.as_str());
        if let Some(revision) = revision {
            write!(target, "&revision={revision}").expect("writing to a String cannot fail");
        }
        match self
            .call(Call::new(Method::GET, target, Effect::Read))
            .await
        {
            Ok(reply) => Ok(Some(reply)),
            Err(error) if error.problem_kind() == Some(ProblemKind::KeyNotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes a key. Succeeds if the key does not exist.
    pub async fn delete(
        &self,
        key: &[u8],
        condition: Condition,
    ) -> Result<DeleteReply, ClientError> {
        let call = Call::new(Method::DELETE, key_target(key), Effect::Command);
        self.call(with_condition(call, condition)).await
    }

    /// Deletes a set of keys atomically.
    pub async fn delete_range(&self, keys: &KeySet) -> Result<DeleteReply, ClientError> {
        let target = format!("/v1/kv/range?{}", key_set_query(keys));
        self.call(Call::new(Method::DELETE, target, Effect::Command))
            .await
    }

    /// Deletes all keys that start with `prefix`: atomically if the cluster's limits allow, otherwise in batches, each
    /// at its own revision. Calls `on_progress` after each batch with the number of keys deleted so far.
    pub async fn delete_prefix(
        &self,
        prefix: &[u8],
        mut on_progress: impl FnMut(u64),
    ) -> Result<DeleteReply, ClientError> {
        let is_too_large =
            |error: &ClientError| error.problem_kind() == Some(ProblemKind::TooLarge);
        let mut query = RangeQuery {
            keys: KeySet::prefix(prefix.to_vec()),
            keys_only: true,
            ..RangeQuery::default()
        };
        match self.delete_range(&query.keys).await {
            Err(error) if is_too_large(&error) => {}
            done => return done,
        }
        let mut deleted = 0;
        let mut batch_size = MAX_DELETE_BATCH;
        loop {
            query.limit = Some(batch_size);
            let page = self.range(&query).await?;
            let (Some(first), Some(last)) = (page.kvs.first(), page.kvs.last()) else {
                let revision = page.revision;
                let prev_kvs = Vec::new();
                return Ok(DeleteReply {
                    revision,
                    deleted,
                    prev_kvs,
                });
            };
            let after = [&last.key.0[..], &[0]].concat();
            let batch = KeySet {
                start: Some(first.key.clone()),
                end: Some(after.clone().into()),
                ..KeySet::default()
            };
            match self.delete_range(&batch).await {
                // The keys are long, or the range still contains many tombstones.
                Err(error) if is_too_large(&error) && page.kvs.len() > 1 => {
                    batch_size = page.kvs.len() as u64 / 2
                }
                done => {
                    deleted += done?.deleted;
                    batch_size = (batch_size * 2).min(MAX_DELETE_BATCH);
                    on_progress(deleted);
                    query.keys = KeySet {
                        start: Some(after.into()),
                        end: after_prefix(prefix).map(Into::into),
                        ..KeySet::default()
                    };
                }
            }
        }
    }

    /// Reads a range of keys.
    pub async fn range(&self, query: &RangeQuery) -> Result<RangeReply, ClientError> {
        let mut target = format!(
            "/v1/kv/range?{}&consistency={}",
            key_set_query(&query.keys),
            query.consistency.as_str()
        );
        let numbers = [("limit", query.limit), ("revision", query.revision)];
        for (name, number) in numbers {
            if let Some(number) = number {
                write!(target, "&{name}={number}").expect("writing to a String cannot fail");
            }
        }
        if let Some(cursor) = &query.cursor {
            write!(target, "&cursor={cursor}").expect("writing to a String cannot fail");
        }
        let switches = [
            ("keys_only", query.keys_only),
            ("count_only", query.count_only),
        ];
        for (name, _) in switches.into_iter().filter(|(_, on)| *on) {
            write!(target, "&{name}=true").expect("writing to a String cannot fail");
        }
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    /// Executes a transaction.
    pub async fn txn(&self, request: &TxnRequest) -> Result<TxnReply, ClientError> {
        let call = Call::new(Method::POST, "/v1/kv/txn", Effect::Command);
        self.call(call.json(request)).await
    }

    /// Compacts the history before `revision`.
    pub async fn compact(&self, revision: u64) -> Result<CompactReply, ClientError> {
        let call = Call::new(Method::POST, "/v1/kv/compact", Effect::Command);
        self.call(call.json(&CompactRequest { revision })).await
    }

    /// Watches keys starting at revision `from`, or at the current revision.
    pub fn watch(&self, keys: KeySet, from: Option<u64>) -> Watch {
        Watch::new(self.clone(), keys, from)
    }

    /// Returns the status of the node at `endpoint`. Makes a single attempt, regardless of [`ClientConfig::retry`].
    pub async fn status(&self, endpoint: &str) -> Result<StatusReply, ClientError> {
        self.ask_one(endpoint, "/v1/status").await
    }

    /// Like `status`, with a digest of the whole replicated state. Takes time proportional to the size of that state.
    pub async fn status_with_digest(&self, endpoint: &str) -> Result<StatusReply, ClientError> {
        self.ask_one(endpoint, "/v1/status?digest=true").await
    }

    /// Like [`status`](Self::status), with the node's background tasks.
    pub async fn node_status(&self, endpoint: &str) -> Result<NodeStatus, ClientError> {
        self.ask_one(endpoint, "/v1/status").await
    }

    /// Like [`status_with_digest`](Self::status_with_digest), with the node's background tasks.
    pub async fn node_status_with_digest(&self, endpoint: &str) -> Result<NodeStatus, ClientError> {
        self.ask_one(endpoint, "/v1/status?digest=true").await
    }

    /// Succeeds when a node reports that it is ready.
    pub async fn ready(&self) -> Result<(), ClientError> {
        let call = Call::new(Method::GET, "/readyz", Effect::Read);
        self.send(&call).await.map(drop)
    }

    /// Requests a leadership transfer to node `to`. Check the status to see whether it succeeded.
    pub async fn transfer_leader(&self, to: u64) -> Result<(), ClientError> {
        let call = Call::new(Method::POST, "/v1/cluster/transfer", Effect::Read);
        self.send(&call.json(&TransferRequest { to }))
            .await
            .map(|_| ())
    }
}

fn key_target(key: &[u8]) -> String {
    format!("/v1/kv/keys/{}", percent_encode(key))
}

fn key_set_query(keys: &KeySet) -> String {
    let mut query = String::new();
    let parameters = [
        ("key", &keys.key),
        ("prefix", &keys.prefix),
        ("start", &keys.start),
        ("end", &keys.end),
    ];
    for (name, key) in parameters {
        if let Some(key) = key {
            let separator = if query.is_empty() { "" } else { "&" };
            let key = percent_encode(&key.0);
            write!(query, "{separator}{name}={key}").expect("writing to a String cannot fail");
        }
    }
    query
}

/// Returns the first key after all keys that start with `prefix`, or `None` if there is none.
pub fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < 0xff {
            end.push(last + 1);
            return Some(end);
        }
    }
    None
}
