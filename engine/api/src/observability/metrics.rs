//! Counters, gauges and histograms, written out in Prometheus' text format.

pub use crate::observability::prometheus::{Kind, Page};
use holdfast_replica::Latencies;

use crate::observability::telemetry::Telemetry;
use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// A node's HTTP metrics. Label values come from fixed sets, so clients cannot increase the cardinality.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Requests by route and status.
    requests: Mutex<BTreeMap<(&'static str, u16), u64>>,
    latencies: Mutex<BTreeMap<&'static str, std::sync::Arc<Latencies>>>,
    telemetry: Telemetry,
    /// Commands proposed to the replica.
    pub proposals: AtomicU64,
    /// Commands with an unknown outcome.
    pub proposals_unknown: AtomicU64,
    /// Events sent to watchers.
    pub watch_events: AtomicU64,
}

impl Metrics {
    /// Creates metrics with this slow-request log and tracing.
    pub fn with_telemetry(telemetry: Telemetry) -> Metrics {
        Metrics {
            telemetry,
            ..Metrics::default()
        }
    }

    /// Returns the slow-request log and tracing.
    pub fn telemetry(&self) -> &Telemetry {
        &self.telemetry
    }

    /// Records a completed request.
    pub fn record_response(&self, route: &'static str, status: u16, elapsed: Duration) {
        *self
            .requests
            .lock()
            .expect("lock poisoned")
            .entry((route, status))
            .or_default() += 1;
        let latencies = self
            .latencies
            .lock()
            .expect("lock poisoned")
            .entry(route)
            .or_default()
            .clone();
        latencies.observe(elapsed);
    }

    /// Writes the metrics to `page`.
    pub fn write(&self, page: &mut Page) {
        page.family(
            "holdfast_http_requests_total",
            Kind::Counter,
            "HTTP requests completed.",
        );
        for ((route, status), count) in self.requests.lock().expect("lock poisoned").iter() {
            let status = status.to_string();
            page.sample(&[("route", route), ("status", &status)], *count as f64);
        }
        page.family(
            "holdfast_http_request_duration_seconds",
            Kind::Histogram,
            "Time from receiving the request headers to sending the response headers.",
        );
        for (route, latencies) in self.latencies.lock().expect("lock poisoned").iter() {
            page.histogram("route", route, latencies);
        }
        let counters = [
            (
                "holdfast_proposals_total",
                "Commands proposed to the replica.",
                &self.proposals,
            ),
            (
                "holdfast_proposals_unknown_total",
                "Commands with an unknown outcome.",
                &self.proposals_unknown,
            ),
            (
                "holdfast_watch_events_total",
                "Events sent to watchers.",
                &self.watch_events,
            ),
        ];
        for (name, help, counter) in counters {
            page.counter(name, help, counter.load(Ordering::Relaxed) as f64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_use_the_prometheus_text_format() {
        let metrics = Metrics::default();
        metrics.record_response("status", 200, Duration::from_millis(1));
        metrics.record_response("status", 200, Duration::from_secs(60));
        let mut page = Page::new();
        metrics.write(&mut page);
        page.family("holdfast_role", Kind::Gauge, "What it is.");
        page.sample(&[("role", "a\"b\\c\nd")], 1.0);
        let text = page.into_text();
        for line in [
            "# TYPE holdfast_http_requests_total counter",
            "holdfast_http_requests_total{route=\"status\",status=\"200\"} 2",
            "holdfast_http_request_duration_seconds_bucket{route=\"status\",le=\"0.0005\"} 0",
            "holdfast_http_request_duration_seconds_bucket{route=\"status\",le=\"0.001\"} 1",
            "holdfast_http_request_duration_seconds_bucket{route=\"status\",le=\"10\"} 1",
            "holdfast_http_request_duration_seconds_bucket{route=\"status\",le=\"+Inf\"} 2",
            "holdfast_http_request_duration_seconds_sum{route=\"status\"} 60.001",
            "holdfast_http_request_duration_seconds_count{route=\"status\"} 2",
            "holdfast_proposals_total 0",
            "holdfast_role{role=\"a\\\"b\\\\c\\nd\"} 1",
        ] {
            assert!(
                text.lines().any(|l| l == line),
                "`{line}` is missing in\n{text}"
            );
        }
    }
}
