//! Server-sent events (WHATWG HTML, §9.2), for streaming progress to a client.

use crate::{protocol::problem::Problem, server::body::ReplyBody};
use bytes::Bytes;
use holdfast_host::{
    Host, Moment,
    race::{First, first},
};
use http::{HeaderMap, HeaderValue, Response, header};
use std::{borrow::Cow, future::Future, pin::pin, str::FromStr, time::Duration};
use tokio::sync::mpsc;

pub use crate::server::gone::Gone;

/// The header with which a reconnecting client resumes a stream.
pub const LAST_EVENT_ID_HEADER: &str = "last-event-id";
/// The media type of an event stream.
pub const EVENT_STREAM: HeaderValue = HeaderValue::from_static("text/event-stream");

/// An empty comment, used as a heartbeat.
pub const SIGN_OF_LIFE: Bytes = Bytes::from_static(b":\n\n");

/// One event, written by [`Event::write`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Event<'a> {
    /// The event type, `message` by default. Must be a single line.
    pub name: Option<&'a str>,
    /// The position from which a client resumes after this event. Must be a single line.
    pub id: Option<&'a str>,
    /// Sets the client's reconnection delay.
    pub retry: Option<Duration>,
    /// The payload.
    pub data: &'a str,
}

impl Event<'_> {
    /// Appends the event.
    ///
    /// # Panics
    /// Panics if the name or id contains a line break or NUL, which a client would misparse.
    pub fn write(&self, out: &mut Vec<u8>) {
        for (field, value) in [("event", self.name), ("id", self.id)] {
            let Some(value) = value else { continue };
            assert!(!value.contains(['\r', '\n', '\0']), "{field}: {value:?}");
            write_field(field, value, out);
        }
        if let Some(retry) = self.retry {
            write_field("retry", &retry.as_millis().to_string(), out);
        }
        // CR, LF and CRLF all terminate a field.
        let data = if self.data.contains('\r') {
            Cow::Owned(self.data.replace("\r\n", "\n").replace('\r', "\n"))
        } else {
            Cow::Borrowed(self.data)
        };
        for line in data.split('\n') {
            write_field("data", line, out);
        }
        out.push(b'\n');
    }
}

fn write_field(name: &str, value: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value.as_bytes());
    out.push(b'\n');
}

/// Whether the `Accept` header asks for an event stream.
pub fn wants_events(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter();
    let mut texts = accepted.filter_map(|value| value.to_str().ok());
    texts.any(|text| text.contains("text/event-stream"))
}

/// Parses the `Last-Event-ID` header, if present.
///
/// # Errors
/// 400 if it is not a valid id for this stream.
pub fn last_event_id<T: FromStr>(headers: &HeaderMap) -> Result<Option<T>, Problem> {
    let Some(last) = headers.get(LAST_EVENT_ID_HEADER) else {
        return Ok(None);
    };
    let last = last.to_str().ok().and_then(|text| text.parse().ok());
    last.map(Some).ok_or_else(|| {
        Problem::bad_request(
            "invalid Last-Event-ID header: expected the id of an event from this stream",
        )
    })
}

/// The options of an event stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamOptions {
    /// The idle time after which a comment is sent as a keep-alive for the client and proxies.
    pub heartbeat: Duration,
    /// The write timeout, after which a client that is not reading counts as disconnected.
    pub timeout: Duration,
    /// The maximum number of chunks buffered for a slow client.
    pub waiting: usize,
}

