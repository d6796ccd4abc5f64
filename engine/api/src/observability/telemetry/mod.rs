//! Per-service request statistics, the slow-request log and traces. Every protocol reports its requests here.

mod context;
mod otlp;

pub use otlp::{Exporter, ExporterError};

use crate::observability::prometheus::{Kind, Page};
use context::TraceParent;
use holdfast_host::{Host, Moment};
use holdfast_replica::Latencies;
use http::HeaderMap;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The service of requests that belong to none, such as probes.
pub const SYSTEM: &str = "system";
/// The minimum time between two lines of the slow-request log. An overloaded node must not also flood its log.
const SLOW_LOG_INTERVAL: Duration = Duration::from_millis(100);

/// A request whose response has begun.
#[derive(Clone, Copy, Debug)]
pub struct Served<'a> {
    /// The service. It must come from a fixed set, because it labels metrics.
    pub service: &'static str,
    /// The operation's id, or the protocol's name.
    pub operation: &'static str,
    /// The HTTP status, or its equivalent.
    pub status: u16,
    /// The time at which the request arrived.
    pub started_at: Moment,
    /// The size of the request's body, or 0 if it was not announced.
    pub request_bytes: u64,
    /// The size of the response's body, or 0 if it is streamed.
    pub response_bytes: u64,
    /// The path, without the query, which may contain secrets.
    pub path: &'a str,
    /// The request id.
    pub request_id: &'a str,
    /// The request's headers, for the trace context.
    pub headers: Option<&'a HeaderMap>,
}

impl Served<'_> {
    /// Describes a request of a protocol other than HTTP.
    pub fn new(
        service: &'static str,
        operation: &'static str,
        status: u16,
        started_at: Moment,
    ) -> Self {
        Served {
            service,
            operation,
            status,
            started_at,
            request_bytes: 0,
            response_bytes: 0,
            path: "",
            request_id: "",
            headers: None,
        }
    }
}

/// The requests of one service since the node started.
#[derive(Debug, Default)]
pub struct Traffic {
    /// The latency of all requests.
    pub latencies: Latencies,
    /// The requests that the client got wrong.
    pub client_errors: AtomicU64,
    /// The requests that the node could not serve.
    pub server_errors: AtomicU64,
    request_bytes: AtomicU64,
    response_bytes: AtomicU64,
}

/// Records a node's requests. The default only counts them.
#[derive(Debug, Default)]
pub struct Telemetry {
    services: Mutex<BTreeMap<&'static str, Arc<Traffic>>>,
    slow_after: Option<Duration>,
    slow_requests: AtomicU64,
    slow_logged_at: Mutex<Option<Moment>>,
    exporter: Option<Exporter>,
}

impl Telemetry {
    /// Also logs the requests that take at least `slow_after`, and passes spans to `exporter`.
    pub fn new(slow_after: Option<Duration>, exporter: Option<Exporter>) -> Telemetry {
        Telemetry {
            slow_after,
            exporter,
            ..Telemetry::default()
        }
    }

    /// Records a request.
    pub fn record(&self, host: &Host, served: &Served<'_>) {
        let elapsed = host.now().since(served.started_at);
        let traffic = {
            let mut services = self.services.lock().expect("no panic under this lock");
            services.entry(served.service).or_default().clone()
        };
        traffic.latencies.observe(elapsed);
        traffic
            .request_bytes
            .fetch_add(served.request_bytes, Relaxed);
        traffic
            .response_bytes
            .fetch_add(served.response_bytes, Relaxed);
        match served.status {
            400..500 => traffic.client_errors.fetch_add(1, Relaxed),
            500.. => traffic.server_errors.fetch_add(1, Relaxed),
            _ => 0,
        };

        let is_slow = self.slow_after.is_some_and(|limit| elapsed >= limit);
        if !is_slow && self.exporter.is_none() {
            return;
        }
        let parent = served.headers.and_then(TraceParent::of);
        let exported = self
            .exporter
            .as_ref()
            .and_then(|exporter| exporter.add(served, elapsed, parent));
        if is_slow {
            let trace = exported.or(parent.map(|parent| parent.trace));
            self.log_slow(host.now(), served, elapsed, trace);
        }
    }

    fn log_slow(&self, now: Moment, served: &Served<'_>, elapsed: Duration, trace: Option<u128>) {
        self.slow_requests.fetch_add(1, Relaxed);
        {
            let mut logged_at = self
                .slow_logged_at
                .lock()
                .expect("no panic under this lock");
            if logged_at.is_some_and(|at| now.since(at) < SLOW_LOG_INTERVAL) {
                return;
            }
            *logged_at = Some(now);
        }
        tracing::info!(
            target: "slow_request",
            service = served.service,
            operation = served.operation,
            resource = served.path,
            status = served.status,
            took_ms = elapsed.as_millis() as u64,
            request = served.request_id,
            trace = trace.map(|trace| format!("{trace:032x}")),
            "slow request"
        );
    }

    /// Returns the services that have received a request.
    pub fn services(&self) -> BTreeMap<&'static str, Arc<Traffic>> {
        self.services
            .lock()
            .expect("no panic under this lock")
            .clone()
    }

    /// Exports spans for as long as the future is polled. It ends at once if there is no exporter.
    pub async fn export(&self) {
        if let Some(exporter) = &self.exporter {
            exporter.run().await;
        }
    }

    /// Writes the metrics. Each of `known` has samples even before its first request, so that rates start from zero.
    pub fn write(&self, page: &mut Page, known: &[&'static str]) {
        let mut services = self.services();
        for service in known {
            services.entry(service).or_default();
        }

        let name = "holdfast_service_request_duration_seconds";
        page.family(
            name,
            Kind::Histogram,
            "Time until a service begins its response, over any protocol.",
        );
        for (service, traffic) in &services {
            page.histogram("service", service, &traffic.latencies);
        }
        let name = "holdfast_service_errors_total";
        page.family(
            name,
            Kind::Counter,
            "Failed requests of a service, by the side that caused the failure.",
        );
        for (service, traffic) in &services {
            for (side, count) in [
                ("client", &traffic.client_errors),
                ("server", &traffic.server_errors),
            ] {
                page.sample(
                    &[("service", service), ("side", side)],
                    count.load(Relaxed) as f64,
                );
            }
        }
        let name = "holdfast_service_body_bytes_total";
        page.family(
            name,
            Kind::Counter,
            "Size of a service's request and response bodies, except streams.",
        );
        for (service, traffic) in &services {
            for (direction, bytes) in [
                ("in", &traffic.request_bytes),
                ("out", &traffic.response_bytes),
            ] {
                page.sample(
                    &[("service", service), ("direction", direction)],
                    bytes.load(Relaxed) as f64,
                );
            }
        }
        page.counter(
            "holdfast_slow_requests_total",
            "Requests that took at least telemetry.slow_request.",
            self.slow_requests.load(Relaxed) as f64,
        );
        page.counter(
            "holdfast_spans_dropped_total",
            "Spans that did not reach the OTLP collector.",
            self.exporter.as_ref().map_or(0, Exporter::dropped) as f64,
        );
    }
}
