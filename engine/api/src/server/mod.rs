//! The network side of a node: connections, TLS, request and response bodies, event streams, WebSockets, gRPC, and the
//! checks of a request's origin and rate. [`Server`] passes each request to a [`Handler`], and knows no operations.

pub(crate) mod allowed_hosts;
pub(crate) mod body;
pub mod events;
mod gone;
pub mod grpc;
pub(crate) mod handler;
pub(crate) mod listeners;
pub(crate) mod origin;
mod overflow;
pub(crate) mod peer_tls;
mod problem_response;
pub mod rate;
mod responder;
pub(crate) mod socket;
mod streams;
pub(crate) mod tls;
pub(crate) mod upload;

use crate::server::{
    handler::Handler,
    responder::Responder,
    streams::{Streams, Watched},
    tls::{Acceptor, ClientName, NamedStream},
};
use bytes::{Bytes, BytesMut};
use holdfast_host::{
    Host, Listener, Stream, TaskHandle,
    race::{First, batching, first},
};
use holdfast_http::authority;
use holdfast_http::rt::{HostExecutor, HostIo, HostTimer};
use http::Request;
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::service_fn,
};
use overflow::Overflow;
use std::{
    convert::Infallible,
    future::Future,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::AsyncReadExt,
    sync::{Semaphore, watch},
};

/// The HTTP/2 client connection preface (RFC 9113, §3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The maximum number of concurrent streams per HTTP/2 connection. A gRPC client multiplexes all its calls and watches
/// on one.
const HTTP2_STREAMS: u32 = 2048;
/// The idle timeout of a connection that has carried a gRPC call. gRPC clients keep one connection for their lifetime,
/// and some fail a call that races with its closing.
const GRPC_IDLE: Duration = Duration::from_secs(3600);
/// The maximum number of header fields per request.
const MAX_HEADER_FIELDS: usize = 100;
/// The maximum number of concurrent TLS handshakes; further connections wait. Each handshake costs a signature.
const MAX_HANDSHAKES: usize = 64;
/// The backoff after a failed accept (the process may be out of file descriptors).
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The idle timeout of HTTP/2 connections during shutdown.
const SHUTDOWN_IDLE_TIMEOUT: Duration = Duration::from_millis(500);

/// A server's limits and timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpLimits {
    /// The maximum number of concurrent connections; further ones are served only [probes](Handler::is_probe) until
    /// one of those closes.
    pub max_connections: usize,
    /// The maximum size of a request head (path, query and headers), in bytes. A head up to twice this size gets a
    /// problem document; a larger one gets only a status code.
    pub max_head_bytes: usize,
    /// The timeout for receiving a request head, for idling between requests, and for the TLS handshake, including its
    /// time in the queue.
    pub head_timeout: Duration,
    /// The timeout for a write that makes no progress.
    pub write_timeout: Duration,
}

/// A server's connection counters.
#[derive(Debug, Default)]
pub struct ServerStats {
    /// Connections accepted since startup.
    pub accepted: AtomicU64,
    /// Connections that are open.
    pub open: AtomicU64,
    /// Connections that ended with a protocol error.
    pub broken: AtomicU64,
    /// Connections that closed before completing the handshake.
    pub unshaken: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Serving,
    Draining,
    Stopped,
}

/// An HTTP/1.1 and HTTP/2 (prior knowledge) server. Dropping it aborts its connections; [`shutdown`](Server::shutdown)
/// lets them finish.
pub struct Server {
    host: Host,
    address: SocketAddr,
    phase: watch::Sender<Phase>,
    slots: Arc<Semaphore>,
    max_connections: u32,
    acceptor: TaskHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.acceptor.abort();
    }
}

impl Server {
    /// Serves connections from `listener` until shutdown. Each first passes through `acceptor`, if there is one.
    pub fn start(
        host: &Host,
        listener: Listener,
        acceptor: Option<Arc<dyn Acceptor>>,
        limits: HttpLimits,
        stats: Arc<ServerStats>,
        handler: Arc<dyn Handler>,
    ) -> Server {
        let (phase, phases) = watch::channel(Phase::Serving);
        let slots = Arc::new(Semaphore::new(limits.max_connections));
        let address = listener.local_addr();
        let shared = Connection {
            host: host.clone(),
            timer: HostTimer::new(host),
            limits,
            stats,
            handler,
            phases,
            handshakes: acceptor
                .map(|acceptor| (acceptor, Arc::new(Semaphore::new(MAX_HANDSHAKES)))),
        };
        let acceptor = host.spawn("http-accept", accept(listener, slots.clone(), shared));
        Server {
            host: host.clone(),
            address,
            phase,
            slots,
            max_connections: limits.max_connections as u32,
            acceptor,
        }
    }

