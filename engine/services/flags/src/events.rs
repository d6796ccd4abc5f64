//! Clients that subscribe to changes over HTTP. One task per node notifies them all.

use crate::{
    LiveFlags, Sets,
    live::WaitOutcome,
    subscribers::{EventFormat, Subscriber},
};
use holdfast_api::{Problem, ReplyBody, events};
use holdfast_host::{
    Moment,
    race::{First, first},
};
use http::Response;
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of chunks queued for a slow client. On overflow the client is disconnected, and resumes from its last
/// event.
const MAX_QUEUED_CHUNKS: usize = 4;

/// Opens an event stream that reports changes to a set after version `known`.
pub(crate) fn listen(
    flags: &LiveFlags,
    set: String,
    known: u64,
    format: EventFormat,
) -> Result<Response<ReplyBody>, Problem> {
    let host = &flags.backend().host;
    let listener = flags.backend().listeners.admit()?;
    let (chunks, response) = events::open(MAX_QUEUED_CHUNKS);
    let mut subscriber = Subscriber {
        set,
        known,
        format,
        chunks,
        sent_at: host.now(),
        _listener: listener,
    };
    let mut state = flags.subscribers().state();
    let changed = flags.changed();
    let _ = subscriber.chunks.try_send(format.opening(known));
    // Runs under the lock; the task notifies all other subscribers of concurrent changes.
    subscriber.notify(flags, host.now());
    state.subscribers.push(subscriber);
    if !std::mem::replace(&mut state.has_task, true) {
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
        let is_closed = matches!(waited, First::One(()) | First::Other(WaitOutcome::Unsure));
        let now = flags.backend().host.now();
        let mut state = flags.subscribers().state();
        if is_closed {
            state.subscribers.clear();
        } else {
            state
                .subscribers
                .retain_mut(|subscriber| subscriber.notify(&flags, now));
        }
        if state.subscribers.is_empty() {
            state.has_task = false;
            return;
        }
    }
}

impl Subscriber {
    /// Sends the new version, or a keepalive if the stream has been idle. Returns false if the client has disconnected
    /// or is too slow.
    fn notify(&mut self, flags: &LiveFlags, now: Moment) -> bool {
        let version = flags.version(&self.set);
        let chunk = if version > self.known {
            self.known = version;
            self.format
                .change(&version.to_string(), || flags.keys(&self.set))
        } else if now.since(self.sent_at) >= flags.backend().limits.progress {
            self.format.keepalive()
        } else {
            return !self.chunks.is_closed();
        };
        self.sent_at = now;
        self.chunks.try_send(chunk).is_ok()
    }
}
