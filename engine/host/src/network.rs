use crate::BoxFuture;
use std::{
    fmt, io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A host's network. Any future may be dropped at any await point, which undoes the partial operation.
pub trait Network: Send + Sync + 'static {
    /// Binds a datagram socket; port 0 picks a free port. Fails with `AddrInUse` if the address is already bound. An
    /// IPv6 socket does not handle IPv4.
    fn bind(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Datagrams>>;

    /// Listens for streams; port 0 picks a free port. Fails with `AddrInUse` if the address is already bound.
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Listener>>;

    /// Opens a stream. Fails with `ConnectionRefused` if there is no listener. If the peer is unreachable, it may fail
    /// with `TimedOut` or hang indefinitely, so callers must set their own deadline.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Stream>>;

    /// Resolves a name to its addresses, in a stable order. A literal address resolves to itself. Fails with `NotFound`
    /// for an unknown name.
    fn resolve(&self, name: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;
}

/// A host's implementation of a datagram socket, used through [`Datagrams`].
pub trait DatagramSocket: Send + Sync + 'static {
    /// Sends one datagram. It arrives intact, but may be lost, duplicated or reordered. Fails if it exceeds 65,507
    /// bytes. The absence of a receiver is not an error.
    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<()>>;

    /// Receives the next datagram, truncated to the buffer's length, and returns its length and sender.
    fn receive<'a>(
        &'a self,
        buffer: &'a mut [u8],
    ) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>>;

    /// Like [`receive`](DatagramSocket::receive), but without allocation, for a task that serves many sockets. If no
    /// datagram is ready, the waker of the most recent call is woken when one may be.
    fn poll_receive(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>>;

    /// Like [`send_to`](DatagramSocket::send_to), but never waits. Fails with `WouldBlock` if the send buffer is full,
    /// in which case the datagram is simply lost.
    fn try_send_to(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()>;

    /// Returns the bound address.
    fn local_addr(&self) -> SocketAddr;
}

/// A bound datagram socket.
pub type Datagrams = Box<dyn DatagramSocket>;

/// A host's implementation of a listener, used through [`Listener`].
pub trait ListenerSocket: Send + Sync + 'static {
    /// Accepts the next stream, and returns it with the peer's address. Cancel-safe: a dropped accept loses no
    /// connection.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;

    /// Returns the bound address.
    fn local_addr(&self) -> SocketAddr;
}

/// A listener. Once it is dropped, new connections are refused; accepted streams stay open.
pub type Listener = Box<dyn ListenerSocket>;

/// A host's implementation of a stream, used through [`Stream`].
pub trait RawStream: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static {
    /// Returns the local address.
    fn local_addr(&self) -> SocketAddr;

    /// Returns the peer's address.
    fn peer_addr(&self) -> SocketAddr;
}

/// A reliable, ordered byte stream: TCP in production (with Nagle's algorithm disabled).
///
/// A zero-byte read means that the peer shut down its write half. `ConnectionReset` means that the peer is gone and
/// written bytes may be lost. A peer that lost power gives no signal at all. `shutdown` flushes written data and then
/// sends EOF; dropping the stream without it sends a reset or EOF, depending on the host.
pub struct Stream(Box<dyn RawStream>);

impl Stream {
    /// Wraps a host's stream.
    pub fn new(raw: impl RawStream) -> Self {
        Stream(Box::new(raw))
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> SocketAddr {
        self.0.peer_addr()
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stream({} -> {})", self.local_addr(), self.peer_addr())
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_shutdown(cx)
    }
}
