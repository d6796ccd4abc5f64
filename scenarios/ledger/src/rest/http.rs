//! HTTP requests that are retried until they get a definite response, and the comparison of responses.

use crate::client::{Checked, check_liveness};
use holdfast_api::{Problem, ProblemKind};
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_harness::cluster::endpoints;
use holdfast_host::Host;
use holdfast_sim::{check::Violation, full::World};
use http::Method;
use serde_json::Value;
use std::{fmt, time::Duration};

/// Closing a period takes more than ten round trips between the nodes.
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_TIMEOUT: Duration = Duration::from_secs(16);
const BACKOFF: Duration = Duration::from_millis(200);

/// A response's body, or the kind of its error.
pub(super) type Outcome = Result<Value, ProblemKind>;

#[derive(Clone, Debug)]
pub(super) struct Request {
    method: Method,
    path: String,
    /// The query of a read, or the body of a change. Null fields are omitted.
    pub fields: Value,
}

impl Request {
    pub(super) fn get(path: &[&str], query: Value) -> Request {
        Request::new(Method::GET, path, query)
    }

    pub(super) fn put(path: &[&str], body: Value) -> Request {
        Request::new(Method::PUT, path, body)
    }

    pub(super) fn new(method: Method, path: &[&str], fields: Value) -> Request {
        let segments: Vec<String> = path.iter().map(|segment| escape(segment)).collect();
        Request {
            method,
            path: format!("/v1/ledger/{}", segments.join("/")),
            fields: without_nulls(fields),
        }
    }

    fn to_call(&self) -> Call {
        if self.method != Method::GET {
            let call = Call::new(self.method.clone(), self.path.clone(), Effect::Command);
            return if self.fields.is_null() {
                call
            } else {
                call.json(&self.fields)
            };
        }
        let mut target = self.path.clone();
        for (index, (name, value)) in self.fields.as_object().into_iter().flatten().enumerate() {
            let text = value.as_str().map_or_else(|| value.to_string(), escape);
            target += &format!("{}{name}={text}", if index == 0 { '?' } else { '&' });
        }
        Call::new(Method::GET, target, Effect::Read)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {:.300}",
            self.method,
            self.path,
            self.fields.to_string()
        )
    }
}

fn escape(text: &str) -> String {
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-.:".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(escape).collect()
}

pub(super) fn without_nulls(mut value: Value) -> Value {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
    }
    value
}

pub(super) struct Response {
    pub request: Request,
    pub outcome: Outcome,
    detail: String,
    /// Whether an earlier attempt reached a node. It may have taken effect, or may still do so.
    pub is_retry: bool,
}

impl Response {
    pub(super) fn body(&self) -> &Value {
        self.outcome.as_ref().unwrap_or(&Value::Null)
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        let kind = self.outcome.as_ref().err()?;
        Some(Problem::new(*kind, self.detail.clone()))
    }

    pub(super) fn expect(&self, expected: &Outcome) -> Checked {
        let difference = match (expected, &self.outcome) {
            (expected, actual) if expected == actual => return Ok(()),
            (Ok(expected), Ok(actual)) => difference("", expected, actual),
            (Ok(_), Err(kind)) => format!("expected success, got {kind:?}: {}", self.detail),
            (Err(kind), Ok(actual)) => {
                format!("expected {kind:?}, got {:.300}", actual.to_string())
            }
            (Err(expected), Err(kind)) => {
                format!("expected {expected:?}, got {kind:?}: {}", self.detail)
            }
        };
        self.violation(&difference)
    }

    /// Checks only whether the request succeeded, or with which error it failed.
    pub(super) fn expect_status(&self, expected: Result<(), ProblemKind>) -> Checked {
        self.expect(&expected.map(|()| self.body().clone()))
    }

    pub(super) fn violation<T>(&self, difference: &str) -> Checked<T> {
        let property = if self.request.method == Method::GET {
            "recall"
        } else {
            "register"
        };
        Err(Violation::new(
            property,
            format!("{difference}, for {}", self.request),
        ))
    }
}

/// Describes the first difference between two values.
fn difference(path: &str, expected: &Value, actual: &Value) -> String {
    match (expected, actual) {
        (Value::Object(left), Value::Object(right)) => {
            let mut names = left.keys().chain(right.keys());
            if let Some(name) = names.find(|name| expected[*name] != actual[*name]) {
                return difference(&format!("{path}.{name}"), &expected[name], &actual[name]);
            }
        }
        (Value::Array(left), Value::Array(right)) => {
            let index = left
                .iter()
                .zip(right)
                .take_while(|(left, right)| left == right)
                .count();
            return difference(
                &format!("{path}[{index}]"),
                &expected[index],
                &actual[index],
            );
        }
        _ => {}
    }
    format!(
        "expected {:.400}, got {:.400} at `{path}`",
        expected.to_string(),
        actual.to_string()
    )
}

/// A client for each node.
pub(super) struct Http {
    world: World,
    clients: Vec<Client>,
    /// The node that gets the next request.
    pub node: usize,
    /// Whether a retry goes to the next node.
    pub fails_over: bool,
    pub requests: u64,
}

impl Http {
    pub(super) fn new(world: &World, host: &Host) -> Http {
        let client = |endpoint| {
            let config = ClientConfig {
                attempt_timeout: MAX_TIMEOUT,
                ..ClientConfig::single_attempt(vec![endpoint])
            };
            Client::new(host, config)
        };
        Http {
            world: world.clone(),
            clients: endpoints(world.plan().nodes)
                .into_iter()
                .map(client)
                .collect(),
            node: 0,
            fails_over: true,
            requests: 0,
        }
    }

    pub(super) async fn send(&mut self, request: &Request) -> Checked<Response> {
        use ProblemKind::{BadRequest, InvalidCursor, NotFound, WrongStatus};

        self.requests += 1;
        let began = self.world.now();
        let mut timeout = TIMEOUT;
        let mut is_retry = false;
        let (outcome, detail) = loop {
            let client = &self.clients[self.node];
            let attempt = client
                .host()
                .timeout(timeout, client.call(request.to_call()));
            let error = match attempt.await {
                Ok(Ok(body)) => break (Ok(body), String::new()),
                Ok(Err(ClientError::Rejected(problem)))
                    if matches!(
                        problem.kind,
                        BadRequest | InvalidCursor | NotFound | WrongStatus
                    ) =>
                {
                    break (Err(problem.kind), problem.detail);
                }
                Ok(Err(error)) => error,
                Err(_) => {
                    self.world
                        .log_call(self.world.now() - timeout.min(self.world.now()), || {
                            format!("{request}: timeout")
                        });
                    timeout = (2 * timeout).min(MAX_TIMEOUT);
                    ClientError::Unknown("timeout".to_owned())
                }
            };
            is_retry |= !matches!(error, ClientError::Unreachable { .. });
            check_liveness(&self.world, began, &format!("`{error}`, for {request}"))?;
            client.host().sleep(BACKOFF).await;
            self.node = (self.node + usize::from(self.fails_over)) % self.clients.len();
        };
        Ok(Response {
            request: request.clone(),
            outcome,
            detail,
            is_retry,
        })
    }
}
