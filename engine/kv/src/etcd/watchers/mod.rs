//! All watchers of a node.
//!
//! A watcher is either *current* or *behind*. Current watchers receive each new revision from [`Watchers::advance`],
//! which processes each change once. A watcher is behind if it starts in the past or its stream was full; it then reads
//! the store at its client's pace, and is cancelled if the revisions that it needs are compacted. Memory is therefore
//! bounded, and no event is silently skipped.

mod index;

use super::{
    outbox::{Outbox, encoded},
    users::{Principal, Users},
};
use bytes::Bytes;
use holdfast_etcd::{Error, messages::*};
use holdfast_kv_core::{Change, KeyRange, Kv};
use holdfast_planted::planted;
use index::{Index, WatcherKey};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use tokio::sync::Notify;

/// The watch ID of responses that are not for a specific watcher.
pub const NO_WATCH_ID: i64 = -1;
/// The maximum number of changes scanned per catch-up round.
const TURN_CHANGES: usize = 4096;
/// A change counts once more for each multiple of this size, since it may have to be read from a file.
const CHANGE_BYTES: usize = 4096;

/// Limits on a node's watchers.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The maximum number of watchers.
    pub watchers: usize,
    /// The size of a stream's buffer. Its watchers fall behind when it is full.
    pub stream_bytes: usize,
    /// The size of a response to a watcher that requested fragments.
    pub fragment_bytes: usize,
}

#[derive(Debug)]
struct Watcher {
    keys: KeyRange,
    request: WatchCreateRequest,
    /// The first revision to deliver. A watcher that is behind resumes here.
    next: u64,
    is_behind: bool,
    /// Whether it has had events since the last periodic progress notification.
    is_active: bool,
}

impl Watcher {
    fn wants(&self, change: &Change) -> bool {
        let filter = match change.stored {
            Some(_) => FilterType::NOPUT,
            None => FilterType::NODELETE,
        };
        !self.request.filters.contains(&filter)
    }

    fn fragment(&self, bounds: Bounds) -> usize {
        if self.request.fragment {
            bounds.fragment_bytes
        } else {
            usize::MAX
        }
    }
}

#[derive(Debug)]
struct Stream {
    principal: Principal,
    watchers: BTreeMap<i64, Watcher>,
    /// The watchers that are behind, in round-robin order.
    behind: VecDeque<i64>,
    outbox: Outbox,
    next_id: i64,
    /// The minimum revision that a requested progress notification must report.
    progress: Option<u64>,
    wake: Arc<Notify>,
}

impl Stream {
    fn fall_behind(&mut self, id: i64, next: u64) {
        let watcher = self.watchers.get_mut(&id).expect("it is of this stream");
        if !watcher.is_behind && watcher.next <= next {
            watcher.is_behind = true;
            watcher.next = next;
            self.behind.push_back(id);
            self.wake.notify_one();
        }
    }
}

/// A node's watch streams and their watchers.
#[derive(Debug)]
pub struct Watchers {
    /// The revision up to which all current watchers have received their events.
    revision: u64,
    streams: BTreeMap<u64, Stream>,
    next_stream: u64,
    index: Index,
    count: usize,
    /// The users against which the watchers' permissions were last checked.
    users: Arc<Users>,
    bounds: Bounds,
    /// The number of events delivered to watchers.
    pub delivered: u64,
}

/// Formats a cancellation reason exactly as etcd clients expect it.
pub fn reason(error: &Error) -> String {
    format!("rpc error: code = {:?} desc = {error}", error.code)
}

impl Watchers {
    /// Creates the watchers of a node, without streams.
    pub fn new(bounds: Bounds) -> Watchers {
        Watchers {
            revision: 0,
            streams: BTreeMap::new(),
            next_stream: 0,
            index: Index::default(),
            count: 0,
            users: Arc::default(),
            bounds,
            delivered: 0,
        }
    }

    /// Returns the numbers of streams, watchers, and watchers that are behind.
    pub fn counts(&self) -> [usize; 3] {
        let behind = self.streams.values().map(|stream| stream.behind.len());
        [self.streams.len(), self.count, behind.sum()]
    }

