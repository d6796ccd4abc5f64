//! Watches: streams each revision's changes as a line of JSON until the client disconnects.
//!
//! A watcher has no event queue: it tracks the next revision and reads the changes from the store, which keeps all of
//! them since the last compaction. Only a few encoded chunks are buffered for a slow client.

use super::{KvApi, check_scope, convert, types::WatchLine};
use bytes::Bytes;
use holdfast_api::{
    Consistency, Listener, Listeners, Problem, Query, ReplyBody, Scope,
    events::{EVENT_STREAM, Event, last_event_id, wants_events},
    metrics::Metrics,
    table::Call,
};
use holdfast_host::{
    Host, Moment,
    race::{First, first},
};
use holdfast_kv_core::{Events, KeyRange, Kv, KvError};
use holdfast_replica::ReplicaHandle;
use http::{HeaderMap, HeaderValue, Response, header};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// The maximum number of encoded chunks buffered for a slow client. Reading pauses while the buffer is full.
const MAX_BUFFERED_CHUNKS: usize = 4;
/// The buffered size at which lines are flushed, and the maximum size of a chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// The approximate number of events per read from the store.
const EVENTS: usize = 256;
/// An idle watch ends after its node has had no leader for this long. An election takes less time.
const LEADERLESS: Duration = Duration::from_secs(4);
const NO_LEADER: &str = "no leader: this node is partitioned or was removed from the cluster";

/// The latest state of the store, shared by all of a node's watches; `None` until the first watch starts.
pub(super) struct Watches(watch::Receiver<Option<Kv>>);

impl Watches {
    /// Spawns the task that follows the replica while watches are open.
    pub fn start(host: &Host, listeners: &Listeners, replica: ReplicaHandle<Kv>) -> Self {
        let (states, state) = watch::channel(None);
        host.spawn("watch-follow", follow(replica, states, listeners.counter()));
        Watches(state)
    }
}

/// Publishes each applied state while there are watchers, with one read for all of them. Runs until the replica stops.
async fn follow(
    replica: ReplicaHandle<Kv>,
    states: watch::Sender<Option<Kv>>,
    open: Arc<AtomicUsize>,
) {
    let mut applied = replica.applied();
    while applied.changed().await.is_ok() {
        // The API was dropped.
        if states.is_closed() {
            return;
        }
        if open.load(Ordering::Relaxed) == 0 {
            // Holding an old snapshot forces every write to copy the data that it shares.
            states.send_if_modified(|state| state.take().is_some());
            continue;
        }
        match replica.read(holdfast_replica::Consistency::Stale).await {
            Ok(state) => {
                states.send_replace(Some(state));
            }
            Err(holdfast_replica::RequestError::Stopped) => return,
            // The replica is overloaded; watches catch up at the next applied state or progress notification.
            Err(error) => tracing::debug!(%error, "failed to notify watches of an applied state"),
        }
    }
}

impl KvApi {
    /// Starts a watch.
    pub(super) async fn watch(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let head = call.head;
        let mut query = Query::parse(head.uri.query())?;
        let keys = convert::key_range(convert::key_set(&mut query))?;
        self.check_range(&keys)?;
        check_scope(&call, Scope::KV_READ, &keys)?;
        let from = query.number("from_revision")?;
        query.finish()?;
        let format = Format::negotiate(&head.headers);
        // A reconnecting client sends both its original start revision and its last event ID.
        let seen = last_event_id::<u64>(&head.headers)?;
        let from = from.max(seen.map(|seen| seen.saturating_add(1)));
        let listener = self.backend.listeners.admit()?;
        // Without a start revision, the watch must begin after all acknowledged writes. With one, a stale read
        // suffices, because this node will catch up.
        let consistency = match from {
            None => Consistency::Linearizable,
            Some(_) => Consistency::Stale,
        };
        let mut state = self.watches.0.clone();
        state.mark_unchanged();
        let store = self.read(consistency).await?;
        let next = from.unwrap_or(store.revision() + 1);
        // Revision 0, like 1, means the start of history.
        let next = next.max(1);
        if next < store.compact_revision() {
            return Err(convert::to_problem(KvError::Compacted {
                requested: next,
                compact_revision: store.compact_revision(),
            }));
        }
        let (chunks, body) = mpsc::channel(MAX_BUFFERED_CHUNKS);
        let watcher = Watcher {
            sent_at: self.backend.host.now(),
            host: self.backend.host.clone(),
            replica: self.replica.clone(),
            metrics: self.backend.metrics.clone(),
            keys,
            next,
            sent_revision: 0,
            leaderless_since: None,
            format,
            chunks,
            state,
            closing: self.backend.listeners.closing(),
            progress: self.backend.limits.progress,
            write_timeout: self.backend.limits.write_timeout,
            _listener: listener,
        };
        self.backend.host.spawn("watch", watcher.run(store));
        let mut response = Response::new(ReplyBody::Stream(body));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, format.media_type());
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }
}

