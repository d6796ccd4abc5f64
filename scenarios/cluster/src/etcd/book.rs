//! The record of all client requests and responses. Times are true simulation times.

use bytes::Bytes;
use holdfast_etcd::messages::*;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The revision of an empty store.
pub const EMPTY: i64 = 1;

#[derive(Clone, Default)]
pub struct Shared(Arc<Mutex<Book>>);

impl Shared {
    pub fn open(&self) -> MutexGuard<'_, Book> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub struct Book {
    /// The highest revision that any client has observed.
    pub newest: i64,
    /// The revisions after [`EMPTY`], as first received by a recorder.
    pub revisions: Vec<Revision>,
    /// The final revision, once the store has quiesced.
    pub last: Option<i64>,
    /// The highest compaction that was sent, and the highest that was acknowledged.
    pub compacting: i64,
    pub compacted: i64,
    pub completed: Vec<Completion>,
    pub unanswered: Vec<Invocation>,
    /// The revision of each completed write, with the time at which it was sent.
    pub writes: Vec<(i64, Duration)>,
    /// The responses to REST range requests, each with the highest observed revision when it was sent.
    pub rest_ranges: Vec<(i64, serde_json::Value)>,
    pub watches: Vec<Watch>,
    pub leases: BTreeMap<i64, Lease>,
    pub turns: Vec<Turn>,
    /// The responses to queries for the election's leader.
    pub leaders: Vec<(i64, KeyValue)>,
    /// Hashes by revision and compaction revision, each with the first node that reported it.
    pub hashes: BTreeMap<(i64, i64), (u32, u32)>,
    /// Whether authentication may be enabled, so that clients must log in.
    pub has_users: bool,
    /// The number of values generated.
    pub values: u64,
}

impl Book {
    /// Returns the last recorded revision.
    pub fn recorded(&self) -> i64 {
        EMPTY + self.revisions.len() as i64
    }
}

pub struct Revision {
    pub events: Vec<Event>,
    pub seen_at: Duration,
}

/// A key-value request. A range, put or delete is represented as a single-step transaction.
pub struct Invocation {
    pub txn: TxnRequest,
    /// The highest observed revision when the request was sent.
    pub after: i64,
    /// Reads before this revision must fail.
    pub compacted: i64,
}

pub struct Completion {
    pub invocation: Invocation,
    pub node: u32,
    pub revision: i64,
    pub response: TxnResponse,
}

/// One watcher on one stream.
pub struct Watch {
    pub node: u32,
    /// Always has a start revision, even if the node chose it.
    pub request: WatchCreateRequest,
    pub received: Vec<Notification>,
}

pub enum Notification {
    /// The events of one response, and the highest compaction sent by then.
    Events(Vec<Event>, i64),
    Progress(i64),
}

#[derive(Default)]
pub struct Lease {
    /// The time until which its grant and renewals guarantee the lease.
    pub promised: Duration,
    pub ttl: Duration,
    /// The time at which its owner released the lease or its key.
    pub released_at: Option<Duration>,
    /// The time at which a node reported the lease as gone.
    pub missed_at: Option<Duration>,
}

/// A response that granted a client the lock or the leadership of the election.
pub struct Turn {
    pub queue: &'static str,
    pub key: Bytes,
    pub revision: i64,
}
