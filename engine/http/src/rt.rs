//! hyper's runtime traits, implemented on a [`Host`]: byte streams, timers and tasks.
//!
//! Always give a hyper connection a [`HostTimer`]: without one, its timeouts are silently disabled.

use bytes::{Buf, Bytes};
use holdfast_host::{Clock, Host, Moment, Sleep, Stream};
use hyper::rt::{Executor, Read, ReadBufCursor, Timer, Write};
use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Size of one read from a stream, and so the maximum buffered outside hyper.
const READ_BUFFER_BYTES: usize = 8 * 1024;
/// The idle timeout after shutdown: the connection is closed once the peer has been silent for this long.
const LINGER: Duration = Duration::from_secs(1);

/// An adapter from a host stream, or TLS over one, to hyper's I/O traits. It replays bytes that were read before hyper
/// took over, and times out stalled writes. The timeout matters for write-only traffic such as a watch, because a peer
/// that loses power never closes the connection.
pub struct HostIo<S = Stream> {
    stream: S,
    before: Bytes,
    buffer: Box<[u8]>,
    clock: Arc<dyn Clock>,
    write_timeout: Duration,
    stalled: Option<Sleep>,
    lingers: bool,
    /// The timers of a lingering close: the overall deadline and the idle deadline.
    leaving: Option<(Sleep, Sleep)>,
}

impl<S> HostIo<S> {
    /// Wraps `stream`. `before` is read first; a write that makes no progress for `write_timeout` fails with
    /// `TimedOut`.
    pub fn new(host: &Host, stream: S, before: Bytes, write_timeout: Duration) -> Self {
        HostIo {
            stream,
            before,
            buffer: vec![0; READ_BUFFER_BYTES].into_boxed_slice(),
            clock: host.clock.clone(),
            write_timeout,
            stalled: None,
            lingers: false,
            leaving: None,
        }
    }

    /// Enables lingering close: shutdown waits for the peer to close. Closing while the peer is still sending resets
    /// the connection and can lose the last response, so a rejected client would never see the error.
    pub fn lingering(self) -> Self {
        HostIo {
            lingers: true,
            ..self
        }
    }

    /// Returns the underlying stream. Any part of `before` that hyper has not read is lost.
    pub fn into_inner(self) -> S {
        self.stream
    }