    /// Whether [`advance`](Watchers::advance) has work to do for a store with this revision and these users.
    pub fn lag(&self, revision: u64, users: &Users) -> bool {
        self.count > 0 && (self.revision < revision || self.users.generation < users.generation)
    }

    /// Opens a stream. `wake` is notified when it has responses, or watchers that are behind.
    pub fn open(&mut self, principal: Principal, wake: Arc<Notify>) -> u64 {
        self.next_stream += 1;
        let stream = Stream {
            principal,
            watchers: BTreeMap::new(),
            behind: VecDeque::new(),
            outbox: Outbox::default(),
            next_id: 0,
            progress: None,
            wake,
        };
        self.streams.insert(self.next_stream, stream);
        self.next_stream
    }

    /// Closes a stream, and removes its watchers.
    pub fn close(&mut self, stream: u64) {
        let closed = self.streams.remove(&stream).expect("it is open");
        for (id, watcher) in closed.watchers {
            self.index.remove(&watcher.keys, (stream, id));
            self.count -= 1;
        }
    }

    fn stream(&mut self, stream: u64) -> &mut Stream {
        self.streams.get_mut(&stream).expect("it is open")
    }

    /// Rejects a request to create a watcher. `now` is the store's revision.
    pub fn reject(&mut self, stream: u64, cancel_reason: String, now: u64) {
        let response = WatchResponse {
            watch_id: NO_WATCH_ID,
            created: true,
            canceled: true,
            cancel_reason,
            ..WatchResponse::default()
        };
        self.stream(stream).outbox.push_response(response, now);
    }

    /// Creates a watcher of `keys`. `now` is the store's revision.
    pub fn create(&mut self, number: u64, keys: KeyRange, request: WatchCreateRequest, now: u64) {
        let is_taken = self.stream(number).watchers.contains_key(&request.watch_id);
        let rejection = if request.start_revision < 0 {
            Some(reason(&Error::COMPACTED))
        } else if keys.is_empty() {
            Some("mvcc: watcher range is empty".to_owned())
        } else if request.watch_id != 0 && is_taken {
            Some("mvcc: duplicate watch ID provided on the WatchStream".to_owned())
        } else if self.count >= self.bounds.watchers {
            Some(format!(
                "this node has reached its limit of {} watchers (etcd.watchers)",
                self.count
            ))
        } else {
            None
        };
        if let Some(rejection) = rejection {
            return self.reject(number, rejection, now);
        }
        if self.count == 0 {
            self.revision = now;
        }
        let next = match request.start_revision as u64 {
            0 => now + 1,
            start if planted!("future-watch-gets-past") => start.min(now + 1),
            start => start,
        };
        let stream = self.streams.get_mut(&number).expect("it is open");
        let mut watch_id = request.watch_id;
        if watch_id == 0 {
            let mut free = (stream.next_id..).filter(|id| !stream.watchers.contains_key(id));
            watch_id = free.next().expect("there are fewer watchers than numbers");
            stream.next_id = watch_id + 1;
        }
        self.index.insert(&keys, (number, watch_id));
        self.count += 1;
        let watcher = Watcher {
            keys,
            request,
            next,
            is_behind: false,
            is_active: false,
        };
        stream.watchers.insert(watch_id, watcher);
        let response = WatchResponse {
            watch_id,
            created: true,
            ..WatchResponse::default()
        };
        stream.outbox.push_response(response, now);
        if next <= self.revision.max(now) {
            stream.fall_behind(watch_id, next);
        }
    }

    /// Cancels the watcher with the response's ID, if it exists, and notifies its client.
    pub fn cancel(&mut self, number: u64, response: WatchResponse, revision: u64) {
        let stream = self.stream(number);
        let id = response.watch_id;
        let Some(watcher) = stream.watchers.remove(&id) else {
            return;
        };
        if watcher.is_behind {
            stream.behind.retain(|other| *other != id);
        }
        let canceled = true;
        (stream.outbox).push_response(
            WatchResponse {
                canceled,
                ..response
            },
            revision,
        );
        stream.wake.notify_one();
        self.index.remove(&watcher.keys, (number, id));
        self.count -= 1;
    }

