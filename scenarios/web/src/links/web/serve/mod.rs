//! Serves a model web on a [`Host`]'s listeners with hyper. The same code runs on loopback and in the simulator.
//!
//! A [`Server`] accepts connections on one listener, for one origin or for all origins by `Host` header, and reports
//! every request to [`Observed`]. Non-HTTP behaviour (garbage, a partial head, a hang) uses the same connection after
//! hyper has released it.

mod body;
mod loopback;
mod observed;
mod tls;

pub use loopback::{Loopback, LoopbackError};
pub(crate) use observed::SECRET;
pub use observed::{Crowd, MAX_RECORDS, Observed, Record, Summary, Violation};
pub use tls::{Authorities, TlsError};

use super::{
    Web,
    response::{Body, Fault, Reaction, Reply, Request as WebRequest},
};
use body::Sending;
use bytes::Bytes;
use holdfast_host::{BoxFuture, Host, Listener, Stream, TaskHandle};
use holdfast_http::rt::{HostExecutor, HostIo, HostTimer};
use http::{HeaderValue, Request, Response, StatusCode, Version, header};
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::service_fn,
};
use observed::InFlight;
use rustls::ServerConfig;
use std::{
    future::poll_fn,
    io,
    net::{IpAddr, SocketAddr},
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

/// The maximum number of concurrent connections per server. Further ones wait to be accepted.
pub const MAX_CONNECTIONS: usize = 4096;
/// The maximum size of a request head, in bytes.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// The timeout for receiving a request head, and the idle timeout between requests.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The TLS handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for writing a non-HTTP response.
const RAW_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a hanging request holds its connection: longer than any client timeout.
const HANG: Duration = Duration::from_secs(600);
/// The backoff after a failed accept (the process may be out of file descriptors).
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Serves a web on one listener. Dropping it closes the listener, but not open connections.
pub struct Server {
    address: SocketAddr,
    acceptor: TaskHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.acceptor.abort();
    }
}

/// The origins that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speaks {
    /// All origins, selected by the request's host name. Unknown names get a 421.
    ForAll,
    /// One origin, regardless of the request's host name.
    For(usize),
}

impl Server {
    /// Serves connections from `listener`. Uses TLS if it serves a single origin with a certificate and `authorities`
    /// is given to sign it.
    ///
    /// # Errors
    /// Fails if the certificate cannot be generated.
    pub fn start(
        host: &Host,
        listener: Listener,
        observed: &Observed,
        speaks: Speaks,
        web: &Web,
        authorities: Option<&Authorities>,
    ) -> Result<Server, TlsError> {
        let certificate = match speaks {
            Speaks::For(origin) => web.origins()[origin].certificate().map(|c| (origin, c)),
            Speaks::ForAll => None,
        };
        let tls = match (certificate, authorities) {
            (Some((origin, certificate)), Some(authorities)) => {
                let authority = web.origins()[origin].authority();
                let name = authority
                    .rsplit_once(':')
                    .map_or(authority, |(name, _)| name);
                Some(authorities.config(host, certificate, name)?)
            }
            _ => None,
        };
        let address = listener.local_addr();
        let site = Site {
            host: host.clone(),
            timer: HostTimer::new(host),
            web: web.clone(),
            observed: observed.clone(),
            speaks,
            tls,
            slots: Arc::new(tokio::sync::Semaphore::new(MAX_CONNECTIONS)),
        };
        Ok(Server {
            address,
            acceptor: host.spawn("web-accept", accept(listener, site)),
        })
    }