/// Opens an event stream. Returns a sender that buffers up to `waiting` chunks, and the response.
pub fn open(waiting: usize) -> (mpsc::Sender<Bytes>, Response<ReplyBody>) {
    let (chunks, body) = mpsc::channel(waiting.max(1));
    let mut response = Response::new(ReplyBody::Stream(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, EVENT_STREAM);
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    (chunks, response)
}

/// The writing end of an event stream. The stream ends when it is dropped.
pub struct EventSender {
    host: Host,
    chunks: mpsc::Sender<Bytes>,
    options: StreamOptions,
    sent_at: Moment,
}

impl EventSender {
    /// Creates a stream and its response.
    pub fn new(host: &Host, options: StreamOptions) -> (EventSender, Response<ReplyBody>) {
        let (chunks, response) = open(options.waiting);
        let sender = EventSender {
            host: host.clone(),
            chunks,
            options,
            sent_at: host.now(),
        };
        (sender, response)
    }

    /// Sends an event, waiting for buffer space if necessary.
    ///
    /// # Errors
    /// [`Gone`] if the write times out or the client has disconnected.
    pub async fn send(&mut self, event: Event<'_>) -> Result<(), Gone> {
        let mut bytes = Vec::new();
        event.write(&mut bytes);
        self.send_bytes(bytes.into()).await
    }

    /// Awaits `future`, sending heartbeats in the meantime.
    ///
    /// # Errors
    /// [`Gone`] if the client disconnects first; `future` is dropped.
    pub async fn wait_for<F: Future>(&mut self, future: F) -> Result<F::Output, Gone> {
        let mut future = pin!(future);
        loop {
            let quiet = self.host.now().since(self.sent_at);
            let left = self.options.heartbeat.saturating_sub(quiet);
            let closed = self.chunks.closed();
            match first(closed, self.host.timeout(left, future.as_mut())).await {
                First::One(()) => return Err(Gone),
                First::Other(Ok(output)) => return Ok(output),
                First::Other(Err(_)) => self.send_bytes(SIGN_OF_LIFE).await?,
            }
        }
    }

    async fn send_bytes(&mut self, bytes: Bytes) -> Result<(), Gone> {
        let sent = self
            .host
            .timeout(self.options.timeout, self.chunks.send(bytes));
        sent.await.map_err(|_| Gone)?.map_err(|_| Gone)?;
        self.sent_at = self.host.now();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_host::tokio_host;
    use http_body_util::BodyExt;

    fn written(event: Event<'_>) -> String {
        let mut out = Vec::new();
        event.write(&mut out);
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn events_use_the_sse_wire_format() {
        assert_eq!(written(Event::default()), "data: \n\n");
        let event = Event {
            name: Some("progress"),
            id: Some("7"),
            retry: Some(Duration::from_secs(3)),
            data: "one\ntwo\r\nthree\rfour",
        };
        assert_eq!(
            written(event),
            "event: progress\nid: 7\nretry: 3000\ndata: one\ndata: two\ndata: three\ndata: four\n\n"
        );
    }

    #[test]
    #[should_panic(expected = "id")]
    fn multiline_event_id_panics() {
        let id = Some("7\ndata: forged");
        written(Event {
            id,
            ..Event::default()
        });
    }

    #[test]
    fn last_event_id_is_parsed_strictly() {
        let of = |text: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(LAST_EVENT_ID_HEADER, HeaderValue::from_static(text));
            last_event_id::<u64>(&headers)
        };
        assert_eq!(last_event_id::<u64>(&HeaderMap::new()), Ok(None));
        assert_eq!(of("7"), Ok(Some(7)));
        for bad in ["", "x", "-1", "7 "] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }

    fn check(options: StreamOptions, test: impl AsyncFnOnce(&Host, EventSender, ReplyBody)) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.expect("a runtime");
        let host = tokio_host::host(".".into(), runtime.handle().clone());
        let (sender, response) = EventSender::new(&host, options);
        assert_eq!(
            response.headers()[header::CONTENT_TYPE],
            "text/event-stream"
        );
        runtime.block_on(test(&host, sender, response.into_body()));
    }

    const MS: Duration = Duration::from_millis(1);
    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn idle_stream_sends_heartbeats_until_the_next_event() {
        let options = StreamOptions {
            heartbeat: MS * 10,
            timeout: LONG,
            waiting: 64,
        };
        check(options, async |host, mut sender, body| {
            let waited = sender.wait_for(host.sleep(MS * 100)).await;
            assert_eq!(waited, Ok(()));
            let event = Event {
                data: "done",
                ..Event::default()
            };
            sender.send(event).await.expect("there is room");
            drop(sender);
            let all = body.collect().await.expect("it ends").to_bytes();
            let text = String::from_utf8(all.to_vec()).expect("text");
            let heartbeats = text
                .strip_suffix("data: done\n\n")
                .expect("the event is last");
            let count = heartbeats.matches(":\n\n").count();
            assert_eq!(heartbeats, ":\n\n".repeat(count));
            assert!((1..=10).contains(&count), "{count}");
        });
    }

    #[test]
    fn stream_ends_when_the_client_disconnects_or_stalls() {
        let options = StreamOptions {
            heartbeat: LONG,
            timeout: MS * 20,
            waiting: 1,
        };
        check(options, async |_, mut sender, body| {
            let event = Event::default();
            assert_eq!(sender.send(event).await, Ok(()));
            assert_eq!(
                sender.send(event).await,
                Err(Gone),
                "one waits, and nobody takes it"
            );
            drop(body);
            assert_eq!(
                sender.wait_for(std::future::pending::<()>()).await,
                Err(Gone)
            );
        });
    }
}
