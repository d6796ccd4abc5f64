//! TLS (RFC 8446) around a host's streams, with the settings of [`holdfast_http::tls`].

use crate::protocol::problem::Problem;
use holdfast_host::{BoxFuture, Host, RawStream, Stream};
use holdfast_http::tls::{self, Roots, TlsError, TlsReason};
use std::{
    fmt, io,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf,
};
use tokio_rustls::rustls::{Error, ServerConfig, ServerConnection, pki_types::ServerName};

/// The maximum number of bytes read from a plaintext request on a TLS port.
const MAX_PLAINTEXT_BYTES: u64 = 1 << 20;

/// A handshake, such as TLS, that runs on a connection before HTTP.
pub trait Acceptor: Send + Sync + 'static {
    /// Performs the handshake and returns the stream for HTTP. The caller enforces the timeout by dropping the future.
    ///
    /// # Errors
    /// Fails if the peer does not complete the handshake.
    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>>;

    /// Like [`accept`](Self::accept), and also returns the client's name if the handshake establishes one.
    fn accept_named(&self, stream: Stream) -> BoxFuture<'_, io::Result<NamedStream>> {
        Box::pin(async move { Ok((self.accept(stream).await?, None)) })
    }
}

/// The common name of a client's verified certificate. The server adds it to the extensions of each request.
#[derive(Clone, Debug)]
pub struct ClientName(pub Arc<str>);

pub(crate) type NamedStream = (Stream, Option<ClientName>);

impl ClientName {
    fn of(connection: &ServerConnection) -> Option<ClientName> {
        let name = tls::common_name(connection.peer_certificates()?.first()?)?;
        Some(ClientName(str::from_utf8(name).ok()?.into()))
    }
}

/// The server side of TLS 1.3 and 1.2.
pub struct TlsAcceptor(Mutex<Settings>);

#[derive(Clone)]
struct Settings {
    acceptor: tokio_rustls::TlsAcceptor,
    names_clients: bool,
}

impl TlsAcceptor {
    /// Creates an acceptor from a PEM certificate chain (leaf first) and private key.
    ///
    /// # Errors
    /// [`TlsError`] if they cannot be parsed or do not match.
    pub fn from_pem(host: &Host, chain: &[u8], key: &[u8]) -> Result<TlsAcceptor, TlsError> {
        TlsAcceptor::verifying(host, chain, key, None)
    }

    /// Like [`from_pem`](Self::from_pem). With `client_roots`, clients need a certificate that one of them has signed.
    ///
    /// # Errors
    /// Also [`TlsError`] if the roots cannot be parsed.
    pub fn verifying(
        host: &Host,
        chain: &[u8],
        key: &[u8],
        client_roots: Option<&str>,
    ) -> Result<TlsAcceptor, TlsError> {
        // PEM is ASCII (RFC 7468), but surrounding text in the file may be in any encoding.
        let chain = String::from_utf8_lossy(chain);
        let key = String::from_utf8_lossy(key);
        let config = tls::server_verifying(host, &chain, &key, client_roots)?;
        Ok(TlsAcceptor::from_config(config))
    }

    /// Creates an acceptor from a configuration of [`holdfast_http::tls`].
    pub fn from_config(config: Arc<ServerConfig>) -> TlsAcceptor {
        TlsAcceptor(Mutex::new(Settings {
            acceptor: config.into(),
            names_clients: false,
        }))
    }

    /// Makes the common name of a client's certificate its [`ClientName`].
    pub fn name_clients(&mut self) {
        self.0.get_mut().expect("lock poisoned").names_clients = true;
    }

    /// Uses the certificate of `newer` for new connections. Open connections are unaffected.
    pub fn renew(&self, newer: &TlsAcceptor) {
        *self.0.lock().expect("lock poisoned") = newer.current();
    }

    fn current(&self) -> Settings {
        self.0.lock().expect("lock poisoned").clone()
    }
}

