//! The requests and sockets of the scripts.

use crate::client::{ATTEMPT, message};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, ClientError, Effect};
use holdfast_crdt::{Document, Reader, StateVector};
use holdfast_harness::{
    cluster::{CLIENT_PORT, Procedures, name},
    expect::Checked,
    rest::get,
};
use holdfast_host::Host;
use holdfast_sim::{check::Violation, draw::SeededRng, full::World};
use http::{HeaderName, Method};
use serde_json::{Value, json};
use std::{
    fmt::Debug,
    net::SocketAddr,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};
use tokio_tungstenite::{client_async, tungstenite::Message};

/// The time within which a request must get a definite response, and nodes must agree. It allows for several elections.
const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The id of the scripts' partitions among the faults.
const PARTITION: u32 = 1 << 20;
/// y-sweet's request for an acknowledgement.
const SAVE_STATUS: u8 = 102;

/// How a WebSocket session has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum SessionEnd {
    Saved,
    Closed(u16),
    /// The upgrade was rejected, or the connection failed.
    NotOpened,
}

pub struct Users {
    pub world: World,
    pub host: Host,
    pub operator: Procedures,
    operations: AtomicU64,
}

pub fn command(method: Method, target: impl Into<String>) -> Call {
    Call::new(method, target, Effect::Command)
}

pub fn edit(target: &str, change: Value) -> Call {
    let changes = Value::from_iter([("changes", Value::from(vec![change]))]);
    command(Method::POST, format!("/v1/documents/{target}")).json(&changes)
}

pub fn write(target: &str, text: &str) -> Call {
    edit(target, json!({"write": {"text": text}}))
}

pub fn import(target: &str, update: Bytes) -> Call {
    let mut call = command(Method::POST, format!("/v1/document-updates/{target}"));
    call.body = update.into();
    call
}

impl Users {
    pub fn new(world: &World, host: &Host) -> Users {
        Users {
            world: world.clone(),
            host: host.clone(),
            operator: Procedures::new(world, host),
            operations: AtomicU64::new(0),
        }
    }

    pub fn operations(&self) -> u64 {
        self.operations.load(Relaxed)
    }

    /// Returns the nodes in a random order.
    pub fn shuffled_nodes(&self, rng: &mut SeededRng) -> Vec<u32> {
        let mut nodes = Vec::from_iter(0..self.world.plan().nodes);
        nodes.sort_by_cached_key(|_| rng.bits());
        nodes
    }

    /// Waits until every node has applied a write, and so knows the cluster's data version and its key for tokens.
    pub async fn await_cluster(&self) -> Checked {
        self.operator.await_ready().await?;
        for node in 0..self.world.plan().nodes {
            let token = command(Method::POST, "/v1/document-tokens/first");
            self.expect_success(node, &token.json(&json!({"user": "a"})))
                .await?;
            let revoke = command(Method::DELETE, "/v1/document-tokens/first");
            self.commit(node, revoke).await?;
        }
        Ok(())
    }

    /// Lets two nodes communicate only if they share one of the groups. Clients reach all.
    pub fn partition(&self, groups: &[&[u32]]) {
        let names = |group: &&[u32]| Vec::from_iter(group.iter().copied().map(name)).join(", ");
        let detail = || {
            let groups = Vec::from_iter(groups.iter().map(names));
            format!("network partition: {}", groups.join(" | "))
        };
        self.world.note_fault("partition", groups[0], detail);
        let groups = Vec::from_iter(groups.iter().map(|group| group.to_vec()));
        self.world.links(|links| links.split(PARTITION, &groups));
    }

    pub fn heal(&self) {
        self.world.links(|links| links.heal(PARTITION));
    }

    /// Repeats a request until it has a definite response: its body, or the kind of rejection.
    pub async fn send(&self, node: u32, call: &Call) -> Checked<Result<Bytes, ProblemKind>> {
        let deadline = self.world.now() + TIMEOUT;
        loop {
            self.operations.fetch_add(1, Relaxed);
            match self.operator.client(node).send(call).await {
                Ok(response) => return Ok(Ok(response.body)),
                Err(ClientError::Rejected(problem)) if problem.kind.status().is_client_error() => {
                    return Ok(Err(problem.kind));
                }
                Err(error) if self.world.now() >= deadline => {
                    let message = format!("{} {} keeps failing: {error}", call.method, call.target);
                    return Err(Violation::new("liveness", message).at(node));
                }
                Err(_) => self.host.sleep(RETRY_DELAY).await,
            }
        }
    }

