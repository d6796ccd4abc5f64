//! gRPC over opaque byte messages: framing, statuses and a client.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use holdfast_host::{BoxFuture, Host, Stream, TaskHandle};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri, header, uri::Authority};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};
use std::{fmt::Display, net::SocketAddr, sync::Arc};

/// Size of the prefix before each message: a compression flag and the length.
pub const PREFIX_BYTES: usize = 5;
/// The media type of requests and responses.
pub const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");

const CODE: HeaderName = HeaderName::from_static("grpc-status");
const MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// The flow-control window: the number of bytes that a server may send before the client consumes them.
const WINDOW_BYTES: u32 = 4 << 20;

/// The status of a failed call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} (gRPC code {code})")]
pub struct Status {
    /// The gRPC status code.
    pub code: u16,
    /// The error message.
    pub message: String,
}

impl Status {
    /// A message exceeds a limit.
    pub const RESOURCE_EXHAUSTED: u16 = 8;
    /// The server does not implement the requested operation.
    pub const UNIMPLEMENTED: u16 = 12;
    /// The peer violated the protocol.
    pub const INTERNAL: u16 = 13;
    /// The server is unreachable or temporarily unable to respond.
    pub const UNAVAILABLE: u16 = 14;

    /// Creates a status with the given code and message.
    pub fn new(code: u16, message: impl Into<String>) -> Status {
        let message = message.into();
        Status { code, message }
    }

    fn connection_error(error: impl Display) -> Status {
        Status::new(Status::UNAVAILABLE, format!("connection: {error}"))
    }

    /// Writes the result of a call to its trailers.
    pub fn write(end: Result<(), &Status>, trailers: &mut HeaderMap) {
        let Err(status) = end else {
            trailers.insert(CODE, HeaderValue::from_static("0"));
            return;
        };
        let message = utf8_percent_encode(&status.message, ESCAPED).to_string();
        trailers.insert(CODE, status.code.into());
        trailers.insert(MESSAGE, message.parse().expect("it is escaped"));
    }

    /// Reads the result written by [`write`](Status::write), if present.
    fn read(trailers: &HeaderMap) -> Option<Result<(), Status>> {
        let code = trailers.get(CODE)?.to_str().ok()?.parse().ok()?;
        if code == 0 {
            return Some(Ok(()));
        }
        let message = trailers.get(MESSAGE).map_or(&[][..], HeaderValue::as_bytes);
        let message = percent_decode(message).decode_utf8_lossy();
        Some(Err(Status::new(code, message)))
    }
}

/// Writes the prefix for a message of `len` bytes.
pub fn put_prefix(len: usize, out: &mut impl BufMut) {
    out.put_u8(0);
    out.put_u32(len as u32);
}

/// Returns the message with its prefix.
pub fn framed(message: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(PREFIX_BYTES + message.len());
    put_prefix(message.len(), &mut frame);
    frame.extend_from_slice(message);
    frame.into()
}

/// A parser that splits a body into messages.
#[derive(Debug)]
pub struct Deframer {
    limit: usize,
    /// The received bytes. At most one of `chunk` and `joined` is non-empty, so a message within a single chunk is not
    /// copied.
    chunk: Bytes,
    joined: BytesMut,
}

impl Deframer {
    /// Creates a deframer that accepts messages of at most `limit` bytes.
    pub fn new(limit: usize) -> Deframer {
        Deframer {
            limit,
            chunk: Bytes::new(),
            joined: BytesMut::new(),
        }
    }

    /// Appends the next chunk of the body.
    pub fn push(&mut self, chunk: Bytes) {
        if self.is_empty() {
            self.chunk = chunk;
            return;
        }
        let before = std::mem::take(&mut self.chunk);
        self.joined.extend_from_slice(&before);
        self.joined.extend_from_slice(&chunk);
    }

    /// Returns whether no data is buffered.
    pub fn is_empty(&self) -> bool {
        self.chunk.is_empty() && self.joined.is_empty()
    }