    /// Requests a progress notification once all of the stream's watchers have caught up to `now`.
    pub fn request_progress(&mut self, stream: u64, now: u64) {
        if self.count == 0 {
            self.revision = now;
        }
        let is_hasty = planted!("progress-ahead-of-events");
        let stream = self.stream(stream);
        if is_hasty || stream.watchers.is_empty() {
            stream.outbox.push_response(progress_of(NO_WATCH_ID), now)
        } else {
            stream.progress = Some(now);
        }
    }

    /// Sends progress to a stream's idle watchers that requested periodic notifications.
    pub fn notify(&mut self, stream: u64) {
        let revision = self.revision;
        let stream = self.stream(stream);
        for (id, watcher) in &mut stream.watchers {
            let is_quiet = !std::mem::take(&mut watcher.is_active);
            let is_level = !watcher.is_behind && watcher.next <= revision + 1;
            if watcher.request.progress_notify && is_quiet && is_level {
                stream.outbox.push_response(progress_of(*id), revision);
            }
        }
    }

    /// Returns the total size of a stream's queued responses.
    pub fn queued_bytes(&self, stream: u64) -> usize {
        self.streams[&stream].outbox.bytes()
    }

    /// Takes the queued responses. Also returns whether any watcher is behind.
    pub fn take(&mut self, stream: u64) -> (Outbox, bool) {
        let revision = self.revision;
        let stream = self.stream(stream);
        if stream
            .progress
            .is_some_and(|min_revision| min_revision <= revision)
            && stream.behind.is_empty()
            && stream
                .watchers
                .values()
                .all(|watcher| watcher.next <= revision + 1)
        {
            stream.progress = None;
            stream
                .outbox
                .push_response(progress_of(NO_WATCH_ID), revision);
        }
        let outbox = std::mem::take(&mut stream.outbox);
        (outbox, !stream.behind.is_empty())
    }

    /// Delivers the new revisions in `store` to the current watchers.
    pub fn advance(&mut self, store: &Kv) {
        self.check_rights(&store.metadata.users);
        if store.revision() < self.revision {
            return;
        }
        let first = self.revision + 1;
        // After installing another member's snapshot, the new revisions may total gigabytes.
        if first < store.swept_revision() || store.is_in_file(first) {
            for stream in self.streams.values_mut() {
                let starts = stream.watchers.iter().map(|(id, entry)| (*id, entry.next));
                for (id, start) in starts.collect::<Vec<_>>() {
                    stream.fall_behind(id, start.max(first));
                }
            }
        } else {
            for (revision, changes) in store.changes_from(first) {
                self.spread(store, revision, &changes);
            }
        }
        self.revision = store.revision();
        for stream in self
            .streams
            .values()
            .filter(|entry| entry.progress.is_some())
        {
            stream.wake.notify_one();
        }
    }

    /// Cancels the watchers whose users have lost read permission.
    pub fn check_rights(&mut self, users: &Arc<Users>) {
        if users.generation <= self.users.generation {
            return;
        }
        self.users = users.clone();
        let mut denied = Vec::new();
        for (number, stream) in &self.streams {
            for (id, watcher) in &stream.watchers {
                let keys = checked_keys(&watcher.keys);
                if !self.users.may_watch(&stream.principal, &keys) {
                    denied.push((*number, *id));
                }
            }
        }
        for (stream, watch_id) in denied {
            let response = WatchResponse {
                cancel_reason: reason(&Error::PERMISSION_DENIED),
                ..progress_of(watch_id)
            };
            self.cancel(stream, response, 0);
        }
    }

    fn spread(&mut self, store: &Kv, revision: u64, changes: &[Change]) {
        let mut hits: Vec<(WatcherKey, usize)> = Vec::new();
        for (at, change) in changes.iter().enumerate() {
            hits.extend(
                self.index
                    .find(&change.key)
                    .map(|watcher_key| (watcher_key, at)),
            );
        }
        if hits.is_empty() {
            return;
        }
        hits.sort_unstable();
        // Each event's encoding, without and with the previous pair.
        let mut events: Vec<[Option<Bytes>; 2]> = vec![[None, None]; changes.len()];
        for watcher_hits in hits.chunk_by(|a, b| a.0 == b.0) {
            let (number, id) = watcher_hits[0].0;
            let stream = self.streams.get_mut(&number).expect("it is indexed");
            let watcher = stream.watchers.get_mut(&id).expect("it is indexed");
            let is_match = |at: &usize| watcher.wants(&changes[*at]);
            let mut matching = watcher_hits
                .iter()
                .map(|hit| hit.1)
                .filter(is_match)
                .peekable();
            if watcher.is_behind || revision < watcher.next || matching.peek().is_none() {
                continue;
            }
            if stream.outbox.bytes() >= self.bounds.stream_bytes {
                stream.fall_behind(id, revision);
                continue;
            }
            let encoded = matching.map(|at| {
                self.delivered += 1;
                let event = &mut events[at][usize::from(watcher.request.prev_kv)];
                let encode = || describe(store, watcher, &changes[at], revision, 0);
                event.get_or_insert_with(encode).clone()
            });
            if stream.outbox.bytes() == 0 {
                stream.wake.notify_one();
            }
            (stream.outbox).add((id, revision), encoded, watcher.fragment(self.bounds));
            watcher.is_active = true;
        }
    }

