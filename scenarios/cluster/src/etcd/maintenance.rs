//! Maintenance clients that compact, compare hashes, and check that the cluster quiesces.

use super::{
    book::EMPTY,
    client::{Client, only, revision_of},
    describe::brief,
};
use bytes::Bytes;
use holdfast_etcd::{Call, Error, messages::*};

/// Compacts up to revisions that are already recorded, usually at a delete.
pub async fn compact(mut client: Client) {
    let mut steps = client.world.steps(1..3_000);
    while client.next_step(&mut steps).await {
        let back = client.between(0, 20);
        let wants_deletion = client.rng.chance(0.8);
        let revision = {
            let mut book = client.book.open();
            let fits = |revision: &i64| {
                let events = &book.revisions[(revision - EMPTY - 1) as usize].events;
                !wants_deletion || events.iter().any(|event| event.kind == EventType::DELETE)
            };
            let first = book.compacting.max(EMPTY) + 1;
            // Without enough revisions, compact up to the last one that fits.
            let last_fitting = |back| (first..=book.recorded() - back).rfind(fits);
            let Some(revision) = last_fitting(back).or_else(|| last_fitting(0)) else {
                continue;
            };
            book.compacting = revision;
            revision
        };
        let physical = client.rng.chance(0.3);
        let request = CompactionRequest { revision, physical };
        if client.try_any(Call::COMPACT, &request, &[]).await.is_ok() {
            client.book.open().compacted = revision;
        }
    }
}

/// Compares a node's hash up to a revision with those of other nodes. Returns its compaction revision.
async fn compare_hash(client: &mut Client, node: u32, revision: i64) -> Option<i64> {
    let expected = [Error::COMPACTED, Error::FUTURE_REVISION];
    let reply = (client.call(node, Call::HASH_KV, &HashKvRequest { revision })).await;
    let reply = reply
        .inspect_err(|error| client.tolerate(error, &expected))
        .ok()?;
    let key = (revision, reply.compact_revision);
    let (hash, other) = *client
        .book
        .open()
        .hashes
        .entry(key)
        .or_insert((reply.hash, node));
    if other != node {
        client.world.mark("hashes-compared");
    }
    client.check(hash == reply.hash, "equal-state", || {
        let node = node + 1;
let other = other + 1;
        let compacted = reply.compact_revision;
let got = reply.hash;
        format!("revision {revision}, compacted at {compacted}: expected hash {hash} as on node-{other}, got {got} on node-{node}")
    })?;
    Some(reply.compact_revision)
}

/// Periodically compares the hashes of all nodes.
pub async fn inspect(mut client: Client) {
    let mut steps = client.world.steps(1..1_500);
    while client.next_step(&mut steps).await {
        let revision = client.book.open().newest.max(EMPTY);
        for node in 0..client.world.plan().nodes {
            compare_hash(&mut client, node, revision).await;
        }
    }
}

fn everything() -> RangeRequest {
    RangeRequest {
        key: Bytes::from_static(&[0]),
        range_end: Bytes::from_static(&[0]),
        ..RangeRequest::default()
    }
}

/// Returns a node's revision if it has no leases and no keys attached to a lease.
async fn at_rest(client: &mut Client, node: u32) -> Result<i64, String> {
    let failed = |error: Error| format!("expected a response from node-{}, got: {error}", node + 1);
    let leases = client.call(node, Call::LEASE_LEASES, &Empty {}).await;
    let leases = leases.map_err(failed)?.leases;
    let keys = client.call(node, Call::RANGE, &everything()).await;
    let keys = keys.map_err(failed)?;
    match keys.kvs.iter().find(|pair| pair.lease != 0) {
        None if leases.is_empty() => Ok(revision_of(&keys.header)),
        None => Err(format!(
            "expected all leases to expire, got {} on node-{}",
            brief(&leases),
            node + 1
        )),
        Some(pair) => Err(format!(
            "expected no keys of expired leases, got {} on node-{}",
            brief(pair),
            node + 1
        )),
    }
}

/// Returns the revision at which all nodes have quiesced with the same keys and hashes.
async fn agreed(client: &mut Client) -> Result<i64, String> {
    let mut all = Vec::new();
    for node in 0..client.world.plan().nodes {
        let revision = at_rest(client, node).await?;
        let read = client.transact(node, only(everything())).await;
        let compacted = compare_hash(client, node, revision).await;
        all.push((revision, read.ok(), compacted));
    }
    let (revision, _, compacted) = all[0];
    let is_same =
        |status: &(i64, Option<i64>, Option<i64>)| *status == (revision, Some(revision), compacted);
    if compacted.is_some() && all.iter().all(is_same) {
        Ok(revision)
    } else {
        Err(format!(
            "expected the same revision, read revision and compaction on all nodes, got {all:?}"
        ))
    }
}

/// Waits until all leases have expired and all nodes agree, then publishes the final revision to the watchers.
pub async fn conclude(mut client: Client) -> Option<()> {
    let mut before = None;
    loop {
        let now = agreed(&mut client).await;
        // Abandoned requests may still be in flight.
        if now.is_ok() && now.as_ref().ok() == before.as_ref() {
            client.book.open().last = before;
            return Some(());
        }
        client.may_wait("liveness", || match &now {
            Ok(revision) => format!("expected no more changes, got revision {revision}"),
            Err(problem) => problem.clone(),
        })?;
        before = now.ok();
        client.pause(1_500).await;
    }
}
