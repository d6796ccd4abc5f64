//! A client of a cluster, over a [`Host`]. It finds a node that answers, retries what is safe to retry, and calls
//! [typed](crate::Typed) operations.

mod connection;
mod content;
mod retries;
mod typed;

pub use connection::{Answer, Opened, check_endpoint};
pub use content::{Content, FileContent};
pub use retries::Retries;

use crate::{ApiKey, Problem, ProblemKind, TlsConnector, idempotency::IDEMPOTENCY_KEY_HEADER};
use bytes::Bytes;
use connection::{Connections, Failed, read_answer};
use holdfast_host::{BoxFuture, Host, Moment};
use http::{HeaderName, Method};
use rand_chacha::{ChaCha8Rng, rand_core::RngCore};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

/// Shortest pause before all endpoints have been tried in vain once more; doubled up to [`LONGEST_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_millis(800);
/// How long a call is tried in vain before that is told.
const DELAYED: Duration = Duration::from_secs(1);

/// What a client does when an attempt fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Nothing: every call is one attempt, and its error says whether the request may have been carried out.
    Never,
    /// Tries again, also at other endpoints, for this long. A command is tried again after an unknown outcome only
    /// in a session or under an `Idempotency-Key`, where that is harmless.
    For(Duration),
}

/// Whether commands carry a session's ticket, by which the cluster recognises a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sessions {
    /// Commands carry a ticket, and go one after the other.
    Own,
    /// They do not.
    None,
}

/// How a [`Client`] behaves.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The nodes' client addresses, `host:port` (or `http://host:port`, or `https://host:port`); at least one.
    pub endpoints: Vec<String>,
    /// How long a connection may take to come about.
    pub connect_timeout: Duration,
    /// How long one attempt may take once connected, until its answer begins; and how long that may then pause. A large
    /// answer on a slow line takes as long as it needs.
    pub attempt_timeout: Duration,
    /// How long a watch may be silent before it is taken for dead and begun anew elsewhere. Nodes give a sign of life
    /// more often.
    pub watch_silence: Duration,
    /// What happens after a failed attempt.
    pub retry: Retry,
    /// Whether commands are retried safely.
    pub sessions: Sessions,
    /// What is shown to nodes that ask for a key. It travels as it is.
    pub api_key: Option<ApiKey>,
    /// By what the nodes at `https://` are known. Without it, there is no way to them.
    pub tls: Option<TlsConnector>,
    /// Told why a call still has no answer, once, when it was tried in vain for a second and is tried again.
    pub on_delay: Option<fn(&ClientError)>,
}

impl ClientConfig {
    /// Sessions and 15 s of retries.
    pub fn new(endpoints: Vec<String>) -> Self {
        ClientConfig {
            endpoints,
            connect_timeout: Duration::from_secs(2),
            attempt_timeout: Duration::from_secs(8),
            watch_silence: Duration::from_secs(20),
            retry: Retry::For(Duration::from_secs(15)),
            sessions: Sessions::Own,
            api_key: None,
            tls: None,
            on_delay: None,
        }
    }

