//! What a node counts for each version since its start.

use crate::{Server, lock};
use holdfast_api::{
    ProblemKind,
    metrics::{Kind, Latencies, Page},
};
use holdfast_host::UnixTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{sync::Mutex, time::Duration};

/// The counters of one version at one node, since the node's start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelVersionStats")]
pub struct VersionStats {
    /// The model.
    pub name: String,
    /// The version.
    pub version: u64,
    /// Requests that got their prediction.
    pub answered: u64,
    /// Requests that the model does not take.
    pub invalid: u64,
    /// Requests that found the queue full.
    pub overloaded: u64,
    /// Requests whose timeout has passed.
    pub late: u64,
    /// Requests that came while the node could not load the version.
    pub unavailable: u64,
    /// The rows of the answered requests.
    pub rows: u64,
    /// Runs of the model, each with one request or a batch.
    pub runs: u64,
    /// Predictions that should have gone into the log, but were too large or too many.
    pub unlogged: u64,
    /// Requests that wait now.
    pub waiting: u64,
    /// The time from arrival to answer, of all answered requests together.
    pub answer_nanos: u64,
    /// The time in the queue, of all requests together.
    pub queue_nanos: u64,
    /// The time of all runs together.
    pub run_nanos: u64,
    /// The time of the last answer, in milliseconds since 1970.
    pub last_millis: u64,
    /// The features and outputs that had drifted at the last look, which is once a minute. Absent without a sample or enough rows.
    pub drifted: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Tally {
    pub counts: Mutex<VersionStats>,
    latencies: Latencies,
}

impl Tally {
    pub fn answered(&self, rows: usize, took: Duration, now: UnixTime) {
        self.latencies.observe(took);
        let mut counts = lock(&self.counts);
        counts.answered += 1;
        counts.rows += rows as u64;
        counts.answer_nanos += took.as_nanos() as u64;
        counts.last_millis = now.as_nanos() / 1_000_000;
    }

    pub fn refused(&self, kind: ProblemKind) {
        let mut counts = lock(&self.counts);
        match kind {
            ProblemKind::Overloaded => counts.overloaded += 1,
            ProblemKind::ReadTimeout => counts.late += 1,
            ProblemKind::Unavailable => counts.unavailable += 1,
            _ => counts.invalid += 1,
        }
    }

    pub fn ran(&self, took: Duration) {
        let mut counts = lock(&self.counts);
        counts.runs += 1;
        counts.run_nanos += took.as_nanos() as u64;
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
        "Rows that were predicted.",
        |one| Some(one.rows as f64),
    ),
    (
        "holdfast_model_runs_total",
        Kind::Counter,
        "Runs of a model, each with one request or a batch.",
        |one| Some(one.runs as f64),
    ),
    (
        "holdfast_model_run_seconds_total",
        Kind::Counter,
        "The time of those runs.",
        |one| Some(one.run_nanos as f64 / 1e9),
    ),
    (
        "holdfast_model_queue_seconds_total",
        Kind::Counter,
        "The time that requests have waited.",
        |one| Some(one.queue_nanos as f64 / 1e9),
    ),
    (
        "holdfast_model_unlogged_total",
        Kind::Counter,
        "Predictions that were too large or too many for the log.",
        |one| Some(one.unlogged as f64),
    ),
    (
        "holdfast_model_waiting",
        Kind::Gauge,
        "Requests in the queue.",
        |one| Some(one.waiting as f64),
    ),
    (
        "holdfast_model_drifted",
        Kind::Gauge,
        "Features and outputs that have drifted from the training sample.",
        |one| Some(one.drifted? as f64),
    ),
];

impl Server {
    /// Writes the metrics of the versions that this node has run.
    pub fn write_metrics(&self, page: &mut Page) {
        let all = self.shelf.stats();
        let numbers = Vec::from_iter(all.iter().map(|(one, _)| one.version.to_string()));
        let labelled = || {
            let pairs = all.iter().zip(&numbers);
            pairs.map(|((one, tally), number)| {
                ([("model", &*one.name), ("version", &**number)], one, tally)
            })
        };
        page.family(
            "holdfast_model_requests_total",
            Kind::Counter,
            "Requests for predictions, by their result.",
        );
        for ([model, version], one, _) in labelled() {
            let results = [
                ("answered", one.answered),
                ("invalid", one.invalid),
                ("overloaded", one.overloaded),
                ("late", one.late),
                ("unavailable", one.unavailable),
            ];
            for (result, count) in results {
                page.sample(&[model, version, ("result", result)], count as f64);
            }
        }
        page.family(
            "holdfast_model_request_seconds",
            Kind::Histogram,
            "The time from a request to its prediction.",
        );
        for (labels, _, tally) in labelled() {
            page.histogram_with(&labels, &tally.latencies);
        }
        page.family(
            "holdfast_model_live_version",
            Kind::Gauge,
            "The version that this node takes for the live one.",
        );
        for (name, live) in self.shelf.live_versions() {
            page.sample(&[("model", &name)], live as f64);
        }
        for (name, kind, help, value) in METRICS {
            page.family(name, kind, help);
            for (labels, one, _) in labelled() {
                value(one)
                    .into_iter()
                    .for_each(|value| page.sample(&labels, value));
            }
        }
    }
}
