use crate::frame::{Command, Frame, HEADER_BYTES, Header, Origin, request};
use holdfast_api::{budget::admit_write, metrics::Metrics, telemetry::Served};
use holdfast_host::{BoxFuture, Host, Listener, ListenerSocket, Stream};
use holdfast_ledger_books::{
    Entry, Eviction, Request, Response,
    operation::{Operation, REGISTER, REGISTER_BYTES},
};
use holdfast_planted::planted;
use holdfast_replica::{
    Cluster, DiskHandle, Rejection, RequestError,
    tasks::{Next, Schedule, Task, TaskResult},
};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
};

/// The supported client versions: 0.17, at any patch level.
const RELEASES: std::ops::RangeInclusive<u32> = 0x1100..=0x11ff;
/// The first client operation code. Unknown codes from here on cause eviction; lower unknown codes are ignored.
const FIRST_OPERATION: u8 = 128;
/// Maximum number of concurrent connections. Further ones are closed immediately, and their clients retry.
const MAX_CONNECTIONS: usize = 1024;
/// The timeout for reading a request body or writing a reply.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The backoff after a failure, and the minimum interval between checks for expired reservations.
const PAUSE: Duration = Duration::from_millis(100);

/// The ledger's server for TigerBeetle clients.
#[derive(Clone)]
pub struct TigerBeetleServer {
    /// The host environment.
    pub host: Host,
    /// The group's replica, whose disk machine is the [`Books`](holdfast_ledger_books::Books).
    pub books: DiskHandle,
    /// The next reservation expiry time, from [`Books::next_expiry`](holdfast_ledger_books::Books::next_expiry).
    pub next_expiry: watch::Receiver<u64>,
    /// The members of the cluster.
    pub members: watch::Receiver<Arc<Cluster>>,
    /// The cluster id that clients must use.
    pub cluster: u64,
}

impl TigerBeetleServer {
    /// Serves clients and expires reservations until the task is aborted.
    pub async fn serve(self, mut listener: Listener) {
        self.serve_on(&mut *listener, Arc::default()).await;
    }