    /// Removes and returns the next message, if it is complete.
    ///
    /// # Errors
    /// Fails if the prefix shows that the message is compressed or exceeds the limit.
    pub fn message(&mut self) -> Result<Option<Bytes>, Status> {
        let waiting: &mut dyn Buf = if self.chunk.is_empty() {
            &mut self.joined
        } else {
            &mut self.chunk
        };
        let Some([flag, len @ ..]) = waiting.chunk().first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let len = u32::from_be_bytes(*len) as usize;
        let limit = self.limit;
        if *flag != 0 {
            let message = "grpc: compressed messages are not supported";
            return Err(Status::new(Status::UNIMPLEMENTED, message));
        }
        if len > limit {
            let message = format!("grpc: received message larger than max ({len} vs. {limit})");
            return Err(Status::new(Status::RESOURCE_EXHAUSTED, message));
        }
        if waiting.remaining() < PREFIX_BYTES + len {
            return Ok(None);
        }
        waiting.advance(PREFIX_BYTES);
        Ok(Some(waiting.copy_to_bytes(len)))
    }
}

/// A guard that aborts the connection task when its last user is dropped.
struct Connection(TaskHandle);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A connection to a server, shared between clones. It has no timeouts and does not reconnect.
#[derive(Clone)]
pub struct Channel {
    send: SendRequest<Bytes>,
    authority: Authority,
    metadata: HeaderMap,
    connection: Arc<Connection>,
}

impl Channel {
    /// Connects without TLS.
    pub fn connect(host: &Host, to: SocketAddr) -> BoxFuture<'_, Result<Channel, Status>> {
        Box::pin(async move {
            let stream: Stream = host
                .network
                .connect(to)
                .await
                .map_err(Status::connection_error)?;
            Channel::over(host, stream).await
        })
    }

    /// Starts HTTP/2 on an established stream.
    pub fn over(host: &Host, stream: Stream) -> BoxFuture<'_, Result<Channel, Status>> {
        Box::pin(async move {
            let to = stream.peer_addr();
            let handshake = h2::client::Builder::new()
                .initial_window_size(WINDOW_BYTES)
                .initial_connection_window_size(4 * WINDOW_BYTES)
                .handshake(stream);
            let (send, connection) = handshake.await.map_err(Status::connection_error)?;
            let task = host.spawn("grpc-connection", async move {
                // Each call receives the error separately.
                let _ = connection.await;
            });
            Ok(Channel {
                send,
                authority: to.to_string().parse().map_err(Status::connection_error)?,
                metadata: HeaderMap::new(),
                connection: Arc::new(Connection(task)),
            })
        })
    }

    /// Returns the channel with an extra header added to every call.
    ///
    /// # Panics
    /// Panics if the value contains a control character.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Channel {
        let value = value.parse().expect("a header's value");
        self.metadata.insert(name, value);
        self
    }

    /// Makes a unary call to a method such as `/package.Service/Method`, and returns the response.
    pub fn call(
        &self,
        method: &'static str,
        message: &[u8],
    ) -> BoxFuture<'_, Result<Bytes, Status>> {
        let frame = framed(message);
        Box::pin(async move {
            let (mut requests, mut replies) = self.open(method).await?;
            // If the server has already ended the call, the response carries the reason.
            let _ = requests.0.send_data(frame, true);
            let reply = replies.message().await?;
            match (reply, replies.message().await?) {
                (Some(reply), None) => Ok(reply),
                _ => Err(Status::new(
                    Status::INTERNAL,
                    "expected exactly one response message",
                )),
            }
        })
    }

    /// Starts a bidirectional streaming call. Dropping both halves cancels it.
    pub fn open(&self, method: &'static str) -> BoxFuture<'_, Result<(Requests, Replies), Status>> {
        Box::pin(async move {
            let uri = Uri::builder().scheme("http");
            let uri = uri.authority(self.authority.clone()).path_and_query(method);
            let mut request = Request::new(());
            *request.method_mut() = http::Method::POST;
            *request.uri_mut() = uri.build().map_err(Status::connection_error)?;
            let headers = request.headers_mut();
            headers.insert(header::CONTENT_TYPE, MEDIA_TYPE);
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            for (name, value) in &self.metadata {
                headers.insert(name, value.clone());
            }
            let mut send = self
                .send
                .clone()
                .ready()
                .await
                .map_err(Status::connection_error)?;
            let (head, body) = send
                .send_request(request, false)
                .map_err(Status::connection_error)?;
            let replies = Replies {
                stage: Stage::Head(head),
                messages: Deframer::new(usize::MAX),
                _connection: self.connection.clone(),
            };
            Ok((Requests(body), replies))
        })
    }
}

