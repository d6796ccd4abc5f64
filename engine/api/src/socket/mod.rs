//! Streams over WebSocket (RFC 6455). When a GET request is upgraded, the route sends what it would send over HTTP,
//! with each line or event payload as one message.

mod metered;

use crate::{HostIo, Problem, ReplyBody, events::Gone};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use holdfast_host::{
    BoxFuture, Host,
    race::{First, first},
};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header, request::Parts};
use http_body_util::BodyExt;
use hyper::{body::Incoming, upgrade::OnUpgrade};
use metered::MeteredStream;
use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{io::AsyncReadExt, sync::watch};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error as SocketError, Message,
        handshake::derive_accept_key,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                FrameHeader,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};

/// The maximum size of a client message on a one-way stream, where clients only need to send pings and close frames.
const MAX_MESSAGE: usize = 4096;
/// The maximum message size on a bidirectional socket.
const MAX_DUPLEX_MESSAGE: usize = 33 << 20;
/// The size of the read buffer. Every client has one, and it is zeroed before each read.
const READ_BYTES: usize = 4096;
/// The maximum number of bytes of incoming messages buffered during a send. The last message may exceed it.
const MAX_BUFFERED_BYTES: usize = 1 << 20;
/// The maximum size of a message that is copied into the write buffer, which never shrinks.
const MAX_COPIED_BYTES: usize = 16 << 10;
/// The overhead of a buffered message, in bytes.
const MESSAGE_OVERHEAD: usize = 64;
/// The time that a client is given to read the close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for completing the upgrade.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);

/// The operations that authenticate WebSocket clients themselves, by id. This is one of the dispatcher's
/// [parts](crate::Parts). An upgrade request without an API key reaches their handlers with no identity.
#[doc(hidden)]
#[derive(Default)]
pub struct SocketAuthentication(pub Vec<&'static str>);

/// A pending WebSocket upgrade.
pub struct Switch {
    upgrade: OnUpgrade,
    accept: HeaderValue,
    /// The service whose memory the messages use.
    service: &'static str,
}

/// Whether these headers request a WebSocket upgrade.
pub fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, token: &str| {
        let value = headers.get(name).and_then(|value| value.to_str().ok());
        value.is_some_and(|value| {
            value
                .split(',')
                .any(|item| item.trim().eq_ignore_ascii_case(token))
        })
    };
    has(header::UPGRADE, "websocket") && has(header::CONNECTION, "upgrade")
}

/// Prepares the upgrade, if the request asks for one.
pub fn prepare_upgrade(request: &mut Request<Incoming>) -> Option<Switch> {
    if !is_requested(request.headers()) {
        return None;
    }
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY)?;
    let accept = derive_accept_key(key.as_bytes());
    Some(Switch {
        upgrade: hyper::upgrade::on(request),
        accept: HeaderValue::from_str(&accept).expect("base64 is ASCII"),
        service: "",
    })
}

impl Switch {
    pub(crate) fn for_service(self, service: &'static str) -> Switch {
        Switch { service, ..self }
    }

    /// Upgrades the connection to a WebSocket and sends the response over it.
    pub fn respond(
        self,
        host: &Host,
        head: &Parts,
        original: Response<ReplyBody>,
        write_timeout: Duration,
        stops: watch::Receiver<bool>,
    ) -> Response<ReplyBody> {
        if head
            .headers
            .get(header::SEC_WEBSOCKET_VERSION)
            .is_none_or(|version| version != "13")
        {
            let problem =
                Problem::bad_request("unsupported WebSocket version: only version 13 is supported");
            let version = HeaderValue::from_static("13");
            return problem
                .with_header(header::SEC_WEBSOCKET_VERSION, version)
                .into_response();
        }
        let is_events = original.headers().get(header::CONTENT_TYPE);
        let is_events = is_events.is_some_and(|kind| kind == "text/event-stream");
        let upgrade = self.upgrade;
        let body = original.into_body();
        let own = host.clone();
        let service = self.service;
        host.spawn("websocket", async move {
            let max_message_size = match &body {
                ReplyBody::Socket(_) => MAX_DUPLEX_MESSAGE,
                _ => MAX_MESSAGE,
            };
            let Some(socket) = Socket::open(
                &own,
                service,
                upgrade,
                max_message_size,
                write_timeout,
                stops,
            )
            .await
            else {
                return;
            };
            match body {
                ReplyBody::Socket(handler) => handler(socket).await,
                // A disconnect simply ends the stream.
                body => drop(socket.forward(body, is_events).await),
            }
        });
        let mut response = Response::new(ReplyBody::Full(None));
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(header::SEC_WEBSOCKET_ACCEPT, self.accept);
        // A browser closes the connection unless the server selects one of the subprotocols that it has offered.
        if let Some(protocol) = first_subprotocol(&head.headers) {
            headers.insert(header::SEC_WEBSOCKET_PROTOCOL, protocol);
        }
        response
    }
}