    /// One attempt a call, without sessions: for workloads that judge every outcome themselves.
    pub fn single_attempt(endpoints: Vec<String>) -> Self {
        ClientConfig {
            retry: Retry::Never,
            sessions: Sessions::None,
            ..ClientConfig::new(endpoints)
        }
    }
}

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ClientError {
    /// A node refused. The request was certainly not carried out, and will not be (but see
    /// [`ProblemKind::OutcomeNotKept`]).
    #[error("{0}")]
    Refused(Problem),
    /// No node took the request: it was certainly not carried out, and will not be.
    #[error("cannot reach {endpoint}: {detail}")]
    Unreachable {
        /// The endpoint tried last.
        endpoint: String,
        /// What went wrong there.
        detail: String,
    },
    /// The request may have been carried out, may still be, or may never be.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

impl ClientError {
    /// Whether the request certainly was not, and will not be, carried out.
    pub fn is_definite(&self) -> bool {
        match self {
            ClientError::Refused(problem) => problem.kind != ProblemKind::OutcomeNotKept,
            ClientError::Unreachable { .. } => true,
            ClientError::Unknown(_) => false,
        }
    }

    /// What kind of refusal it is, when it is one.
    pub fn refusal(&self) -> Option<ProblemKind> {
        match self {
            ClientError::Refused(problem) => Some(problem.kind),
            _ => None,
        }
    }
}

/// Refuses a call whose path and query are longer than any request can carry.
fn check_target(call: &Call) -> Result<(), ClientError> {
    const MAX_TARGET_BYTES: usize = 65_534;
    let bytes = call.target.len();
    if bytes <= MAX_TARGET_BYTES {
        return Ok(());
    }
    let detail =
        format!("path and query have {bytes} bytes; a request can carry {MAX_TARGET_BYTES}");
    Err(ClientError::Refused(Problem::new(
        ProblemKind::TooLarge,
        detail,
    )))
}

/// A client of a cluster. Clones share connections and the session.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

struct Shared {
    host: Host,
    config: ClientConfig,
    connections: Connections,
    /// Counts endpoint changes; modulo the number of endpoints, where to go next.
    rotation: AtomicUsize,
    rng: Mutex<ChaCha8Rng>,
    /// Held during a command: a session has one under way at a time.
    session: tokio::sync::Mutex<Place>,
}

/// Where a client is in its session.
#[derive(Default)]
struct Place {
    /// The next command's ticket; `None` when that begins a session.
    next: Option<Ticket>,
    /// Where the next session opens: an index of the cluster's log that this client was told.
    opens_at: u64,
}

#[derive(Clone, Copy)]
struct Ticket {
    client: u128,
    sequence: u64,
}

/// A request, independent of the node that will get it.
#[derive(Clone, Debug)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// Headers in addition to those of every request.
    pub headers: Vec<(HeaderName, String)>,
    /// The body.
    pub body: Content,
    /// Whether it is safe to repeat.
    pub effect: Effect,
}

/// Whether a request is safe to repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing, or has the same effect when repeated.
    Read,
    /// It changes something each time. A retry needs a session or an idempotency key.
    Command,
}

impl Call {
    /// A request without headers and body.
    pub fn new(method: Method, target: impl Into<String>, effect: Effect) -> Self {
        Call {
            method,
            target: target.into(),
            headers: Vec::new(),
            body: Bytes::new().into(),
            effect,
        }
    }

    /// The same with a JSON body.
    #[must_use]
    pub fn json(mut self, body: &impl Serialize) -> Self {
        let bytes = serde_json::to_vec(body).expect("a request encodes");
        self.body = Bytes::from(bytes).into();
        self.headers
            .push((http::header::CONTENT_TYPE, "application/json".to_owned()));
        self
    }
}

impl Client {
    /// A client that has not connected yet.
    ///
    /// # Panics
    /// When there is no endpoint.
    pub fn new(host: &Host, config: ClientConfig) -> Self {
        assert!(!config.endpoints.is_empty(), "a client has an endpoint");
        let mut rng = host.rng("client");
        // Many clients of one cluster begin at different nodes.
        let rotation = rng.next_u32() as usize % config.endpoints.len();
        Client {
            shared: Arc::new(Shared {
                connections: Connections::new(host, &config),
                host: host.clone(),
                config,
                rotation: AtomicUsize::new(rotation),
                rng: Mutex::new(rng),
                session: tokio::sync::Mutex::default(),
            }),
        }
    }

    /// The host that the client runs on.
    pub fn host(&self) -> &Host {
        &self.shared.host
    }