    /// Returns the bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops accepting connections, waits up to `timeout` for in-flight requests, then closes the remaining
    /// connections.
    pub async fn shutdown(&self, timeout: Duration) {
        self.acceptor.abort();
        self.phase.send_replace(Phase::Draining);
        // Each connection holds a slot, so acquiring all slots waits for all connections to close.
        let all_ended = self.slots.acquire_many(self.max_connections);
        if self.host.timeout(timeout, all_ended).await.is_err() {
            tracing::warn!("shutdown timed out; closing the remaining HTTP connections");
        }
        self.phase.send_replace(Phase::Stopped);
    }
}

async fn accept(mut listener: Listener, slots: Arc<Semaphore>, shared: Connection) {
    let mut overflow = Overflow::new(slots.clone());
    let mut was_full = false;
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "failed to accept an HTTP connection");
                shared.host.sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };

        let connection = shared.clone();
        if let Ok(slot) = slots.clone().try_acquire_owned() {
            was_full = false;
            shared.host.spawn("http-connection", async move {
                let _slot = slot;
                connection.serve(stream, peer).await;
            });
            continue;
        }
        if !std::mem::replace(&mut was_full, true) {
            let limit = shared.limits.max_connections;
            tracing::warn!(
                limit,
                "HTTP connection limit reached; new connections must wait"
            );
        }
        overflow.serve(connection, stream, peer).await;
    }
}

/// The state shared by a server's connections.
#[derive(Clone)]
struct Connection {
    host: Host,
    timer: HostTimer,
    limits: HttpLimits,
    stats: Arc<ServerStats>,
    handler: Arc<dyn Handler>,
    phases: watch::Receiver<Phase>,
    /// The acceptor, and the semaphore that limits concurrent handshakes.
    handshakes: Option<(Arc<dyn Acceptor>, Arc<Semaphore>)>,
}

/// A guard that counts a connection as open until it is dropped.
struct Open {
    stats: Arc<ServerStats>,
}

impl Open {
    fn new(stats: Arc<ServerStats>) -> Self {
        stats.accepted.fetch_add(1, Ordering::Relaxed);
        stats.open.fetch_add(1, Ordering::Relaxed);
        Open { stats }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.stats.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Connection {
    async fn serve(mut self, stream: Stream, peer: SocketAddr) {
        let _open = Open::new(self.stats.clone());
        let mut phases = self.phases.clone();
        let Some((stream, name)) = self.handshake(stream, peer).await else {
            return;
        };
        let mut stream = authority::as_host(stream, self.limits.max_head_bytes);
        let begin = {
            let begin = self
                .host
                .timeout(self.limits.head_timeout, first_bytes(&mut stream));
            let stopping = phases.wait_for(|phase| *phase != Phase::Serving);
            match first(begin, stopping).await {
                First::One(begin) => begin,
                // No request has arrived yet, so none is interrupted.
                First::Other(_) => return,
            }
        };
        let (is_http2, prefix) = match begin {
            Ok(Ok(begin)) => begin,
            // The connection closed, failed or timed out before any request.
            Ok(Err(_)) | Err(_) => return,
        };
        let io = HostIo::new(&self.host, stream, prefix, self.limits.write_timeout).lingering();
        let ended = if is_http2 {
            self.serve_http2(io, peer, name).await
        } else {
            self.serve_http1(io, peer, name).await
        };
        if let Err(error) = ended {
            self.stats.broken.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(%peer, %error, "HTTP connection failed");
        }
    }

    /// Performs the handshake, if any, and returns the stream for HTTP. Returns `None` on failure, timeout or shutdown.
    async fn handshake(&self, stream: Stream, peer: SocketAddr) -> Option<NamedStream> {
        let Some((acceptor, permits)) = &self.handshakes else {
            return Some((stream, None));
        };
        let handshake = self.host.timeout(self.limits.head_timeout, async {
            let _permit = permits
                .acquire()
                .await
                .expect("the semaphore is never closed");
            acceptor.accept_named(stream).await
        });
        let mut phases = self.phases.clone();
        let stopping = phases.wait_for(|phase| *phase != Phase::Serving);
        let failed = match first(handshake, stopping).await {
            First::One(Ok(Ok(accepted))) => return Some(accepted),
            First::Other(_) => return None,
            First::One(Ok(Err(error))) => error,
            First::One(Err(_)) => std::io::ErrorKind::TimedOut.into(),
        };
        self.stats.unshaken.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(%peer, error = %failed, "handshake failed");
        None
    }

    fn responder(&self, peer: SocketAddr, name: Option<ClientName>) -> Responder {
        let handler = self.handler.clone();
        Responder::new(&self.host, handler, self.limits.max_head_bytes, peer, name)
    }

    async fn serve_http1(
        &mut self,
        io: HostIo,
        peer: SocketAddr,
        name: Option<ClientName>,
    ) -> hyper::Result<()> {
        let limits = self.limits;
        let responder = self.responder(peer, name);
        let service = service_fn(|request| responder.respond(request));
        let connection = http1::Builder::new()
            .timer(self.timer.clone())
            .header_read_timeout(limits.head_timeout)
            .auto_date_header(false)
            .max_headers(MAX_HEADER_FIELDS)
            .max_buf_size(limits.max_head_bytes * 2)
            .serve_connection(io, service)
            .with_upgrades();
        let connection = pin!(connection);
        let mut phases = self.phases.clone();
        let served = run(&mut self.phases, connection, |connection| {
            connection.graceful_shutdown();
        });
        // hyper would wait for the rest of a head. A connection without any request yet is safe to close.
        let unused_at_shutdown = async {
            let stopping = phases.wait_for(|phase| *phase != Phase::Serving).await;
            drop(stopping);
            if responder.has_request() {
                std::future::pending::<()>().await;
            }
        };
        match first(served, unused_at_shutdown).await {
            First::One(ended) => ended,
            First::Other(()) => Ok(()),
        }
    }

    async fn serve_http2(
        &mut self,
        io: HostIo,
        peer: SocketAddr,
        name: Option<ClientName>,
    ) -> hyper::Result<()> {
        let host = self.host.clone();
        let responder = Arc::new(self.responder(peer, name));
        let limits = self.limits;
        let streams = Streams::new(&host);
        let tracker = streams.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let open = tracker.begin();
            if grpc::is_call(request.headers()) {
                tracker.allow_idling(GRPC_IDLE);
            }
            let responder = responder.clone();
            async move {
                let response = responder.respond(request).await?;
                Ok::<_, Infallible>(response.map(|body| Watched::new(body, open)))
            }
        });
        let connection = http2::Builder::new(HostExecutor(self.host.clone()))
            .timer(self.timer.clone())
            .auto_date_header(false)
            .max_concurrent_streams(HTTP2_STREAMS)
            .max_pending_accept_reset_streams(HTTP2_STREAMS as usize)
            .max_header_list_size(limits.max_head_bytes as u32)
            .keep_alive_interval(limits.head_timeout)
            .keep_alive_timeout(limits.write_timeout)
            .serve_connection(io, service);
        let host = self.host.clone();
        let phases = self.phases.clone();
        let mut connection = pin!(connection);
        let served = run(&mut self.phases, connection.as_mut(), |connection| {
            connection.graceful_shutdown();
        });
        // The responses of concurrent streams then share a write.
        let served = batching(served, || streams.are_concurrent());
        match first(served, idle_or_stalled(&host, limits, &streams, &phases)).await {
            First::One(ended) => ended,
            // Close without draining: an idle client loses nothing, and one that stopped reading is gone.
            First::Other(()) => Ok(()),
        }
    }
}