fn first_subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let offered = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    offered.split(',').next()?.trim().parse().ok()
}

/// A WebSocket connection to a client.
pub struct Socket {
    stream: WebSocketStream<MeteredStream>,
    /// Messages that arrived during a send, and their size in bytes.
    buffered: VecDeque<Result<Message, SocketError>>,
    buffered_bytes: usize,
    host: Host,
    write_timeout: Duration,
    /// Becomes `true` when the node stops. `None` if the socket should not close immediately then.
    stops: Option<watch::Receiver<bool>>,
    /// Completes when the client's API key is no longer valid.
    end: Option<BoxFuture<'static, ()>>,
    /// The close code and reason for a message that is too large.
    too_large: (u16, &'static str),
}

impl Socket {
    /// Makes the socket close when `end` signals that the client's API key is no longer valid.
    pub(crate) fn until(mut self, end: BoxFuture<'static, ()>) -> Socket {
        self.end = Some(end);
        self
    }

    async fn open(
        host: &Host,
        service: &'static str,
        upgrade: OnUpgrade,
        max_message_size: usize,
        write_timeout: Duration,
        stops: watch::Receiver<bool>,
    ) -> Option<Socket> {
        let upgraded = host.timeout(UPGRADE_TIMEOUT, upgrade).await.ok()?.ok()?;
        let parts = upgraded.downcast::<HostIo>().ok()?;
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .max_message_size(Some(max_message_size))
            .max_frame_size(Some(max_message_size));
        let stream = WebSocketStream::from_partially_read(
            MeteredStream::new(host, service, parts.io.into_inner()),
            parts.read_buf.to_vec(),
            Role::Server,
            Some(config),
        );
        Some(Socket {
            stream: stream.await,
            buffered: VecDeque::new(),
            buffered_bytes: 0,
            host: host.clone(),
            write_timeout,
            stops: Some(stops),
            end: None,
            too_large: (CloseCode::Size.into(), ""),
        })
    }

    /// Limits the size of incoming messages further. One that is too large closes the socket with this code and reason.
    pub fn limit_messages(&mut self, bytes: usize, code: u16, reason: &'static str) {
        self.stream.get_mut().max_bytes = bytes.saturating_add(READ_BYTES);
        self.too_large = (code, reason);
    }

