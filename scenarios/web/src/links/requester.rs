//! A client for the cluster's REST API that tries one node after another until one responds.

use super::shared::SharedState;
use bytes::Bytes;
use holdfast_harness::cluster::{CLIENT_PORT, name};
use holdfast_host::Host;
use holdfast_http::{BodyPolicy, Client, ClientConfig, Request, tls::Roots};
use holdfast_links_state::job::CheckJob;
use holdfast_sim::draw::SeededRng;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use std::{fmt, time::Duration};
use url::Url;

/// The timeout for one attempt.
const ATTEMPT: Duration = Duration::from_millis(700);
/// The maximum delay between two attempts.
const PAUSE_NS: u64 = 400_000_000;
/// The maximum response size.
const MAX_RESPONSE_BYTES: u64 = 8 << 20;

/// An API client.
pub(super) struct Requester {
    shared: SharedState,
    host: Host,
    client: Client,
    /// The client's RNG.
    pub rng: SeededRng,
}

/// A permanent rejection.
#[derive(Clone, Debug)]
pub(super) struct Rejection {
    /// The status.
    pub status: StatusCode,
    /// The body of the problem document.
    pub detail: String,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.status, self.detail)
    }
}

impl Requester {
    pub(super) fn new(shared: &SharedState, host: &Host, rng: SeededRng) -> Self {
        let mut config = ClientConfig::default();
        config.timeouts.total = ATTEMPT;
        config.timeouts.head = ATTEMPT;
        config.timeouts.body = ATTEMPT;
        config.timeouts.connect = ATTEMPT;
        // TLS is not used here.
        let client = Client::new(host, config, &Roots::Bundled);
        Requester {
            shared: shared.clone(),
            host: host.clone(),
            client: client.expect("the settings make a client"),
            rng,
        }
    }

    /// Makes one attempt on a random node. Returns the status, whether the response is a replay, and the body, or
    /// `None` if there is no response.
    async fn attempt(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
        key: Option<&str>,
    ) -> Option<(StatusCode, bool, Bytes)> {
        let nodes = u64::from(self.shared.world.plan().nodes);
        let node = self.rng.range(0, nodes) as u32;
        let url = Url::parse(&format!("http://{}:{CLIENT_PORT}{path}", name(node)));
        let mut request = Request::new(method.clone(), url.expect("a node has a URL"));
        if let Some(key) = key {
            request = request
                .header("Idempotency-Key", key)
                .and_then(|request| request.header("Content-Type", "application/json"))
                .expect("good headers");
        }
        let request = request.body(body.clone());
        let choose = |_: &_| BodyPolicy::Collect {
            max: MAX_RESPONSE_BYTES,
        };
        let sent = self.client.send(&request, &choose);
        let response = self.host.timeout(ATTEMPT, sent).await.ok()?.ok()?;
        let was_replayed = response.head.headers.contains_key("idempotent-replayed");
        Some((response.head.status, was_replayed, response.body))
    }

    async fn pause(&mut self) {
        let pause = self.rng.range(PAUSE_NS / 8, PAUSE_NS);
        self.host.sleep(Duration::from_nanos(pause)).await;
    }

    /// Changes a job, retrying with one idempotency key until there is a definite response. Returns `None` if `until`
    /// passes first.
    pub(super) async fn change(
        &mut self,
        (key, operation): (&str, &str),
        path: &str,
        body: Bytes,
        until: Duration,
    ) -> Option<Result<CheckJob, Rejection>> {
        while self.shared.world.now() < until {
            let response = self.attempt(&Method::POST, path, &body, Some(key)).await;
            match response {
                Some((status, was_replayed, body)) if status.is_success() => {
                    if was_replayed {
                        self.shared.world.mark("change-replayed");
                    }
                    let job: CheckJob = serde_json::from_slice(&body).expect("a job in JSON");
                    let resource = format!("job {}", job.id);
                    self.shared.replicas.acknowledge(operation, &resource);
                    return Some(Ok(job));
                }
                Some((status, _, body)) if is_definite(status) => {
                    let detail = String::from_utf8_lossy(&body).into_owned();
                    return Some(Err(Rejection { status, detail }));
                }
                _ => self.pause().await,
            }
        }
        None
    }

    /// Reads previously acknowledged data. Returns `None` if the chosen node is unavailable.
    pub(super) async fn read<T: DeserializeOwned>(
        &mut self,
        path: &str,
    ) -> Option<Result<T, Rejection>> {
        let parse = |body: Bytes| serde_json::from_slice(&body).expect("a response in JSON");
        Some(self.download(path).await?.map(parse))
    }

    /// Like [`read`](Requester::read), for a body in any format.
    pub(super) async fn download(&mut self, path: &str) -> Option<Result<Bytes, Rejection>> {
        let (status, _, body) = self
            .attempt(&Method::GET, path, &Bytes::new(), None)
            .await?;
        if status.is_success() {
            return Some(Ok(body));
        }
        let detail = String::from_utf8_lossy(&body).into_owned();
        is_definite(status).then_some(Err(Rejection { status, detail }))
    }
}

/// Whether a rejection is permanent.
fn is_definite(status: StatusCode) -> bool {
    let passing = [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS];
    !status.is_server_error() && !passing.contains(&status)
}
