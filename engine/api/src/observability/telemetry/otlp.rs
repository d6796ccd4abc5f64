//! Exports one server span per request, as OTLP over HTTP in its JSON encoding.

use super::{Served, context::TraceParent};
use holdfast_host::Host;
use holdfast_http::{Client, ClientConfig, Request, tls::Roots, webhook};
use http::Method;
use rand_chacha::rand_core::Rng;
use serde_json::{Value, json};
use std::{
    fmt,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The maximum number of spans that wait for the next export. Further ones are dropped.
const MAX_SPANS: usize = 4096;
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The length at which a path is truncated.
const MAX_PATH_CHARS: usize = 256;
const SPAN_KIND_SERVER: u8 = 2;
const STATUS_UNSET: u8 = 0;
const STATUS_ERROR: u8 = 2;

/// The collector's URL is invalid.
#[derive(Debug, thiserror::Error)]
#[error("expected an http or https URL without credentials, such as http://127.0.0.1:4318")]
pub struct ExporterError;

/// Queues spans, and sends them to a collector. A collector that is slow or down never delays a request.
pub struct Exporter {
    client: Client,
    /// The export request, without its body.
    request: Request,
    resource: Value,
    sample_percent: u8,
    queue: Mutex<Queue>,
    dropped: AtomicU64,
}

struct Queue {
    spans: Vec<Span>,
    ids: Box<dyn Rng + Send>,
}

struct Span {
    trace: u128,
    id: u64,
    parent: Option<u64>,
    service: &'static str,
    operation: &'static str,
    status: u16,
    path: String,
    request_id: String,
    start_ns: u64,
    end_ns: u64,
}

impl Exporter {
    /// Returns the request that sends spans to `endpoint`. A URL without a path gets the standard one.
    ///
    /// # Errors
    /// Fails if the URL is invalid.
    pub fn request(endpoint: &str) -> Result<Request, ExporterError> {
        let mut url: url::Url = endpoint.parse().map_err(|_| ExporterError)?;
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        if !matches!(url.scheme(), "http" | "https") || has_credentials {
            return Err(ExporterError);
        }
        if url.path() == "/" {
            url.set_path("/v1/traces");
        }
        let request = Request::new(Method::POST, url).header("content-type", "application/json");
        Ok(request.expect("the header is valid"))
    }

    /// Creates an exporter. A request without a trace context is sampled with a probability of `sample_percent`.
    pub fn new(
        host: &Host,
        request: Request,
        sample_percent: u8,
        cluster: &str,
        node: u64,
    ) -> Exporter {
        let client = Client::new(host, ClientConfig::default(), &Roots::Bundled);
        let attributes = [
            attribute("service.name", "holdfast"),
            attribute("service.namespace", cluster),
            attribute("service.instance.id", &node.to_string()),
            attribute("service.version", env!("CARGO_PKG_VERSION")),
        ];
        Exporter {
            client: client.expect("the default configuration is valid"),
            request,
            resource: json!({"attributes": attributes}),
            sample_percent,
            queue: Mutex::new(Queue {
                spans: Vec::new(),
                ids: Box::new(host.rng("spans")),
            }),
            dropped: AtomicU64::new(0),
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no panic under this lock")
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped.load(Relaxed)
    }

    /// Queues the span of a request if it is sampled, and then returns its trace id.
    pub(super) fn add(
        &self,
        served: &Served<'_>,
        elapsed: Duration,
        parent: Option<TraceParent>,
    ) -> Option<u128> {
        let mut queue = self.queue();
        let ids = &mut queue.ids;
        let trace = match parent {
            Some(parent) => parent.is_sampled.then_some(parent.trace)?,
            None if ids.next_u64() % 100 < u64::from(self.sample_percent) => {
                u128::from(ids.next_u64()) << 64 | u128::from(ids.next_u64().max(1))
            }
            None => return None,
        };
        let id = ids.next_u64().max(1);
        if queue.spans.len() >= MAX_SPANS {
            self.dropped.fetch_add(1, Relaxed);
            return None;
        }

        let end_ns = self.client.host().unix_time().as_nanos();
        queue.spans.push(Span {
            trace,
            id,
            parent: parent.map(|parent| parent.span),
            service: served.service,
            operation: served.operation,
            status: served.status,
            path: served.path.chars().take(MAX_PATH_CHARS).collect(),
            request_id: served.request_id.to_owned(),
            start_ns: end_ns.saturating_sub(elapsed.as_nanos() as u64),
            end_ns,
        });
        Some(trace)
    }

    pub(super) async fn run(&self) {
        let host = self.client.host();
        let mut is_failing = false;
        loop {
            host.sleep(EXPORT_INTERVAL).await;
            let spans = std::mem::take(&mut self.queue().spans);
            if spans.is_empty() {
                continue;
            }

            let request = self.request.clone().body(self.encode(&spans));
            let sent = host
                .timeout(EXPORT_TIMEOUT, webhook::send(&self.client, &request))
                .await;
            let sent = sent.unwrap_or_else(|_| Err("the request timed out".to_owned()));
            if let Err(error) = &sent {
                self.dropped.fetch_add(spans.len() as u64, Relaxed);
                if !is_failing {
                    tracing::warn!(error, "cannot export spans to telemetry.otlp_endpoint");
                }
            }
            is_failing = sent.is_err();
        }
    }

    fn encode(&self, spans: &[Span]) -> String {
        let spans: Vec<Value> = spans.iter().map(Span::to_json).collect();
        let scope = json!({"scope": {"name": "holdfast"}, "spans": spans});
        json!({"resourceSpans": [{"resource": self.resource, "scopeSpans": [scope]}]}).to_string()
    }
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exporter").finish_non_exhaustive()
    }
}

impl Span {
    fn to_json(&self) -> Value {
        let mut attributes = vec![attribute("holdfast.service", self.service)];
        // Only HTTP and gRPC have paths.
        if !self.path.is_empty() {
            attributes.push(attribute("url.path", &self.path));
            attributes.push(json!({"key": "http.response.status_code", "value": {"intValue": self.status.to_string()}}));
        }
        if !self.request_id.is_empty() {
            attributes.push(attribute("holdfast.request_id", &self.request_id));
        }
        json!({
            "traceId": format!("{:032x}", self.trace),
            "spanId": format!("{:016x}", self.id),
            "parentSpanId": self.parent.map_or(String::new(), |parent| format!("{parent:016x}")),
            "name": self.operation,
            "kind": SPAN_KIND_SERVER,
            "startTimeUnixNano": self.start_ns.to_string(),
            "endTimeUnixNano": self.end_ns.to_string(),
            "attributes": attributes,
            "status": {"code": if self.status >= 500 { STATUS_ERROR } else { STATUS_UNSET }},
        })
    }
}

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}
