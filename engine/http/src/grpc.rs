//! gRPC on messages that are bytes: their framing, statuses, and a client.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use holdfast_host::{BoxFuture, Host, Stream, TaskHandle};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri, header, uri::Authority};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};
use std::{fmt::Display, net::SocketAddr, sync::Arc};

/// The bytes before each message: a flag for compression, and the length.
pub const PREFIX_BYTES: usize = 5;
/// The media type of calls and their answers.
pub const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");

const CODE: HeaderName = HeaderName::from_static("grpc-status");
const MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// The bytes that a server may send before the client has taken them.
const WINDOW_BYTES: u32 = 4 << 20;

/// The end of a call that has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} (gRPC code {code})")]
pub struct Status {
    /// gRPC's number for the kind of failure.
    pub code: u16,
    /// The reason.
    pub message: String,
}

impl Status {
    /// A message is over a limit.
    pub const RESOURCE_EXHAUSTED: u16 = 8;
    /// The server does not have what was asked for.
    pub const UNIMPLEMENTED: u16 = 12;
    /// The other side has broken the protocol.
    pub const INTERNAL: u16 = 13;
    /// The server cannot be reached, or cannot answer now.
    pub const UNAVAILABLE: u16 = 14;

    /// A failure with this code.
    pub fn new(code: u16, message: impl Into<String>) -> Status {
        let message = message.into();
        Status { code, message }
    }

    fn broken(error: impl Display) -> Status {
        Status::new(Status::UNAVAILABLE, format!("connection: {error}"))
    }

    /// Writes the end of a call into its trailers.
    pub fn write(end: Result<(), &Status>, trailers: &mut HeaderMap) {
        let Err(status) = end else {
            trailers.insert(CODE, HeaderValue::from_static("0"));
            return;
        };
        let message = utf8_percent_encode(&status.message, ESCAPED).to_string();
        trailers.insert(CODE, status.code.into());
        trailers.insert(MESSAGE, message.parse().expect("it is escaped"));
    }

    /// Reads what [`write`](Status::write) wrote, if it is there.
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

/// Writes what stands before a message of `len` bytes.
pub fn put_prefix(len: usize, out: &mut impl BufMut) {
    out.put_u8(0);
    out.put_u32(len as u32);
}

/// Puts the prefix before a message.
pub fn framed(message: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(PREFIX_BYTES + message.len());
    put_prefix(message.len(), &mut frame);
    frame.extend_from_slice(message);
    frame.into()
}

/// Cuts the bytes of a body into messages.
#[derive(Debug)]
pub struct Deframer {
    limit: usize,
    /// The bytes that have come. Only one of the two has any: a message within one piece is not copied.
    piece: Bytes,
    joined: BytesMut,
}

impl Deframer {
    /// Takes messages of at most `limit` bytes.
    pub fn new(limit: usize) -> Deframer {
        Deframer {
            limit,
            piece: Bytes::new(),
            joined: BytesMut::new(),
        }
    }

    /// Adds the next bytes of the body.
    pub fn push(&mut self, piece: Bytes) {
        if self.is_empty() {
            self.piece = piece;
            return;
        }
        let before = std::mem::take(&mut self.piece);
        self.joined.extend_from_slice(&before);
        self.joined.extend_from_slice(&piece);
    }

    /// Whether no part of a message waits.
    pub fn is_empty(&self) -> bool {
        self.piece.is_empty() && self.joined.is_empty()
    }

    /// Takes the next message, if all of it has come.
    ///
    /// # Errors
    /// If it is compressed or over the limit. That is known from its prefix.
    pub fn message(&mut self) -> Result<Option<Bytes>, Status> {
        let waiting: &mut dyn Buf = match self.piece.is_empty() {
            true => &mut self.joined,
            false => &mut self.piece,
        };
        let Some([flag, len @ ..]) = waiting.chunk().first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let (len, limit) = (u32::from_be_bytes(*len) as usize, self.limit);
        if *flag != 0 {
            let message = "grpc: compressed messages are not taken";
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

/// Ends the task of a connection when its last user has gone.
struct Connection(TaskHandle);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// One connection to a server. Clones share it. It has no timeouts and does not connect again.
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
            let stream: Stream = host.network.connect(to).await.map_err(Status::broken)?;
            let handshake = h2::client::Builder::new()
                .initial_window_size(WINDOW_BYTES)
                .initial_connection_window_size(4 * WINDOW_BYTES)
                .handshake(stream);
            let (send, connection) = handshake.await.map_err(Status::broken)?;
            let task = host.spawn("grpc-connection", async move {
                // Each call learns of the error by itself.
                let _ = connection.await;
            });
            Ok(Channel {
                send,
                authority: to.to_string().parse().map_err(Status::broken)?,
                metadata: HeaderMap::new(),
                connection: Arc::new(Connection(task)),
            })
        })
    }