    /// Returns the listen address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// State shared by a server's connections.
#[derive(Clone)]
struct Site {
    host: Host,
    timer: HostTimer,
    web: Web,
    observed: Observed,
    speaks: Speaks,
    tls: Option<Arc<ServerConfig>>,
    slots: Arc<tokio::sync::Semaphore>,
}

async fn accept(mut listener: Listener, site: Site) {
    loop {
        let slot = site.slots.clone().acquire_owned().await;
        let slot = slot.expect("the semaphore is never closed");
        match listener.accept().await {
            Ok((stream, peer)) => {
                let connection = site.clone();
                site.host.spawn("web-connection", async move {
                    // A client disconnect is not an error.
                    let _ended = connection.connection(stream, peer.ip()).await;
                    drop(slot);
                });
            }
            Err(_) => site.host.sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// The fault with which a request terminates its connection, if any.
type End = Arc<Mutex<Option<(Fault, InFlight)>>>;

fn lock(end: &End) -> MutexGuard<'_, Option<(Fault, InFlight)>> {
    end.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Site {
    async fn connection(self, stream: Stream, client: IpAddr) -> io::Result<()> {
        let Some(config) = self.tls.clone() else {
            return self.http1(stream, client).await;
        };
        let handshake = TlsAcceptor::from(config).accept(stream);
        let stream = self.host.timeout(HANDSHAKE_TIMEOUT, handshake).await;
        let stream = stream.map_err(|_| io::ErrorKind::TimedOut)??;
        match stream.get_ref().1.alpn_protocol() {
            Some(b"h2") => self.http2(stream, client).await,
            _ => self.http1(stream, client).await,
        }
    }

    async fn http1<S>(self, stream: S, client: IpAddr) -> io::Result<()>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let end = End::default();
        let site = self.clone();
        let ending = end.clone();
        let service = service_fn(move |request| {
            let site = site.clone();
            let ending = ending.clone();
            // Boxed, so that the stream can be taken back from hyper afterwards.
            let responding: BoxFuture<'static, io::Result<Response<Sending>>> =
                Box::pin(async move {
                    match site.respond(client, &request) {
                        (Reaction::Reply(reply), in_flight) => {
                            Ok(site.response(reply, in_flight).await)
                        }
                        (Reaction::Fault(fault), in_flight) => {
                            *lock(&ending) = Some((fault, in_flight));
                            std::future::pending().await
                        }
                    }
                });
            responding
        });
        let mut connection = http1::Builder::new()
            .timer(self.timer.clone())
            .header_read_timeout(HEAD_TIMEOUT)
            .auto_date_header(false)
            .max_headers(200)
            .max_buf_size(MAX_HEAD_BYTES)
            .serve_connection(self.io(stream), service);
        // hyper polls the service inside its own poll, so any fault is set by the time that returns.
        let fault = poll_fn(|cx| {
            let polled = connection.poll_without_shutdown(cx);
            let fault = lock(&end).take();
            match (fault, polled) {
                (Some(fault), _) => Poll::Ready(Ok(Some(fault))),
                (None, polled) => polled.map_ok(|()| None),
            }
        })
        .await
        .map_err(io::Error::other)?;
        let mut stream = connection.into_parts().io.into_inner();
        let Some((fault, _in_flight)) = fault else {
            return stream.shutdown().await;
        };
        match fault {
            Fault::Hang => {
                // Wait until the client disconnects.
                let mut ignored = [0; 64];
                let gone = async {
                    while stream.read(&mut ignored).await? > 0 {}
                    Ok(())
                };
                let gone: Result<io::Result<()>, _> = self.host.timeout(HANG, gone).await;
                gone.unwrap_or(Ok(()))?;
            }
            Fault::Drop => {}
            Fault::Raw(bytes) => {
                let write = async {
                    stream.write_all(&bytes).await?;
                    stream.shutdown().await
                };
                let written = self.host.timeout(RAW_TIMEOUT, write).await;
                written.map_err(|_| io::ErrorKind::TimedOut)??;
            }
        }
        Ok(())
    }

    async fn http2<S>(self, stream: S, client: IpAddr) -> io::Result<()>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let site = self.clone();
        let service = service_fn(move |request| {
            let site = site.clone();
            async move {
                match site.respond(client, &request) {
                    (Reaction::Reply(reply), in_flight) => {
                        Ok(site.response(reply, in_flight).await)
                    }
                    (Reaction::Fault(fault), _in_flight) => {
                        if fault == Fault::Hang {
                            site.host.sleep(HANG).await;
                        }
                        // hyper resets the stream.
                        Err(io::Error::from(io::ErrorKind::ConnectionReset))
                    }
                }
            }
        });
        let connection = http2::Builder::new(HostExecutor(self.host.clone()))
            .timer(self.timer.clone())
            .auto_date_header(false)
            .keep_alive_interval(HEAD_TIMEOUT)
            .keep_alive_timeout(HEAD_TIMEOUT)
            .serve_connection(self.io(stream), service);
        pin!(connection).await.map_err(io::Error::other)
    }

    /// Wraps a stream with a long timeout that tolerates slow clients and only drops dead ones.
    fn io<S>(&self, stream: S) -> HostIo<S> {
        HostIo::new(&self.host, stream, Bytes::new(), HANG)
    }

    /// Returns the web's response, and a guard that marks the request as in flight.
    fn respond(&self, client: IpAddr, request: &Request<Incoming>) -> (Reaction, InFlight) {
        let named = match request.version() {
            Version::HTTP_2 => request.uri().authority().map(|a| a.as_str()),
            _ => None,
        };
        let field = request.headers().get(header::HOST);
        let named = named.or_else(|| field.and_then(|field| field.to_str().ok()));
        let by_name = named.and_then(|name| self.web.origin_of(name));
        let origin = match self.speaks {
            Speaks::For(origin) => Some(origin),
            Speaks::ForAll => by_name,
        };
        let target = request.uri().path_and_query();
        let target = target.map_or("/", |target| target.as_str());
        let (attempt, in_flight) = self.observed.begin_request(Record {
            at: self.host.now(),
            client,
            origin: origin.unwrap_or(0),
            method: request.method().as_str().to_string(),
            target: target.to_string(),
        });
        let Some(origin) = origin else {
            return (Reply::empty(421).into(), in_flight);
        };
        self.observed.note_credentials(origin, request.headers());
        let web_request = WebRequest {
            method: request.method(),
            target,
            headers: request.headers(),
            attempt,
        };
        (self.web.respond(origin, &web_request), in_flight)
    }

    async fn response(&self, reply: Reply, in_flight: InFlight) -> Response<Sending> {
        if !reply.delay.is_zero() {
            self.host.sleep(reply.delay).await;
        }
        let length = match &reply.body {
            Body::Full(_) | Body::Chunked(_) | Body::Endless(_) => None,
            Body::Truncated { announced, .. } => Some(*announced),
            Body::Drip { bytes, .. } => Some(bytes.len() as u64),
        };
        let has_none = matches!(
            reply.status,
            StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED
        );
        let mut response = Response::new(Sending::new(&self.host, reply.body, in_flight));
        *response.status_mut() = reply.status;
        *response.headers_mut() = reply.headers;
        // Without this header, linkchecker limits itself to ten requests per second.
        response
            .headers_mut()
            .insert("linkchecker", HeaderValue::from_static("1"));
        if let Some(length) = length.filter(|_| !has_none) {
            response
                .headers_mut()
                .insert(header::CONTENT_LENGTH, length.into());
        }
        response
    }
}