    /// The client's configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.shared.config
    }

    /// Switches to the next endpoint.
    pub fn go_on(&self) {
        self.shared.rotation.fetch_add(1, Ordering::Relaxed);
    }

    /// Opens a streamed answer at the current endpoint, in one attempt.
    pub async fn open(&self, call: &Call) -> Result<Opened, ClientError> {
        check_target(call)?;
        let shared = &self.shared;
        let endpoint = shared.endpoint().to_owned();
        let opened = shared.connections.open(&endpoint, call).await;
        let opened = opened.map_err(|failed| match failed {
            Failed::BeforeSending(detail) | Failed::AfterSending(detail) => {
                ClientError::Unreachable { endpoint, detail }
            }
        })?;
        if opened.status.is_success() {
            return Ok(opened);
        }
        let Opened {
            sender: _sender,
            status,
            body,
        } = opened;
        let body = read_answer(&shared.host, body, shared.config.attempt_timeout)
            .await
            .unwrap_or_default();
        Err(refusal(&Answer { status, body }))
    }

    /// The endpoints as they were given.
    pub fn endpoints(&self) -> &[String] {
        &self.shared.config.endpoints
    }

    /// Reads from one endpoint in one attempt, whatever [`ClientConfig::retry`] says.
    pub async fn ask_one<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        target: &str,
    ) -> Result<T, ClientError> {
        let call = Call::new(Method::GET, target, Effect::Read);
        decode(&self.attempt(endpoint, &call, None).await?)
    }

    /// Sends a request as configured: with retries, and commands in the client's session.
    pub async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, ClientError> {
        let is_command = call.effect == Effect::Command;
        let answer = if is_command && self.shared.config.sessions == Sessions::Own {
            self.in_session(&call).await?
        } else {
            self.with_retries(&call, None).await?
        };
        decode(&answer)
    }

    /// A command with the session's next number. After an unknown end the next command begins a new session; when the
    /// cluster does not know the session (any more), this one does, once.
    ///
    /// The ticket is taken before anything is sent and put back, advanced, when the end is known. Whoever drops the call
    /// meanwhile leaves the session behind: its number may have been used, and must not name another command.
    fn in_session<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Answer, ClientError>> {
        Box::pin(async move {
            let mut place = self.shared.session.lock().await;
            let mut ticket = match place.next.take() {
                Some(ticket) => ticket,
                None => self.shared.draw_session(place.opens_at),
            };
            let mut result = self.with_retries(call, Some(ticket)).await;
            if let Err(ClientError::Refused(problem)) = &result
                && problem.kind == ProblemKind::UnknownSession
            {
                let index = problem.extra.get("index").and_then(|index| index.as_u64());
                place.opens_at = place.opens_at.max(index.unwrap_or(0));
                ticket = self.shared.draw_session(place.opens_at);
                result = self.with_retries(call, Some(ticket)).await;
            }
            if !matches!(result, Err(ClientError::Unknown(_))) {
                ticket.sequence += 1;
                place.next = Some(ticket);
            }
            result
        })
    }

    /// Sends a request with retries, outside the session.
    pub fn send<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Answer, ClientError>> {
        self.with_retries(call, None)
    }

    fn with_retries<'a>(
        &'a self,
        call: &'a Call,
        ticket: Option<Ticket>,
    ) -> BoxFuture<'a, Result<Answer, ClientError>> {
        Box::pin(async move {
            check_target(call)?;
            let shared = &self.shared;
            let deadline = match shared.config.retry {
                Retry::Never => shared.host.now(),
                Retry::For(patience) => shared.host.now().saturating_add(patience),
            };
            let is_named = |(name, _): &(HeaderName, String)| name == IDEMPOTENCY_KEY_HEADER;
            let is_named = ticket.is_some() || call.headers.iter().any(is_named);
            let is_repeatable = call.effect == Effect::Read || is_named;
            let (mut unknown, mut refused) = (None, None);
            let mut on_delay = shared.config.on_delay;
            let delayed = shared.host.now().saturating_add(DELAYED);
            for attempt in 0.. {
                let error = match self.attempt(shared.endpoint(), call, ticket).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => error,
                };
                let goes_on = match &error {
                    ClientError::Unreachable { .. } => true,
                    ClientError::Unknown(_) => is_repeatable,
                    ClientError::Refused(problem) => is_passing(problem.kind),
                };
                if goes_on {
                    shared.rotation.fetch_add(1, Ordering::Relaxed);
                }
                if !error.is_definite() {
                    unknown = Some(error.clone());
                }
                if matches!(error, ClientError::Refused(_)) {
                    refused = Some(error.clone());
                }
                if !goes_on || !self.pause(attempt, deadline).await {
                    // A node that answered says more than one that did not.
                    let error = match error {
                        ClientError::Unreachable { .. } => refused.unwrap_or(error),
                        error => error,
                    };
                    // A quota is checked before the session could tell of an earlier attempt.
                    let is_full = error.refusal() == Some(ProblemKind::QuotaReached);
                    return Err(match unknown {
                        Some(unknown) if is_full && ticket.is_some() => unknown,
                        unknown => overall(error, unknown),
                    });
                }
                if shared.host.now() >= delayed
                    && let Some(tell) = on_delay.take()
                {
                    tell(&error);
                }
            }
            unreachable!("the attempts are not counted to an end")
        })
    }

    /// Waits before the attempt after `attempt`; not after `deadline`, and `false` then.
    async fn pause(&self, attempt: usize, deadline: Moment) -> bool {
        let shared = &self.shared;
        let rounds = attempt / shared.config.endpoints.len();
        let longest = LONGEST_PAUSE.min(FIRST_PAUSE * 2u32.saturating_pow(rounds as u32));
        let jitter = shared
            .rng
            .lock()
            .expect("no panic under this lock")
            .next_u32();
        let pause = longest.mul_f64(0.5 + f64::from(jitter) / f64::from(u32::MAX) / 2.0);
        let resume = shared.host.now().saturating_add(pause);
        if resume >= deadline {
            return false;
        }
        shared.host.clock.sleep_until(resume).await;
        true
    }

    fn attempt<'a>(
        &'a self,
        endpoint: &'a str,
        call: &'a Call,
        ticket: Option<Ticket>,
    ) -> BoxFuture<'a, Result<Answer, ClientError>> {
        Box::pin(async move {
            let answer = self
                .shared
                .connections
                .exchange(endpoint, call, ticket)
                .await;
            let answer = answer.map_err(|failed| match failed {
                Failed::BeforeSending(detail) => ClientError::Unreachable {
                    endpoint: endpoint.to_owned(),
                    detail,
                },
                // A read that is not answered leaves nothing unknown.
                Failed::AfterSending(detail) if call.method == Method::GET => {
                    ClientError::Unreachable {
                        endpoint: endpoint.to_owned(),
                        detail,
                    }
                }
                Failed::AfterSending(detail) => {
                    ClientError::Unknown(format!("{endpoint}: {detail}"))
                }
            })?;
            if answer.status.is_success() {
                return Ok(answer);
            }
            Err(refusal(&answer))
        })
    }
}