    /// Returns the next message, or `None` if the client has disconnected or the node is stopping. This method is
    /// cancel safe.
    pub async fn next(&mut self) -> Option<Bytes> {
        loop {
            let stopping = async {
                if let Some(stops) = &mut self.stops
                    && stops.wait_for(|stops| *stops).await.is_ok()
                {
                    return;
                }
                std::future::pending().await
            };
            let ending = async {
                match &mut self.end {
                    Some(end) => end.await,
                    None => std::future::pending().await,
                }
            };
            let receiving = async {
                if let Some(buffered) = self.buffered.pop_front() {
                    self.buffered_bytes -= buffered_bytes(&buffered);
                    return Some(buffered);
                }
                // Reading the socket also responds to pings.
                poll_fn(|context| poll_message(&mut self.stream, context)).await
            };
            let received = match first(receiving, first(stopping, ending)).await {
                First::One(received) => received,
                First::Other(First::One(())) => {
                    self.close(CloseCode::Away.into(), "").await;
                    return None;
                }
                First::Other(First::Other(())) => {
                    self.end = None;
                    let reason = "the API key is no longer valid";
                    self.close(CloseCode::Policy.into(), reason).await;
                    return None;
                }
            };
            match received {
                Some(Ok(message)) if message.is_close() => {
                    // Flush the reply to the client's close frame.
                    let flushed = self.stream.flush();
                    let _ = self.host.timeout(self.write_timeout, flushed).await;
                    return None;
                }
                Some(Ok(message)) if message.is_text() || message.is_binary() => {
                    return Some(message.into_data());
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => {
                    let (code, reason) = match close_code(&error) {
                        CloseCode::Size => self.too_large,
                        code => (code.into(), ""),
                    };
                    self.close(code, reason).await;
                    self.drain().await;
                    return None;
                }
                None => return None,
            }
        }
    }

    /// Sends a binary message.
    ///
    /// # Errors
    /// [`Gone`] if the write times out or the client has disconnected.
    pub async fn send(&mut self, message: Bytes) -> Result<(), Gone> {
        self.send_with_prefix(&[], message).await
    }

    /// Sends `prefix` and `body` as one binary message. A large body is not copied, so many sockets can share it.
    ///
    /// # Errors
    /// [`Gone`] if the write times out or the client has disconnected.
    #[doc(hidden)]
    pub async fn send_with_prefix(&mut self, prefix: &[u8], body: Bytes) -> Result<(), Gone> {
        if body.len() <= MAX_COPIED_BYTES {
            let message = if prefix.is_empty() {
                body
            } else {
                [prefix, &body].concat().into()
            };
            return self.put(Message::binary(message)).await;
        }

        let header = FrameHeader {
            opcode: OpCode::Data(Data::Binary),
            ..FrameHeader::default()
        };
        let mut head = Vec::new();
        let length = (prefix.len() + body.len()) as u64;
        header.format(length, &mut head).map_err(|_| Gone)?;
        head.extend(prefix);

        // A pong may have been written in part.
        self.flush_with(None).await?;
        self.stream.get_mut().unbuffered.extend([head.into(), body]);
        self.flush_with(None).await
    }

    async fn put(&mut self, message: Message) -> Result<(), Gone> {
        self.flush_with(Some(message)).await
    }

    async fn flush_with(&mut self, mut message: Option<Message>) -> Result<(), Gone> {
        let host = self.host.clone();
        let write_timeout = self.write_timeout;
        let sending = poll_fn(|context| self.poll_put(context, &mut message));
        let sent = host.timeout(write_timeout, sending);
        sent.await.map_err(|_| Gone)?.map_err(|_| Gone)
    }

    /// Sends a message while also reading the socket. Otherwise a node and a client that both write before reading
    /// would deadlock.
    fn poll_put(
        &mut self,
        context: &mut Context<'_>,
        message: &mut Option<Message>,
    ) -> Poll<Result<(), SocketError>> {
        let sent = self.poll_send(context, message);
        while sent.is_pending() && self.buffered_bytes < MAX_BUFFERED_BYTES {
            match poll_message(&mut self.stream, context) {
                Poll::Ready(Some(received)) => {
                    self.buffered_bytes += buffered_bytes(&received);
                    self.buffered.push_back(received);
                }
                Poll::Ready(None) => return Poll::Ready(Err(SocketError::ConnectionClosed)),
                Poll::Pending => break,
            }
        }
        sent
    }

    fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        message: &mut Option<Message>,
    ) -> Poll<Result<(), SocketError>> {
        if message.is_some() {
            ready!(self.stream.poll_ready_unpin(context))?;
        }
        if let Some(message) = message.take() {
            self.stream.start_send_unpin(message)?;
        }
        self.stream.poll_flush_unpin(context)
    }

    /// Sends a close frame with a code and a reason.
    pub async fn close(&mut self, code: u16, reason: &'static str) {
        let frame = CloseFrame {
            code: code.into(),
            reason: reason.into(),
        };
        // Ignore the error: a disconnected client needs no close frame.
        let _ = self.put(Message::Close(Some(frame))).await;
    }

    /// Drains the remaining input. Closing with unread data would reset the connection, and the client would never see
    /// the close frame.
    async fn drain(&mut self) {
        let stream = &mut self.stream.get_mut().inner;
        let reading = async {
            let mut rest = [0; READ_BYTES];
            while stream.read(&mut rest).await.is_ok_and(|read| read > 0) {}
        };
        // Give up on a client that keeps sending.
        let _ = self.host.timeout(CLOSE_TIMEOUT, reading).await;
    }