    /// Runs one catch-up round for the watchers of a stream that are behind.
    pub fn catch_up(&mut self, number: u64, store: &Kv) {
        // Advance first, so that a watcher that reaches the end of this snapshot is current, regardless of the write
        // rate.
        self.advance(store);
        let mut left = TURN_CHANGES;
        for _ in 0..self.stream(number).behind.len() {
            let bound = self.bounds.stream_bytes;
            if left == 0 || self.stream(number).outbox.bytes() >= bound {
                return;
            }
            let id = self.stream(number).behind.pop_front();
            self.read_on((number, id.expect("it was counted")), store, &mut left);
        }
    }

    fn read_on(&mut self, (number, id): WatcherKey, store: &Kv, left: &mut usize) {
        let stream = self.streams.get_mut(&number).expect("it is open");
        let watcher = stream.watchers.get_mut(&id).expect("it is behind");
        let floor = store.compact_revision();
        if watcher.next < floor && !planted!("slow-watcher-skips") {
            let response = WatchResponse {
                compact_revision: floor as i64,
                ..progress_of(id)
            };
            return self.cancel(number, response, 0);
        }
        let mut next = watcher.next.max(store.revision() + 1);
        for (revision, changes) in store.changes_from(watcher.next.max(floor)) {
            if *left == 0 || stream.outbox.bytes() >= self.bounds.stream_bytes {
                next = revision;
                break;
            }
            let cost = changes
                .iter()
                .map(|change| 1 + change.bytes() / CHANGE_BYTES);
            *left = left.saturating_sub(cost.sum());
            let is_match = |c: &&Change| watcher.keys.contains(&c.key) && watcher.wants(c);
            let matching = changes.iter().filter(is_match);
            let events = matching.map(|change| describe(store, watcher, change, revision, floor));
            let mut events = events.collect::<Vec<_>>();
            let fragment = watcher.fragment(self.bounds);
            self.delivered += events.len() as u64;
            if events.len() > 1 && planted!("revision-split") {
                stream
                    .outbox
                    .add((id, revision), events.drain(..1), fragment);
                stream.outbox.seal();
            }
            if !events.is_empty() {
                stream
                    .outbox
                    .add((id, revision), events.into_iter(), fragment);
                watcher.is_active = true;
            }
        }
        let is_repeated = planted!("catch-up-repeats") && next > watcher.next + 1;
        watcher.next = next - u64::from(is_repeated);
        watcher.is_behind = watcher.next <= self.revision;
        if watcher.is_behind {
            stream.behind.push_back(id);
        }
    }
}

fn progress_of(watch_id: i64) -> WatchResponse {
    WatchResponse {
        watch_id,
        ..WatchResponse::default()
    }
}

/// Encodes a change for a watcher. The previous version is omitted if it is compacted at `floor`.
fn describe(store: &Kv, watcher: &Watcher, change: &Change, revision: u64, floor: u64) -> Bytes {
    let mut event = Kv::event(change, revision);
    if watcher.request.prev_kv && revision > floor {
        event.prev_kv = store.before(&change.key, revision);
    }
    encoded(event)
}

/// Returns the keys for which a watcher's user needs read permission.
pub fn checked_keys(keys: &KeyRange) -> KeyRange {
    if planted!("watch-checks-first-key") {
        KeyRange::key(keys.start().clone())
    } else {
        keys.clone()
    }
}
