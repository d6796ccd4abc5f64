//! A REST client that retries every request until it has a definite response, and the comparison of responses.

use crate::{
    cluster::{endpoints, time_since_faults},
    expect::Checked,
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_host::Host;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{check::Violation, full::World};
use http::{HeaderName, Method};
use serde_json::Value;
use std::{fmt::Display, time::Duration};

/// The timeout of one attempt.
pub const ATTEMPT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(150);
/// The time after the last fault within which every request must get a response.
pub const RECOVERY: Duration = Duration::from_secs(60);

/// A client that retries a request until some node responds.
pub struct RestClient {
    /// The world of the run.
    pub world: World,
    client: Client,
}

/// The response to a request.
pub struct Response {
    /// Names the request in a violation.
    pub request: String,
    /// The body, as a string unless it is JSON, or the kind of rejection.
    pub result: Result<Value, ProblemKind>,
    detail: String,
    /// The number of times that the request was sent.
    pub attempts: u32,
    /// Whether an earlier attempt had an unknown outcome, and so may still reach a node.
    pub has_lost_attempt: bool,
}

/// Returns a `GET` request.
pub fn get(target: impl Into<String>) -> Call {
    Call::new(Method::GET, target, Effect::Read)
}

/// Returns a client that makes one short attempt per request.
pub fn client(host: &Host, endpoints: Vec<String>, api_key: Option<ApiKey>) -> Client {
    let mut config = ClientConfig::single_attempt(endpoints);
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    config.api_key = api_key;
    Client::new(host, config)
}

impl RestClient {
    /// Creates a client of all nodes.
    pub fn new(world: &World, host: &Host, api_key: Option<ApiKey>) -> RestClient {
        RestClient {
            world: world.clone(),
            client: client(host, endpoints(world.plan().nodes), api_key),
        }
    }

    /// Sends a request to one node after another.
    pub async fn send(&self, call: &Call) -> Checked<Response> {
        let request = format!("{} {}", call.method, call.target);
        let began = self.world.now();
        let mut has_lost_attempt = false;
        self.client.go_on();
        for attempts in 1.. {
            let (result, detail) = match self.client.send(call).await {
                Ok(response) => {
                    let text = || String::from_utf8_lossy(&response.body).into();
                    let body = serde_json::from_slice(&response.body).unwrap_or_else(|_| text());
                    (Ok(body), String::new())
                }
                Err(ClientError::Rejected(problem)) if is_final(problem.kind) => {
                    (Err(problem.kind), problem.detail)
                }
                Err(error) => {
                    if time_since_faults(&self.world).min(self.world.now() - began) > RECOVERY {
                        let message = format!(
                            "{request}: expected a response long after the last fault, got: {error}"
                        );
                        return Err(Violation::new("liveness", message));
                    }
                    has_lost_attempt |= !error.is_definite();
                    self.world.sleep(RETRY_DELAY * attempts.min(6)).await;
                    continue;
                }
            };
            return Ok(Response {
                request,
                result,
                detail,
                attempts,
                has_lost_attempt,
            });
        }
        unreachable!("the attempts are unbounded")
    }

    /// Sends a `GET` request.
    pub async fn get(&self, target: impl Into<String>) -> Checked<Response> {
        self.send(&get(target)).await
    }

    /// Reads all pages of a list. `target` must have a query.
    pub async fn list(&self, target: &str, field: &str) -> Checked<Vec<Value>> {
        let mut all = Vec::new();
        let mut cursor = String::new();
        loop {
            let page = self.get(format!("{target}{cursor}")).await?.body()?;
            all.extend(page[field].as_array().into_iter().flatten().cloned());
            let Some(next) = page["next"].as_str() else {
                return Ok(all);
            };
            let next = format!("&cursor={next}");
            if next == cursor {
                let message =
                    format!("GET {target}{cursor}: expected a new cursor, got the same one");
                return Err(Violation::new("answers", message));
            }
            cursor = next;
        }
    }
}

/// Returns a command that is applied at most once, however often it is sent.
pub fn command(method: Method, target: impl Into<String>, key: &str) -> Call {
    let mut call = Call::new(method, target, Effect::Command);
    let name = HeaderName::from_static("idempotency-key");
    call.headers.push((name, format!("\"{key}\"")));
    call
}

fn is_final(kind: ProblemKind) -> bool {
    use ProblemKind::{IdempotencyInProgress, RateLimited, RequestTimeout};
    kind.status().is_client_error()
        && !matches!(kind, IdempotencyInProgress | RateLimited | RequestTimeout)
}

impl Response {
    /// Returns the body of a request that must succeed.
    pub fn body(self) -> Checked<Value> {
        self.result.map_err(|kind| {
            let message = format!(
                "{}: expected success, got {kind:?}: {}",
                self.request, self.detail
            );
            Violation::new("refusal", message)
        })
    }

    /// Checks that the response has the expected fields, or is the expected rejection. Returns the body, if any.
    pub fn expect(self, expected: Result<Value, ProblemKind>) -> Checked<Value> {
        let request = self.request.clone();
        match expected {
            Ok(fields) => {
                let body = self.body()?;
                expect_fields("answers", request, &fields, &body)?;
                Ok(body)
            }
            Err(kind) if self.result == Err(kind) => Ok(Value::Null),
            Err(kind) => {
                let actual = match self.result {
                    Ok(body) => format!("success: {body}"),
                    Err(other) => format!("{other:?}: {}", self.detail),
                };
                let message = format!("{request}: expected the rejection {kind:?}, got {actual}");
                Err(Violation::new("refusal", message))
            }
        }
    }
}

/// Checks the fields that `expected` has. A missing field equals null.
pub fn expect_fields(
    property: &'static str,
    subject: impl Display,
    expected: &Value,
    actual: &Value,
) -> Checked {
    for (name, value) in expected.as_object().into_iter().flatten() {
        if actual[name] != *value {
            let message = format!(
                "{subject}: expected `{name}` to be {value}, got {}",
                actual[name]
            );
            return Err(Violation::new(property, message));
        }
    }
    Ok(())
}