/// The output format of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    /// A JSON document and a newline.
    Lines,
    /// Server-sent events (WHATWG HTML, §9.2), with the revision as the id.
    Events,
}

impl Format {
    fn negotiate(headers: &HeaderMap) -> Format {
        if wants_events(headers) {
            Format::Events
        } else {
            Format::Lines
        }
    }

    fn media_type(self) -> HeaderValue {
        match self {
            Format::Lines => HeaderValue::from_static("application/x-ndjson"),
            Format::Events => EVENT_STREAM,
        }
    }

    fn write(self, line: &WatchLine, out: &mut Vec<u8>) {
        if self == Format::Lines {
            serde_json::to_writer(&mut *out, line).expect("lines encode");
            out.push(b'\n');
            return;
        }
        // The client resumes from the ID, so set it only for revisions that have been sent.
        let id = match line {
            WatchLine::Events { revision, .. } | WatchLine::Progress { revision } => {
                Some(revision.to_string())
            }
            _ => None,
        };
        let data = serde_json::to_string(line).expect("lines encode");
        let event = Event {
            id: id.as_deref(),
            data: &data,
            ..Event::default()
        };
        event.write(out);
    }
}

/// A single watch, which sends the events from `next` onward whenever the state changes.
struct Watcher {
    host: Host,
    replica: ReplicaHandle<Kv>,
    metrics: Arc<Metrics>,
    keys: KeyRange,
    /// The next revision to read.
    next: u64,
    /// The revision up to which all watched events have been sent.
    sent_revision: u64,
    /// The time of the first of the consecutive checks that found no leader.
    leaderless_since: Option<Moment>,
    format: Format,
    chunks: mpsc::Sender<Bytes>,
    /// The time of the last send.
    sent_at: Moment,
    state: watch::Receiver<Option<Kv>>,
    closing: watch::Receiver<bool>,
    progress: Duration,
    /// The maximum time to wait for the client to accept data.
    write_timeout: Duration,
    _listener: Listener,
}

/// The reason a watch ends.
enum End {
    /// The client disconnected, so nothing more is sent.
    Gone,
    /// The client is sent this final line.
    Final(WatchLine),
}

impl From<mpsc::error::SendError<Bytes>> for End {
    fn from(_: mpsc::error::SendError<Bytes>) -> Self {
        End::Gone
    }
}

impl End {
    fn closing(detail: &str) -> End {
        End::Final(WatchLine::Closing {
            detail: detail.to_owned(),
        })
    }
}

/// An event that wakes a watcher.
enum Wakeup {
    /// A newer state is available.
    To(Kv),
    /// Nothing was sent for a whole progress interval.
    Quiet,
    /// The node is shutting down, or was removed.
    Stopping,
}

impl Watcher {
    async fn run(mut self, store: Kv) {
        if let Err(End::Final(line)) = self.stream_events(store).await {
            // The client may have disconnected.
            let _ = self.send(&line).await;
        }
    }

    async fn stream_events(&mut self, store: Kv) -> Result<(), End> {
        let created = WatchLine::Created {
            revision: store.revision(),
            from_revision: self.next,
        };
        self.send(&created).await?;
        self.catch_up(store).await?;
        loop {
            match self.moved().await? {
                Wakeup::To(store) => {
                    self.leaderless_since = None;
                    self.catch_up(store).await?;
                }
                Wakeup::Quiet => {
                    self.refresh().await?;
                    self.check_leader()?;
                    let revision = self.sent_revision;
                    self.send(&WatchLine::Progress { revision }).await?;
                }
                Wakeup::Stopping if self.replica.disk().is_outside() => {
                    return Err(End::closing(NO_LEADER));
                }
                Wakeup::Stopping => {
                    // Deliver the changes that were acknowledged before shutdown began.
                    self.refresh().await?;
                    return Err(End::closing("the node is stopping"));
                }
            }
        }
    }