/// The error of a call whose last attempt ended with `error`, and of which an earlier attempt may have succeeded.
fn overall(error: ClientError, unknown: Option<ClientError>) -> ClientError {
    let outlived = match &error {
        ClientError::Unreachable { .. } => true,
        // The session was forgotten or went on: what became of the earlier attempt is no longer told.
        ClientError::Refused(problem) => {
            is_passing(problem.kind)
                || matches!(
                    problem.kind,
                    ProblemKind::UnknownSession
                        | ProblemKind::StaleSequence
                        | ProblemKind::SequenceReused
                )
        }
        ClientError::Unknown(_) => false,
    };
    match unknown {
        Some(unknown) if outlived => unknown,
        _ => error,
    }
}

/// Whether a refusal has to do with the moment, not with the request.
fn is_passing(kind: ProblemKind) -> bool {
    matches!(
        kind,
        ProblemKind::NoLeader
            | ProblemKind::Overloaded
            | ProblemKind::RateLimited
            | ProblemKind::Unavailable
            | ProblemKind::ReadTimeout
            | ProblemKind::RequestTimeout
    )
}

fn refusal(answer: &Answer) -> ClientError {
    let problem = serde_json::from_slice(&answer.body)
        .ok()
        .and_then(Problem::from_document)
        .or_else(|| in_words_of_elasticsearch(answer));
    match problem {
        Some(problem) if problem.kind == ProblemKind::OutcomeUnknown => {
            ClientError::Unknown(problem.detail)
        }
        Some(problem) => ClientError::Refused(problem),
        // Not the words of a node: a proxy may have passed the request on.
        None => ClientError::Unknown(format!("an answer with status {}", answer.status)),
    }
}

/// Reads an error of Elasticsearch's API.
fn in_words_of_elasticsearch(answer: &Answer) -> Option<Problem> {
    let body: serde_json::Value = serde_json::from_slice(&answer.body).ok()?;
    let kind = match answer.status.as_u16() {
        429 => ProblemKind::Overloaded,
        400..500 => ProblemKind::BadRequest,
        _ => ProblemKind::OutcomeUnknown,
    };
    Some(Problem::new(kind, body["error"]["reason"].as_str()?))
}

/// Decodes an answer.
///
/// # Errors
/// [`ClientError::Unknown`] when the body is not a `T`.
pub fn decode<T: DeserializeOwned>(answer: &Answer) -> Result<T, ClientError> {
    // An answer of status 204 has no body.
    let body = match answer.body.is_empty() {
        true => &b"null"[..],
        false => &answer.body[..],
    };
    serde_json::from_slice(body)
        .map_err(|error| ClientError::Unknown(format!("an answer that does not decode: {error}")))
}

impl Shared {
    fn endpoint(&self) -> &str {
        let endpoints = &self.config.endpoints;
        &endpoints[self.rotation.load(Ordering::Relaxed) % endpoints.len()]
    }

    /// A session's first ticket: the place in the log where it opens, and a random name there.
    fn draw_session(&self, opens_at: u64) -> Ticket {
        let mut rng = self.rng.lock().expect("no panic under this lock");
        Ticket {
            client: u128::from(opens_at) << 64 | u128::from(rng.next_u64()),
            sequence: 1,
        }
    }
}
