//! The bank's machine: a WebDAV server that fails both before and after executing a request, and a webhook receiver.

use super::webdav::{MISSING_SOURCE, Reply, SUBDIRECTORY, WebDav};
use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_api::{Handler, ReplyBody};
use holdfast_harness::mock;
use holdfast_host::BoxFuture;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::{Request, Response, StatusCode, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

pub(super) const WEBHOOK_KEY: &[u8] = b"a key that signs the webhooks";
pub(super) const USER: &str = "treasury";
pub(super) const PASSWORD: &str = "pass:word";
/// The [`Domain::Workload`] RNG stream of the server's failures.
const FAILURES: u64 = 1 << 50;

pub(super) struct State {
    rng: SeededRng,
    pub is_outbox_down: bool,
    /// The method and the path of each request.
    pub requests: Vec<String>,
    /// The requests that start with this text fail without effect.
    pub failing: Option<String>,
    /// Whether the responses to renames in the outbox are withheld.
    pub is_rename_delayed: bool,
    /// The payout whose events the webhooks reject.
    pub rejected_payout: Option<&'static str>,
    pub dav: WebDav,
    /// The names of the collected files whose rename was undone, by content.
    undone: BTreeMap<Bytes, String>,
    /// The bodies that each webhook has received, by path.
    pub webhooks: BTreeMap<String, Vec<Value>>,
}

#[derive(Clone)]
pub(super) struct BankServer {
    world: World,
    state: Arc<Mutex<State>>,
}

impl BankServer {
    /// Serves until the simulation ends.
    pub fn start(world: &World) -> BankServer {
        let seed = world.plan().seed;
        let mut rng = SeededRng::new(seed, Domain::Workload, FAILURES);
        let state = State {
            dav: WebDav::new(*rng.pick(&MISSING_SOURCE), seed.is_multiple_of(2)),
            undone: BTreeMap::new(),
            rng,
            is_outbox_down: false,
            requests: Vec::new(),
            failing: None,
            is_rename_delayed: false,
            rejected_payout: None,
            webhooks: BTreeMap::new(),
        };
        let server = BankServer {
            world: world.clone(),
            state: Arc::new(Mutex::new(state)),
        };

        let handler = Arc::new(server.clone());
        drop(world.client("bank", |host| mock::serve(host, handler)));
        server
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    fn fails(&self, chance: f64) -> bool {
        self.world.now() < self.world.horizon() && self.lock().rng.chance(chance)
    }

    fn respond(&self, head: &Parts, body: Bytes) -> Reply {
        let unavailable = (StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
        let is_outbox = head.uri.path().starts_with("/out/");
        let is_down = is_outbox && self.lock().is_outbox_down;
        let request = format!("{} {}", head.method, head.uri.path());
        let is_failing = self
            .lock()
            .failing
            .iter()
            .any(|prefix| request.starts_with(prefix));
        self.lock().requests.push(request);
        let is_webhook = head.method == "POST";
        if is_down || is_failing || self.fails(if is_webhook { 0.1 } else { 0.01 }) {
            return unavailable;
        }

        let reply = if is_webhook {
            self.receive_webhook(head, &body)
        } else {
            self.serve_files(head, body)
        };
        let is_rename = head.method == "MOVE";
        if self.fails(if is_rename { 0.15 } else { 0.01 }) {
            if is_rename && is_outbox {
                self.world.mark("handover-answer-lost");
            }
            return unavailable;
        }
        reply
    }

    fn serve_files(&self, head: &Parts, body: Bytes) -> Reply {
        let login = BASE64.encode(format!("{USER}:{PASSWORD}").as_bytes());
        let authorization = head.headers.get("authorization");
        if authorization.is_none_or(|value| *value != format!("Basic {login}")) {
            return (StatusCode::UNAUTHORIZED, Bytes::new());
        }
        if head.uri.path().starts_with(SUBDIRECTORY) {
            let message = format!(
                "expected no request for a subdirectory of the inbox, got {} {}",
                head.method, head.uri
            );
            self.world.fail("answers-read", message, None);
        }

        // A full disk keeps the first part of an upload. Some servers do not report that.
        if head.method == "PUT" && self.fails(0.1) {
            let mut state = self.lock();
            let (status, _) = state.dav.execute(head, body.slice(..body.len() / 2));
            let statuses = [status, StatusCode::INSUFFICIENT_STORAGE];
            return (*state.rng.pick(&statuses), Bytes::new());
        }
        let is_handover = head.method == "MOVE" && head.uri.path().starts_with("/out/");
        if is_handover {
            return self.hand_over(head);
        }
        self.lock().dav.execute(head, body)
    }

    /// Renames a file into the outbox, where the bank collects it. A power failure may then undo the rename, so that the file
    /// arrives again. The bank discards that copy, which it knows by its name.
    fn hand_over(&self, head: &Parts) -> Reply {
        let loses_power = self.fails(0.2);
        let source = head.uri.path();
        let State { dav, undone, .. } = &mut *self.lock();
        let collected = dav.collected.len();
        let reply = dav.execute(head, Bytes::new());
        let Some((name, bytes)) = dav.collected.get(collected).cloned() else {
            return reply;
        };

        if let Some(first) = undone.remove(&bytes) {
            dav.collected.pop();
            if name != first {
                let message = format!("expected {first} to reappear under its name, got {name}");
                self.world.fail("same-file", message, None);
            }
        }
        if !loses_power {
            return reply;
        }
        dav.files.insert(source.to_owned(), bytes.clone());
        undone.insert(bytes, name);
        self.world.mark("rename-undone");
        (StatusCode::SERVICE_UNAVAILABLE, Bytes::new())
    }

    fn receive_webhook(&self, head: &Parts, body: &[u8]) -> Reply {
        self.check_signature(head, body);
        let event: Value = serde_json::from_slice(body).unwrap_or_default();
        let rejected = self.lock().rejected_payout;
        if rejected.is_some_and(|payout| event["data"]["payout"] == payout) {
            return (StatusCode::INTERNAL_SERVER_ERROR, Bytes::new());
        }
        let path = head.uri.path().to_owned();
        self.lock().webhooks.entry(path).or_default().push(event);
        (StatusCode::OK, Bytes::new())
    }

    /// Verifies a webhook request according to Standard Webhooks.
    fn check_signature(&self, head: &Parts, body: &[u8]) {
        let header = |name| {
            head.headers
                .get(name)
                .map_or(&[][..], |value| value.as_bytes())
        };
        let content = [header("webhook-id"), header("webhook-timestamp"), body].join(&b'.');
        let expected = format!("v1,{}", BASE64.encode(&hmac_sha256(WEBHOOK_KEY, &content)));
        let actual = String::from_utf8_lossy(header("webhook-signature"));
        if actual != expected {
            let message = format!("expected the signature {expected}, got {actual}");
            self.world.fail("webhooks", message, None);
        }
    }
}

fn hmac_sha256(key: &[u8], content: &[u8]) -> Vec<u8> {
    let hash = |pad: u8, content: &[u8]| {
        let block = (0..64).map(|index| key.get(index).unwrap_or(&0) ^ pad);
        Sha256::digest([&Vec::from_iter(block), content].concat()).to_vec()
    };
    hash(0x5c, &hash(0x36, content))
}

impl Handler for BankServer {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let (status, bytes) = match body.collect().await {
                Ok(body) => self.respond(&head, body.to_bytes()),
                Err(_) => (StatusCode::BAD_REQUEST, Bytes::new()),
            };
            let is_handover = head.method == "MOVE" && head.uri.path().starts_with("/out/");
            while is_handover && self.lock().is_rename_delayed {
                self.world.sleep(Duration::from_millis(100)).await;
            }
            let mut response = Response::new(ReplyBody::full(bytes));
            *response.status_mut() = status;
            response
        })
    }
}
