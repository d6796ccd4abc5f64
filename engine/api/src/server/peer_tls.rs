//! A network with encrypted, mutually authenticated streams between cluster members. Replicas use it in place of the
//! host's network and are unaware of TLS.

use crate::server::tls::peek;
use holdfast_host::{
    BoxFuture, Datagrams, Host, Listener, ListenerSocket, Moment, Network, RawStream, Stream,
};
use holdfast_http::tls::Mutual;
use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{
    TlsAcceptor, TlsConnector, TlsStream,
    rustls::{CertificateError, Error},
};

/// The first byte of a TLS handshake. Frames between replicas never start with it.
const HANDSHAKE: u8 = 0x16;
/// The minimum interval between log messages about failed handshakes with the same peer.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of peers tracked for that log throttling.
const MAX_LOGGED: usize = 256;

/// The policy for peers that do not use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlainPeers {
    /// Plaintext connections are neither accepted nor opened.
    Rejected,
    /// Plaintext peers are accepted, so that a running cluster can enable TLS node by node. Peers are not authenticated
    /// meanwhile.
    Allowed,
}

/// The network between the members of a cluster. Clones share their keys.
#[derive(Clone)]
pub struct PeerNetwork(Arc<Shared>);

struct Shared {
    host: Host,
    plain: PlainPeers,
    mutual: Mutex<Mutual>,
    /// Incremented whenever `mutual` changes.
    generation: AtomicU64,
    failed: AtomicU64,
    logged: Mutex<BTreeMap<(IpAddr, &'static str), Moment>>,
}

impl PeerNetwork {
    /// Wraps the streams of `host` in TLS.
    pub fn new(host: &Host, mutual: Mutual, plain: PlainPeers) -> PeerNetwork {
        PeerNetwork(Arc::new(Shared {
            host: host.clone(),
            plain,
            mutual: Mutex::new(mutual),
            generation: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            logged: Mutex::default(),
        }))
    }

    /// Returns a host that uses this network.
    pub fn host(&self) -> Host {
        Host {
            network: Arc::new(self.clone()),
            ..self.0.host.clone()
        }
    }

    /// Replaces the keys. Open connections are closed if their peer is no longer trusted.
    pub fn renew(&self, mutual: Mutual) {
        *self.0.mutual.lock().expect("lock poisoned") = mutual;
        self.0.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns the number of times that the keys have been replaced.
    pub fn generation(&self) -> u64 {
        self.0.generation.load(Ordering::SeqCst)
    }

    /// Returns the number of connections that were rejected or reached an untrusted peer.
    pub fn failed(&self) -> u64 {
        self.0.failed.load(Ordering::Relaxed)
    }

    /// Returns the current keys and a generation that is no newer than they are.
    fn current(&self) -> (u64, Mutual) {
        let generation = self.0.generation.load(Ordering::SeqCst);
        let mutual = self.0.mutual.lock().expect("lock poisoned");
        (generation, mutual.clone())
    }

    async fn handshake_outbound(self, address: SocketAddr) -> io::Result<Stream> {
        let stream = self.0.host.network.connect(address).await?;
        let local = stream.local_addr();
        let (generation, mutual) = self.current();
        let connector = TlsConnector::from(mutual.client);
        let name = address.ip().into();
        match connector.connect(name, stream).await {
            Ok(secured) => {
                let state = State::Secured(Box::new(secured.into()), generation);
                Ok(self.stream(local, address, state))
            }
            Err(error) if self.0.plain == PlainPeers::Allowed && tls_error(&error).is_none() => {
                self.0.host.network.connect(address).await
            }
            Err(error) => {
                let reason = tls_error(&error).map_or(HUNG_UP, explain);
                self.report_failure(address, reason, &error);
                Err(error)
            }
        }
    }

    async fn handshake_inbound(self, stream: Stream) -> io::Result<State> {
        let from = stream.peer_addr();
        let (first, stream) = peek(stream).await?;
        if first != HANDSHAKE {
            if self.0.plain == PlainPeers::Allowed {
                return Ok(State::Plain(stream));
            }
            let error = io::Error::other("no TLS");
            self.report_failure(from, PLAIN, &error);
            return Err(error);
        }
        let (generation, mutual) = self.current();
        let secured = TlsAcceptor::from(mutual.server).accept(stream).await;
        if let Err(error) = &secured
            && let Some(cause) = tls_error(error)
        {
            self.report_failure(from, explain(cause), error);
        }
        Ok(State::Secured(Box::new(secured?.into()), generation))
    }

    fn stream(self, local: SocketAddr, peer: SocketAddr, state: State) -> Stream {
        Stream::new(PeerStream {
            network: self,
            local,
            peer,
            state,
        })
    }

    fn report_failure(&self, peer: SocketAddr, reason: &'static str, error: &io::Error) {
        self.0.failed.fetch_add(1, Ordering::Relaxed);
        let now = self.0.host.now();
        let mut logged = self.0.logged.lock().expect("lock poisoned");
        logged.retain(|_, at| now.since(*at) < LOG_INTERVAL);
        if logged.len() < MAX_LOGGED && !logged.contains_key(&(peer.ip(), reason)) {
            logged.insert((peer.ip(), reason), now);
            tracing::warn!(%peer, %error, "peer connection failed: {reason}");
        }
    }
}

const PLAIN: &str = "the peer does not use TLS. Configure this cluster's [peer_tls] on it. During a rolling change, set peer_tls.required \
 = false to accept it";
const HUNG_UP: &str = "the peer closed the connection during the TLS handshake. If it has no [peer_tls], configure this cluster's on it. \
 During a rolling change, set peer_tls.required = false to accept it";

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn explain(error: &Error) -> &'static str {
    match error {
        Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        ) => {
            "the peer's certificate has expired or is not yet valid. Renew it, or correct the clocks"
        }
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => {
            "the peer's key is not trusted. Members need the same cluster key, or certificates signed by peer_tls.ca"
        }
        Error::InvalidCertificate(_) => {
            "the peer's certificate is not acceptable. Members need a server certificate, which must include \
             peer_tls.name if that is set"
        }
        Error::AlertReceived(_) => {
            "the peer rejected this node's key or certificate. See its log for the reason"
        }
        _ => {
            "the peer uses a different protocol. Check that this is its peer port, and that both nodes use a cluster \
             key or both use certificates"
        }
    }
}