    /// Like [`serve`](Self::serve), for a listener that outlives the replica.
    pub(crate) async fn serve_on(self, listener: &mut dyn ListenerSocket, metrics: Arc<Metrics>) {
        let expiry = self.clone();
        self.host.spawn("ledger-expiry", async move {
            expiry.end_reservations().await;
        });
        let open = Arc::new(AtomicUsize::new(0));
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection to the ledger");
                    self.host.sleep(PAUSE).await;
                    continue;
                }
            };
            if open.fetch_add(1, Ordering::Relaxed) >= MAX_CONNECTIONS {
                open.fetch_sub(1, Ordering::Relaxed);
                tracing::warn!(%from, "too many connections to the ledger");
                continue;
            }
            let server = self.clone();
            let open = open.clone();
            let metrics = metrics.clone();
            self.host.spawn("ledger-client", async move {
                let end = server.serve_connection(stream, &metrics).await;
                tracing::debug!(%from, ?end, "ledger client disconnected");
                open.fetch_sub(1, Ordering::Relaxed);
            });
        }
    }

    /// Serves one client frame by frame, until it disconnects or sends an invalid frame.
    async fn serve_connection(&self, mut stream: Stream, metrics: &Metrics) -> io::Result<()> {
        let mut body = Vec::new();
        loop {
            let mut head = [0; HEADER_BYTES];
            stream.read_exact(&mut head).await?;
            let Some(header) = Header::parse(head, self.cluster) else {
                return Ok(());
            };
            body.resize(header.body_bytes(), 0);
            let read = stream.read_exact(&mut body);
            let read = self.host.timeout(TIMEOUT, read).await;
            read.map_err(|_| io::ErrorKind::TimedOut)??;
            if !header.fits(&body) {
                return Ok(());
            }
            let response = match header.command() {
                ping if ping == Command::Ping as u8 => Ok(Some(self.pong(&header))),
                command if command == Command::Request as u8 => {
                    let started_at = self.host.now();
                    let response = self.respond(&header, &body).await;
                    let served = Served {
                        request_bytes: body.len() as u64,
                        response_bytes: response
                            .iter()
                            .flatten()
                            .map(|frame| frame.len() as u64)
                            .sum(),
                        ..Served::new(
                            "ledger",
                            "tigerbeetle",
                            if response.is_ok() { 200 } else { 503 },
                            started_at,
                        )
                    };
                    metrics.telemetry().record(&self.host, &served);
                    response
                }
                _ => return Ok(()),
            };
            let response = match response {
                Ok(Some(response)) => response,
                // The client retries later.
                Ok(None) => continue,
                Err(RequestError::Stopped) => return Ok(()),
                Err(_) => continue,
            };
            let written = self
                .host
                .timeout(TIMEOUT, stream.write_all(&response))
                .await;
            written.map_err(|_| io::ErrorKind::TimedOut)??;
        }
    }

    /// Returns the cluster, view and leader to report. Clients switch to the node that the view identifies.
    fn origin(&self) -> Origin {
        let status = *self.books.standing().borrow();
        let members = self.members.borrow();
        let leader = members
            .members
            .keys()
            .position(|id| Some(*id) == status.leader);
        let leader = leader.unwrap_or(0);
        Origin {
            cluster: self.cluster,
            view: (status.term * members.members.len() as u64 + leader as u64) as u32,
            leader: leader as u8,
        }
    }

    fn pong(&self, ping: &Header) -> Vec<u8> {
        let mut pong = Frame::new(self.origin(), Command::Pong, ping.release());
        pong.put(128, &ping.number(144).to_le_bytes());
        pong.with(&[])
    }

    async fn respond(&self, header: &Header, body: &[u8]) -> Result<Option<Vec<u8>>, RequestError> {
        let request = Request {
            client: header.long(request::CLIENT),
            release: header.release(),
            session: header.number(request::SESSION),
            number: header.word(request::NUMBER),
            checksum: header.checksum(),
            parent: header.long(request::PARENT),
            operation: header.byte(request::OPERATION),
            body,
        };
        if request.client == 0 || !header.is_clean(&request::UNUSED) {
            return Ok(None);
        }
        let response = match eviction(&request) {
            Some(reason) => Response::Evicted(reason),
            None if request.operation < FIRST_OPERATION && request.operation != REGISTER => {
                Response::Nothing
            }
            None => self.replicate(&request).await?,
        };
        let origin = self.origin();
        Ok(match response {
            Response::Nothing => None,
            Response::Evicted(reason) => {
                let mut frame = Frame::new(origin, Command::Eviction, request.release);
                frame.put(128, &request.client.to_le_bytes());
                frame.put(255, &[reason as u8]);
                Some(frame.with(&[]))
            }
            Response::Reply {
                commit,
                timestamp,
                body,
            } => {
                let mut frame = Frame::new(origin, Command::Reply, request.release);
                frame.put(128, &request.checksum.to_le_bytes());
                frame.put(160, &request.checksum.to_le_bytes());
                frame.put(192, &request.client.to_le_bytes());
                frame.put(208, &commit.to_le_bytes());
                frame.put(216, &commit.to_le_bytes());
                frame.put(224, &timestamp.to_le_bytes());
                frame.put(232, &request.number.to_le_bytes());
                frame.put(236, &[request.operation]);
                Some(frame.with(&body))
            }
        })
    }

    /// Replicates a request. Waits while there is no leader, as clients expect.
    async fn replicate(&self, request: &Request<'_>) -> Result<Response, RequestError> {
        let entry = Entry::Request(request.clone()).encode();
        let until = self.host.now().saturating_add(TIMEOUT);
        // The protocol has no retryable error, so a client waits until there is disk space.
        let creates = Operation::from_number(request.operation).is_some_and(Operation::creates);
        while creates
            && admit_write(&self.host, "ledger", entry.len() as u64)
                .await
                .is_err()
        {
            if self.host.now() >= until {
                return Err(Rejection::Overloaded.into());
            }
            self.host.sleep(PAUSE).await;
        }
        loop {
            match self.books.propose(entry.clone()).await {
                Ok((_, response)) => {
                    return Ok(postcard::from_bytes(&response).expect("responses decode"));
                }
                Err(RequestError::Stopped) => return Err(RequestError::Stopped),
                Err(error) if self.host.now() >= until => return Err(error),
                // The request is idempotent, so a retry is safe even if it was applied.
                Err(_) => self.host.sleep(PAUSE).await,
            }
        }
    }

    /// Expires reservations while this node is the leader. [`serve`](Self::serve) also does this.
    pub async fn end_reservations(self) {
        let mut task = Expiry {
            server: &self,
            has_led: false,
        };
        Schedule::on_leader("ledger-expiry", PAUSE)
            .woken_by(self.next_expiry.clone(), Duration::ZERO)
            .run(&self.host, &self.books, &mut task)
            .await;
    }
}

/// Releases reservations that have timed out.
struct Expiry<'a> {
    server: &'a TigerBeetleServer,
    has_led: bool,
}

impl Task for Expiry<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let server = self.server;
            let next = *server.next_expiry.borrow();
            if next == 0 || self.has_led && planted!("expiry-not-taken-up") {
                return Ok(Next::OnWakeup);
            }

            let now = server.host.unix_time().as_nanos();
            if next > now {
                return Ok(Next::Within(Duration::from_nanos(next - now).max(PAUSE)));
            }
            server.books.propose(Entry::Expire.encode()).await?;
            Ok(Next::Now)
        })
    }

    fn end_term(&mut self) {
        self.has_led = true;
    }
}

/// Returns the reason to evict the client without replicating its request, if any.
fn eviction(request: &Request<'_>) -> Option<Eviction> {
    if request.release < *RELEASES.start() {
        return Some(Eviction::ReleaseTooLow);
    }
    if request.release > *RELEASES.end() {
        return Some(Eviction::ReleaseTooHigh);
    }
    if request.operation == REGISTER {
        let is_good = request.body.len() == REGISTER_BYTES;
        return (!is_good).then_some(Eviction::InvalidBodySize);
    }
    match Operation::from_number(request.operation) {
        None if request.operation >= FIRST_OPERATION => Some(Eviction::InvalidOperation),
        None => None,
        Some(operation) => {
            let is_good = operation.batches(request.body).is_some();
            (!is_good).then_some(Eviction::InvalidBody)
        }
    }
}
