//! A client that retries each request until it knows the outcome.

use super::{
    check::{Check, Violation, ensure},
    model::items,
    outside::signatures::stripe_header,
};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind};
use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_harness::{
    cluster::{self, endpoints},
    events::faulty_member,
};
use holdfast_host::Host;
use holdfast_sim::{full::World, plan::MemberFault};
use http::{HeaderName, Method};
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

/// The time that the cluster has for any response or task after the last fault.
const LIVENESS: Duration = Duration::from_secs(240);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// The body of a successful response, as JSON or as one string, or the reason for a rejection.
pub type Response = Result<Value, Problem>;

/// Returns a node's wall clock in seconds.
pub fn node_seconds(world: &World, node: u32) -> i64 {
    (world.clock(node, |clock, now| clock.wall(now)).as_nanos() / super::SECOND) as i64
}

/// Builds a request for a path below `/v1/invoices`. A null body is omitted.
pub fn call(method: Method, path: &str, body: &Value) -> Call {
    let effect = if method == Method::GET {
        Effect::Read
    } else {
        Effect::Command
    };
    let call = Call::new(method, format!("/v1/invoices{path}"), effect);
    if body.is_null() {
        call
    } else {
        call.json(body)
    }
}

/// Builds a request that uploads a file.
pub fn upload(method: Method, path: &str, file: String) -> Call {
    Call {
        body: Bytes::from(file).into(),
        ..call(method, path, &Value::Null)
    }
}

fn is_retriable(error: &ClientError) -> bool {
    use ProblemKind::*;
    error.problem_kind().is_none_or(|kind| {
        matches!(
            kind,
            NoLeader
                | Overloaded
                | RateLimited
                | Unavailable
                | ReadTimeout
                | RequestTimeout
                | IdempotencyInProgress
        )
    })
}

/// Paces the attempts at something that must eventually succeed.
#[derive(Default)]
pub struct Backoff(u32);

impl Backoff {
    pub async fn wait(&mut self, world: &World, goal: impl FnOnce() -> String) -> Check {
        ensure(
            cluster::time_since_faults(world) < LIVENESS,
            "liveness",
            || {
                format!(
                    "expected {} within {LIVENESS:?} of the last fault, got a timeout",
                    goal()
                )
            },
        )?;
        let max_delay = if self.0 < 40 { 500 } else { 5_000 };
        world
            .sleep(Duration::from_millis(max_delay.min(40 << self.0.min(10))))
            .await;
        self.0 += 1;
        Ok(())
    }
}

pub struct Api {
    world: World,
    /// One client for each node.
    clients: Vec<Client>,
    node: u32,
    /// The nodes that may still hold a write whose attempt has timed out.
    suspects: BTreeSet<u32>,
    pub requests: u64,
    /// Whether the last request needed several attempts.
    pub was_retried: bool,
}

impl Api {
    pub fn new(world: &World, host: &Host) -> Api {
        let clients = endpoints(world.plan().nodes).into_iter().map(|endpoint| {
            let mut config = ClientConfig::single_attempt(vec![endpoint]);
            config.attempt_timeout = ATTEMPT_TIMEOUT;
            config.connect_timeout = ATTEMPT_TIMEOUT / 2;
            Client::new(host, config)
        });
        Api {
            world: world.clone(),
            clients: clients.collect(),
            node: 0,
            suspects: BTreeSet::new(),
            requests: 0,
            was_retried: false,
        }
    }

    pub fn switch_node(&mut self) {
        self.node = (self.node + 1) % self.clients.len() as u32;
    }

    /// Sends one attempt. Returns `None` if it must be retried.
    pub async fn attempt(&mut self, call: &Call) -> Option<Response> {
        match self.clients[self.node as usize].send(call).await {
            Ok(response) => {
                let as_text = |_| String::from_utf8_lossy(&response.body).into();
                Some(Ok(
                    serde_json::from_slice(&response.body).unwrap_or_else(as_text)
                ))
            }
            Err(error) => match error {
                ClientError::Rejected(problem) if !is_retriable(&error) => Some(Err(problem)),
                _ => {
                    if !error.is_definite() && call.method != Method::GET {
                        self.suspects.insert(self.node);
                    }
                    self.was_retried = true;
                    self.switch_node();
                    None
                }
            },
        }
    }

    /// Adds a new idempotency key to a request.
    pub fn with_key(&self, mut call: Call) -> Call {
        let key = format!("\"invoices-{}\"", self.requests);
        call.headers
            .push((HeaderName::from_static("idempotency-key"), key));
        call
    }

