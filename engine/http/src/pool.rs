//! The connection pool.
//!
//! An HTTP/1 connection is either leased to a request or idle in the pool. An HTTP/2 connection stays in the pool and
//! is shared. Each connection holds one of a fixed number of permits until its task ends. When no permits are left,
//! idle connections are closed to free them.

use crate::{
    ClientConfig, FetchError, Origin, Plain, Scheme, Stage,
    error::{self, Context},
    origin::{OriginState, Sharing},
    rt::{HostExecutor, HostIo, HostTimer},
    tls::TlsReason,
};
use bytes::Bytes;
use holdfast_host::{Host, Moment, Stream, TaskHandle};
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use rustls::pki_types::ServerName;
use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{OwnedSemaphorePermit, Semaphore},
};
use tokio_rustls::TlsConnector;

/// Maximum number of addresses to try for one name.
const MAX_ADDRESSES: usize = 8;
/// Timeout for an HTTP/1 connection to become ready again after its response has been read.
const SETTLING: Duration = Duration::from_millis(5);
/// The flow-control window of a stream. It bounds the data that is discarded for an unwanted body.
const STREAM_WINDOW_BYTES: u32 = 256 * 1024;
/// The flow-control window of a connection, shared by all its streams.
const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024;
/// Maximum number of locally reset streams per connection that may still receive frames.
const MAX_RESET_STREAMS: usize = 128;
/// The retention time for reset streams. It is long because it is measured with the operating system's clock, not the
/// host's.
const RESET_STREAM_TIME: Duration = Duration::from_secs(1000);
/// An active HTTP/2 connection is pinged after this much silence, and closed if the ping times out.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type Sender1 = http1::SendRequest<Full<Bytes>>;
pub(crate) type Sender2 = http2::SendRequest<Full<Bytes>>;

/// Connection metadata.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionInfo {
    pub remote: SocketAddr,
    /// The time taken to connect, or `None` for a reused connection.
    pub connect: Option<Duration>,
    pub tls: Option<Duration>,
}

impl ConnectionInfo {
    fn reused(self) -> ConnectionInfo {
        ConnectionInfo {
            connect: None,
            tls: None,
            ..self
        }
    }
}

pub(crate) struct Pool {
    host: Host,
    timer: HostTimer,
    config: Arc<ClientConfig>,
    tls: TlsConnector,
    state: Mutex<State>,
    permits: Arc<Semaphore>,
    /// Number of requests waiting for a permit.
    starved: AtomicUsize,
    /// A weak reference for the reaper, which must not keep the pool alive.
    this: Weak<Pool>,
}

#[derive(Default)]
struct State {
    /// Idle HTTP/1 connections, most recently used last.
    idle: BTreeMap<Origin, Vec<Idle>>,
    shared: BTreeMap<Origin, Shared>,
    next_id: u64,
    is_reaping: bool,
}

struct Idle {
    since: Moment,
    sender: Sender1,
    task: TaskHandle,
    info: ConnectionInfo,
}

struct Shared {
    id: u64,
    sender: Sender2,
    users: usize,
    /// The time at which a user last released the connection.
    since: Moment,
    info: ConnectionInfo,
}

/// Connections to drop after the lock is released, because dropping a sender wakes its connection task.
type Dropped = (Option<Idle>, Option<Shared>);

/// The numbers of connections in a pool.
pub(crate) struct ConnectionCounts {
    pub idle: usize,
    pub open: usize,
}

/// A connection without users. The one that has been idle the longest sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct IdleConnection {
    since: Moment,
    is_shared: bool,
    origin: Origin,
}

impl State {
    fn idle_count(&self) -> usize {
        let shared = self.shared.values().filter(|shared| shared.users == 0);
        self.idle.values().map(Vec::len).sum::<usize>() + shared.count()
    }

    fn longest_idle(&self) -> Option<IdleConnection> {
        let exclusive = self.idle.iter().filter_map(|(origin, connections)| {
            Some(IdleConnection {
                since: connections.first()?.since,
                is_shared: false,
                origin: origin.clone(),
            })
        });
        let shared = self.shared.iter().filter(|(_, shared)| shared.users == 0);
        let shared = shared.map(|(origin, shared)| IdleConnection {
            since: shared.since,
            is_shared: true,
            origin: origin.clone(),
        });
        exclusive.chain(shared).min()
    }

