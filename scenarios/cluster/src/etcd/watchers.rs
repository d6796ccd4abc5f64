//! Watch clients: a recorder for each node, and others that move many watchers from node to node.

use super::{
    book::{EMPTY, Notification, Revision, Watch},
    client::{Client, revision_of},
    describe::{brief, list},
    model::pair_of,
    writers::some_keys,
};
use bytes::Bytes;
use holdfast_etcd::{Message, Method, messages::*};
use holdfast_harness::cluster::name;
use holdfast_http::grpc::{Replies, Requests};
use std::{collections::BTreeMap, sync::Mutex, time::Duration};

/// The watch id of a progress notification for all watchers of a stream.
const ALL: i64 = -1;
/// The number of watchers on a stream that moves from node to node.
const WATCHES: usize = 5;
/// The idle time after which a recorder checks that its node is still alive.
const QUIET: Duration = Duration::from_millis(700);

/// The `etcd.stream_bytes` of each node. It stays empty if the cluster is not this scenario's.
#[derive(Default)]
pub struct StreamLimits(Mutex<BTreeMap<u32, u64>>);

impl StreamLimits {
    pub fn set(&self, node: u32, bytes: u64) {
        let mut limits = self.0.lock().expect("no panic under this lock");
        limits.insert(node, bytes);
    }

    fn get(&self, node: u32) -> u64 {
        let limits = self.0.lock().expect("no panic under this lock");
        limits.get(&node).copied().unwrap_or(u64::MAX)
    }
}

/// A watch stream that records every response it receives.
pub struct Stream {
    node: u32,
    requests: Requests,
    replies: Replies,
    /// The watchers by id, each with the revision from which it would resume.
    pub watchers: BTreeMap<i64, WatchCreateRequest>,
    /// The index in the recorded watches of each watcher that the node has created.
    indexes: BTreeMap<i64, usize>,
    fragments: BTreeMap<i64, Vec<Event>>,
}

impl Stream {
    pub async fn open(
        client: &mut Client,
        node: u32,
        watchers: &[WatchCreateRequest],
    ) -> Option<Stream> {
        let channel = client.channel(node).await.ok()?;
        // The stream takes over the connection; the next connection logs in again.
        client.hang_up(node);
        let opened = client
            .host
            .timeout(client.attempt(), channel.open(Method::Watch.path()));
        let (requests, replies) = opened.await.ok()?.ok()?;
        let mut stream = Stream {
            node,
            requests,
            replies,
            watchers: BTreeMap::new(),
            indexes: BTreeMap::new(),
            fragments: BTreeMap::new(),
        };
        for (request, watch_id) in watchers.iter().zip(1..) {
            let request = WatchCreateRequest {
                watch_id,
                ..request.clone()
            };
            client.log(client.world.now(), || {
                format!("Watch {} -> {}", brief(&request), name(node))
            });
            stream.watchers.insert(watch_id, request.clone());
            stream.send(&WatchRequest {
                create_request: Some(request),
                ..WatchRequest::default()
            });
        }
        Some(stream)
    }

    fn send(&mut self, request: &WatchRequest) {
        // A broken stream is detected when reading responses.
        let _ = self.requests.send(&request.encode_to_vec());
    }

    fn request_progress(&mut self) {
        self.send(&WatchRequest {
            progress_request: Some(Empty {}),
            ..WatchRequest::default()
        });
    }

    /// Whether all watchers have received all events up to a revision.
    fn has_reached(&self, revision: i64) -> bool {
        self.watchers
            .values()
            .all(|watcher| watcher.start_revision > revision)
    }

    /// Returns the next response. The outer `None` means end of stream, the inner one a timeout.
    pub async fn next(&mut self, client: &Client, time: Duration) -> Option<Option<WatchResponse>> {
        let Ok(reply) = client.host.timeout(time, self.replies.message()).await else {
            return Some(None);
        };
        let mut response = WatchResponse::decode(reply.ok()??).expect("a node's response decodes");
        let fragments = self.fragments.entry(response.watch_id).or_default();
        fragments.append(&mut response.events);
        if response.fragment {
            client.world.mark("watch-fragmented");
        } else {
            response.events = std::mem::take(fragments);
            self.check_buffer(client, &response.events)?;
            self.note(client, &response)?;
        }
        Some(Some(response))
    }

    /// Checks the size of a response, all of which was in the node's buffer at once. Only its last revision may have filled
    /// that, since a revision is never split.
    fn check_buffer(&self, client: &Client, events: &[Event]) -> Option<()> {
        let last = events.last().map(|last| pair_of(last).mod_revision);
        let earlier = events
            .iter()
            .filter(|event| Some(pair_of(event).mod_revision) != last);
        let bytes: u64 = earlier.map(|event| event.encoded_len() as u64).sum();
        let limit = client.world.shared::<StreamLimits>().get(self.node);
        client.check(bytes < limit, "watch-buffer", || {
            format!("expected fewer than {limit} bytes before the last revision of a response, got {bytes}")
        })
    }