impl Network for PeerNetwork {
    fn bind(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Datagrams>> {
        self.0.host.network.bind(address)
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Listener>> {
        let network = self.clone();
        Box::pin(async move {
            let inner = network.0.host.network.listen(address).await?;
            Ok(Box::new(PeerListener { inner, network }) as Listener)
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Stream>> {
        Box::pin(self.clone().handshake_outbound(address))
    }

    fn resolve(&self, name: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        self.0.host.network.resolve(name, port)
    }
}

struct PeerListener {
    inner: Listener,
    network: PeerNetwork,
}

impl ListenerSocket for PeerListener {
    /// Accepts a connection. The handshake runs on the stream's first read, so that an unresponsive peer does not block
    /// others.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.inner.accept().await?;
            let local = stream.local_addr();
            let network = self.network.clone();
            let state = State::Handshaking(Mutex::new(Box::pin(
                network.clone().handshake_inbound(stream),
            )));
            Ok((network.stream(local, from, state), from))
        })
    }

    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }
}

struct PeerStream {
    network: PeerNetwork,
    local: SocketAddr,
    peer: SocketAddr,
    state: State,
}

enum State {
    /// The handshake in progress. The mutex is never locked; it only makes the future `Sync`.
    Handshaking(Mutex<BoxFuture<'static, io::Result<State>>>),
    Plain(Stream),
    /// A TLS stream, and the key generation against which the peer was last verified.
    Secured(Box<TlsStream<Stream>>, u64),
    Ended,
}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Duplex for S {}

impl PeerStream {
    /// Returns the underlying stream once the peer has been verified.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Duplex>>> {
        if let State::Handshaking(handshake) = &mut self.state {
            let handshake = handshake.get_mut().expect("lock poisoned");
            let result = ready!(handshake.as_mut().poll(cx));
            self.state = State::Ended;
            self.state = result?;
        }
        if let State::Secured(stream, checked) = &mut self.state
            && *checked != self.network.0.generation.load(Ordering::Relaxed)
        {
            let (generation, mutual) = self.network.current();
            let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
            match mutual.check(&self.network.0.host, presented) {
                Ok(()) => *checked = generation,
                Err(_) => self.state = State::Ended,
            }
        }
        Poll::Ready(match &mut self.state {
            State::Plain(stream) => Ok(Pin::new(stream)),
            State::Secured(stream, _) => Ok(Pin::new(&mut **stream)),
            State::Handshaking(_) | State::Ended => Err(io::ErrorKind::ConnectionReset.into()),
        })
    }
}

impl RawStream for PeerStream {
    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn peer_addr(&self) -> SocketAddr {
        self.peer
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_shutdown(cx)
    }
}