    /// The same connection, whose calls carry one more header.
    ///
    /// # Panics
    /// If the value has a control character.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Channel {
        let value = value.parse().expect("a header's value");
        self.metadata.insert(name, value);
        self
    }

    /// Sends one message to a method such as `/package.Service/Method`, and returns its answer.
    pub fn call(
        &self,
        method: &'static str,
        message: &[u8],
    ) -> BoxFuture<'_, Result<Bytes, Status>> {
        let frame = framed(message);
        Box::pin(async move {
            let (mut requests, mut replies) = self.open(method).await?;
            // If the server has ended the call already, its answer says why.
            let _ = requests.0.send_data(frame, true);
            let reply = replies.message().await?;
            match (reply, replies.message().await?) {
                (Some(reply), None) => Ok(reply),
                _ => Err(Status::new(Status::INTERNAL, "not exactly one answer")),
            }
        })
    }

    /// Begins a call in which either side may send many messages. Dropping both halves cancels it.
    pub fn open(&self, method: &'static str) -> BoxFuture<'_, Result<(Requests, Replies), Status>> {
        Box::pin(async move {
            let uri = Uri::builder().scheme("http");
            let uri = uri.authority(self.authority.clone()).path_and_query(method);
            let mut request = Request::new(());
            *request.method_mut() = http::Method::POST;
            *request.uri_mut() = uri.build().map_err(Status::broken)?;
            let headers = request.headers_mut();
            headers.insert(header::CONTENT_TYPE, MEDIA_TYPE);
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            for (name, value) in &self.metadata {
                headers.insert(name, value.clone());
            }
            let mut send = self.send.clone().ready().await.map_err(Status::broken)?;
            let (head, body) = send.send_request(request, false).map_err(Status::broken)?;
            let replies = Replies {
                stage: Stage::Head(head),
                messages: Deframer::new(usize::MAX),
                _connection: self.connection.clone(),
            };
            Ok((Requests(body), replies))
        })
    }
}

/// The sending half of a call. Messages wait in memory until the server takes them.
pub struct Requests(h2::SendStream<Bytes>);

impl Requests {
    /// Sends a message.
    pub fn send(&mut self, message: &[u8]) -> Result<(), Status> {
        let sent = self.0.send_data(framed(message), false);
        sent.map_err(Status::broken)
    }

    /// Tells the server that no more messages come.
    pub fn finish(&mut self) -> Result<(), Status> {
        self.0.send_data(Bytes::new(), true).map_err(Status::broken)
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
    /// Waits for the next message. `None` is the good end of the call. Dropping the future loses nothing.
    pub async fn message(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.messages.message()? {
                return Ok(Some(message));
            }
            if let Stage::Ended(end) = &self.stage {
                return end.clone().map(|()| None);
            }
            if let Err(error) = self.read().await {
                self.stage = Stage::Ended(Err(Status::broken(error)));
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
                Some(piece) => {
                    body.flow_control().release_capacity(piece.len())?;
                    self.messages.push(piece);
                }
                None => {
                    let end = body.trailers().await?.as_ref().and_then(Status::read);
                    let cut = || Err(Status::new(Status::INTERNAL, "the answer has no status"));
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
    fn messages_are_the_same_however_the_body_is_cut() {
        let sent: [&[u8]; 4] = [b"one", b"", &[7; 40], b"z"];
        let body = sent.map(framed).concat();
        for size in 1..=body.len() {
            let (mut deframer, mut found) = (Deframer::new(40), Vec::new());
            for piece in body.chunks(size) {
                deframer.push(Bytes::copy_from_slice(piece));
                while let Some(message) = deframer.message().expect("within the limit") {
                    found.push(message);
                }
            }
            assert_eq!(found, sent, "pieces of {size}");
            assert!(deframer.is_empty());
        }
    }

    #[test]
    fn a_large_message_is_refused_by_its_prefix() {
        let mut deframer = Deframer::new(40);
        deframer.push(framed(&[0; 41]).slice(..PREFIX_BYTES));
        let refused = deframer.message().expect_err("too large");
        assert_eq!(refused.code, Status::RESOURCE_EXHAUSTED);
    }

    #[test]
    fn a_status_survives_its_trailers() {
        let (status, mut trailers) = (Status::new(3, "100 % \n wröng"), HeaderMap::new());
        Status::write(Err(&status), &mut trailers);
        assert_eq!(Status::read(&trailers), Some(Err(status)));
    }
}
