//! The server's side of a handshake.

use holdfast_host::{RawStream, Stream};
use rustls::ServerConfig;
use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader, ReadBuf};

/// A connection to a TLS port.
pub enum Accepted {
    /// The handshake has completed.
    Secure(Stream),
    /// The client sent plain HTTP, of which nothing has been consumed.
    Plaintext(Stream),
}

/// Performs the server's side of a handshake.
///
/// # Errors
/// Fails if the client does not complete it.
pub async fn accept(config: Arc<ServerConfig>, stream: Stream) -> io::Result<Accepted> {
    let addresses = [stream.local_addr(), stream.peer_addr()];
    // Larger reads bypass the buffer.
    let mut stream = BufReader::with_capacity(1, stream);
    // HTTP method names start with an upper-case letter.
    if stream
        .fill_buf()
        .await?
        .first()
        .is_some_and(u8::is_ascii_uppercase)
    {
        return Ok(Accepted::Plaintext(Stream::new(Layer(stream, addresses))));
    }
    let stream = tokio_rustls::TlsAcceptor::from(config)
        .accept(stream)
        .await?;
    Ok(Accepted::Secure(Stream::new(Layer(stream, addresses))))
}

/// A stream around another one, with its local and peer addresses.
struct Layer<S>(S, [SocketAddr; 2]);

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static> RawStream for Layer<S> {
    fn local_addr(&self) -> SocketAddr {
        self.1[0]
    }

    fn peer_addr(&self) -> SocketAddr {
        self.1[1]
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Layer<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Layer<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
