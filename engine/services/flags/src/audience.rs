//! Clients that subscribe to changes over HTTP. One task per node notifies them all.

use crate::{LiveFlags, Sets, live::Waited};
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
    taken: Vec<Seat>,
    /// Whether the notification task is running.
    is_served: bool,
}

/// The event format for one kind of client.
#[derive(Clone, Copy)]
pub(crate) struct News {
    pub name: Option<&'static str>,
    /// Builds the event data for a version.
    pub data: fn(&str) -> String,
}

struct Seat {
    set: String,
    /// The latest version known to the client.
    known: u64,
    news: News,
    pieces: mpsc::Sender<Bytes>,
    sent_at: Moment,
    _place: Listener,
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
    news: News,
) -> Result<Response<ReplyBody>, Problem> {
    let host = &flags.backend().host;
    let place = flags.backend().listeners.admit()?;
    let (pieces, response) = events::open(WAITING);
    let mut seat = Seat {
        set,
        known,
        news,
        pieces,
        sent_at: host.now(),
        _place: place,
    };
    let mut seats = flags.audience().seats();
    let changed = flags.changed();
    // A client that disconnects before the first change resumes with this id. Some clients ignore an id without data.
    let opened = Event {
        name: Some("opened"),
        id: Some(&known.to_string()),
        retry: Some(RETRY),
        data: "{}",
    };
    let mut bytes = Vec::new();
    opened.write(&mut bytes);
    let _ = seat.pieces.try_send(bytes.into());
    // Runs under the lock; the task notifies all other subscribers of concurrent changes.
    seat.tell(flags, host.now());
    seats.taken.push(seat);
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
        match is_over {
            true => seats.taken.clear(),
            false => seats.taken.retain_mut(|seat| seat.tell(&flags, now)),
        }
        if seats.taken.is_empty() {
            seats.is_served = false;
            return;
        }
    }
}

impl Seat {
    /// Sends the new version, or a keepalive if the stream has been idle. Returns false if the client has disconnected
    /// or is too slow.
    fn tell(&mut self, flags: &LiveFlags, now: Moment) -> bool {
        let version = flags.version(&self.set);
        let piece = if version > self.known {
            self.known = version;
            let id = version.to_string();
            let event = Event {
                name: self.news.name,
                id: Some(&id),
                retry: Some(RETRY),
                data: &(self.news.data)(&id),
            };
            let mut bytes = Vec::new();
            event.write(&mut bytes);
            bytes.into()
        } else if now.since(self.sent_at) >= flags.backend().limits.progress {
            SIGN_OF_LIFE
        } else {
            return !self.pieces.is_closed();
        };
        self.sent_at = now;
        self.pieces.try_send(piece).is_ok()
    }
}
