//! A cluster client that runs on a [`Host`]. It finds a reachable node, retries when that is safe, and calls
//! [typed](crate::Typed) operations.

mod connection;
mod content;
mod describe;
mod retries;
mod typed;

pub use connection::{Opened, RawResponse, check_endpoint};
pub use content::{Content, FileContent};
pub use retries::Retries;

use crate::{
    protocol::{
        idempotency::IDEMPOTENCY_KEY_HEADER,
        problem::{Problem, ProblemKind},
    },
    server::tls::TlsConnector,
};
use bytes::Bytes;
use connection::{Connections, Failed, read_body};
use describe::describe;
use holdfast_host::{BoxFuture, Host, Moment};
use holdfast_secrets::api_key::ApiKey;
use http::{HeaderName, Method};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

/// The initial retry backoff. It doubles after each failed round over all endpoints, up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(25);
const MAX_BACKOFF: Duration = Duration::from_millis(800);
/// The time for which a call is retried before the delay is reported.
const REPORT_DELAY_AFTER: Duration = Duration::from_secs(1);

/// A client's retry policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// No retries. The error of the single attempt indicates whether the request may have been applied.
    Never,
    /// Retries for this long, rotating through the endpoints. After an unknown outcome, a command is retried only in a
    /// session or with an `Idempotency-Key`, where that is safe.
    For(Duration),
}

/// Whether commands carry a session ticket, which lets the cluster deduplicate retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sessions {
    /// Commands carry a ticket and are sent one at a time.
    Own,
    /// Commands carry no ticket.
    None,
}

/// The configuration of a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The nodes' client addresses, `host:port` (or `http://host:port`, or `https://host:port`); at least one.
    pub endpoints: Vec<String>,
    /// The timeout for establishing a connection.
    pub connect_timeout: Duration,
    /// The timeout of one attempt from connection until the response starts, and then the idle timeout for the body. A
    /// large response on a slow link has no overall deadline.
    pub attempt_timeout: Duration,
    /// The idle timeout after which a watch is considered dead and reopened on another node. Nodes send heartbeats more
    /// often than this.
    pub watch_silence: Duration,
    /// The retry policy.
    pub retry: Retry,
    /// Whether commands use a session, which makes retries safe.
    pub sessions: Sessions,
    /// The API key for nodes that require one. It is sent in plain text.
    pub api_key: Option<ApiKey>,
    /// Verifies the certificates of `https://` endpoints, which are unreachable without it.
    pub tls: Option<TlsConnector>,
    /// Called once with the latest error when a call has been failing for a second and is still being retried.
    pub on_delay: Option<fn(&ClientError)>,
}

impl ClientConfig {
    /// Creates a configuration with sessions and 15 s of retries.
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

    /// Creates a configuration without retries or sessions, for workloads that check every outcome themselves.
    pub fn single_attempt(endpoints: Vec<String>) -> Self {
        ClientConfig {
            retry: Retry::Never,
            sessions: Sessions::None,
            ..ClientConfig::new(endpoints)
        }
    }
}

/// The error of a failed call.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ClientError {
    /// A node rejected the request. It was not applied and never will be, unless the kind is
    /// [`ProblemKind::OutcomeNotRetained`] or [`ProblemKind::Internal`].
    #[error("{0}")]
    Rejected(Problem),
    /// No node accepted the request. It was not applied and never will be.
    #[error("cannot reach {endpoint}: {detail}")]
    Unreachable {
        /// The endpoint tried last.
        endpoint: String,
        /// The error at that endpoint.
        detail: String,
    },
    /// The request may or may not have been applied, and may still be applied later.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

/// A mismatch between the TLS settings of a client and a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMismatch {
    /// The node uses TLS, and the client does not.
    NodeUsesTls,
    /// The client uses TLS, and the node does not.
    NodeUsesPlaintext,
    /// The node's certificate was not accepted.
    Certificate,
}

impl ClientError {
    /// Returns the likely TLS mismatch. The error has only the text of HTTP and TLS errors.
    pub fn tls_mismatch(&self) -> Option<TlsMismatch> {
        let message = self.to_string();
        // A TLS server's response to a plaintext request is not valid HTTP.
        if message.contains("invalid HTTP version") {
            Some(TlsMismatch::NodeUsesTls)
        } else if message.contains("InvalidContentType") {
            Some(TlsMismatch::NodeUsesPlaintext)
        } else if message.contains("certificate") {
            Some(TlsMismatch::Certificate)
        } else {
            None
        }
    }

