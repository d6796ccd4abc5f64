//! The requests of `minority`, and the results that they have on a healthy cluster.

use futures_util::future::try_join_all;
use holdfast_api::{ProblemKind, parse_rfc3339, rfc3339};
use holdfast_client::{Call, Client, ClientError, Effect};
use holdfast_harness::{
    cluster::{endpoints, name},
    expect::{Checked, expect_equal, require},
    rest::{self, get},
};
use holdfast_host::{Host, UnixTime};
use holdfast_sim::{check::Violation, full::World};
use http::Method;
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

const PROPERTY: &str = "minority";
/// The time within which an operation must succeed. It allows for an election in each group.
const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const DAY_NS: u64 = 86_400_000_000_000;

/// A client whose own clock is correct.
pub struct Workload {
    world: World,
    host: Host,
    /// A client of each node.
    clients: Vec<Client>,
    operations: AtomicU64,
}

fn command(method: Method, target: impl Into<String>, body: &Value) -> Call {
    Call::new(method, target, Effect::Command).json(body)
}

fn edit(document: &str) -> Call {
    let changes = json!({"changes": [{"write": {"text": "a"}}]});
    command(Method::POST, format!("/v1/documents/{document}"), &changes)
}

impl Workload {
    pub fn new(world: &World, host: &Host) -> Workload {
        let endpoints = endpoints(world.plan().nodes).into_iter();
        Workload {
            world: world.clone(),
            host: host.clone(),
            clients: endpoints
                .map(|endpoint| rest::client(host, vec![endpoint], None))
                .collect(),
            operations: AtomicU64::new(0),
        }
    }

    /// Returns the number of requests that were sent.
    pub fn operations(&self) -> u64 {
        self.operations.load(Relaxed)
    }

    async fn attempt(&self, node: u32, call: &Call) -> Result<Value, ClientError> {
        self.operations.fetch_add(1, Relaxed);
        let response = self.clients[node as usize].send(call).await?;
        Ok(serde_json::from_slice(&response.body).unwrap_or_default())
    }

    /// Repeats a request until it succeeds, for a bounded time.
    async fn send(&self, node: u32, call: Call) -> Checked<Value> {
        let deadline = self.world.now() + TIMEOUT;
        loop {
            match self.attempt(node, &call).await {
                Ok(body) => return Ok(body),
                Err(error) if self.world.now() >= deadline => {
                    return Err(violation(
                        node,
                        &call,
                        &format!("success within {TIMEOUT:?}"),
                        &error,
                    ));
                }
                Err(_) => self.host.sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Uses keys, leases, the ledger, documents and API keys through one node.
    pub async fn use_all_services(&self, node: u32) -> Checked {
        let id = self.operations() + 1;
        let key = format!("/v1/kv/keys/{id}");
        self.send(node, command(Method::PUT, &key, &json!(1)))
            .await?;
        let stored = self.send(node, get(&key)).await?;
        expect_equal(PROPERTY, &key, Some("MQ=="), stored["value"].as_str())?;
        self.send(
            node,
            command(Method::POST, "/v1/kv/leases", &json!({"ttl": "30s"})),
        )
        .await?;

        let account = command(Method::PUT, format!("/v1/ledger/accounts/{id}"), &json!({}));
        self.check_is_now(&self.send(node, account).await?["opened_at"])?;

        let document = format!("d{id}");
        self.send(node, edit(&document)).await?;
        let token = format!("/v1/document-tokens/{document}");
        self.send(node, command(Method::POST, token, &json!({"user": "a"})))
            .await?;
        let list = self.send(node, get("/v1/documents")).await?;
        let mut documents = list["documents"].as_array().into_iter().flatten();
        let listed = documents.find(|listed| listed["name"] == document.as_str());
        self.check_is_now(listed.map_or(&Value::Null, |listed| &listed["changed_at"]))?;

        let tomorrow = UnixTime::from_nanos(self.host.unix_time().as_nanos() + DAY_NS);
        let api_key = json!({"scopes": ["kv:read"], "expires_at": rfc3339(tomorrow)});
        self.send(node, command(Method::POST, "/v1/keys", &api_key))
            .await
            .map(drop)
    }

    /// Writes a key, and returns the revision of that write.
    pub async fn next_revision(&self, node: u32) -> Checked<u64> {
        let put = command(Method::PUT, "/v1/kv/keys/lock", &json!(node));
        let response = self.send(node, put).await?;
        Ok(response["revision"].as_u64().expect("a put has a revision"))
    }

    /// Checks the timestamp of an operation that has just succeeded.
    fn check_is_now(&self, timestamp: &Value) -> Checked {
        let now = self.host.unix_time();
        let time = timestamp.as_str().and_then(parse_rfc3339);
        let error = time.map(|time| Duration::from_nanos(time.as_nanos().abs_diff(now.as_nanos())));
        require(
            error.is_some_and(|error| error < 4 * TIMEOUT),
            PROPERTY,
            || {
                format!(
                    "expected a timestamp near {}, got {timestamp}",
                    rfc3339(now)
                )
            },
        )
    }

    /// Checks that a faulty member has raised an alarm, and leads no group.
    pub async fn check_has_resigned(&self, node: u32, alarm: &str) -> Checked {
        let status = self.send(node, get("/v1/status")).await?;
        let list = |field: &str| status[field].as_array().into_iter().flatten();
        let has_alarm = list("alarms").any(|raised| raised["name"] == alarm);
        let leads = list("groups")
            .chain([&status])
            .any(|group| group["role"] == "leader");
        require(has_alarm && !leads, PROPERTY, || {
            format!(
                "expected {} to raise `{alarm}` and not to lead, got {status}",
                name(node)
            )
        })
    }

    /// Checks that a removed member is not ready, and serves nothing that needs no quorum.
    pub async fn check_serves_nothing(&self, node: u32) -> Checked {
        let calls = [
            get("/readyz?service=documents"),
            get("/v1/kv/keys/1?consistency=stale"),
            edit("late?w=1"),
        ];
        for call in calls {
            match self.attempt(node, &call).await {
                Err(error) if error.problem_kind() == Some(ProblemKind::NoLeader) => {}
                other => return Err(violation(node, &call, "a rejection", &format!("{other:?}"))),
            }
        }
        Ok(())
    }

    /// Writes through all nodes until the world's time is `end`. Once a node has accepted a write, none may fail.
    pub async fn write_without_errors(&self, end: Duration) -> Checked {
        let write = |node| async move {
            let put = || command(Method::PUT, "/v1/kv/keys/a", &json!(node));
            self.send(node, put()).await?;
            while self.world.now() < end {
                let result = self.attempt(node, &put()).await;
                result.map_err(|error| violation(node, &put(), "success", &error))?;
                self.host.sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        };
        let writers = Vec::from_iter((0..self.world.plan().nodes).map(write));
        try_join_all(writers).await.map(drop)
    }
}

fn violation(node: u32, call: &Call, expected: &str, actual: &dyn std::fmt::Display) -> Violation {
    let message = format!(
        "{} {}: expected {expected}, got: {actual}",
        call.method, call.target
    );
    Violation::new(PROPERTY, message).at(node)
}