/// Completes when an HTTP/2 connection should be closed because it is idle or a response has stalled.
async fn idle_or_stalled(
    host: &Host,
    limits: HttpLimits,
    streams: &Streams,
    phases: &watch::Receiver<Phase>,
) {
    let mut phases = phases.clone();
    let mut poll_interval = limits.head_timeout.min(limits.write_timeout) / 4;
    let mut is_stopping = false;
    loop {
        let idle = if is_stopping {
            SHUTDOWN_IDLE_TIMEOUT
        } else {
            limits.head_timeout.max(streams.allowed_idling())
        };
        if streams.are_idle(idle) || streams.have_stalled(limits.write_timeout) {
            return;
        }
        let stopping = phases.wait_for(|phase| *phase != Phase::Serving);
        if is_stopping {
            host.sleep(poll_interval).await;
        } else if host.timeout(poll_interval, stopping).await.is_ok() {
            poll_interval = SHUTDOWN_IDLE_TIMEOUT / 2;
            is_stopping = true;
        }
    }
}

/// Drives a connection to completion. Shuts it down gracefully when the server drains, and abandons it when the server
/// stops.
async fn run<C: Future<Output = hyper::Result<()>>>(
    phases: &mut watch::Receiver<Phase>,
    mut connection: Pin<&mut C>,
    finish: fn(Pin<&mut C>),
) -> hyper::Result<()> {
    let mut current = Phase::Serving;
    loop {
        let changed = phases.wait_for(|phase| *phase != current);
        let phase = match first(connection.as_mut(), changed).await {
            First::One(ended) => return ended,
            // A dropped sender means that the server is gone.
            First::Other(phase) => phase.map_or(Phase::Stopped, |phase| *phase),
        };
        if phase == Phase::Stopped {
            return Ok(());
        }
        finish(connection.as_mut());
        current = phase;
    }
}

/// Reads enough to detect the HTTP/2 preface. Also returns the bytes read, which must be prepended to the stream.
async fn first_bytes(stream: &mut Stream) -> std::io::Result<(bool, Bytes)> {
    let mut read = BytesMut::with_capacity(HTTP2_PREFACE.len());
    while HTTP2_PREFACE.starts_with(&read) && read.len() < HTTP2_PREFACE.len() {
        let mut next = [0; HTTP2_PREFACE.len()];
        let remaining = HTTP2_PREFACE.len() - read.len();
        let len = stream.read(&mut next[..remaining]).await?;
        if len == 0 && read.is_empty() {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        if len == 0 {
            break;
        }
        read.extend_from_slice(&next[..len]);
    }
    Ok((read == HTTP2_PREFACE, read.freeze()))
}
