//! Clients that store, read and delete blobs on members through the API, and an operator that stops machines.

use super::{
    choose::{BLOBS, CLIENT_PORT, Chosen},
    shared::SharedState,
};
use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_blobs::BlobId;
use holdfast_blobs_server::wire::{BlobReply, BlobsReply};
use holdfast_host::Host;
use holdfast_http::{BodyPolicy, Client, ClientConfig, Request, Response, tls::Roots};
use holdfast_sim::draw::{Domain, SeededRng};
use http::{Method, StatusCode};
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::Notify,
};
use url::Url;

/// The timeout for one attempt.
const ATTEMPT: Duration = Duration::from_secs(20);
/// The time for which clients continue after the last fault.
const AFTERWARDS: Duration = Duration::from_secs(60);
/// The downtime of a machine after a power cut during a put.
const AFTER_A_CUT: Duration = Duration::from_secs(10);
/// The number of disk operations of a put during which power may be cut: creating the temporary file, writing some
/// chunks, and renaming it.
const PUT_OPERATIONS: u64 = 16;
/// The maximum size of a response other than a blob.
const MAX_RESPONSE_BYTES: u64 = 1 << 20;
/// Entities of [`Domain::Workload`].
const CLIENT: u64 = 1 << 52;
const OPERATOR: u64 = 1 << 53;

/// A client.
#[derive(Clone)]
pub(super) struct TestClient {
    shared: SharedState,
    host: Host,
    client: Client,
    /// The client's RNG.
    pub rng: SeededRng,
    /// The number of requests sent.
    pub requests: u64,
}

/// Sends requests until shortly after the last fault. Returns their number.
pub(super) async fn run_client(shared: SharedState, host: Host, number: u32) -> u64 {
    let mut client = TestClient::new(&shared, &host, number);
    let pause_ms = 1..2 * shared.chosen.pause.as_millis() as u64;
    let mut steps = (shared.world.steps(pause_ms)).until(shared.world.horizon() + AFTERWARDS);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        client.do_something().await;
    }
    client.requests
}

impl TestClient {
    pub(super) fn new(shared: &SharedState, host: &Host, number: u32) -> TestClient {
        let mut config = ClientConfig {
            accept_encoding: String::new(),
            ..ClientConfig::default()
        };
        config.timeouts.total = ATTEMPT;
        config.timeouts.head = ATTEMPT;
        config.timeouts.body = ATTEMPT;
        config.timeouts.connect = Duration::from_secs(5);
        let client = Client::new(host, config, &Roots::Bundled);
        let entity = CLIENT + u64::from(number);
        TestClient {
            rng: SeededRng::new(shared.world.plan().seed, Domain::Workload, entity),
            shared: shared.clone(),
            host: host.clone(),
            client: client.expect("the settings make a client"),
            requests: 0,
        }
    }

    fn fail(&self, property: &str, message: String, member: u32) {
        self.shared.world.fail(property, message, Some(member));
    }

    fn mark(&self, name: &str) {
        self.shared.world.mark(name);
    }

    async fn do_something(&mut self) {
        let member = self.rng.range(0, u64::from(self.shared.chosen.count())) as u32;
        let blob = self.rng.range(0, BLOBS as u64) as usize;
        match self.rng.range(0, 23) {
            22 => self.put_concurrently(member).await,
            20.. => self.put_slowly(member, blob).await,
            0..9 => {
                let is_cut = self.shared.chosen.cuts_puts && self.rng.chance(0.25);
                if is_cut && self.shared.world.now() < self.shared.world.horizon() {
                    self.put_and_cut(member, blob).await;
                } else {
                    self.put(member, blob).await;
                }
            }
            9..13 => self.get(member, blob).await,
            13..16 => self.get_part(member, blob).await,
            16..18 => drop(self.list(member).await),
            _ => self.delete(member, blob).await,
        }
    }

