//! The scenario's calls over HTTP, using the engine's own client. Used by the full lane and against real processes.

use holdfast_api::ProblemKind;
use holdfast_client::{
    Client, ClientError, Condition, RangeQuery,
    wire::{
        Compare, CompareTarget, Key, KeySet, KeyValue, Operator, TxnOp, TxnPut, TxnReply,
        TxnRequest, TxnResult, Value, WatchEvent,
    },
};
use holdfast_kv_fast_lane::{
    check::kv::{Body, Call, Change, Found, Response},
    workload::{is_command, key_bytes, key_number, value_bytes, value_number},
};

/// The number of keys per page, for clients that paginate.
const PAGE: u64 = 2;

/// The method that a client uses for put and compare-and-set. All must have the same semantics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareBy {
    /// In a transaction that returns the previous value.
    Txn,
    /// By the key's entity tag.
    Tag,
    /// By entity tag, with paginated range reads.
    TagAndPages,
}

/// Executes a call.
///
/// # Errors
/// Returns the client's error. Unless [`ClientError::is_definite`] is true, the call may have been executed.
pub async fn execute(client: &Client, by: CompareBy, call: &Call) -> Result<Response, ClientError> {
    match *call {
        Call::PutMany { .. } => {
            let reply = client.txn(&put_all(call)).await?;
            Ok(response(reply.revision, Body::Put))
        }
        Call::Put { key, value } if by == CompareBy::Txn => {
            let reply = client.txn(&put_and_return(key, value)).await?;
            Ok(response(reply.revision, Body::Put))
        }
        Call::Put { key, value } => {
            let key = key_bytes(key);
            let put = client.put(&key, value_bytes(value), Condition::None);
            Ok(response(put.await?.revision, Body::Put))
        }
        Call::Delete { key } => {
            let reply = client.delete(&key_bytes(key), Condition::None).await?;
            Ok(response(reply.revision, Body::Deleted(reply.deleted == 1)))
        }
        Call::CompareAndSet {
            key,
            expected,
            value,
        } if by == CompareBy::Txn => {
            let request = compare_and_set(key, expected, value);
            let reply = client.txn(&request).await?;
            if reply.succeeded {
                assert_eq!(
                    replaced(&reply),
                    expected,
                    "the revision of the value that {call} replaced"
                );
            }
            Ok(response(
                reply.revision,
                Body::CompareAndSet(reply.succeeded),
            ))
        }
        Call::CompareAndSet {
            key,
            expected,
            value,
        } => {
            let condition = match expected {
                0 => Condition::Absent,
                revision => Condition::ModRevision(revision),
            };
            let key = key_bytes(key);
            let put = client.put(&key, value_bytes(value), condition);
            conditional(put.await.map(|reply| reply.revision))
        }
        // Use a range read: a single-key get does not report the revision when the key is missing.
        Call::Get { key } => read(client, KeySet::one(key_bytes(key))).await,
        Call::Range { from, to } if by == CompareBy::TagAndPages => {
            read_pages(client, key_range(from..to)).await
        }
        Call::Range { from, to } => read(client, key_range(from..to)).await,
    }
}

/// Reads a range page by page. All pages must report the revision of the first.
async fn read_pages(client: &Client, keys: KeySet) -> Result<Response, ClientError> {
    let mut query = RangeQuery {
        keys,
        limit: Some(PAGE),
        ..RangeQuery::default()
    };
    let mut all = Vec::new();
    let mut revision = None;
    loop {
        let page = client.range(&query).await?;
        let first = *revision.get_or_insert(page.revision);
        assert_eq!(
            page.revision, first,
            "all pages must have the same revision"
        );
        all.extend(page.kvs.iter().map(found));
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(response(first, Body::Read(all)));
        }
    }
}

async fn read(client: &Client, keys: KeySet) -> Result<Response, ClientError> {
    let query = RangeQuery {
        keys,
        ..RangeQuery::default()
    };
    let reply = client.range(&query).await?;
    assert!(!reply.more, "the keys must fit in one response");
    let found = reply.kvs.iter().map(found).collect();
    Ok(response(reply.revision, Body::Read(found)))
}

fn response(revision: u64, body: Body) -> Response {
    Response { revision, body }
}