    /// Whether it is certain that the request was not applied and never will be.
    pub fn is_definite(&self) -> bool {
        match self {
            ClientError::Rejected(problem) => !matches!(
                problem.kind,
                ProblemKind::OutcomeNotRetained | ProblemKind::Internal
            ),
            ClientError::Unreachable { .. } => true,
            ClientError::Unknown(_) => false,
        }
    }

    /// Returns the problem kind, if a node rejected the request.
    pub fn problem_kind(&self) -> Option<ProblemKind> {
        match self {
            ClientError::Rejected(problem) => Some(problem.kind),
            _ => None,
        }
    }
}

/// Rejects a call whose path and query exceed the maximum length.
fn check_target(call: &Call) -> Result<(), ClientError> {
    const MAX_TARGET_BYTES: usize = 65_534;
    let bytes = call.target.len();
    if bytes <= MAX_TARGET_BYTES {
        return Ok(());
    }
    let detail =
        format!("path and query are {bytes} bytes long; the maximum is {MAX_TARGET_BYTES}");
    Err(ClientError::Rejected(Problem::new(
        ProblemKind::TooLarge,
        detail,
    )))
}

/// A cluster client. Clones share connections and the session.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

struct Shared {
    host: Host,
    config: ClientConfig,
    connections: Connections,
    /// The number of endpoint switches. Modulo the number of endpoints, it selects the current one.
    rotation: AtomicUsize,
    rng: Mutex<ChaCha8Rng>,
    /// Held during a command: a session has at most one command in flight.
    session: tokio::sync::Mutex<SessionState>,
}

/// A client's session state.
#[derive(Default)]
struct SessionState {
    /// The next command's ticket; `None` if that command starts a new session.
    next: Option<Ticket>,
    /// The log index at which the next session opens, as reported by the cluster.
    opens_at: u64,
}

#[derive(Clone, Copy)]
struct Ticket {
    client: u128,
    sequence: u64,
}

/// A request, independent of the node that it is sent to.
#[derive(Clone, Debug)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// Additional request headers.
    pub headers: Vec<(HeaderName, String)>,
    /// The body.
    pub body: Content,
    /// Whether it is safe to repeat.
    pub effect: Effect,
}

/// Whether a request is safe to repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The request is read-only or idempotent.
    Read,
    /// The request is not idempotent. A retry needs a session or an idempotency key.
    Command,
}

impl Call {
    /// Creates a request without headers or a body.
    pub fn new(method: Method, target: impl Into<String>, effect: Effect) -> Self {
        Call {
            method,
            target: target.into(),
            headers: Vec::new(),
            body: Bytes::new().into(),
            effect,
        }
    }

    /// Sets a JSON body.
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
    /// Creates a client without connecting.
    ///
    /// # Panics
    /// Panics if there are no endpoints.
    pub fn new(host: &Host, config: ClientConfig) -> Self {
        assert!(
            !config.endpoints.is_empty(),
            "a client needs at least one endpoint"
        );
        let mut rng = host.rng("client");
        // Start at a random endpoint to spread clients across the nodes.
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

    /// Returns the host that the client runs on.
    pub fn host(&self) -> &Host {
        &self.shared.host
    }

    /// Returns the client's configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.shared.config
    }

    /// Switches to the next endpoint.
    pub fn go_on(&self) {
        self.shared.rotation.fetch_add(1, Ordering::Relaxed);
    }

    /// Opens a streaming response from the current endpoint, without retries.
    pub async fn open(&self, call: &Call) -> Result<Opened, ClientError> {
        check_target(call)?;
        let shared = &self.shared;
        let endpoint = shared.endpoint().1.to_owned();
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
        let body = read_body(&shared.host, body, shared.config.attempt_timeout)
            .await
            .unwrap_or_default();
        Err(response_error(&RawResponse { status, body }))
    }

    /// Returns the configured endpoints.
    pub fn endpoints(&self) -> &[String] {
        &self.shared.config.endpoints
    }

