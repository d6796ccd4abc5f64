//! A WebSocket connection (RFC 6455) to a client.

mod metered;
pub(crate) mod upgrade;

use crate::server::gone::Gone;
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use holdfast_host::{
    BoxFuture, Host,
    race::{First, first},
};
use holdfast_http::rt::HostIo;
use hyper::upgrade::OnUpgrade;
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
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                FrameHeader,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};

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
