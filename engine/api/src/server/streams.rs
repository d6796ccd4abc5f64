//! Tracks stream activity on an HTTP/2 connection. hyper closes neither an idle connection nor one whose client stops
//! granting flow-control window, and TCP detects neither case.

use crate::server::body::{BrokenOff, ReplyBody};
use bytes::Bytes;
use holdfast_host::{Host, Moment};
use hyper::body::{Body, Frame, SizeHint};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

/// The streams of one connection.
#[derive(Clone)]
pub struct Streams {
    host: Host,
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    next: u64,
    /// The open streams, each with the time since which it has been waiting for the client to read, if it is.
    open: BTreeMap<u64, Option<Moment>>,
    /// The time since which no stream has been open.
    idle_since: Moment,
    /// The extended idle timeout of this connection, if any.
    allowed_idling: Duration,
}

impl Streams {
    /// Creates the tracker for a new connection.
    pub fn new(host: &Host) -> Self {
        Streams {
            host: host.clone(),
            shared: Arc::new(Mutex::new(Shared {
                next: 0,
                open: BTreeMap::new(),
                idle_since: host.now(),
                allowed_idling: Duration::ZERO,
            })),
        }
    }

    /// Registers a new request.
    pub fn begin(&self) -> Open {
        let mut shared = self.lock();
        let id = shared.next;
        shared.next += 1;
        shared.open.insert(id, None);
        Open {
            id,
            streams: self.clone(),
        }
    }

    /// Extends this connection's idle timeout to `time`.
    pub fn allow_idling(&self, time: Duration) {
        self.lock().allowed_idling = time;
    }

    /// Returns the timeout set by [`allow_idling`](Streams::allow_idling), or zero.
    pub fn allowed_idling(&self) -> Duration {
        self.lock().allowed_idling
    }

    /// Whether more than one stream is open.
    pub(crate) fn are_concurrent(&self) -> bool {
        self.lock().open.len() > 1
    }

    /// Whether no stream has been open for this long.
    pub fn are_idle(&self, timeout: Duration) -> bool {
        let shared = self.lock();
        shared.open.is_empty() && self.host.now().since(shared.idle_since) >= timeout
    }

    /// Whether any stream has had unread data for this long.
    pub fn have_stalled(&self, timeout: Duration) -> bool {
        let now = self.host.now();
        let is_stalled = |since: &Moment| now.since(*since) >= timeout;
        self.lock().open.values().flatten().any(is_stalled)
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // A destructor locks too, and a second panic during unwinding would abort the process.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard that marks a stream as open until it is dropped.
pub struct Open {
    id: u64,
    streams: Streams,
}

impl Open {
    fn set_waiting_since(&self, waits_since: Option<Moment>) {
        self.streams.lock().open.insert(self.id, waits_since);
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        let now = self.streams.host.now();
        let mut shared = self.streams.lock();
        shared.open.remove(&self.id);
        if shared.open.is_empty() {
            shared.idle_since = now;
        }
    }
}

/// A response body that tracks the client's progress: hyper polls for the next chunk only after the previous one is
/// consumed.
pub struct Watched {
    body: ReplyBody,
    open: Open,
}

impl Watched {
    /// Wraps the response body of the stream `open`.
    pub fn new(body: ReplyBody, open: Open) -> Self {
        Watched { body, open }
    }
}

impl Body for Watched {
    type Data = Bytes;
    type Error = BrokenOff;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BrokenOff>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let has_frame = matches!(polled, Poll::Ready(Some(_)));
        let now = self.open.streams.host.now();
        self.open.set_waiting_since(has_frame.then_some(now));
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