    /// Sends a request that is safe to repeat.
    pub async fn send(&mut self, call: &Call) -> Check<Response> {
        self.requests += 1;
        self.was_retried = false;
        let mut backoff = Backoff::default();
        loop {
            if let Some(response) = self.attempt(call).await {
                return self.finish(response).await;
            }
            backoff
                .wait(&self.world, || format!("a response to {}", call.target))
                .await?;
        }
    }

    /// Like [`Self::send`], but also repeats a request that payouts reject only for the moment.
    pub async fn send_until_ready(&mut self, call: &Call) -> Check<Response> {
        let mut backoff = Backoff::default();
        let mut was_retried = false;
        loop {
            match self.send(call).await? {
                Err(problem) if problem.detail.contains("has not been written yet") => {}
                // Payouts reject a node whose clock is ahead of the leader's.
                Err(problem) if problem.detail.contains("this node's clock reads") => {
                    self.switch_node()
                }
                response => {
                    self.was_retried |= was_retried;
                    return Ok(response);
                }
            }
            was_retried = true;
            backoff
                .wait(&self.world, || {
                    format!("a node that accepts {}", call.target)
                })
                .await?;
        }
    }

    async fn finish(&mut self, response: Response) -> Check<Response> {
        // A rejection is not stored under its key, so an earlier attempt could still succeed in a later state.
        if response.is_err() && self.was_retried {
            self.drain().await?;
        }
        Ok(response)
    }

    /// Sends a write with a new idempotency key.
    pub async fn write(&mut self, method: Method, path: &str, body: &Value) -> Check<Response> {
        let call = self.with_key(call(method, path, body));
        self.send(&call).await
    }

    /// Sends a Stripe event, signed `age` seconds before the receiving node's time.
    pub async fn send_event(&mut self, event: &Value, secret: &str, age: i64) -> Check<Response> {
        self.requests += 1;
        self.was_retried = false;
        let mut backoff = Backoff::default();
        loop {
            let now = node_seconds(&self.world, self.node);
            let mut call = Call::new(Method::POST, "/stripe/events", Effect::Command).json(event);
            call.headers.push(stripe_header(secret, now - age, event));
            // A step of the node's clock changes the age that it sees.
            if let Some(response) = self.attempt(&call).await
                && node_seconds(&self.world, self.node).abs_diff(now) < 5
            {
                return self.finish(response).await;
            }
            backoff
                .wait(&self.world, || "a response to a Stripe event".to_owned())
                .await?;
        }
    }

    /// Waits until no node holds an attempt that has timed out.
    pub async fn drain(&mut self) -> Check {
        let probe = call(Method::GET, "/series", &Value::Null);
        while let Some(node) = self.suspects.pop_first() {
            let mut backoff = Backoff::default();
            self.world.sleep(ATTEMPT_TIMEOUT / 2).await;
            // A removed member keeps running, but it can neither serve the probe nor commit an attempt.
            let is_removed = faulty_member(&self.world) == Some((node, MemberFault::Removed));
            while self.world.is_running(node)
                && self.clients[node as usize].send(&probe).await.is_err()
                && !is_removed
            {
                backoff
                    .wait(&self.world, || {
                        format!("a response from {}", cluster::name(node))
                    })
                    .await?;
            }
        }
        Ok(())
    }

    /// Sends a request that must succeed.
    pub async fn expect(&mut self, call: &Call) -> Check<Value> {
        let response = self.send(call).await?;
        response.map_err(|problem| {
            Violation(
                "rejection",
                format!(
                    "{} {}: expected success, got {problem}",
                    call.method, call.target
                ),
            )
        })
    }

    pub async fn get(&mut self, path: &str) -> Check<Value> {
        self.expect(&call(Method::GET, path, &Value::Null)).await
    }

    /// Sends a write without a body that must succeed.
    pub async fn post(&mut self, path: &str) -> Check {
        let call = self.with_key(call(Method::POST, path, &Value::Null));
        self.expect(&call).await.map(drop)
    }

    /// Reads all pages of a list. `filter` is empty or starts with `&`.
    pub async fn list(&mut self, path: &str, limit: u64, filter: &str) -> Check<Vec<Value>> {
        let mut all = Vec::new();
        let mut cursor = String::new();
        loop {
            let mut page = self
                .get(&format!("{path}?limit={limit}{filter}{cursor}"))
                .await?;
            let count = items(&page["items"]).len();
            ensure(count as u64 <= limit && all.len() < 10_000, "lists", || {
                format!(
                    "{path}: expected a finite list with pages of at most {limit}, got {count} more items"
                )
            })?;
            all.extend(
                page["items"]
                    .as_array_mut()
                    .into_iter()
                    .flat_map(std::mem::take),
            );
            match page["next"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Ok(all),
            }
        }
    }
}
