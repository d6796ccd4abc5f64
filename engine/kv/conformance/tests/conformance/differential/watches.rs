//! Rounds of watchers on one stream. The events of each watcher are compared as a sequence, since it depends on timing how etcd
//! divides them into messages.

use super::{
    Pair,
    generator::{Generator, OPEN},
    normal,
};
use crate::server::{Watch, all_of, put};
use bytes::Bytes;
use holdfast_etcd::{Call, Error, messages::*};
use std::collections::{BTreeMap, BTreeSet};

const WATCHERS: usize = 12;
/// The operations while the watchers of a round are there.
const LIVE_OPERATIONS: usize = 30;

/// Everything that one stream has delivered.
struct Transcript {
    watch: Watch,
    /// The answers to the requests that create watchers, in order.
    created: Vec<WatchResponse>,
    events: BTreeMap<i64, Vec<Event>>,
    ends: BTreeMap<i64, WatchResponse>,
}

impl Transcript {
    async fn read(&mut self) {
        let mut response = self.watch.next().await;
        normal::header(&mut response.header);
        if response.created {
            normalize_rejection(&mut response);
            self.created.push(response);
        } else if response.canceled {
            self.ends.insert(response.watch_id, response);
        } else {
            let events = self.events.entry(response.watch_id).or_default();
            events.extend(response.events);
        }
    }

    /// Reads until each watcher has seen the last change that it must see, and cancels it. The revision `last` has deleted the first
    /// key of each watcher, and the revision before has put it.
    async fn finish(&mut self, requests: &[WatchCreateRequest], last: i64) {
        for (request, created) in requests.iter().zip(self.created.clone()) {
            if created.canceled {
                continue;
            }
            let id = created.watch_id;
            let has = |filter| request.filters.contains(&filter);
            let awaited = match (has(FilterType::NOPUT), has(FilterType::NODELETE)) {
                (true, true) => 0,
                (false, true) => last - 1,
                (_, false) => last,
            };
            while !self.ends.contains_key(&id) && self.seen(id) < awaited {
                self.read().await;
            }
            if !self.ends.contains_key(&id) {
                self.watch.cancel(id);
            }
            while !self.ends.contains_key(&id) {
                self.read().await;
            }
        }
    }

    fn seen(&self, id: i64) -> i64 {
        let last = self.events.get(&id).and_then(|events| events.last());
        last.map_or(0, revision)
    }

    /// etcd 3.5.1 loses the deletions of the very revision that it has compacted, once its background work gets to them.
    fn events_of(&mut self, id: i64, compacted: i64) -> Vec<Event> {
        let mut events = self.events.remove(&id).unwrap_or_default();
        events.retain(|event| event.kind == EventType::PUT || revision(event) != compacted);
        events
    }
}

/// We refuse a watcher as etcd 3.5.13 does. etcd 3.5.1 echoes its id, and calls each fault of a token a denied permission.
fn normalize_rejection(response: &mut WatchResponse) {
    let reasons = [
        Error::PERMISSION_DENIED,
        Error::INVALID_TOKEN,
        Error::USER_EMPTY,
    ];
    if reasons
        .iter()
        .any(|reason| response.cancel_reason.ends_with(&*reason.text))
    {
        (response.watch_id, response.cancel_reason) = (-1, "not allowed".into());
    }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}

fn request(generator: &mut Generator) -> WatchCreateRequest {
    let (key, range_end) = generator.span();
    let filters = generator.seldom(2, |generator| {
        generator.several(2, |generator| FilterType(generator.below(3) as i32))
    });
    // A watcher must begin before the last changes of its round. Versions of etcd differ on negative revisions.
    let mut start_revision = generator.revision().clamp(0, generator.revision + 2);
    // Nothing tells when a watcher that filters everything has noticed a compaction.
    if filters.contains(&FilterType::NOPUT) && filters.contains(&FilterType::NODELETE) {
        start_revision = start_revision.max(generator.compacted);
    }
    WatchCreateRequest {
        key,
        range_end,
        start_revision,
        filters,
        prev_kv: generator.one_in(2),
        watch_id: generator.seldom(4, |generator| generator.below(WATCHERS as i64)),
        fragment: generator.one_in(4),
        progress_notify: false,
    }
}

impl Pair {
    /// Nothing is compacted during a round: etcd looks up previous values only when it sends an event.
    pub(super) async fn watch(&mut self) {
        let requests: Vec<_> = (0..WATCHERS)
            .map(|_| request(&mut self.generator))
            .collect();
        let mut etcd = self.create(0, &requests).await;
        let mut ours = self.create(1, &requests).await;
        for _ in 0..LIVE_OPERATIONS {
            self.use_keys_or_leases().await;
        }
        self.change_first_keys(&requests).await;
        if !self.differences.is_empty() {
            return;
        }
        etcd.finish(&requests, self.generator.revision).await;
        ours.finish(&requests, self.generator.revision).await;
        for (at, request) in requests.iter().enumerate() {
            self.operations += 1;
            self.compare(request, &etcd.created[at], &ours.created[at]);
            let id = etcd.created[at].watch_id;
            let compacted = self.generator.compacted;
            self.compare(request, &etcd.ends.get(&id), &ours.ends.get(&id));
            let etcd = etcd.events_of(id, compacted);
            let ours = ours.events_of(id, compacted);
            let same = etcd
                .iter()
                .zip(&ours)
                .take_while(|(left, other)| left == other)
                .count();
            self.compare(&(request, same), &etcd.get(same), &ours.get(same));
            self.events += same;
        }
    }

    async fn create(&self, side: usize, requests: &[WatchCreateRequest]) -> Transcript {
        let mut transcript = Transcript {
            watch: Watch::open(&self.channels[side]).await,
            created: Vec::new(),
            events: BTreeMap::new(),
            ends: BTreeMap::new(),
        };
        for request in requests {
            transcript.watch.create(request.clone());
        }
        while transcript.created.len() < requests.len() {
            transcript.read().await;
        }
        transcript
    }

    /// Puts the first key of each watcher twice, and deletes it. A watcher without a key begins at the lowest.
    async fn change_first_keys(&mut self, requests: &[WatchCreateRequest]) {
        let first = |request: &WatchCreateRequest| request.key.clone().max("\0".into());
        let keys: BTreeSet<Bytes> = requests.iter().map(first).collect();
        let puts = keys.iter().map(|key| put(key.clone(), key.clone()).into());
        let puts = all_of(puts.collect());
        let delete = |key| {
            DeleteRangeRequest {
                key,
                ..DeleteRangeRequest::default()
            }
            .into()
        };
        let deletions = all_of(keys.into_iter().map(delete).collect());
        for request in [&puts, &puts, &deletions] {
            self.both(Call::TXN, request).await;
        }
    }

    /// Compares only whether a watcher is let in.
    pub(super) async fn try_to_watch(&mut self) {
        let requests = [WatchCreateRequest {
            start_revision: 0,
            ..request(&mut self.generator)
        }];
        // For an open range, etcd 3.5.1 checks only the permission for its first key.
        if requests[0].range_end == OPEN {
            return;
        }
        let etcd = self.create(0, &requests).await;
        let ours = self.create(1, &requests).await;
        self.operations += 1;
        self.compare(&requests, &etcd.created, &ours.created);
    }
}