/// The sending half of a call. Messages are buffered in memory until the server accepts them.
pub struct Requests(h2::SendStream<Bytes>);

impl Requests {
    /// Sends a message.
    pub fn send(&mut self, message: &[u8]) -> Result<(), Status> {
        let sent = self.0.send_data(framed(message), false);
        sent.map_err(Status::connection_error)
    }

    /// Closes the request stream.
    pub fn finish(&mut self) -> Result<(), Status> {
        self.0
            .send_data(Bytes::new(), true)
            .map_err(Status::connection_error)
    }
}

/// The receiving half of a call.
pub struct Replies {
    stage: Stage,
    messages: Deframer,
    _connection: Arc<Connection>,
}

enum Stage {
    Head(ResponseFuture),
    Body(h2::RecvStream),
    Ended(Result<(), Status>),
}

impl Replies {
    /// Waits for the next message. Returns `None` when the call ends successfully. This method is cancel safe.
    pub async fn message(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.messages.message()? {
                return Ok(Some(message));
            }
            if let Stage::Ended(end) = &self.stage {
                return end.clone().map(|()| None);
            }
            if let Err(error) = self.read().await {
                self.stage = Stage::Ended(Err(Status::connection_error(error)));
            }
        }
    }

    async fn read(&mut self) -> Result<(), h2::Error> {
        match &mut self.stage {
            Stage::Head(head) => {
                let (head, body) = head.await?.into_parts();
                self.stage = Status::read(&head.headers).map_or(Stage::Body(body), Stage::Ended);
            }
            Stage::Body(body) => match body.data().await.transpose()? {
                Some(chunk) => {
                    body.flow_control().release_capacity(chunk.len())?;
                    self.messages.push(chunk);
                }
                None => {
                    let end = body.trailers().await?.as_ref().and_then(Status::read);
                    let cut = || Err(Status::new(Status::INTERNAL, "the response has no status"));
                    self.stage = Stage::Ended(end.unwrap_or_else(cut));
                }
            },
            Stage::Ended(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deframing_is_independent_of_chunk_size() {
        let sent: [&[u8]; 4] = [b"one", b"", &[7; 40], b"z"];
        let body = sent.map(framed).concat();
        for size in 1..=body.len() {
            let mut deframer = Deframer::new(40);
            let mut found = Vec::new();
            for chunk in body.chunks(size) {
                deframer.push(Bytes::copy_from_slice(chunk));
                while let Some(message) = deframer.message().expect("within the limit") {
                    found.push(message);
                }
            }
            assert_eq!(found, sent, "pieces of {size}");
            assert!(deframer.is_empty());
        }
    }

    #[test]
    fn a_large_message_is_rejected_by_its_prefix() {
        let mut deframer = Deframer::new(40);
        deframer.push(framed(&[0; 41]).slice(..PREFIX_BYTES));
        let error = deframer.message().expect_err("too large");
        assert_eq!(error.code, Status::RESOURCE_EXHAUSTED);
    }

    #[test]
    fn status_round_trips_through_trailers() {
        let status = Status::new(3, "100 % \n wröng");
        let mut trailers = HeaderMap::new();
        Status::write(Err(&status), &mut trailers);
        assert_eq!(Status::read(&trailers), Some(Err(status)));
    }
}