    /// Sends a single GET request to `endpoint`, ignoring [`ClientConfig::retry`].
    pub async fn ask_one<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        target: &str,
    ) -> Result<T, ClientError> {
        let call = Call::new(Method::GET, target, Effect::Read);
        decode(&self.attempt(endpoint, &call, None).await?)
    }

    /// Sends a request with the configured retry policy and, for commands, the client's session.
    pub async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, ClientError> {
        let is_command = call.effect == Effect::Command;
        let response = if is_command && self.shared.config.sessions == Sessions::Own {
            self.in_session(&call).await?
        } else {
            self.with_retries(&call, None).await?
        };
        decode(&response)
    }

    /// Sends a command with the session's next sequence number. After an unknown outcome, the next command starts a new
    /// session. If the cluster does not know the session, this command is retried once in a new one.
    ///
    /// The ticket is removed before sending and put back, incremented, once the outcome is known. Dropping the future
    /// in between abandons the session: its sequence number may have been used and must not identify another command.
    fn in_session<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<RawResponse, ClientError>> {
        Box::pin(async move {
            let mut session = self.shared.session.lock().await;
            let mut ticket = match session.next.take() {
                Some(ticket) => ticket,
                None => self.shared.new_session(session.opens_at),
            };
            let mut result = self.with_retries(call, Some(ticket)).await;
            if let Err(ClientError::Rejected(problem)) = &result
                && problem.kind == ProblemKind::UnknownSession
            {
                let index = problem.extra.get("index").and_then(|index| index.as_u64());
                session.opens_at = session.opens_at.max(index.unwrap_or(0));
                ticket = self.shared.new_session(session.opens_at);
                result = self.with_retries(call, Some(ticket)).await;
            }
            if !matches!(result, Err(ClientError::Unknown(_))) {
                ticket.sequence += 1;
                session.next = Some(ticket);
            }
            result
        })
    }

    /// Sends a request with retries, outside the session.
    pub fn send<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<RawResponse, ClientError>> {
        self.with_retries(call, None)
    }

    fn with_retries<'a>(
        &'a self,
        call: &'a Call,
        ticket: Option<Ticket>,
    ) -> BoxFuture<'a, Result<RawResponse, ClientError>> {
        Box::pin(async move {
            check_target(call)?;
            let shared = &self.shared;
            let deadline = match shared.config.retry {
                Retry::Never => shared.host.now(),
                Retry::For(timeout) => shared.host.now().saturating_add(timeout),
            };
            let is_named = |(name, _): &(HeaderName, String)| name == IDEMPOTENCY_KEY_HEADER;
            let is_named = ticket.is_some() || call.headers.iter().any(is_named);
            let is_repeatable = call.effect == Effect::Read || is_named;
            let mut unknown = None;
            let mut rejection = None;
            let mut on_delay = shared.config.on_delay;
            let delayed = shared.host.now().saturating_add(REPORT_DELAY_AFTER);
            for attempt in 0.. {
                let (rotation, endpoint) = shared.endpoint();
                let error = match self.attempt(endpoint, call, ticket).await {
                    Ok(response) => return Ok(response),
                    Err(error) => error,
                };
                let should_retry = match &error {
                    ClientError::Unreachable { .. } => true,
                    ClientError::Unknown(_) => is_repeatable,
                    ClientError::Rejected(problem) => is_transient(problem.kind),
                };
                if should_retry {
                    // Concurrent calls that fail at one endpoint must switch once, or they may end up there again.
                    shared.rotation.fetch_max(rotation + 1, Ordering::Relaxed);
                }
                if !error.is_definite() {
                    unknown = Some(error.clone());
                }
                if matches!(error, ClientError::Rejected(_)) {
                    rejection = Some(error.clone());
                }
                if !should_retry || !self.back_off(attempt, deadline).await {
                    // An error response is more informative than a connection failure.
                    let error = match error {
                        ClientError::Unreachable { .. } => rejection.unwrap_or(error),
                        error => error,
                    };
                    // Quotas are checked before the session could detect an earlier attempt.
                    let is_full = error.problem_kind() == Some(ProblemKind::QuotaReached);
                    return Err(match unknown {
                        Some(unknown) if is_full && ticket.is_some() => unknown,
                        unknown => overall(error, unknown),
                    });
                }
                if shared.host.now() >= delayed
                    && let Some(notify) = on_delay.take()
                {
                    notify(&error);
                }
            }
            unreachable!("the attempt counter is unbounded")
        })
    }

    /// Backs off after attempt number `attempt`. Returns `false` without waiting if that would pass `deadline`.
    async fn back_off(&self, attempt: usize, deadline: Moment) -> bool {
        let shared = &self.shared;
        let rounds = attempt / shared.config.endpoints.len();
        let max_delay = MAX_BACKOFF.min(INITIAL_BACKOFF * 2u32.saturating_pow(rounds as u32));
        let jitter = shared.rng.lock().expect("lock poisoned").next_u32();
        let delay = max_delay.mul_f64(0.5 + f64::from(jitter) / f64::from(u32::MAX) / 2.0);
        let resume = shared.host.now().saturating_add(delay);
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
    ) -> BoxFuture<'a, Result<RawResponse, ClientError>> {
        Box::pin(async move {
            let host = &self.shared.host;
            let connections = &self.shared.connections;
            let probe = host.probe().map(|probe| (probe, host.now()));
            let response = connections.exchange(endpoint, call, ticket).await;
            if let Some((probe, sent_at)) = probe {
                probe.called(sent_at, &|| describe(endpoint, call, &response));
            }
            let response = response.map_err(|failed| match failed {
                Failed::BeforeSending(detail) => ClientError::Unreachable {
                    endpoint: endpoint.to_owned(),
                    detail,
                },
                // A read without a response has no side effects, so its outcome is not unknown.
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
            if response.status.is_success() {
                return Ok(response);
            }
            Err(response_error(&response))
        })
    }
}