    /// Sends a response body, with one message per line or event.
    async fn forward(mut self, mut body: ReplyBody, is_events: bool) -> Result<(), Gone> {
        let mut lines = Lines {
            is_events,
            ..Lines::default()
        };
        // On shutdown, let the stream send its final message, which explains why it ends.
        let stops = self.stops.take();
        loop {
            let chunk = match first(body.frame(), self.next()).await {
                First::One(chunk) => chunk,
                // Client messages are ignored on a one-way stream.
                First::Other(Some(_)) => continue,
                First::Other(None) => return Err(Gone),
            };
            let chunk = chunk
                .and_then(Result::ok)
                .and_then(|frame| frame.into_data().ok());
            let (messages, is_over) = match &chunk {
                Some(chunk) => (lines.take(chunk), false),
                None => (lines.rest(), true),
            };
            for message in messages {
                self.put(Message::text(message)).await?;
            }
            if is_over {
                let code = if stops.is_some_and(|stops| *stops.borrow()) {
                    CloseCode::Away
                } else {
                    CloseCode::Normal
                };
                self.close(code.into(), "").await;
                return Ok(());
            }
        }
    }
}

/// Polls for the next message. A binary one keeps its memory reserved.
fn poll_message(
    stream: &mut WebSocketStream<MeteredStream>,
    context: &mut Context<'_>,
) -> Poll<Option<Result<Message, SocketError>>> {
    stream.poll_next_unpin(context).map_ok(|mut message| {
        let mut none = Bytes::new();
        let data = match &mut message {
            Message::Binary(data) => data,
            _ => &mut none,
        };
        *data = stream.get_mut().complete(std::mem::take(data));
        message
    })
}

fn buffered_bytes(received: &Result<Message, SocketError>) -> usize {
    MESSAGE_OVERHEAD + received.as_ref().map_or(0, Message::len)
}

/// Returns the close code for a client error.
fn close_code(error: &SocketError) -> CloseCode {
    match error {
        SocketError::Capacity(_) => CloseCode::Size,
        SocketError::Io(error) if error.kind() == io::ErrorKind::FileTooLarge => CloseCode::Size,
        SocketError::Io(error) if error.kind() == io::ErrorKind::OutOfMemory => CloseCode::Again,
        SocketError::Utf8(_) => CloseCode::Invalid,
        _ => CloseCode::Protocol,
    }
}

/// Splits a stream into messages.
#[derive(Default)]
struct Lines {
    is_events: bool,
    /// The incomplete last line.
    partial: Vec<u8>,
    /// The data lines of the incomplete event.
    data: Vec<String>,
}

impl Lines {
    fn take(&mut self, chunk: &Bytes) -> Vec<String> {
        let mut messages = Vec::new();
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend_from_slice(part);
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.partial);
                let line = String::from_utf8_lossy(&line);
                messages.extend(self.line(line.trim_end_matches(['\r', '\n'])));
            }
        }
        messages
    }

    fn line(&mut self, line: &str) -> Option<String> {
        if !self.is_events {
            return (!line.is_empty()).then(|| line.to_owned());
        }
        if let Some(data) = line.strip_prefix("data:") {
            self.data
                .push(data.strip_prefix(' ').unwrap_or(data).to_owned());
        }
        let is_whole = line.is_empty() && !self.data.is_empty();
        is_whole.then(|| std::mem::take(&mut self.data).join("\n"))
    }

    /// Returns the last message, which may lack a line terminator.
    fn rest(&mut self) -> Vec<String> {
        let line = std::mem::take(&mut self.partial);
        self.line(&String::from_utf8_lossy(&line))
            .into_iter()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_are_cut_into_messages() {
        let mut lines = Lines::default();
        assert_eq!(
            lines.take(&Bytes::from("{\"a\":1}\n\n{\"b\"")),
            ["{\"a\":1}"]
        );
        assert_eq!(lines.take(&Bytes::from(":2}\r\nlast")), ["{\"b\":2}"]);
        assert_eq!(lines.rest(), ["last"]);
        let mut events = Lines {
            is_events: true,
            ..Lines::default()
        };
        let text = ":\n\nevent: x\nid: 7\ndata: one\ndata: two\n\ndata:3\n";
        assert_eq!(events.take(&Bytes::from(text)), ["one\ntwo"]);
        assert_eq!(events.take(&Bytes::from("\n")), ["3"]);
    }
}