    /// Forwards the result of a write, or fails if the write has stalled for longer than the timeout.
    fn watch_progress<T>(
        &mut self,
        cx: &mut Context<'_>,
        progress: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if progress.is_ready() {
            self.stalled = None;
            return progress;
        }
        let clock = &self.clock;
        let timeout = self.write_timeout;
        let stalled = self
            .stalled
            .get_or_insert_with(|| clock.sleep_until(clock.now().saturating_add(timeout)));
        ready!(stalled.as_mut().poll(cx));
        self.stalled = None;
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> Read for HostIo<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut cursor: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.before.is_empty() {
            let len = self.before.len().min(cursor.remaining());
            cursor.put_slice(&self.before[..len]);
            self.before.advance(len);
            return Poll::Ready(Ok(()));
        }
        let this = &mut *self;
        let len = this.buffer.len().min(cursor.remaining());
        let mut filled = ReadBuf::new(&mut this.buffer[..len]);
        ready!(Pin::new(&mut this.stream).poll_read(cx, &mut filled))?;
        cursor.put_slice(filled.filled());
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> HostIo<S> {
    /// Reads and discards incoming data until the peer closes, goes idle or exceeds the deadline.
    fn poll_linger(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let clock = &self.clock;
        let timeout = self.write_timeout;
        let after = |time| clock.sleep_until(clock.now().saturating_add(time));
        let (end, silence) = self
            .leaving
            .get_or_insert_with(|| (after(timeout), after(LINGER.min(timeout))));
        if end.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        loop {
            let mut forgotten = ReadBuf::new(&mut self.buffer);
            match Pin::new(&mut self.stream).poll_read(cx, &mut forgotten) {
                Poll::Ready(Ok(())) if !forgotten.filled().is_empty() => *silence = after(LINGER),
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return silence.as_mut().poll(cx),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Write for HostIo<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let progress = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.watch_progress(cx, progress)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let progress = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.watch_progress(cx, progress)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let progress = Pin::new(&mut self.stream).poll_flush(cx);
        self.watch_progress(cx, progress)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.leaving.is_none() {
            let progress = Pin::new(&mut self.stream).poll_shutdown(cx);
            ready!(self.watch_progress(cx, progress))?;
        }
        if self.lingers {
            ready!(self.poll_linger(cx));
        }
        Poll::Ready(Ok(()))
    }
}

/// A hyper timer that uses the host's monotonic clock.
///
/// hyper represents time as `Instant`s, which only the operating system can create. The timer takes one as an anchor
/// and derives all others by adding offsets from the host's clock, so the anchor's actual value is irrelevant.
#[derive(Clone)]
pub struct HostTimer {
    clock: Arc<dyn Clock>,
    anchor: Instant,
    anchored_at: Moment,
}

impl HostTimer {
    /// Creates a timer on `host`'s clock.
    #[allow(clippy::disallowed_methods)] // The anchor: see above.
    pub fn new(host: &Host) -> Self {
        HostTimer {
            clock: host.clock.clone(),
            anchor: Instant::now(),
            anchored_at: host.now(),
        }
    }

    fn moment(&self, instant: Instant) -> Moment {
        let distance = instant.saturating_duration_since(self.anchor);
        self.anchored_at.saturating_add(distance)
    }

    fn wake_at(&self, moment: Moment) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(HostSleep(self.clock.sleep_until(moment)))
    }
}

impl Timer for HostTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.wake_at(self.clock.now().saturating_add(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.wake_at(self.moment(deadline))
    }

    /// hyper resets its timer for each request.
    fn reset(&self, sleep: &mut Pin<Box<dyn hyper::rt::Sleep>>, deadline: Instant) {
        match sleep.as_mut().downcast_mut_pin::<HostSleep>() {
            Some(mut sleep) => sleep.0 = self.clock.sleep_until(self.moment(deadline)),
            None => *sleep = self.sleep_until(deadline),
        }
    }

    fn now(&self) -> Instant {
        self.anchor + self.clock.now().since(self.anchored_at)
    }
}

struct HostSleep(Sleep);

impl Future for HostSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl hyper::rt::Sleep for HostSleep {}

/// An executor that runs hyper's HTTP/2 streams as host tasks.
#[derive(Clone)]
pub struct HostExecutor(pub Host);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for HostExecutor {
    fn execute(&self, future: F) {
        self.0.spawn("http2-stream", future);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_host::tokio_host;
    use hyper::rt::ReadBuf as HyperBuf;
    use std::{future::poll_fn, io::IoSlice, mem::MaybeUninit};
    use tokio::io::{DuplexStream, duplex};

    const TIMEOUT: Duration = Duration::from_millis(50);

    /// Runs `test` with a pipe that holds eight bytes: its near end as hyper has it, and its far end.
    fn run<F: Future<Output = ()>>(test: impl FnOnce(HostIo<DuplexStream>, DuplexStream) -> F) {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let host = tokio_host::host("/nonexistent".into(), runtime.handle().clone());
        let (near, far) = duplex(8);
        let io = HostIo::new(&host, near, Bytes::from_static(b"before"), TIMEOUT);
        runtime.block_on(test(io, far));
    }

    async fn read(io: &mut HostIo<DuplexStream>, limit: usize) -> Vec<u8> {
        let mut memory = vec![MaybeUninit::uninit(); limit];
        let mut buffer = HyperBuf::uninit(&mut memory);
        poll_fn(|cx| Pin::new(&mut *io).poll_read(cx, buffer.unfilled()))
            .await
            .expect("it is open");
        buffer.filled().to_vec()
    }

    #[test]
    fn buffered_bytes_are_read_before_the_stream() {
        use tokio::io::AsyncWriteExt;
        run(|mut io, mut far| async move {
            far.write_all(b"behind").await.expect("it fits");
            assert_eq!(read(&mut io, 4).await, b"befo");
            assert_eq!(read(&mut io, 64).await, b"re");
            assert_eq!(read(&mut io, 64).await, b"behind");
            drop(io.into_inner());
            assert!(far.write_all(b"x").await.is_err(), "the near end is closed");
        });
    }

    #[test]
    fn lingering_shutdown_waits_for_the_peer_to_close() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        run(|io, mut far| async move {
            let mut io = io.lingering();
            let close = async {
                poll_fn(|cx| Pin::new(&mut io).poll_shutdown(cx))
                    .await
                    .expect("it ends");
                drop(io);
            };
            let writer = async {
                far.write_all(b"far more than the pipe has room for")
                    .await
                    .expect("it is read");
                assert_eq!(
                    far.read(&mut [0]).await.expect("open"),
                    0,
                    "the end was reported"
                );
                drop(far);
            };
            tokio::join!(close, writer);
        });
    }

    #[test]
    fn stalled_writes_time_out() {
        use tokio::io::AsyncReadExt;
        run(|mut io, mut far| async move {
            assert!(io.is_write_vectored(), "as the pipe is");
            let mut write = async |chunks: &[&[u8]]| {
                let slices: Vec<IoSlice<'_>> = chunks.iter().map(|p| IoSlice::new(p)).collect();
                poll_fn(|cx| Pin::new(&mut io).poll_write_vectored(cx, &slices)).await
            };
            // The pipe takes one slice or more at a time, as it likes.
            let mut sent = write(&[b"abcd", b"efghij"]).await.expect("there is room");
            assert!(sent >= 4, "{sent}");
            while sent < 8 {
                sent += write(&[&b"abcdefgh"[sent..]]).await.expect("there is room");
            }
            let stalled = write(&[b"no room"]).await.expect_err("nobody reads");
            assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
            let mut received = [0; 8];
            far.read_exact(&mut received).await.expect("it was written");
            assert_eq!(&received, b"abcdefgh");
            assert_eq!(write(&[b"room"]).await.expect("there is room"), 4);
        });
    }
}