    fn note(&mut self, client: &Client, response: &WatchResponse) -> Option<()> {
        let id = response.watch_id;
        let revision = revision_of(&response.header);
        client.saw(revision);
        let advances = |(own, request): (&i64, &WatchCreateRequest)| {
            (id == ALL || *own == id) && request.start_revision <= revision
        };
        let is_progress = !response.created && self.watchers.iter().any(advances);
        if is_progress || response.canceled || !response.events.is_empty() {
            client.log(client.world.now(), || describe(response));
        }
        if response.canceled {
            return self.note_cancellation(client, response);
        }
        let is_known = id == ALL || self.indexes.contains_key(&id) != response.created;
        client.check(is_known, "watch", || {
            format!(
                "expected watch {id} to be created once, before its other responses, got {}",
                brief(response)
            )
        })?;
        if response.created {
            let request = self.watchers.get_mut(&id)?;
            if request.start_revision == 0 {
                request.start_revision = revision + 1;
            } else if request.start_revision > revision + 1 {
                client.world.mark("watch-ahead-of-its-node");
            }
            let mut book = client.book.open();
            self.indexes.insert(id, book.watches.len());
            book.watches.push(Watch {
                node: self.node,
                request: request.clone(),
                received: Vec::new(),
            });
            return Some(());
        }
        let last = response
            .events
            .last()
            .map(|last| pair_of(last).mod_revision);
        if last.is_none() {
            client.world.mark("watch-told-progress");
        }
        let mut book = client.book.open();
        for (id, index) in self
            .indexes
            .iter()
            .filter(|entry| id == ALL || *entry.0 == id)
        {
            let received = match last {
                Some(_) => Notification::Events(response.events.clone(), book.compacting),
                None => Notification::Progress(revision),
            };
            book.watches[*index].received.push(received);
            let next = &mut self.watchers.get_mut(id)?.start_revision;
            *next = (*next).max(last.unwrap_or(revision) + 1);
        }
        Some(())
    }

    /// Checks that a watcher was cancelled only by a compaction or because authentication was enabled. The latter makes
    /// the whole stream unusable.
    fn note_cancellation(&mut self, client: &Client, response: &WatchResponse) -> Option<()> {
        let (compacting, has_users) = {
            let book = client.book.open();
            (book.compacting, book.has_users)
        };
        if response.compact_revision == 0 {
            let reason = &response.cancel_reason;
            let is_of_users = [
                "permission denied",
                "user name is empty",
                "invalid auth token",
            ];
            let is_right = has_users && is_of_users.iter().any(|text| reason.contains(text));
            client.check(is_right, "watch", || {
                format!(
                    "expected watch {} to continue, got the cancellation `{reason}`",
                    response.watch_id
                )
            });
            return None;
        }
        self.indexes.remove(&response.watch_id);
        let next = self.watchers.remove(&response.watch_id)?.start_revision;
        client.world.mark("watch-cancelled-by-compaction");
        let is_right = (next + 1..=compacting).contains(&response.compact_revision);
        client.check(is_right, "watch", || {
            format!("expected a watch at revision {next} to be cancelled only by a later compaction up to {compacting}, got compact_revision {}", response.compact_revision)
        })
    }
}

fn describe(response: &WatchResponse) -> String {
    let content = match response.events.as_slice() {
        _ if response.canceled => brief(response),
        [] => format!("progress up to {}", revision_of(&response.header)),
        events => list(events),
    };
    match response.watch_id {
        ALL => format!("all watches receive {content}"),
        id => format!("watch {id} receives {content}"),
    }
}

/// Whether a client is done. `reached` returns whether it has all events up to a revision.
fn is_done(client: &Client, reached: impl Fn(i64) -> bool) -> bool {
    let last = client.book.open().last;
    let complaint = || {
        format!(
            "expected every watch to reach revision {}, got one that is behind",
            last.unwrap_or(0)
        )
    };
    client.has_failed()
        || last.is_some_and(|last| reached(last) || client.may_wait("watch", complaint).is_none())
}

/// Records the revisions that are not yet recorded.
fn record_events(client: &Client, events: &[Event]) -> Option<()> {
    let seen_at = client.world.now();
    for events in events.chunk_by(|a, b| pair_of(a).mod_revision == pair_of(b).mod_revision) {
        let revision = pair_of(&events[0]).mod_revision;
        let recorded = client.book.open().recorded();
        client.check(revision <= recorded + 1, "watch", || {
            format!(
                "expected revision {} in a watch of all keys, got revision {revision}",
                recorded + 1
            )
        })?;
        if revision > recorded {
            let events = events.to_vec();
            client
                .book
                .open()
                .revisions
                .push(Revision { events, seen_at });
        }
    }
    Some(())
}

