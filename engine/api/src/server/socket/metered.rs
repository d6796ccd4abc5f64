//! A WebSocket's connection, whose incoming messages count against the node's memory budget.

use crate::budget::MessageMemory;
use bytes::{Buf, Bytes};
use holdfast_host::{Host, Stream};
use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The memory that decoding and applying a message needs, per byte.
const MEMORY_FACTOR: u64 = 16;

/// A stream whose reads fail with [`io::ErrorKind::OutOfMemory`] if a message gets no memory, or stalls while it has some.
pub(super) struct MeteredStream {
    pub inner: Stream,
    memory: MessageMemory,
    /// The bytes read since the last complete message.
    bytes: usize,
    /// Beyond this value of `bytes`, reads fail with [`io::ErrorKind::FileTooLarge`].
    pub max_bytes: usize,
    /// The rest of a frame that bypasses the WebSocket's write buffer. It precedes all later writes.
    pub unbuffered: VecDeque<Bytes>,
}

impl MeteredStream {
    pub fn new(host: &Host, service: &'static str, inner: Stream) -> MeteredStream {
        MeteredStream {
            inner,
            memory: MessageMemory::new(host, service, MEMORY_FACTOR),
            bytes: 0,
            max_bytes: usize::MAX,
            unbuffered: VecDeque::new(),
        }
    }

    /// Ends the current message. Its memory stays reserved until the result is dropped.
    pub fn complete(&mut self, message: Bytes) -> Bytes {
        self.bytes = 0;
        self.memory.take().attach(message)
    }

    fn poll_unbuffered(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(part) = self.unbuffered.front_mut() {
            if part.is_empty() {
                self.unbuffered.pop_front();
                continue;
            }
            match ready!(Pin::new(&mut self.inner).poll_write(cx, part))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => part.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        let result = match Pin::new(&mut this.inner).poll_read(cx, buffer)? {
            Poll::Pending => this.memory.poll_stalled(cx, this.bytes).map(Err),
            Poll::Ready(()) => {
                this.bytes += buffer.filled().len() - before;
                if this.bytes > this.max_bytes {
                    return Poll::Ready(Err(io::ErrorKind::FileTooLarge.into()));
                }
                Poll::Ready(this.memory.received(this.bytes))
            }
        };
        result.map_err(|problem| io::Error::new(io::ErrorKind::OutOfMemory, problem.detail))
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unbuffered(cx))?;
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unbuffered(cx))?;
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
