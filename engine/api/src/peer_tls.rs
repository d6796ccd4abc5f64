//! A network whose streams are encrypted, and lead only to members of the cluster. Replicas use it in place of the host's, and
//! know nothing of TLS.

use crate::tls::peek;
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

/// The first byte of a TLS handshake. Frames between replicas begin with another one.
const HANDSHAKE: u8 = 0x16;
/// After this long, the log tells again of a failed handshake with the same machine.
const TELL_AGAIN: Duration = Duration::from_secs(30);
/// Most machines for which that time is kept.
const MAX_TOLD: usize = 256;

/// The policy for peers that do not encrypt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlainPeers {
    /// They are turned away, and not called.
    Refused,
    /// They take part, so that a running cluster can begin to encrypt node by node. Nobody is kept out meanwhile.
    Allowed,
}

/// The network between the members of a cluster. Clones share their keys.
#[derive(Clone)]
pub struct PeerNetwork(Arc<Shared>);

struct Shared {
    host: Host,
    plain: PlainPeers,
    mutual: Mutex<Mutual>,
    /// Counts the changes of `mutual`.
    generation: AtomicU64,
    failed: AtomicU64,
    told: Mutex<BTreeMap<(IpAddr, &'static str), Moment>>,
}

impl PeerNetwork {
    /// Secures the streams of `host`.
    pub fn new(host: &Host, mutual: Mutual, plain: PlainPeers) -> PeerNetwork {
        PeerNetwork(Arc::new(Shared {
            host: host.clone(),
            plain,
            mutual: Mutex::new(mutual),
            generation: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            told: Mutex::default(),
        }))
    }

    /// The host with this network.
    pub fn host(&self) -> Host {
        Host {
            network: Arc::new(self.clone()),
            ..self.0.host.clone()
        }
    }

    /// Uses other keys from now on. Open connections end if their other end is not trusted any more.
    pub fn renew(&self, mutual: Mutual) {
        *self.0.mutual.lock().expect("no panic under this lock") = mutual;
        self.0.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// The number of connections that were turned away, or led to somebody who is not trusted.
    pub fn failed(&self) -> u64 {
        self.0.failed.load(Ordering::Relaxed)
    }

    /// The keys in use, and a generation that is not newer than they are.
    fn current(&self) -> (u64, Mutual) {
        let generation = self.0.generation.load(Ordering::SeqCst);
        let mutual = self.0.mutual.lock().expect("no panic under this lock");
        (generation, mutual.clone())
    }

    async fn call(self, address: SocketAddr) -> io::Result<Stream> {
        let stream = self.0.host.network.connect(address).await?;
        let (local, (generation, mutual)) = (stream.local_addr(), self.current());
        let connector = TlsConnector::from(mutual.client);
        let name = address.ip().into();
        match connector.connect(name, stream).await {
            Ok(secured) => {
                let state = State::Secured(Box::new(secured.into()), generation);
                Ok(self.stream(local, address, state))
            }
            Err(error) if self.0.plain == PlainPeers::Allowed && of_tls(&error).is_none() => {
                self.0.host.network.connect(address).await
            }
            Err(error) => {
                let why = of_tls(&error).map_or(HUNG_UP, explain);
                self.tell(address, why, &error);
                Err(error)
            }
        }
    }

    async fn answer(self, stream: Stream) -> io::Result<State> {
        let from = stream.peer_addr();
        let (first, stream) = peek(stream).await?;
        if first != HANDSHAKE {
            if self.0.plain == PlainPeers::Allowed {
                return Ok(State::Plain(stream));
            }
            let error = io::Error::other("no TLS");
            self.tell(from, PLAIN, &error);
            return Err(error);
        }
        let (generation, mutual) = self.current();
        let secured = TlsAcceptor::from(mutual.server).accept(stream).await;
        if let Err(error) = &secured
            && let Some(cause) = of_tls(error)
        {
            self.tell(from, explain(cause), error);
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

    fn tell(&self, peer: SocketAddr, why: &'static str, error: &io::Error) {
        self.0.failed.fetch_add(1, Ordering::Relaxed);
        let now = self.0.host.now();
        let mut told = self.0.told.lock().expect("no panic under this lock");
        told.retain(|_, at| now.since(*at) < TELL_AGAIN);
        if told.len() < MAX_TOLD && !told.contains_key(&(peer.ip(), why)) {
            told.insert((peer.ip(), why), now);
            tracing::warn!(%peer, %error, "no connection with a peer: {why}");
        }
    }
}

const PLAIN: &str = "it does not encrypt. Give it this cluster's [peer_tls]. While members are changed one by one, \
                     peer_tls.required = false lets it in";
const HUNG_UP: &str = "it hung up in the handshake. If it has no [peer_tls], give it this cluster's. While members are changed \
                       one by one, peer_tls.required = false lets it in";

fn of_tls(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn explain(error: &Error) -> &'static str {
    match error {
        Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        ) => "its certificate is not valid now. Renew it, or set the clocks right",
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => {
            "its key is not trusted here. Members need the same cluster key, or certificates that peer_tls.ca vouches for"
        }
        Error::InvalidCertificate(_) => {
            "its certificate does not fit. Members need a server's certificate, with peer_tls.name in it if that is set"
        }
        Error::AlertReceived(_) => "it refuses this node's key or certificate. Its log says why",
        _ => {
            "it speaks another protocol. Is this its port for peers, and do both nodes use a cluster key, or both certificates?"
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
        Box::pin(self.clone().call(address))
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
    /// The handshake is part of the stream's first read, so that a silent caller holds up no other.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.inner.accept().await?;
            let (local, network) = (stream.local_addr(), self.network.clone());
            let state = State::Shaking(Mutex::new(Box::pin(network.clone().answer(stream))));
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
    /// The lock is never taken: it makes the future `Sync`.
    Shaking(Mutex<BoxFuture<'static, io::Result<State>>>),
    Plain(Stream),
    /// With the generation of the keys by which the other end was checked last.
    Secured(Box<TlsStream<Stream>>, u64),
    Ended,
}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Duplex for S {}

impl PeerStream {
    /// The stream to use, once the other end is known to be trusted.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Duplex>>> {
        if let State::Shaking(shaking) = &mut self.state {
            let shaking = shaking.get_mut().expect("it is never taken");
            let shaken = ready!(shaking.as_mut().poll(cx));
            self.state = State::Ended;
            self.state = shaken?;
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
            State::Shaking(_) | State::Ended => Err(io::ErrorKind::ConnectionReset.into()),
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