    async fn moved(&mut self) -> Result<Wakeup, End> {
        let over = first(
            self.chunks.closed(),
            self.closing.wait_for(|closing| *closing),
        );
        // Measure from the last send, since writes to other keys change the state without producing events.
        let quiet = self.host.now().since(self.sent_at);
        let Some(left) = self.progress.checked_sub(quiet) else {
            return Ok(Wakeup::Quiet);
        };
        let moved = self.host.timeout(left, self.state.changed());
        match first(over, moved).await {
            First::One(First::One(())) => return Err(End::Gone),
            First::One(First::Other(_)) => return Ok(Wakeup::Stopping),
            First::Other(Err(_)) => return Ok(Wakeup::Quiet),
            First::Other(Ok(Err(_))) => return Err(End::closing("the replica has stopped")),
            First::Other(Ok(Ok(()))) => {}
        }
        // The state was dropped while no watch was open; a newer one exists.
        let state = self.state.borrow_and_update().clone();
        Ok(state.map_or(Wakeup::Quiet, Wakeup::To))
    }

    /// Ends the watch if this node no longer receives changes, because it is partitioned or was removed.
    fn check_leader(&mut self) -> Result<(), End> {
        if self.replica.disk().standing().borrow().leader.is_some() {
            self.leaderless_since = None;
            return Ok(());
        }
        let now = self.host.now();
        if now.since(*self.leaderless_since.get_or_insert(now)) < LEADERLESS {
            Ok(())
        } else {
            Err(End::closing(NO_LEADER))
        }
    }

    /// Reads the local state and sends any new events.
    async fn refresh(&mut self) -> Result<(), End> {
        let read = self.replica.read(holdfast_replica::Consistency::Stale);
        match read.await {
            Ok(store) => self.catch_up(store).await,
            Err(holdfast_replica::RequestError::Stopped) => {
                Err(End::closing("the replica has stopped"))
            }
            // The replica is overloaded; a later read catches up.
            Err(_) => Ok(()),
        }
    }

    /// Returns the next page of events. File reads run on a blocking thread.
    async fn events(&self, store: &Kv) -> Result<Events, KvError> {
        if !store.is_in_file(self.next) {
            return store.events(&self.keys, self.next, EVENTS);
        }
        let store = store.clone();
        let keys = self.keys.clone();
        let next = self.next;
        let read = self
            .host
            .blocking(move |_| store.events(&keys, next, EVENTS));
        read.await
    }

    /// Sends all events in `store` that the client has not received.
    async fn catch_up(&mut self, store: Kv) -> Result<(), End> {
        let mut chunk = Vec::new();
        while self.next <= store.revision() {
            let found = self.events(&store).await.map_err(|_| {
                End::Final(WatchLine::Compacted {
                    compact_revision: store.compact_revision(),
                })
            })?;
            for (revision, events) in found.revisions {
                self.metrics
                    .watch_events
                    .fetch_add(events.len() as u64, Ordering::Relaxed);
                let events = events.into_iter().map(convert::event).collect();
                let line = WatchLine::Events { revision, events };
                self.format.write(&line, &mut chunk);
                if chunk.len() >= CHUNK_BYTES {
                    self.send_chunk(std::mem::take(&mut chunk)).await?;
                }
            }
            self.next = found.next;
        }
        if !chunk.is_empty() {
            self.send_chunk(chunk).await?;
        }
        self.sent_revision = self.sent_revision.max(store.revision());
        Ok(())
    }

    async fn send(&mut self, line: &WatchLine) -> Result<(), End> {
        let mut chunk = Vec::new();
        self.format.write(line, &mut chunk);
        self.send_chunk(chunk).await
    }

    /// Sends bytes at the client's pace. A client that stalls past the write timeout is treated as disconnected,
    /// because a blocked watcher pins a whole snapshot of the store.
    async fn send_chunk(&mut self, chunk: Vec<u8>) -> Result<(), End> {
        let mut chunk = Bytes::from(chunk);
        while !chunk.is_empty() {
            let next = chunk.split_to(chunk.len().min(CHUNK_BYTES));
            let sent = self
                .host
                .timeout(self.write_timeout, self.chunks.send(next));
            sent.await.map_err(|_| End::Gone)??;
        }
        self.sent_at = self.host.now();
        Ok(())
    }
}