    fn take_oldest(&mut self) -> Option<Dropped> {
        let IdleConnection {
            is_shared, origin, ..
        } = self.longest_idle()?;
        if is_shared {
            return Some((None, self.shared.remove(&origin)));
        }
        let connections = self.idle.get_mut(&origin)?;
        let removed = connections.remove(0);
        if connections.is_empty() {
            self.idle.remove(&origin);
        }
        Some((Some(removed), None))
    }
}

/// A connection leased for one request.
pub(crate) struct Lease {
    pool: Arc<Pool>,
    origin: Origin,
    pub info: ConnectionInfo,
    pub is_reused: bool,
    kind: Option<Kind>,
}

enum Kind {
    One(Sender1, TaskHandle),
    Shared(Sender2, u64),
}

/// A pooled connection, or a permit to open a new one.
pub(crate) enum Reservation<'a> {
    Pooled(Lease),
    /// A permit, plus the origin's connect lock if the new connection may be shared.
    New(
        OwnedSemaphorePermit,
        Option<tokio::sync::MutexGuard<'a, ()>>,
    ),
}

/// The sending handle of a lease.
pub(crate) enum Sender<'a> {
    One(&'a mut Sender1),
    Shared(&'a mut Sender2),
}

impl Lease {
    pub fn sender(&mut self) -> Sender<'_> {
        match self.kind.as_mut().expect("present until the lease ends") {
            Kind::One(sender, _) => Sender::One(sender),
            Kind::Shared(sender, _) => Sender::Shared(sender),
        }
    }

    /// Returns the connection to the pool for reuse after its response has been fully read.
    pub async fn keep(mut self) {
        if let Some(Kind::One(sender, _)) = &mut self.kind {
            // The sender becomes ready once its task has processed the end of the response.
            let ready = self.pool.host.timeout(SETTLING, sender.ready()).await;
            if !matches!(ready, Ok(Ok(()))) {
                return;
            }
        }
        match self.kind.take() {
            Some(Kind::One(sender, task)) => {
                self.pool.keep(&self.origin, sender, task, self.info);
            }
            Some(Kind::Shared(_, id)) => self.pool.leave(&self.origin, id),
            None => {}
        }
    }

    /// Discards a connection that may be broken. An HTTP/2 connection receives no new requests.
    pub fn distrust(self) {
        if let Some(Kind::Shared(_, id)) = &self.kind {
            let dropped = {
                let mut state = self.pool.state();
                let is_same_connection =
                    state.shared.get(&self.origin).is_some_and(|s| s.id == *id);
                if is_same_connection {
                    state.shared.remove(&self.origin)
                } else {
                    None
                }
            };
            drop(dropped);
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        match self.kind.take() {
            // Unread response data may still be in flight, so the connection cannot be reused.
            Some(Kind::One(_, task)) => task.abort(),
            Some(Kind::Shared(_, id)) => self.pool.leave(&self.origin, id),
            None => {}
        }
    }
}

impl Pool {
    pub fn new(
        host: &Host,
        config: Arc<ClientConfig>,
        tls: Arc<rustls::ClientConfig>,
    ) -> Arc<Pool> {
        Arc::new_cyclic(|this| Pool {
            host: host.clone(),
            timer: HostTimer::new(host),
            permits: Arc::new(Semaphore::new(config.limits.max_connections)),
            config,
            tls: TlsConnector::from(tls),
            state: Mutex::default(),
            starved: AtomicUsize::new(0),
            this: this.clone(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the numbers of idle and open connections.
    pub fn counts(&self) -> ConnectionCounts {
        let open = self.config.limits.max_connections - self.permits.available_permits();
        ConnectionCounts {
            idle: self.state().idle_count(),
            open,
        }
    }

    /// Returns a pooled connection to `origin`, or a permit to open one. The client causes this wait itself, so only
    /// the queue timeout applies.
    pub async fn reserve<'a>(
        self: &Arc<Self>,
        origin: &Origin,
        politeness: &'a OriginState,
    ) -> Result<Reservation<'a>, FetchError> {
        let timeout = self.config.timeouts.queue;
        let reserved = self.host.timeout(timeout, async {
            if let Some(lease) = self.take_pooled(origin) {
                return Reservation::Pooled(lease);
            }
            let may_share = origin.scheme() == Scheme::Https || self.config.plain == Plain::Http2;
            let mut connect_guard = None;
            if may_share && politeness.sharing() != Sharing::Single {
                // One request connects while the others wait, because they can all share an HTTP/2 connection.
                connect_guard = Some(politeness.connecting.lock().await);
                if let Some(lease) = self.take_pooled(origin) {
                    return Reservation::Pooled(lease);
                }
                if politeness.sharing() == Sharing::Single {
                    connect_guard = None;
                }
            }
            Reservation::New(self.permit().await, connect_guard)
        });
        reserved.await.map_err(|_| FetchError::Timeout {
            stage: Stage::Queue,
            after: timeout,
        })
    }

    /// Returns the reserved connection, opening it if it did not come from the pool.
    pub async fn redeem(
        self: &Arc<Self>,
        reservation: Reservation<'_>,
        origin: &Origin,
        politeness: &OriginState,
    ) -> Result<Lease, FetchError> {
        let (permit, connect_guard) = match reservation {
            Reservation::Pooled(lease) => return Ok(lease),
            Reservation::New(permit, connect_guard) => (permit, connect_guard),
        };
        let connected = self.connect(permit, origin, politeness).await;
        if connected.is_err() {
            // Let the other requests connect concurrently instead of failing one at a time.
            politeness.set_sharing(Sharing::Single);
        }
        drop(connect_guard);
        connected
    }

    /// Reserves a permit for a new connection, ignoring pooled ones.
    pub async fn reserve_new<'a>(self: &Arc<Self>) -> Result<Reservation<'a>, FetchError> {
        let timeout = self.config.timeouts.queue;
        let reserved = self.host.timeout(timeout, self.permit()).await;
        let permit = reserved.map_err(|_| FetchError::Timeout {
            stage: Stage::Queue,
            after: timeout,
        })?;
        Ok(Reservation::New(permit, None))
    }

    async fn connect(
        self: &Arc<Self>,
        permit: OwnedSemaphorePermit,
        origin: &Origin,
        politeness: &OriginState,
    ) -> Result<Lease, FetchError> {
        let (stream, connect) = self.open(origin).await?;
        let info = ConnectionInfo {
            remote: stream.peer_addr(),
            connect: Some(connect),
            tls: None,
        };
        let (kind, info) = match origin.scheme() {
            Scheme::Http => {
                let is_http2 = self.config.plain == Plain::Http2;
                (
                    self.http_handshake(stream, is_http2, info, permit).await?,
                    info,
                )
            }
            Scheme::Https => {
                let started_at = self.host.now();
                let stream = self.encrypt(origin, stream).await?;
                let info = ConnectionInfo {
                    tls: Some(self.host.now().since(started_at)),
                    ..info
                };
                let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                (
                    self.http_handshake(stream, is_http2, info, permit).await?,
                    info,
                )
            }
        };
        let kind = match kind {
            Kind::Shared(sender, _) => {
                politeness.set_sharing(Sharing::Shared);
                let id = self.share(origin, sender.clone(), info);
                Kind::Shared(sender, id)
            }
            single => {
                politeness.set_sharing(Sharing::Single);
                single
            }
        };
        Ok(Lease {
            pool: self.clone(),
            origin: origin.clone(),
            info,
            is_reused: false,
            kind: Some(kind),
        })
    }

    /// Acquires a connection permit, closing an idle connection if none is available.
    async fn permit(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = self.permits.clone().try_acquire_owned() {
            return permit;
        }
        struct WaiterGuard<'a>(&'a AtomicUsize);
        impl Drop for WaiterGuard<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::Relaxed);
            }
        }
        self.starved.fetch_add(1, Ordering::Relaxed);
        let _starved = WaiterGuard(&self.starved);
        let dropped = self.state().take_oldest();
        drop(dropped);
        let permit = self.permits.clone().acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Resolves the name and tries its addresses in order until one connects. Each gets an equal share of the remaining
    /// timeout.
    async fn open(&self, origin: &Origin) -> Result<(Stream, Duration), FetchError> {
        let timeout = self.config.timeouts.connect;
        let started_at = self.host.now();
        let deadline = started_at.saturating_add(timeout);
        let late = || FetchError::Timeout {
            stage: Stage::Connect,
            after: timeout,
        };
        let resolved = self.host.network.resolve(origin.bare_host(), origin.port());
        let resolved = self.host.timeout(timeout, resolved).await;
        let host = || origin.host().to_owned();
        let mut addresses = match resolved.map_err(|_| late())? {
            Ok(addresses) if addresses.is_empty() => {
                return Err(FetchError::NameNotFound { host: host() });
            }
            Ok(addresses) => addresses,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(FetchError::NameNotFound { host: host() });
            }
            Err(error) => {
                let detail = error.to_string();
                return Err(FetchError::NameLookup {
                    host: host(),
                    detail,
                });
            }
        };
        let forbidden = addresses[0];
        addresses.retain(|address| self.config.addresses.allow(address.ip()));
        addresses.truncate(MAX_ADDRESSES);
        let mut failure = FetchError::AddressNotAllowed {
            host: host(),
            address: forbidden,
        };
        for (number, &address) in addresses.iter().enumerate() {
            let left = deadline.since(self.host.now());
            let share = left / (addresses.len() - number) as u32;
            let stream = self.host.network.connect(address);
            failure = match self.host.timeout(share, stream).await {
                Ok(Ok(stream)) => return Ok((stream, self.host.now().since(started_at))),
                Ok(Err(error)) => error::from_connect(&error, address, timeout),
                Err(_) => late(),
            };
        }
        Err(failure)
    }

    async fn encrypt(
        &self,
        origin: &Origin,
        stream: Stream,
    ) -> Result<tokio_rustls::client::TlsStream<Stream>, FetchError> {
        let name = ServerName::try_from(origin.bare_host().to_owned());
        let name = name.map_err(|error| FetchError::InvalidUrl {
            detail: format!("its host is not a valid TLS server name: {error}"),
        })?;
        let timeout = self.config.timeouts.tls;
        let handshake = self.tls.connect(name, stream);
        match self.host.timeout(timeout, handshake).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(match error::from_io(&error, self.context(Stage::Tls)) {
                FetchError::Closed => FetchError::Tls {
                    reason: TlsReason::Closed,
                },
                other => other,
            }),
            Err(_) => Err(FetchError::Timeout {
                stage: Stage::Tls,
                after: timeout,
            }),
        }
    }

    /// Returns the settings needed to convert an error in `stage`.
    pub fn context(&self, stage: Stage) -> Context {
        let timeouts = &self.config.timeouts;
        Context {
            stage,
            timeout: match stage {
                Stage::Queue => timeouts.queue,
                Stage::Connect => timeouts.connect,
                Stage::Tls => timeouts.tls,
                Stage::Head => timeouts.head,
                Stage::Body => timeouts.body,
                Stage::Total => timeouts.total,
            },
            max_head_bytes: self.config.limits.max_head_bytes,
            max_head_fields: self.config.limits.max_head_fields,
        }
    }

    /// Performs the HTTP handshake on a stream and spawns the connection task, which holds the permit.
    async fn http_handshake<S>(
        &self,
        stream: S,
        is_http2: bool,
        info: ConnectionInfo,
        permit: OwnedSemaphorePermit,
    ) -> Result<Kind, FetchError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let limits = &self.config.limits;
        let io = HostIo::new(&self.host, stream, Bytes::new(), self.config.timeouts.body);
        let failed = |error: hyper::Error| error::from_hyper(&error, self.context(Stage::Head));
        if is_http2 {
            let max_list = u32::try_from(limits.max_head_bytes).unwrap_or(u32::MAX);
            let handshake_result = http2::Builder::new(HostExecutor(self.host.clone()))
                .timer(self.timer.clone())
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
                .max_header_list_size(max_list)
                .max_concurrent_reset_streams(MAX_RESET_STREAMS)
                .reset_stream_duration(RESET_STREAM_TIME)
                .keep_alive_interval(PING_INTERVAL)
                .keep_alive_timeout(PING_TIMEOUT)
                .handshake(io);
            let timeout = self.config.timeouts.head;
            let late = FetchError::Timeout {
                stage: Stage::Head,
                after: timeout,
            };
            let handshake_result = self.host.timeout(timeout, handshake_result).await;
            let (sender, connection) = handshake_result.map_err(|_| late)?.map_err(failed)?;
            self.host.spawn("http2-connection", async move {
                if let Err(error) = connection.await {
                    tracing::debug!(remote = %info.remote, %error, "HTTP/2 connection failed");
                }
                drop(permit);
            });
            return Ok(Kind::Shared(sender, 0));
        }
        let handshake_result = http1::Builder::new()
            .max_headers(limits.max_head_fields)
            .max_buf_size(limits.max_head_bytes)
            .handshake(io);
        let (sender, connection) = handshake_result.await.map_err(failed)?;
        let task = self.host.spawn("http1-connection", async move {
            if let Err(error) = connection.await {
                tracing::debug!(remote = %info.remote, %error, "HTTP/1 connection failed");
            }
            drop(permit);
        });
        Ok(Kind::One(sender, task))
    }

    fn take_pooled(self: &Arc<Self>, origin: &Origin) -> Option<Lease> {
        let oldest = self.host.now();
        let is_fresh = |since: Moment| oldest.since(since) < self.config.timeouts.idle;
        let mut stale = Vec::new();
        let mut stale_shared = None;
        let pooled = {
            let mut state = self.state();
            let mut found = None;
            if let Some(shared) = state.shared.get_mut(origin) {
                let is_usable = shared.users > 0 || is_fresh(shared.since);
                if shared.sender.is_closed() || !is_usable {
                    stale_shared = state.shared.remove(origin);
                } else {
                    shared.users += 1;
                    let info = shared.info.reused();
                    found = Some((Kind::Shared(shared.sender.clone(), shared.id), info));
                }
            }
            if found.is_none()
                && let Some(pooled) = state.idle.get_mut(origin)
            {
                while let Some(idle) = pooled.pop() {
                    if is_fresh(idle.since) && idle.sender.is_ready() {
                        found = Some((Kind::One(idle.sender, idle.task), idle.info.reused()));
                        break;
                    }
                    stale.push(idle);
                }
                if pooled.is_empty() {
                    state.idle.remove(origin);
                }
            }
            found
        };
        drop((stale, stale_shared));
        pooled.map(|(kind, info)| Lease {
            pool: self.clone(),
            origin: origin.clone(),
            info,
            is_reused: true,
            kind: Some(kind),
        })
    }

    fn share(&self, origin: &Origin, sender: Sender2, info: ConnectionInfo) -> u64 {
        let mut state = self.state();
        let id = state.next_id;
        state.next_id += 1;
        let shared = Shared {
            id,
            sender,
            users: 1,
            since: self.host.now(),
            info,
        };
        // A replaced connection stays open until its current users finish.
        let replaced = state.shared.insert(origin.clone(), shared);
        drop(state);
        drop(replaced);
        id
    }

    /// Releases one use of a shared connection.
    fn leave(&self, origin: &Origin, id: u64) {
        let mut state = self.state();
        let mut dropped = None;
        if let Some(shared) = state.shared.get_mut(origin)
            && shared.id == id
        {
            shared.users -= 1;
            shared.since = self.host.now();
            let is_unused = shared.users == 0;
            let is_reusable = !shared.sender.is_closed() && !self.is_starved();
            if is_unused && !is_reusable {
                dropped = state.shared.remove(origin);
            }
        }
        let evicted = self.settle(&mut state);
        drop(state);
        drop((dropped, evicted));
    }

    fn keep(&self, origin: &Origin, sender: Sender1, task: TaskHandle, info: ConnectionInfo) {
        if self.is_starved() {
            return;
        }
        let mut state = self.state();
        state.idle.entry(origin.clone()).or_default().push(Idle {
            since: self.host.now(),
            sender,
            task,
            info,
        });
        let evicted = self.settle(&mut state);
        drop(state);
        drop(evicted);
    }

    /// Returns whether a request is waiting for a permit, in which case released connections are not kept idle.
    fn is_starved(&self) -> bool {
        self.starved.load(Ordering::Relaxed) > 0
    }

    /// Enforces the limit on idle connections and starts the reaper if needed. The caller must drop the result after
    /// releasing the lock.
    fn settle(&self, state: &mut State) -> Option<Dropped> {
        let is_over = state.idle_count() > self.config.limits.max_idle;
        let evicted = if is_over { state.take_oldest() } else { None };
        if !state.is_reaping && state.idle_count() > 0 {
            state.is_reaping = true;
            let host = self.host.clone();
            let pool = self.this.clone();
            let idle = self.config.timeouts.idle;
            self.host.spawn("http-reaper", reap(host, pool, idle));
        }
        evicted
    }
}

/// Closes connections that exceed the idle timeout. Exits when no idle connections remain or the client is dropped.
async fn reap(host: Host, pool: Weak<Pool>, limit: Duration) {
    let mut next = host.now().saturating_add(limit);
    loop {
        host.clock.sleep_until(next).await;
        let Some(pool) = pool.upgrade() else { return };
        let now = host.now();
        let mut dropped = Vec::new();
        {
            let mut state = pool.state();
            loop {
                let Some(IdleConnection { since, .. }) = state.longest_idle() else {
                    state.is_reaping = false;
                    drop(state);
                    return;
                };
                next = since.saturating_add(limit);
                if next > now {
                    break;
                }
                dropped.push(state.take_oldest());
            }
        }
        drop(dropped);
    }
}