    /// Makes one attempt. Returns `None` if there is no conclusive response.
    async fn attempt(
        &mut self,
        method: Method,
        member: u32,
        path: &str,
        range: Option<(u64, u64)>,
        body: Bytes,
    ) -> Option<Response> {
        self.requests += 1;
        let url = Url::parse(&format!(
            "http://{}:{CLIENT_PORT}{path}",
            super::name(member)
        ));
        let mut request = Request::new(method, url.expect("a member has a URL"));
        if let Some((first, last)) = range {
            let range = request.header("range", &format!("bytes={first}-{last}"));
            request = range.expect("a good header");
        }
        let request = request.body(body);
        let max = MAX_RESPONSE_BYTES.max(self.shared.chosen.limits.blob_bytes + 1);
        let choose = |_: &_| BodyPolicy::Collect { max };
        let sent = self.client.send(&request, &choose);
        let response = self.host.timeout(ATTEMPT, sent).await.ok()?.ok()?;
        let status = response.head.status;
        let is_passing = status.is_server_error()
            || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status);
        (!is_passing).then_some(response)
    }

    /// Stores a blob. Returns the status if there is a response.
    pub(super) async fn put(&mut self, member: u32, blob: usize) -> Option<StatusCode> {
        let was_certain = self.shared.ledger().is_certain(member, blob);
        let begun = self.shared.ledger().puts(member, blob);
        let content = self.shared.blobs[blob].content.clone();
        let is_too_large = self.shared.chosen.is_too_large(blob);
        let reply = self.attempt(Method::PUT, member, "/v1/blobs", None, content);
        let response = reply.await?;
        let id = self.shared.blobs[blob].id;
        let status = response.head.status;
        match status {
            StatusCode::OK if !is_too_large => {
                let stored: Option<BlobReply> = serde_json::from_slice(&response.body).ok();
                let length = self.shared.blobs[blob].bytes();
                if !stored
                    .as_ref()
                    .is_some_and(|stored| stored.id == id.to_string() && stored.bytes == length)
                {
                    let message = format!("the put of {id} returned {stored:?}");
                    self.fail("blob-answer", message, member);
                }
                let now = self.shared.world.now();
                self.shared.ledger().stored(begun, now);
                self.mark(if was_certain {
                    "blob-stored-again"
                } else {
                    "blob-stored"
                });
            }
            StatusCode::PAYLOAD_TOO_LARGE if is_too_large => self.mark("blob-too-large"),
            StatusCode::CONFLICT => self.mark("quota-reached"),
            _ => self.fail_rejected("put", blob, member, &response),
        }
        Some(status)
    }

    /// Stores a blob, and cuts the member's power at a random point during the put.
    async fn put_and_cut(&mut self, member: u32, blob: usize) {
        let world = self.shared.world.clone();
        world.crash_at_disk_op(member, self.rng.range(0, PUT_OPERATIONS));
        self.put(member, blob).await;
        world.crash_at_disk_op(member, u64::MAX);
        if world.is_running(member) {
            return;
        }
        self.mark("power-cut-in-a-put");
        self.host.sleep(AFTER_A_CUT).await;
        if !world.is_running(member) {
            world.restart(member);
        }
    }

    /// Uploads a blob, usually a large one, in two parts with a delay between them, or abandons it after the first.
    async fn put_slowly(&mut self, member: u32, blob: usize) {
        let blob = if self.rng.chance(0.7) { 0 } else { blob };
        let begun = self.shared.ledger().puts(member, blob);
        let content = self.shared.blobs[blob].content.clone();
        let part = content.len() * self.rng.range(3, 10) as usize / 10;
        let pause = Duration::from_nanos(self.rng.range(1, 20_000_000_000));
        let should_continue = self.rng.chance(0.5);
        self.requests += 1;
        let host = self.host.clone();
        let sent = async {
            let address = provider(member);
            let mut stream = host.network.connect(address).await.ok()?;
            let head = format!(
                "PUT /v1/blobs HTTP/1.1\r\nHost: {address}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
                content.len()
            );
            stream.write_all(head.as_bytes()).await.ok()?;
            stream.write_all(&content[..part]).await.ok()?;
            host.sleep(pause).await;
            if !should_continue {
                self.mark("upload-given-up");
                return None;
            }
            stream.write_all(&content[part..]).await.ok()?;
            let mut reply = Vec::new();
            let limited = stream
                .take(MAX_RESPONSE_BYTES)
                .read_to_end(&mut reply)
                .await;
            limited.ok().map(|_| reply)
        };
        let reply = self.host.timeout(2 * ATTEMPT, sent).await;
        if let Ok(Some(reply)) = reply
            && reply.starts_with(b"HTTP/1.1 200 ")
        {
            let now = self.shared.world.now();
            self.shared.ledger().stored(begun, now);
        }
    }

    /// Starts several slow uploads at once, which together may exceed the quota.
    async fn put_concurrently(&mut self, member: u32) {
        let uploads = (0..self.rng.range(2, 9)).map(|_| {
            let mut client = TestClient {
                rng: SeededRng::new(self.rng.range(0, u64::MAX), Domain::Workload, CLIENT),
                ..self.clone()
            };
            async move { client.put_slowly(member, 0).await }
        });
        let uploads = join_all(uploads).await;
        self.requests += uploads.len() as u64;
    }

    pub(super) async fn get(&mut self, member: u32, blob: usize) {
        let content = self.shared.blobs[blob].content.clone();
        let all = (0, content.len() as u64);
        if let Some(response) = self.read(member, blob, None).await {
            self.check_read(member, blob, &response, all);
        }
    }

    async fn get_part(&mut self, member: u32, blob: usize) {
        let length = self.shared.blobs[blob].bytes();
        if length == 0 {
            return;
        }
        let first = self.rng.range(0, length);
        let last = first + self.rng.magnitude(1, length) - 1;
        if let Some(response) = self.read(member, blob, Some((first, last))).await {
            self.check_read(member, blob, &response, (first, (last + 1).min(length)));
            if response.head.status == StatusCode::PARTIAL_CONTENT {
                self.mark("part-read");
            }
        }
    }

    async fn read(
        &mut self,
        member: u32,
        blob: usize,
        range: Option<(u64, u64)>,
    ) -> Option<Response> {
        let begun = self.shared.ledger().looks(member, blob);
        let started = self.shared.start_of(member);
        let id = self.shared.blobs[blob].id;
        let path = format!("/v1/blobs/{id}");
        let reply = self.attempt(Method::GET, member, &path, range, Bytes::new());
        let response = reply.await?;
        let must = self.shared.ledger().must_be_there(begun);
        match response.head.status {
            StatusCode::NOT_FOUND if must => {
                let message = format!("blob {id} was stored but is not found");
                self.fail("blob-lost", message, member);
            }
            StatusCode::OK | StatusCode::PARTIAL_CONTENT if must && started > 1 => {
                self.mark("blob-there-after-a-restart");
            }
            _ => {}
        }
        Some(response)
    }

    fn check_read(&self, member: u32, blob: usize, response: &Response, (from, to): (u64, u64)) {
        let content = &self.shared.blobs[blob].content;
        let id = self.shared.blobs[blob].id;
        let right = content.slice(from as usize..to as usize);
        match response.head.status {
            StatusCode::OK | StatusCode::PARTIAL_CONTENT => {
                if response.body != right {
                    let bytes = response.body.len();
                    let message = format!(
                        "range {from} to {to} of {id} returned the wrong content ({bytes} bytes)"
                    );
                    self.fail("blob-bytes", message, member);
                }
                if !self.shared.ledger().was_put(member, blob) {
                    let message = format!("{id} was returned but never put");
                    self.fail("never-put", message, member);
                }
            }
            StatusCode::NOT_FOUND => {}
            _ => self.fail_rejected("get", blob, member, response),
        }
    }

    async fn delete(&mut self, member: u32, blob: usize) {
        self.shared.ledger().removes(member, blob);
        let path = format!("/v1/blobs/{}", self.shared.blobs[blob].id);
        let reply = self.attempt(Method::DELETE, member, &path, None, Bytes::new());
        let response = reply.await;
        let now = self.shared.world.now();
        let has_response = response.is_some();
        self.shared
            .ledger()
            .removed(member, blob, has_response, now);
        match response {
            Some(response) if response.head.status == StatusCode::NO_CONTENT => {
                self.mark("blob-deleted");
            }
            Some(response) if response.head.status != StatusCode::NOT_FOUND => {
                self.fail_rejected("delete", blob, member, &response);
            }
            _ => {}
        }
    }

    /// Lists all pages of a member's blobs, and checks them against the puts.
    pub(super) async fn list(&mut self, member: u32) -> Option<Vec<BlobReply>> {
        let begun: Vec<_> = (0..BLOBS)
            .map(|blob| self.shared.ledger().looks(member, blob))
            .collect();
        let mut listed: Vec<BlobReply> = Vec::new();
        let mut path = "/v1/blobs?limit=5".to_owned();
        loop {
            let reply = self.attempt(Method::GET, member, &path, None, Bytes::new());
            let response = reply.await?;
            if response.head.status != StatusCode::OK {
                self.fail_rejected("list", 0, member, &response);
                return None;
            }
            let page: BlobsReply = serde_json::from_slice(&response.body).ok()?;
            listed.extend(page.blobs);
            match page.next {
                Some(next) => path = format!("/v1/blobs?limit=5&cursor={next}"),
                None => break,
            }
        }
        if !listed.is_sorted_by(|a, b| a.id < b.id) {
            let message = format!("the blob list is not sorted: {listed:?}");
            self.fail("blob-list", message, member);
        }
        for (blob, begun) in begun.into_iter().enumerate() {
            let id = self.shared.blobs[blob].id;
            let is_listed = listed.iter().any(|entry| entry.id == id.to_string());
            if !is_listed && self.shared.ledger().must_be_there(begun) {
                let message = format!("blob {id} was stored but is not listed");
                self.fail("blob-lost", message, member);
            }
        }
        for entry in &listed {
            let blob = entry
                .id
                .parse()
                .ok()
                .and_then(|id: BlobId| self.shared.blob_of(id));
            let is_right = blob.is_some_and(|blob| {
                entry.bytes == self.shared.blobs[blob].bytes()
                    && self.shared.ledger().was_put(member, blob)
            });
            if !is_right {
                self.fail(
                    "never-put",
                    format!("the node lists an unexpected blob: {entry:?}"),
                    member,
                );
            }
        }
        Some(listed)
    }

    fn fail_rejected(&self, action: &str, blob: usize, member: u32, response: &Response) {
        let detail = String::from_utf8_lossy(&response.body);
        let status = response.head.status;
        let id = self.shared.blobs[blob].id;
        let message = format!("to {action} {id}: {status}: {detail}");
        self.fail("refusal", message, member);
    }
}

/// Stops machines gracefully. They are then restarted, as by a supervisor.
pub(super) async fn operate(shared: SharedState, stops: Arc<Vec<Notify>>) {
    let world = &shared.world;
    let plan = world.plan();
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, OPERATOR);
    if !rng.chance(0.7) {
        return;
    }
    let pause_ms = 1..2 + (world.horizon() / 4).as_millis() as u64;
    let mut steps = (world.steps(pause_ms)).until(world.horizon().saturating_sub(ATTEMPT));
    while let Some(mut rng) = steps.next().await {
        // Prefer members, since they may change address.
        let among = if rng.chance(0.6) {
            shared.chosen.count()
        } else {
            plan.nodes
        };
        let node = rng.range(0, u64::from(among)) as u32;
        stops[node as usize].notify_waiters();
        world.log_call(world.now(), || format!("stop {}", super::name(node)));
    }
}

/// Returns the address at which a member serves its blobs.
pub(super) fn provider(member: u32) -> std::net::SocketAddr {
    Chosen::client_address(member)
}
