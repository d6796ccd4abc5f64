//! Simulated TCP, with the interface of `tokio::net`. Addresses are `host:port`, where the host is an IP address or the
//! name of a machine or client.
//!
//! `tokio::net` itself is simulated too, and does more. This module serves the tests that already use it.

use crate::host;
use holdfast_host::{Listener, Stream};
use std::{
    fmt::Display,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::Mutex,
};

async fn resolve(address: String) -> io::Result<SocketAddr> {
    if let Ok(address) = address.parse() {
        return Ok(address);
    }

    let invalid = || {
        let message = format!("`{address}` is not of the form host:port");
        io::Error::new(io::ErrorKind::InvalidInput, message)
    };
    let (name, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_| invalid())?;
    if name == "localhost" {
        return Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port));
    }
    let addresses = host().network.resolve(name, port).await?;
    Ok(*addresses.first().ok_or(io::ErrorKind::NotFound)?)
}

/// A listening socket.
pub struct TcpListener {
    listener: Mutex<Listener>,
    address: SocketAddr,
}

impl TcpListener {
    /// Listens on an address of this machine, such as `0.0.0.0:80`.
    ///
    /// # Errors
    /// The address is invalid or in use.
    pub async fn bind(address: impl Display) -> io::Result<TcpListener> {
        let address = resolve(address.to_string()).await?;
        let listener = host().network.listen(address).await?;
        Ok(TcpListener {
            address: listener.local_addr(),
            listener: Mutex::new(listener),
        })
    }

    /// Waits for a connection, and returns it with the peer's address.
    ///
    /// # Errors
    /// The socket has been closed.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.listener.lock().await.accept().await?;
        Ok((TcpStream(stream), peer))
    }

    /// Returns the address that it listens on.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

#[cfg(feature = "axum")]
impl axum::serve::Listener for TcpListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        let accepted = TcpListener::accept(self).await;
        accepted.expect("a simulated listener lives as long as its process")
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        TcpListener::local_addr(self)
    }
}

/// A connection. Split it with `tokio::io::split`.
#[derive(Debug)]
pub struct TcpStream(Stream);

impl TcpStream {
    /// Connects to an address such as `shop:80`.
    ///
    /// # Errors
    /// The name is unknown, the connection is refused, or the attempt times out.
    pub async fn connect(address: impl Display) -> io::Result<TcpStream> {
        let address = resolve(address.to_string()).await?;
        Ok(TcpStream(host().network.connect(address).await?))
    }

    /// Returns this end's address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.local_addr())
    }

    /// Returns the other end's address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.peer_addr())
    }

    /// Confirms that writes are sent without delay, as they always are.
    ///
    /// # Errors
    /// Nagle's algorithm is not simulated, so `false` is rejected.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        if nodelay {
            Ok(())
        } else {
            Err(io::ErrorKind::Unsupported.into())
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for TcpStream {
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
