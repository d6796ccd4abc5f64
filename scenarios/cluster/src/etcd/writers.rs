//! Clients that read and write a few keys, with single requests and nested transactions.

use super::client::{Client, only};
use bytes::Bytes;
use holdfast_etcd::{Error, messages::*};

/// The prefix of the keys that all clients write.
pub const PREFIX: &str = "k/";
pub const KEYS: i64 = 8;

pub fn key(number: i64) -> Bytes {
    format!("{PREFIX}{number}").into()
}

/// Generates a key range: a single key, a bounded range, or an open-ended range.
pub fn some_keys(client: &mut Client) -> (Bytes, Bytes) {
    let first = client.between(0, KEYS - 1);
    let end = match client.rng.range(0, 4) {
        0 => Bytes::new(),
        1 => Bytes::from_static(&[0]),
        _ => key(client.between(first + 1, KEYS)),
    };
    (key(first), end)
}

pub fn put(client: &mut Client, key: Bytes) -> PutRequest {
    PutRequest {
        key,
        value: client.value(),
        prev_kv: client.rng.chance(0.3),
        ..PutRequest::default()
    }
}

/// Generates a read of the current state, or of a revision near the last compaction or the latest revision.
fn range(client: &mut Client) -> RangeRequest {
    let (key, range_end) = some_keys(client);
    let (compacted, newest) = {
        let book = client.book.open();
        (book.compacted, book.newest)
    };
    let revision = match client.rng.range(0, 10) {
        0 => client.between(compacted - 3, compacted + 1).max(1),
        1 => client.between(compacted, newest + 3),
        _ => 0,
    };
    RangeRequest {
        key,
        range_end,
        revision,
        limit: client.between(-3, 3).max(0),
        ..RangeRequest::default()
    }
}

fn compare(client: &mut Client) -> Compare {
    let newest = client.book.open().newest;
    let mut compare = Compare {
        key: key(client.between(0, KEYS - 1)),
        result: CompareResult(client.between(0, 3) as i32),
        ..Compare::default()
    };
    if client.rng.chance(0.5) {
        compare.version = Some(client.between(0, 3));
    } else {
        compare.target = CompareTarget::MOD;
        compare.mod_revision = Some(client.between(newest - 10, newest));
    }
    compare
}

/// Generates a transaction that changes only keys in `free`, each at most once.
fn txn(client: &mut Client, free: &mut Vec<i64>, depth: u32) -> TxnRequest {
    let mut branch = |client: &mut Client| {
        let steps = 0..client.between(1, 3);
        Vec::from_iter(steps.map(|_| step(client, free, depth)))
    };
    TxnRequest {
        success: branch(client),
        failure: branch(client),
        compare: vec![compare(client)],
    }
}

fn step(client: &mut Client, free: &mut Vec<i64>, depth: u32) -> RequestOp {
    let choice = client.rng.range(0, 10);
    if choice == 0 && depth < 2 {
        return txn(client, free, depth + 1).into();
    }
    match free.pop_if(|_| choice > 3).map(key) {
        None => range(client).into(),
        Some(key) if choice > 5 => put(client, key).into(),
        Some(key) => RequestOp::from(DeleteRangeRequest {
            key,
            range_end: Bytes::new(),
            prev_kv: client.rng.chance(0.3),
        }),
    }
}

fn request(client: &mut Client) -> TxnRequest {
    let mut free = Vec::from_iter(0..KEYS);
    client.rng.shuffle(&mut free);
    let first = free[0];
    let other = free[1];
    match client.rng.range(0, 20) {
        0..4 => only(put(client, key(first))),
        4 => only(DeleteRangeRequest {
            key: key(first.min(other)),
            range_end: key(first.max(other)),
            prev_kv: client.rng.chance(0.5),
        }),
        5..9 => only(range(client)),
        9 => only(RangeRequest {
            serializable: true,
            ..range(client)
        }),
        10..14 => txn(client, &mut Vec::new(), 0),
        _ => txn(client, &mut free[..6].to_vec(), 0),
    }
}

/// Collects the reads of past revisions in all branches of a transaction.
fn past_reads(txn: &TxnRequest, found: &mut Vec<RangeRequest>) {
    for step in txn.success.iter().chain(&txn.failure) {
        let range = step.request_range.as_deref();
        found.extend(range.filter(|range| range.revision > 0).cloned());
        if let Some(nested) = &step.request_txn {
            past_reads(nested, found);
        }
    }
}

/// Sends one request, and checks that any error is justified.
async fn send(client: &mut Client, node: u32) -> Option<()> {
    let txn = request(client);
    let mut reads = Vec::new();
    past_reads(&txn, &mut reads);
    let known = client.book.open().newest;
    let error = match client.transact(node, txn).await {
        Ok(_) => return Some(()),
        Err(error) => error,
    };
    let compacting = client.book.open().compacting;
    let mut expected = Vec::new();
    if reads.iter().any(|read| read.revision < compacting) {
        expected.push(Error::COMPACTED);
    }
    if (reads.iter()).any(|read| read.revision > known || read.serializable) {
        expected.push(Error::FUTURE_REVISION);
    }
    client.tolerate(&error, &expected);
    if error == Error::COMPACTED {
        client.world.mark("compacted-read-refused");
    }
    expected.contains(&error).then_some(())
}

/// Sends bursts of requests, each burst to one node.
pub async fn write(mut client: Client) {
    let mut steps = client.world.steps(1..200);
    while client.next_step(&mut steps).await {
        let node = client.any_node();
        for _ in 0..*client.rng.pick(&[1, 1, 1, 2, 4, 5, 5]) {
            if send(&mut client, node).await.is_none() {
                break;
            }
        }
    }
}