/// Returns the error of a call whose last attempt failed with `error`, given that an earlier attempt may have
/// succeeded.
fn overall(error: ClientError, unknown: Option<ClientError>) -> ClientError {
    let outlived = match &error {
        ClientError::Unreachable { .. } => true,
        // The session expired or advanced, so the outcome of the earlier attempt is no longer available.
        ClientError::Rejected(problem) => {
            is_transient(problem.kind)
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

/// Whether an error is transient.
fn is_transient(kind: ProblemKind) -> bool {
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

fn response_error(response: &RawResponse) -> ClientError {
    let problem = serde_json::from_slice(&response.body)
        .ok()
        .and_then(Problem::from_document)
        .or_else(|| elasticsearch_problem(response));
    match problem {
        Some(problem) if problem.kind == ProblemKind::OutcomeUnknown => {
            ClientError::Unknown(problem.detail)
        }
        Some(problem) => ClientError::Rejected(problem),
        // The response is not from a node. It may be from a proxy that did forward the request.
        None => {
            let body: serde_json::Value =
                serde_json::from_slice(&response.body).unwrap_or_default();
            let message = body["message"]
                .as_str()
                .map(|text| format!(": {text:.200}"));
            ClientError::Unknown(format!(
                "unexpected response with status {}{}",
                response.status,
                message.unwrap_or_default()
            ))
        }
    }
}

/// Parses an error in Elasticsearch's format.
fn elasticsearch_problem(response: &RawResponse) -> Option<Problem> {
    let body: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
    let kind = match response.status.as_u16() {
        429 => ProblemKind::Overloaded,
        400..500 => ProblemKind::BadRequest,
        _ => ProblemKind::OutcomeUnknown,
    };
    Some(Problem::new(kind, body["error"]["reason"].as_str()?))
}

/// Decodes a JSON response.
///
/// # Errors
/// [`ClientError::Unknown`] when the body is not a `T`.
pub fn decode<T: DeserializeOwned>(response: &RawResponse) -> Result<T, ClientError> {
    // A 204 response has no body.
    let body = if response.body.is_empty() {
        &b"null"[..]
    } else {
        &response.body[..]
    };
    serde_json::from_slice(body)
        .map_err(|error| ClientError::Unknown(format!("cannot decode the response: {error}")))
}

impl Shared {
    /// Returns the current rotation and the endpoint that it selects.
    fn endpoint(&self) -> (usize, &str) {
        let endpoints = &self.config.endpoints;
        let rotation = self.rotation.load(Ordering::Relaxed);
        (rotation, &endpoints[rotation % endpoints.len()])
    }

    /// Creates the first ticket of a session. The session id combines the log index at which it opens with a random
    /// number.
    fn new_session(&self, opens_at: u64) -> Ticket {
        let mut rng = self.rng.lock().expect("lock poisoned");
        Ticket {
            client: u128::from(opens_at) << 64 | u128::from(rng.next_u64()),
            sequence: 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_ended_in_an_internal_error_may_have_been_applied() {
        let rejection = |kind| ClientError::Rejected(Problem::new(kind, "detail"));
        assert!(!rejection(ProblemKind::Internal).is_definite());
        assert!(rejection(ProblemKind::NoLeader).is_definite());
    }
}
