//! JSON requests that are retried until they get a response, and executed exactly once.

use crate::{Fault, Result};
use bytes::Bytes;
use holdfast_api::{
    ProblemKind,
    client::{Call, Client, ClientConfig, ClientError, Effect, decode},
    idempotency::IDEMPOTENCY_KEY_HEADER,
};
use holdfast_host::{BoxFuture, Host};
use http::{HeaderName, Method};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use serde_json::{Value, json};
use std::{
    sync::{
        Mutex,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

/// Maximum delay before a request is retried or polled again.
const PAUSE: Duration = Duration::from_millis(150);

/// A client for a set of nodes.
pub(crate) struct Rest {
    host: Host,
    /// One client per node, so that a request tries every node, whatever concurrent requests do.
    clients: Vec<Client>,
    /// The number of requests begun, which spreads their first attempts over the nodes.
    begun: AtomicUsize,
    timeout: Duration,
    keys: Mutex<ChaCha8Rng>,
    completed: AtomicU64,
}

impl Rest {
    pub fn new(host: &Host, endpoints: Vec<String>, timeout: Duration) -> Rest {
        let connect = |endpoint| Client::new(host, ClientConfig::single_attempt(vec![endpoint]));
        Rest {
            host: host.clone(),
            clients: endpoints.into_iter().map(connect).collect(),
            begun: AtomicUsize::new(0),
            timeout,
            keys: Mutex::new(host.rng("shop")),
            completed: AtomicU64::new(0),
        }
    }

    pub fn completed(&self) -> u64 {
        self.completed.load(Ordering::Relaxed)
    }

    pub async fn get(&self, target: &str) -> Result<Value> {
        self.send(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    pub async fn post(&self, target: &str, body: Value) -> Result<Value> {
        self.send(self.change(Method::POST, target).json(&body))
            .await
    }

    pub async fn put(&self, target: &str, body: Value) -> Result<Value> {
        self.send(self.change(Method::PUT, target).json(&body))
            .await
    }

    pub async fn patch(&self, target: &str, body: Value) -> Result<Value> {
        self.send(self.change(Method::PATCH, target).json(&body))
            .await
    }

    /// Posts raw bytes.
    pub async fn upload(&self, target: &str, file: impl Into<Bytes>) -> Result<Value> {
        let mut call = self.change(Method::POST, target);
        call.body = file.into().into();
        self.send(call).await
    }

    /// Runs a statement and returns its rows.
    pub async fn sql(&self, sql: &str, parameters: Value) -> Result<Value> {
        let request = json!({"sql": sql, "parameters": parameters});
        Ok(self.post("/v1/columns/sql", request).await?["rows"].take())
    }

    /// Reads all pages of a list. The target must already have a query string.
    pub async fn list(&self, target: &str) -> Result<Vec<Value>> {
        let mut all = Vec::new();
        let mut page = self.get(target).await?;
        loop {
            all.extend(page["items"].as_array().into_iter().flatten().cloned());
            let Some(next) = page["next"].as_str() else {
                return Ok(all);
            };
            page = self.get(&format!("{target}&cursor={next}")).await?;
        }
    }

    /// Polls a target until its response satisfies `is_done`.
    pub async fn wait(&self, target: &str, is_done: impl Fn(&Value) -> bool) -> Result<Value> {
        let host = &self.host;
        let deadline = host.now().saturating_add(self.timeout);
        loop {
            let response = self.get(target).await?;
            if is_done(&response) {
                return Ok(response);
            }
            if host.now() > deadline {
                return Err(Fault::Unanswered(format!(
                    "{target} still returns {response}"
                )));
            }
            host.sleep(PAUSE).await;
        }
    }

    /// Builds a call with an idempotency key, which lets the cluster recognise retries.
    fn change(&self, method: Method, target: &str) -> Call {
        let key = self.keys.lock().expect("no panic under it").next_u64();
        let name = HeaderName::from_static(IDEMPOTENCY_KEY_HEADER);
        let mut call = Call::new(method, target, Effect::Command);
        call.headers.push((name, format!("\"{key:016x}\"")));
        call
    }

    /// Tries the nodes in turn until one responds.
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Value>> {
        Box::pin(async move {
            let host = &self.host;
            let deadline = host.now().saturating_add(self.timeout);
            let mut pause = Duration::from_millis(2);
            let mut node = self.begun.fetch_add(1, Ordering::Relaxed);
            loop {
                let response = self.clients[node % self.clients.len()].send(&call).await;
                node += 1;
                let error = match response.and_then(|response| decode(&response)) {
                    Ok(response) => {
                        self.completed.fetch_add(1, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(error) => error,
                };
                let message = format!("{} {}: {error}", call.method, call.target);
                if !is_transient(&error) {
                    return Err(Fault::Rejected(message));
                }
                if host.now() > deadline {
                    return Err(Fault::Unanswered(message));
                }
                host.sleep(pause).await;
                pause = PAUSE.min(pause * 2);
            }
        })
    }
}

/// Returns whether the same request may succeed later.
fn is_transient(error: &ClientError) -> bool {
    error.problem_kind().is_none_or(|kind| match kind {
        ProblemKind::Internal => false,
        // A cluster accepts a service's first command only while all members are reachable.
        ProblemKind::WrongStatus | ProblemKind::RequestTimeout => true,
        kind => kind.status().is_server_error(),
    })
}
