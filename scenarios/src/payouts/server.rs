//! The bank's machine: a WebDAV server that fails both before and after executing a request, and a webhook receiver.

use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_host::BoxFuture;
use holdfast_node::http::{Handler, HttpLimits, ReplyBody, Server};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::{Request, Response, StatusCode, Uri, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

pub(super) const URL: &str = "http://bank:80";
pub(super) const WEBHOOK_KEY: &[u8] = b"a key that signs the webhooks";
/// A directory in the inbox, which the service must ignore.
const SUBDIRECTORY: &str = "/in/archive";
/// The [`Domain::Workload`] RNG stream of the server's failures.
const FAILURES: u64 = 1 << 50;

pub(super) struct State {
    draws: Draws,
    pub is_outbox_down: bool,
    /// Whether listings have a namespace prefix, properties and directories, as those of most servers do.
    pub has_full_listings: bool,
    /// The files on the server, by path.
    pub files: BTreeMap<String, Bytes>,
    /// The files that the bank has collected from the outbox and not yet parsed, with their names.
    pub collected: Vec<(String, Bytes)>,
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
        let state = State {
            draws: Draws::new(world.plan().seed, Domain::Workload, FAILURES),
            is_outbox_down: false,
            has_full_listings: false,
            files: BTreeMap::new(),
            collected: Vec::new(),
            webhooks: BTreeMap::new(),
        };
        let server = BankServer {
            world: world.clone(),
            state: Arc::new(Mutex::new(state)),
        };

        let handler = Arc::new(server.clone());
        drop(world.client("bank", move |host| async move {
            let listener = host.network.listen((Ipv4Addr::UNSPECIFIED, 80).into());
            let listener = listener.await.expect("a free port");
            let timeout = Duration::from_secs(60);
            let limits = HttpLimits {
                max_connections: 1_000,
                max_head_bytes: 16 << 10,
                head_timeout: timeout,
                write_timeout: timeout,
            };
            let _server = Server::start(&host, listener, None, limits, Arc::default(), handler);
            std::future::pending::<()>().await;
        }));
        server
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    fn fails(&self, chance: f64) -> bool {
        self.world.now() < self.world.horizon() && self.lock().draws.chance(chance)
    }

    fn respond(&self, head: &Parts, body: Bytes) -> (StatusCode, Bytes) {
        let unavailable = (StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
        let is_outbox = head.uri.path().starts_with("/out/");
        let is_down = is_outbox && self.lock().is_outbox_down;
        if is_down || self.fails(0.01) {
            return unavailable;
        }
        if head.method == "POST" {
            self.check_signature(head, &body);
        }

        if head.uri.path().starts_with(SUBDIRECTORY) {
            let message = format!(
                "expected no request for a subdirectory of the inbox, got {} {}",
                head.method, head.uri
            );
            self.world.fail("answers-read", message, None);
        }

        let found = self.lock().execute(head, body);
        let is_rename = head.method == "MOVE";
        if self.fails(if is_rename { 0.15 } else { 0.01 }) {
            if is_rename && is_outbox {
                self.world.mark("handover-answer-lost");
            }
            return unavailable;
        }
        found.map_or((StatusCode::NOT_FOUND, Bytes::new()), |bytes| {
            (StatusCode::OK, bytes)
        })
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

impl State {
    /// Returns the body of the response, or `None` if the file does not exist.
    fn execute(&mut self, head: &Parts, body: Bytes) -> Option<Bytes> {
        let path = head.uri.path().to_owned();
        match head.method.as_str() {
            "GET" => return self.files.get(&path).cloned(),
            "PROPFIND" => return Some(self.list(&path)),
            "POST" => {
                let event = serde_json::from_slice(&body).unwrap_or_default();
                self.webhooks.entry(path).or_default().push(event);
            }
            "PUT" => drop(self.files.insert(path, body)),
            "DELETE" => drop(self.files.remove(&path)?),
            "MOVE" => {
                let target: Uri = head
                    .headers
                    .get("destination")?
                    .to_str()
                    .ok()?
                    .parse()
                    .ok()?;
                let bytes = self.files.remove(&path)?;
                match target.path().strip_prefix("/out/") {
                    Some(name) => self.collected.push((name.to_owned(), bytes)),
                    None => drop(self.files.insert(target.path().to_owned(), bytes)),
                }
            }
            _ => {}
        }
        Some(Bytes::new())
    }

    fn list(&self, directory: &str) -> Bytes {
        let is_child = |path: &&String| {
            path.strip_prefix(directory)
                .is_some_and(|name| !name.contains('/'))
        };
        let children = self.files.keys().filter(is_child);
        if self.has_full_listings {
            return full_listing(directory, children);
        }
        let listing: String = children
            .map(|path| format!("<response><href>{path}</href></response>"))
            .collect();
        format!(r#"<multistatus xmlns="DAV:">{listing}</multistatus>"#).into()
    }
}

fn full_listing<'a>(directory: &str, files: impl Iterator<Item = &'a String>) -> Bytes {
    let response = |path: &str, kind: &str| {
        let properties = format!("<D:prop><D:resourcetype>{kind}</D:resourcetype></D:prop>");
        format!(
            "<D:response><D:href>\n{URL}{path}\n</D:href><D:propstat>{properties}</D:propstat></D:response>"
        )
    };
    let mut listing = response(directory, "<D:collection/>");
    if directory == "/in/" {
        listing += &response(SUBDIRECTORY, "<D:collection/>");
    }
    listing.extend(files.map(|path| response(path, "")));
    format!(r#"<?xml version="1.0"?><D:multistatus xmlns:D="DAV:">{listing}</D:multistatus>"#)
        .into()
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
            let mut response = Response::new(ReplyBody::full(bytes));
            *response.status_mut() = status;
            response
        })
    }
}