/// Watches all keys on one node until the final revision is recorded.
pub async fn record(mut client: Client, node: u32) {
    loop {
        client.pause(200).await;
        let all = WatchCreateRequest {
            key: Bytes::from_static(&[0]),
            range_end: Bytes::from_static(&[0]),
            start_revision: client.book.open().recorded() + 1,
            ..WatchCreateRequest::default()
        };
        if is_done(&client, |last| all.start_revision > last) {
            return;
        }
        let Some(mut stream) = Stream::open(&mut client, node, &[all]).await else {
            continue;
        };
        let mut silences = 0;
        while silences < 4
            && !stream.watchers.is_empty()
            && !is_done(&client, |last| stream.has_reached(last))
            && let Some(response) = stream.next(&client, QUIET).await
        {
            silences = if response.is_some() { 0 } else { silences + 1 };
            match response {
                Some(response) => drop(record_events(&client, &response.events)),
                None => stream.request_progress(),
            }
        }
    }
}

/// Generates a watcher that starts now, in the past, near the last compaction, or in the future.
fn some_watcher(client: &mut Client) -> WatchCreateRequest {
    let (key, range_end) = some_keys(client);
    let (compacted, newest) = {
        let book = client.book.open();
        (book.compacted.max(EMPTY), book.newest.max(EMPTY))
    };
    let start_revision = match client.rng.range(0, 8) {
        0 => 0,
        1 => newest + client.between(1, 8),
        2 => client.between(compacted - 10, compacted).max(EMPTY),
        3..6 => compacted,
        _ => client.between(compacted, newest),
    };
    let filter = FilterType(client.between(0, 1) as i32);
    WatchCreateRequest {
        key,
        range_end,
        start_revision,
        progress_notify: client.rng.chance(0.5),
        filters: Vec::from_iter(client.rng.chance(0.3).then_some(filter)),
        prev_kv: client.rng.chance(0.5),
        watch_id: 0,
        fragment: client.rng.chance(0.5),
    }
}

/// Reads a stream for a while, quickly or slowly, and occasionally requests a progress notification.
async fn stay(client: &mut Client, stream: &mut Stream) -> Option<()> {
    let until =
        client.world.now() + client.attempt() + Duration::from_millis(client.rng.range(0, 1_000));
    let is_slow = client.rng.chance(0.3) && client.is_busy();
    if client.rng.chance(0.5) {
        stream.request_progress();
    }
    while client.world.now() < until && !is_done(client, |last| stream.has_reached(last)) {
        let response = stream.next(client, QUIET).await?;
        if response.is_none() || client.rng.chance(0.03) {
            stream.request_progress();
        }
        if is_slow {
            client.pause(60).await;
        }
    }
    Some(())
}

/// Resumes watchers on one node after another, replacing some. All must eventually reach the final revision.
pub async fn roam(mut client: Client) {
    let mut watchers: Vec<WatchCreateRequest> = Vec::new();
    let mut steps = client.world.steps(1..300);
    while client.next_step(&mut steps).await {
        let node = client.any_node();
        let new: Vec<_> = (0..WATCHES).map(|_| some_watcher(&mut client)).collect();
        let retained = [(); WATCHES].map(|()| client.rng.chance(0.6));
        let resumed = watchers
            .into_iter()
            .zip(retained)
            .filter(|(_, is_retained)| *is_retained);
        watchers = resumed.map(|(request, _)| request).collect();
        if !watchers.is_empty() {
            client.world.mark("watch-resumed");
        }
        watchers.extend(new.into_iter().skip(watchers.len()));
        resume(&mut client, node, &mut watchers).await;
    }

    while !is_done(&client, |last| {
        watchers.iter().all(|watcher| watcher.start_revision > last)
    }) {
        client.pause(300).await;
        if let Some(last) = client.book.open().last {
            // A watcher that starts at a revision that is never reached blocks its stream's progress notifications.
            watchers.retain(|watcher| watcher.start_revision <= last);
        }
        let node = client.any_node();
        resume(&mut client, node, &mut watchers).await;
    }
}

/// Runs watchers on a node for a while, and advances their start revisions.
async fn resume(client: &mut Client, node: u32, watchers: &mut Vec<WatchCreateRequest>) {
    if let Some(mut stream) = Stream::open(client, node, watchers).await {
        stay(client, &mut stream).await;
        *watchers = stream.watchers.into_values().collect();
    }
}