    pub async fn expect_success(&self, node: u32, call: &Call) -> Checked<Bytes> {
        self.send(node, call).await?.map_err(|kind| {
            let message = format!(
                "{} {}: expected success, got {kind:?}",
                call.method, call.target
            );
            Violation::new("refusal", message).at(node)
        })
    }

    /// Sends a command with an idempotency key, so that it is committed exactly once. Returns its JSON response.
    pub async fn commit(&self, node: u32, mut call: Call) -> Checked<Value> {
        let key = format!("command-{}", self.operations());
        call.headers
            .push((HeaderName::from_static("idempotency-key"), key));
        let body = self.expect_success(node, &call).await?;
        Ok(serde_json::from_slice(&body).unwrap_or_default())
    }

    /// Reads a document's content, or `null` if it does not exist.
    pub async fn content(&self, node: u32, target: &str) -> Checked<Value> {
        let call = get(format!("/v1/documents/{target}"));
        let body = self.send(node, &call).await?.unwrap_or_default();
        let reply: Value = serde_json::from_slice(&body).unwrap_or_default();
        Ok(reply["content"].clone())
    }

    /// Repeats `observe` until it returns the expected value.
    pub async fn eventually<T: PartialEq + Debug, F: Future<Output = Checked<T>>>(
        &self,
        (property, subject): (&'static str, &str),
        expected: &T,
        observe: impl Fn() -> F,
    ) -> Checked {
        let deadline = self.world.now() + TIMEOUT;
        loop {
            let actual = observe().await?;
            if actual == *expected {
                return Ok(());
            }
            if self.world.now() >= deadline {
                let message = format!("{subject}: expected {expected:?}, got {actual:?}");
                return Err(Violation::new(property, message));
            }
            self.host.sleep(RETRY_DELAY).await;
        }
    }

    /// Syncs a copy of a document with a node. As Hocuspocus' provider does, it sends its `queued` updates before it has
    /// responded to the node's first sync step. `query` follows the credential in the URL.
    pub async fn sync(
        &self,
        node: u32,
        (document, query): (&str, &str),
        copy: &mut Document,
        queued: &[Vec<u8>],
    ) -> SessionEnd {
        let began = self.world.now();
        self.operations.fetch_add(1, Relaxed);
        let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
        let url = format!("ws://{address}/v1/documents/{document}?{query}");
        let session = self
            .host
            .timeout(5 * ATTEMPT, self.exchange(address, url, copy, queued));
        let end = session
            .await
            .ok()
            .flatten()
            .unwrap_or(SessionEnd::NotOpened);
        self.world.log_call(began, || {
            format!(
                "sync {document} over a WebSocket to {} -> {end:?}",
                name(node)
            )
        });
        end
    }

    async fn exchange(
        &self,
        address: SocketAddr,
        url: String,
        copy: &mut Document,
        queued: &[Vec<u8>],
    ) -> Option<SessionEnd> {
        let stream = self.host.network.connect(address).await.ok()?;
        let (mut socket, _) = client_async(url, stream).await.ok()?;
        let mut outbox = vec![message(&[0, 0], &copy.state_vector().encode())];
        outbox.extend(queued.iter().map(|update| message(&[0, 2], update)));

        let request = message(&[SAVE_STATUS], &[1]);
        loop {
            for message in outbox.drain(..) {
                // The node may have sent its close frame already.
                let _ = socket.send(Message::binary(message)).await;
            }
            let received = match socket.next().await?.ok()? {
                Message::Close(frame) => return Some(SessionEnd::Closed(frame?.code.into())),
                received => received.into_data(),
            };
            match &received[..] {
                [0, 0, known @ ..] => {
                    let known = StateVector::decode(Reader(known).buffer().ok()?).ok()?;
                    outbox.extend([message(&[0, 1], &copy.encode(&known)), request.clone()]);
                }
                [0, _, update @ ..] => copy.apply(Reader(update).buffer().ok()?).ok()?,
                _ if received == request => return Some(SessionEnd::Saved),
                _ => {}
            }
        }
    }

    /// Returns the query that authenticates a socket as the operator.
    pub fn as_operator(&self) -> String {
        let key = self.operator.api_key().expect("the nodes require keys");
        format!("token={}", key.reveal())
    }
}
