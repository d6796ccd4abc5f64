//! Everything that clients have asked and were told. Times are true ones.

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
    /// The highest revision that anybody was told.
    pub newest: i64,
    /// The revisions after [`EMPTY`], as the first scribe got them.
    pub revisions: Vec<Revision>,
    /// The revision at which the store has come to rest.
    pub last: Option<i64>,
    /// The highest compaction that was sent, and the highest that was acknowledged.
    pub compacting: i64,
    pub compacted: i64,
    pub answered: Vec<Answered>,
    pub unanswered: Vec<Asked>,
    pub watches: Vec<Watch>,
    pub leases: BTreeMap<i64, Lease>,
    pub turns: Vec<Turn>,
    /// Answers to the question who leads the election.
    pub leaders: Vec<(i64, KeyValue)>,
    /// Hashes by their revision and that of the compaction, each with the first node that told it.
    pub hashes: BTreeMap<(i64, i64), (u32, u32)>,
    /// Authentication may be on, so clients log in.
    pub has_users: bool,
    /// The number of values that were made up.
    pub values: u64,
}

impl Book {
    /// The last revision that the scribes have.
    pub fn recorded(&self) -> i64 {
        EMPTY + self.revisions.len() as i64
    }
}

pub struct Revision {
    pub events: Vec<Event>,
    pub seen_at: Duration,
}

/// A request on keys. A range, put or deletion stands as a transaction of one step.
pub struct Asked {
    pub txn: TxnRequest,
    /// The newest revision when it was sent.
    pub after: i64,
    /// Reads before this revision must fail.
    pub compacted: i64,
}

pub struct Answered {
    pub asked: Asked,
    pub node: u32,
    pub revision: i64,
    pub answer: TxnResponse,
}

/// One watcher on one stream.
pub struct Watch {
    pub node: u32,
    /// It names its first revision, also if the node has chosen that.
    pub request: WatchCreateRequest,
    pub told: Vec<Told>,
}

pub enum Told {
    /// One answer, and the highest compaction that had been sent by then.
    Events(Vec<Event>, i64),
    Progress(i64),
}

#[derive(Default)]
pub struct Lease {
    /// The end of the time that its grant and renewals have promised.
    pub promised: Duration,
    /// Its owner has let go of it, or of its key.
    pub released_at: Option<Duration>,
    /// A node has said that it is gone.
    pub missed_at: Option<Duration>,
}

/// A client was told that it holds the lock or leads the election.
pub struct Turn {
    pub queue: &'static str,
    pub key: Bytes,
    pub revision: i64,
}