impl Acceptor for TlsAcceptor {
    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move { Ok(self.accept_named(stream).await?.0) })
    }

    fn accept_named(&self, stream: Stream) -> BoxFuture<'_, io::Result<NamedStream>> {
        Box::pin(async move {
            let local = stream.local_addr();
            let peer = stream.peer_addr();
            let (first, stream) = peek(stream).await?;
            // HTTP method names start with an upper-case letter.
            if first.is_ascii_uppercase() {
                reject_plaintext(stream).await?;
                return Err(io::Error::other("the client sent plain HTTP to a TLS port"));
            }

            let settings = self.current();
            let inner = settings.acceptor.accept(stream).await?;
            let name = ClientName::of(inner.get_ref().1).filter(|_| settings.names_clients);
            Ok((Stream::new(Secured { inner, local, peer }), name))
        })
    }
}

/// Peeks at the first byte of a stream. Returns the byte and the unconsumed stream.
pub(crate) async fn peek(stream: Stream) -> io::Result<(u8, Stream)> {
    let local = stream.local_addr();
    let peer = stream.peer_addr();
    // Larger reads bypass the buffer.
    let mut inner = BufReader::with_capacity(1, stream);
    let first = inner.fill_buf().await?.first().copied();
    let first = first.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((first, Stream::new(Secured { inner, local, peer })))
}

/// Sends a plain HTTP error to a client that omitted `https://`.
async fn reject_plaintext(mut stream: Stream) -> io::Result<()> {
    let problem = Problem::bad_request("this port requires TLS: use an https:// address");
    let body = serde_json::to_string(&problem.document()).expect("a problem document encodes");
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}\n",
        body.len() + 1
    );
    // A client does not read the response until it has sent its request head.
    let mut head = Vec::new();
    let mut rest = BufReader::new(&mut stream).take(MAX_PLAINTEXT_BYTES);
    while !head.ends_with(b"\r\n\r\n") && rest.read_until(b'\n', &mut head).await? > 0 {}
    rest.get_mut().write_all(response.as_bytes()).await?;
    rest.get_mut().shutdown().await?;
    // Closing with unread bytes would reset the connection, and the response could be lost.
    tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
    Ok(())
}

/// The client side of TLS, with a fixed set of trusted roots. It negotiates HTTP/1.1.
#[derive(Clone)]
pub struct TlsConnector(tokio_rustls::TlsConnector);

impl fmt::Debug for TlsConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsConnector")
    }
}

impl TlsConnector {
    /// Creates a connector that trusts the PEM certificates in `roots`.
    ///
    /// # Errors
    /// [`TlsError`] if they cannot be parsed.
    pub fn from_pem(host: &Host, roots: &[u8]) -> Result<TlsConnector, TlsError> {
        let roots = String::from_utf8_lossy(roots).into_owned();
        let mut config = Arc::unwrap_or_clone(tls::client(host, &Roots::Pem(roots))?);
        // Nodes prefer HTTP/2 when it is offered, and this client does not support it.
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(TlsConnector(Arc::new(config).into()))
    }

    /// Returns a connector that presents a client certificate, given its PEM chain and private key.
    ///
    /// # Errors
    /// [`TlsError`] if they cannot be parsed or do not match.
    pub fn with_certificate(&self, chain: &[u8], key: &[u8]) -> Result<TlsConnector, TlsError> {
        let chain = String::from_utf8_lossy(chain);
        let key = String::from_utf8_lossy(key);
        let mut config = Arc::unwrap_or_clone(self.0.config().clone());
        tls::present_certificate(&mut config, &chain, &key)?;
        Ok(TlsConnector(Arc::new(config).into()))
    }

    /// Performs the handshake on `stream` and verifies that the server is `name`.
    ///
    /// # Errors
    /// Fails if the handshake or the verification fails.
    pub async fn connect(&self, name: &str, stream: Stream) -> io::Result<Stream> {
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let local = stream.local_addr();
        let peer = stream.peer_addr();
        let inner = self.0.connect(name, stream).await.map_err(|error| {
            match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(cause @ Error::InvalidCertificate(_)) => {
                    io::Error::new(error.kind(), TlsReason::from(cause))
                }
                _ => error,
            }
        })?;
        Ok(Stream::new(Secured { inner, local, peer }))
    }
}

/// A stream around another one, at the same addresses.
struct Secured<S> {
    inner: S,
    local: SocketAddr,
    peer: SocketAddr,
}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static> RawStream for Secured<S> {
    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn peer_addr(&self) -> SocketAddr {
        self.peer
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Secured<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Secured<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
