//! Clients that subscribe to changes over HTTP. One task per node notifies them all.

use crate::{LiveFlags, Sets, connect, live::Waited};
use bytes::Bytes;
use holdfast_api::{
    Listener, Problem, ReplyBody,
    events::{self, Event, SIGN_OF_LIFE},
};
use holdfast_host::{
    Moment,
    race::{First, first},
};
use http::Response;
use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// The delay before a client reconnects after losing its stream.
const RETRY: Duration = Duration::from_secs(1);
/// Maximum number of chunks queued for a slow client. On overflow the client is disconnected, and resumes from its last
/// event.
const WAITING: usize = 4;

/// The subscribers of a node.
#[derive(Default)]
pub(crate) struct Audience(Mutex<Seats>);

#[derive(Default)]
struct Seats {
    occupied: Vec<Seat>,
    /// Whether the notification task is running.
    is_served: bool,
}

/// The event format for one kind of client.
#[derive(Clone, Copy)]
pub(crate) enum EventFormat {
    /// Server-sent events, with their name and the function that builds their data for a version.
    Events(Option<&'static str>, fn(&str) -> String),
    /// flagd's messages in the Connect protocol.
    Connect,
}

impl EventFormat {
    /// Returns the first chunk of a stream.
    fn opening(self, known: u64) -> Bytes {
        match self {
            // A client that disconnects before the first change resumes with this id. Some clients ignore an id without data.
            EventFormat::Events(..) => event(Some("opened"), &known.to_string(), "{}"),
            EventFormat::Connect => connect::message("provider_ready", &[]),
        }
    }

    fn change(self, flags: &LiveFlags, set: &str, version: &str) -> Bytes {
        match self {
            EventFormat::Events(name, data) => event(name, version, &data(version)),
            EventFormat::Connect => connect::message("configuration_change", &flags.keys(set)),
        }
    }

    fn keepalive(self) -> Bytes {
        match self {
            EventFormat::Events(..) => SIGN_OF_LIFE,
            EventFormat::Connect => connect::message("keep_alive", &[]),
        }
    }
}

fn event(name: Option<&str>, id: &str, data: &str) -> Bytes {
    let mut bytes = Vec::new();
    Event {
        name,
        id: Some(id),
        retry: Some(RETRY),
        data,
    }
    .write(&mut bytes);
    bytes.into()
}

struct Seat {
    set: String,
    /// The latest version known to the client.
    known: u64,
    format: EventFormat,
    chunks: mpsc::Sender<Bytes>,
    sent_at: Moment,
    _listener: Listener,
}

impl Audience {
    fn seats(&self) -> MutexGuard<'_, Seats> {
        self.0.lock().expect("no panic under this lock")
    }
}

/// Opens an event stream that reports changes to a set after version `known`.
pub(crate) fn listen(
    flags: &LiveFlags,
    set: String,
    known: u64,
    format: EventFormat,
) -> Result<Response<ReplyBody>, Problem> {
    let host = &flags.backend().host;
    let listener = flags.backend().listeners.admit()?;
    let (chunks, response) = events::open(WAITING);
    let mut seat = Seat {
        set,
        known,
        format,
        chunks,
        sent_at: host.now(),
        _listener: listener,
    };
    let mut seats = flags.audience().seats();
    let changed = flags.changed();
    let _ = seat.chunks.try_send(format.opening(known));
    // Runs under the lock; the task notifies all other subscribers of concurrent changes.
    seat.notify(flags, host.now());
    seats.occupied.push(seat);
    if !std::mem::replace(&mut seats.is_served, true) {
        host.spawn("flags-audience", serve(flags.clone(), changed));
    }
    Ok(response)
}

/// Notifies subscribers of changes until none remain or this node may be stale.
async fn serve(flags: LiveFlags, mut changed: watch::Receiver<Arc<Sets>>) {
    let mut closing = flags.backend().listeners.closing();
    let mut failures = 0;
    loop {
        let stop = async {
            let _ = closing.wait_for(|closing| *closing).await;
        };
        let waited = first(stop, flags.wait(&mut changed, &mut failures)).await;
        let is_over = matches!(waited, First::One(()) | First::Other(Waited::Unsure));
        let now = flags.backend().host.now();
        let mut seats = flags.audience().seats();
        if is_over {
            seats.occupied.clear();
        } else {
            seats.occupied.retain_mut(|seat| seat.notify(&flags, now));
        }
        if seats.occupied.is_empty() {
            seats.is_served = false;
            return;
        }
    }
}

impl Seat {
    /// Sends the new version, or a keepalive if the stream has been idle. Returns false if the client has disconnected
    /// or is too slow.
    fn notify(&mut self, flags: &LiveFlags, now: Moment) -> bool {
        let version = flags.version(&self.set);
        let chunk = if version > self.known {
            self.known = version;
            self.format.change(flags, &self.set, &version.to_string())
        } else if now.since(self.sent_at) >= flags.backend().limits.progress {
            self.format.keepalive()
        } else {
            return !self.chunks.is_closed();
        };
        self.sent_at = now;
        self.chunks.try_send(chunk).is_ok()
    }
}