/// Converts the result of a conditional put, whether or not its condition held.
fn conditional(result: Result<u64, ClientError>) -> Result<Response, ClientError> {
    match result {
        Ok(revision) => Ok(response(revision, Body::CompareAndSet(true))),
        Err(ClientError::Rejected(problem)) if problem.kind == ProblemKind::PreconditionFailed => {
            let revision = problem.extra.get("revision").and_then(|r| r.as_u64());
            let revision = revision.expect("a failed precondition reports the revision");
            Ok(response(revision, Body::CompareAndSet(false)))
        }
        Err(error) => Err(error),
    }
}

/// Builds a put that returns the previous value, so its outcome can be as large as the largest value.
fn put_and_return(key: u32, value: u64) -> TxnRequest {
    let put = TxnPut {
        key: Key(key_bytes(key)),
        value: Value(value_bytes(value)),
        prev_kv: true,
    };
    TxnRequest {
        compare: Vec::new(),
        success: vec![TxnOp::Put(put)],
        failure: Vec::new(),
    }
}

fn put_all(call: &Call) -> TxnRequest {
    let puts = call.puts().map(|(key, value)| {
        TxnOp::Put(TxnPut {
            key: Key(key_bytes(key)),
            value: Value(value_bytes(value)),
            prev_kv: true,
        })
    });
    TxnRequest {
        compare: Vec::new(),
        success: puts.collect(),
        failure: Vec::new(),
    }
}

fn compare_and_set(key: u32, expected: u64, value: u64) -> TxnRequest {
    TxnRequest {
        compare: vec![Compare {
            key: Key(key_bytes(key)),
            op: Operator::Equal,
            target: CompareTarget::ModRevision(expected),
        }],
        ..put_and_return(key, value)
    }
}

/// Returns the revision of the value that a [`compare_and_set`] replaced, or 0 if there was none.
fn replaced(reply: &TxnReply) -> u64 {
    let [TxnResult::Put(put)] = reply.results.as_slice() else {
        panic!("expected the result of one put: {:?}", reply.results);
    };
    let previous = put.prev_kv.as_ref().map(found);
    previous.map_or(0, |previous| previous.modified)
}

/// Converts a key-value pair to the checkers' representation.
pub fn found(pair: &KeyValue) -> Found {
    let value = pair.value.as_ref().expect("values were requested");
    Found {
        key: key_number(&pair.key.0).expect("a key of this load"),
        value: value_number(&value.0).expect("a value of this load"),
        modified: pair.mod_revision,
    }
}

/// Converts a watch event to the checkers' representation.
pub fn change(revision: u64, event: &WatchEvent) -> Change {
    let (key, value) = match event {
        WatchEvent::Put { kv } => {
            let value = kv.value.as_ref().expect("a watch reports values");
            let value = value_number(&value.0).expect("a value of this load");
            (&kv.key, Some(value))
        }
        WatchEvent::Delete { key } => (key, None),
    };
    let key = key_number(&key.0).expect("a key of this load");
    Change {
        revision,
        key,
        value,
    }
}

/// Returns the set of all keys.
pub fn everything() -> KeySet {
    KeySet::prefix(bytes::Bytes::new())
}

/// Returns the key set for a range of key numbers.
pub fn key_range(keys: std::ops::Range<u32>) -> KeySet {
    KeySet {
        start: Some(key_bytes(keys.start).into()),
        end: Some(key_bytes(keys.end).into()),
        ..KeySet::default()
    }
}

/// Returns whether a call was rejected for a transient reason, rather than as invalid.
pub fn is_passing(call: &Call, error: &ClientError) -> bool {
    match error.problem_kind() {
        Some(ProblemKind::ReadTimeout) => !is_command(call),
        // The history was compacted between two pages.
        Some(ProblemKind::Compacted) => matches!(call, Call::Range { .. }),
        _ => is_passing_moment(error),
    }
}

/// Returns whether an error is transient: the node is temporarily unable to serve, or no node was reachable.
pub fn is_passing_moment(error: &ClientError) -> bool {
    error.problem_kind().is_none_or(|kind| {
        matches!(
            kind,
            ProblemKind::NoLeader
                | ProblemKind::Overloaded
                | ProblemKind::Unavailable
                | ProblemKind::ReadTimeout
                | ProblemKind::RequestTimeout
        )
    })
}
