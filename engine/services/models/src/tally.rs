//! Per-version counters since the node started.

use crate::{Server, lock};
use holdfast_api::{
    ProblemKind,
    metrics::{Kind, Page},
};
use holdfast_host::UnixTime;
use holdfast_replica::Latencies;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{sync::Mutex, time::Duration};

/// The counters of one version on one node, since the node started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelVersionStats")]
pub struct VersionStats {
    /// The model name.
    pub name: String,
    /// The version.
    pub version: u64,
    /// The number of successful requests.
    #[serde(rename = "answered")]
    pub succeeded: u64,
    /// The number of requests rejected as invalid.
    pub invalid: u64,
    /// The number of requests rejected because the queue was full.
    pub overloaded: u64,
    /// The number of requests that timed out.
    pub late: u64,
    /// The number of requests that failed because the node could not load the version.
    pub unavailable: u64,
    /// The total number of rows in successful requests.
    pub rows: u64,
    /// The number of model runs, each for one request or one batch.
    pub runs: u64,
    /// The number of predictions dropped from the log because of their size or volume.
    pub unlogged: u64,
    /// The number of requests currently queued.
    pub waiting: u64,
    /// The total latency of all successful requests, from arrival to response.
    #[serde(rename = "answer_nanos")]
    pub success_nanos: u64,
    /// The total time that requests spent in the queue.
    pub queue_nanos: u64,
    /// The total duration of all runs.
    pub run_nanos: u64,
    /// The time of the last response, in milliseconds since the Unix epoch.
    pub last_millis: u64,
    /// The number of drifted features and outputs at the last check, which runs once a minute. Absent without a sample
    /// or enough rows.
    pub drifted: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Tally {
    pub counts: Mutex<VersionStats>,
    latencies: Latencies,
}

impl Tally {
    pub fn record_response(&self, rows: usize, elapsed: Duration, now: UnixTime) {
        self.latencies.observe(elapsed);
        let mut counts = lock(&self.counts);
        counts.succeeded += 1;
        counts.rows += rows as u64;
        counts.success_nanos += elapsed.as_nanos() as u64;
        counts.last_millis = now.as_nanos() / 1_000_000;
    }

    pub fn record_rejection(&self, kind: ProblemKind) {
        let mut counts = lock(&self.counts);
        match kind {
            ProblemKind::Overloaded => counts.overloaded += 1,
            ProblemKind::ReadTimeout => counts.late += 1,
            ProblemKind::Unavailable => counts.unavailable += 1,
            _ => counts.invalid += 1,
        }
    }

    pub fn ran(&self, elapsed: Duration) {
        let mut counts = lock(&self.counts);
        counts.runs += 1;
        counts.run_nanos += elapsed.as_nanos() as u64;
    }

    pub fn waited(&self, time: Duration) {
        lock(&self.counts).queue_nanos += time.as_nanos() as u64;
    }
}

type Metric = (
    &'static str,
    Kind,
    &'static str,
    fn(&VersionStats) -> Option<f64>,
);

const METRICS: [Metric; 7] = [
    (
        "holdfast_model_rows_total",
        Kind::Counter,
        "Rows predicted.",
        |stats| Some(stats.rows as f64),
    ),
    (
        "holdfast_model_runs_total",
        Kind::Counter,
        "Model runs, each for one request or one batch.",
        |stats| Some(stats.runs as f64),
    ),
    (
        "holdfast_model_run_seconds_total",
        Kind::Counter,
        "Total duration of model runs.",
        |stats| Some(stats.run_nanos as f64 / 1e9),
    ),
    (
        "holdfast_model_queue_seconds_total",
        Kind::Counter,
        "Total time that requests spent in the queue.",
        |stats| Some(stats.queue_nanos as f64 / 1e9),
    ),
    (
        "holdfast_model_unlogged_total",
        Kind::Counter,
        "Predictions dropped from the log because of their size or volume.",
        |stats| Some(stats.unlogged as f64),
    ),
    (
        "holdfast_model_waiting",
        Kind::Gauge,
        "Requests in the queue.",
        |stats| Some(stats.waiting as f64),
    ),
    (
        "holdfast_model_drifted",
        Kind::Gauge,
        "Features and outputs that have drifted from the training sample.",
        |stats| Some(stats.drifted? as f64),
    ),
];

impl Server {
    /// Writes the metrics of the versions that this node has run.
    pub fn write_metrics(&self, page: &mut Page) {
        let all = self.cache.stats();
        let numbers = Vec::from_iter(all.iter().map(|(stats, _)| stats.version.to_string()));
        let labelled = || {
            let pairs = all.iter().zip(&numbers);
            pairs.map(|((stats, tally), number)| {
                (
                    [("model", &*stats.name), ("version", &**number)],
                    stats,
                    tally,
                )
            })
        };
        page.family(
            "holdfast_model_requests_total",
            Kind::Counter,
            "Inference requests, by result.",
        );
        for ([model, version], stats, _) in labelled() {
            let results = [
                ("answered", stats.succeeded),
                ("invalid", stats.invalid),
                ("overloaded", stats.overloaded),
                ("late", stats.late),
                ("unavailable", stats.unavailable),
            ];
            for (result, count) in results {
                page.sample(&[model, version, ("result", result)], count as f64);
            }
        }
        page.family(
            "holdfast_model_request_seconds",
            Kind::Histogram,
            "Inference request latency.",
        );
        for (labels, _, tally) in labelled() {
            page.histogram_with(&labels, &tally.latencies);
        }
        page.family(
            "holdfast_model_live_version",
            Kind::Gauge,
            "The live version according to this node.",
        );
        for (name, live) in self.cache.live_versions() {
            page.sample(&[("model", &name)], live as f64);
        }
        for (name, kind, help, value) in METRICS {
            page.family(name, kind, help);
            for (labels, stats, _) in labelled() {
                value(stats)
                    .into_iter()
                    .for_each(|value| page.sample(&labels, value));
            }
        }
    }
}
