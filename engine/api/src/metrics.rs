//! Counters, gauges and histograms, written out in Prometheus' text format.

pub use holdfast_replica::Latencies;

use crate::telemetry::Telemetry;
use std::{
    collections::BTreeMap,
    fmt::Write,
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
    #[doc(hidden)]
    pub fn with_telemetry(telemetry: Telemetry) -> Metrics {
        Metrics {
            telemetry,
            ..Metrics::default()
        }
    }

    #[doc(hidden)]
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

/// The Prometheus metric types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases until the process restarts.
    Counter,
    /// A value that can increase or decrease.
    Gauge,
    /// Cumulative buckets.
    Histogram,
}

/// A page in Prometheus' text exposition format, version 0.0.4.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
    family: &'static str,
}

impl Page {
    /// Creates an empty page.
    pub fn new() -> Self {
        Page::default()
    }

    /// Starts a metric family, to which the following samples belong.
    pub fn family(&mut self, name: &'static str, kind: Kind, help: &str) {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        self.family = name;
        self.line(format_args!("# HELP {name} {help}"));
        self.line(format_args!("# TYPE {name} {kind}"));
    }

    /// Writes a sample of the current family.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: f64) {
        let family = self.family;
        self.line(format_args!("{family}{} {value}", Labels(labels)));
    }

    /// Writes a counter without labels.
    pub fn counter(&mut self, name: &'static str, help: &str, value: f64) {
        self.family(name, Kind::Counter, help);
        self.sample(&[], value);
    }

    /// Writes a gauge without labels.
    pub fn gauge(&mut self, name: &'static str, help: &str, value: f64) {
        self.family(name, Kind::Gauge, help);
        self.sample(&[], value);
    }

    /// Writes a histogram of the current family with one label.
    pub fn histogram(&mut self, label: &str, value: &str, latencies: &Latencies) {
        self.histogram_with(&[(label, value)], latencies);
    }

    /// Writes a histogram of the current family with several labels.
    pub fn histogram_with(&mut self, labels: &[(&str, &str)], latencies: &Latencies) {
        let family = self.family;
        let mut count = 0;
        for (bound, below) in latencies.buckets() {
            count = below;
            let bound = bound.to_string().replace("inf", "+Inf");
            let labels = [labels, &[("le", bound.as_str())]].concat();
            self.line(format_args!("{family}_bucket{} {count}", Labels(&labels)));
        }
        let sum = latencies.sum().as_secs_f64();
        self.line(format_args!("{family}_sum{} {sum}", Labels(labels)));
        self.line(format_args!("{family}_count{} {count}", Labels(labels)));
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.text, "{line}").expect("writing to a String cannot fail");
    }

    /// Returns the text of the page.
    pub fn into_text(self) -> String {
        self.text
    }
}

struct Labels<'a>(&'a [(&'a str, &'a str)]);

impl std::fmt::Display for Labels<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (at, (name, value)) in self.0.iter().enumerate() {
            let value = value
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n");
            let open = if at == 0 { '{' } else { ',' };
            write!(f, "{open}{name}=\"{value}\"")?;
        }
        if self.0.is_empty() {
            Ok(())
        } else {
            f.write_char('}')
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_reads_as_prometheus_expects() {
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
