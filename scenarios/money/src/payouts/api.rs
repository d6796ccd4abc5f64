//! The users' client. It repeats a request with the same `Idempotency-Key` until the outcome is known.

use super::{json::items, model::Prediction};
use bytes::Bytes;
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_harness::{
    cluster::{endpoints, time_since_faults},
    expect::{Checked, expect_equal},
};
use holdfast_host::Host;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{check::Violation, full::World};
use http::{HeaderName, Method};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use serde_json::Value;
use std::time::Duration;

/// The number of users who have all scopes. They are numbered from 0.
pub(super) const USERS: usize = 3;
/// The user who may only read and create payouts.
pub(super) const LIMITED_USER: usize = USERS;
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// This outlasts all faults. A command that the client had given up on could otherwise be applied days later, when its
/// key has expired.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(40);
/// The time after the last fault within which requests must succeed.
const RECOVERY_TIME: Duration = Duration::from_secs(100);

pub(super) fn key(user: usize) -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(user as u64))
}

/// Escapes an id for a path or a query.
pub(super) fn escape(id: &str) -> String {
    id.replace(' ', "%20").replace('/', "%2F")
}

/// Builds a request. `target` is relative to `/v1/payouts`, unless it starts with `/v1`.
pub(super) fn request(method: Method, target: &str, body: &Value) -> Call {
    let effect = if method == Method::GET {
        Effect::Read
    } else {
        Effect::Command
    };
    let base = if target.starts_with("/v1") {
        ""
    } else {
        "/v1/payouts"
    };
    let call = Call::new(method, format!("{base}{target}"), effect);
    if body.is_null() {
        call
    } else {
        call.json(body)
    }
}

pub(super) fn post(target: &str) -> Call {
    request(Method::POST, target, &Value::Null)
}

pub(super) fn delete(target: &str) -> Call {
    request(Method::DELETE, target, &Value::Null)
}

pub(super) fn upload(target: &str, content: &(impl AsRef<[u8]> + ?Sized)) -> Call {
    Call {
        body: Bytes::copy_from_slice(content.as_ref()).into(),
        ..post(target)
    }
}

pub(super) struct Response {
    /// The request's method and target, and the error if it was rejected.
    pub subject: String,
    pub outcome: Prediction<Bytes>,
    /// Whether an earlier attempt may have had an effect, so that the counts of a bulk request are too low.
    pub was_repeated: bool,
}

impl Response {
    pub fn json(&self) -> Value {
        let body = self.outcome.as_deref().unwrap_or_default();
        serde_json::from_slice(body).unwrap_or_default()
    }

    pub fn check<T>(&self, predicted: &Prediction<T>) -> Checked {
        let expected = predicted.as_ref().map(drop);
        expect_equal(
            "response",
            &self.subject,
            expected,
            self.outcome.as_ref().map(drop),
        )
    }
}

pub(super) struct Api {
    world: World,
    host: Host,
    reader: Client,
    /// One client per user.
    writers: Vec<Client>,
    pub requests: u64,
}

impl Api {
    pub fn new(world: &World, host: &Host) -> Api {
        let client = |user, timeout| {
            let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
            config.connect_timeout = Duration::from_secs(1);
            config.attempt_timeout = timeout;
            config.api_key = Some(key(user));
            Client::new(host, config)
        };
        Api {
            world: world.clone(),
            host: host.clone(),
            reader: client(LIMITED_USER, READ_TIMEOUT),
            writers: (0..=LIMITED_USER)
                .map(|user| client(user, COMMAND_TIMEOUT))
                .collect(),
            requests: 0,
        }
    }

    /// Spreads the requests over the nodes.
    pub fn switch_nodes(&self) {
        self.writers
            .iter()
            .chain([&self.reader])
            .for_each(|client| client.go_on());
    }

    pub async fn send(&mut self, user: usize, mut call: Call) -> Checked<Response> {
        self.requests += 1;
        let mut client = &self.reader;
        if call.effect == Effect::Command {
            let name = HeaderName::from_static("idempotency-key");
            call.headers
                .push((name, format!("\"request-{:024}\"", self.requests)));
            client = &self.writers[user];
        }

        let began = self.world.now();
        let mut subject = format!("{} {}", call.method, call.target);
        let mut was_repeated = false;
        loop {
            let outcome = match client.send(&call).await {
                Ok(response) => Ok(response.body),
                Err(ClientError::Rejected(problem)) if is_final(problem.kind) => {
                    subject = format!("{subject} ({})", problem.detail);
                    Err(problem.kind)
                }
                Err(error)
                    if time_since_faults(&self.world).min(self.world.now() - began)
                        > RECOVERY_TIME =>
                {
                    let message = format!(
                        "{subject}: expected a response long after the last fault, got: {error}"
                    );
                    return Err(Violation::new("liveness", message));
                }
                Err(_) => {
                    was_repeated = true;
                    client.go_on();
                    self.host.sleep(Duration::from_millis(150)).await;
                    continue;
                }
            };
            return Ok(Response {
                subject,
                outcome,
                was_repeated,
            });
        }
    }

    /// Sends a request, and checks that it succeeds or is rejected as predicted.
    pub async fn expect<T: Sync>(
        &mut self,
        user: usize,
        call: Call,
        predicted: &Prediction<T>,
    ) -> Checked<Response> {
        let response = self.send(user, call).await?;
        response.check(predicted)?;
        Ok(response)
    }

    /// Sends a request that must succeed.
    pub async fn succeed(&mut self, call: Call) -> Checked<Value> {
        Ok(self.expect(0, call, &Ok(())).await?.json())
    }

    pub async fn get(&mut self, target: &str) -> Checked<Value> {
        self.succeed(request(Method::GET, target, &Value::Null))
            .await
    }

    /// Reads all pages of a list. `target` ends with `?` or `&`.
    pub async fn list(&mut self, target: &str, page_size: u64) -> Checked<Vec<Value>> {
        let mut all = Vec::new();
        let mut cursor = String::new();
        loop {
            let page = self
                .get(&format!("{target}limit={page_size}{cursor}"))
                .await?;
            all.extend_from_slice(items(&page["items"]));
            match page["next"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Ok(all),
            }
        }
    }
}

fn is_final(kind: ProblemKind) -> bool {
    let is_transient = matches!(kind, ProblemKind::RequestTimeout | ProblemKind::RateLimited);
    kind == ProblemKind::Internal || kind.status().is_client_error() && !is_transient
}
