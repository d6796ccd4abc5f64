//! Request and response types other than [`CheckJob`] and [`LinkResult`]. Times are RFC 3339 strings.

use crate::{CheckJob, JobOptions, LinkResult};
use holdfast_links_state::compare::Comparison;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

/// A request to create a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewJobRequest {
    /// The absolute start URLs. An alternative to `target_domain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_urls: Option<Vec<String>>,
    /// A host with an optional port. The job starts at its root, over HTTPS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_domain: Option<String>,
    /// The job options.
    pub options: JobOptions,
    /// The start time. If omitted, the job starts immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub scheduled_for: Option<String>,
    /// The interval at which the job repeats, measured from start to start, such as `24h`. An alternative to
    /// `every_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    /// The repeat interval in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_ms: Option<u64>,
}

/// A job and its result counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobReply {
    /// The job.
    #[serde(flatten)]
    pub job: CheckJob,
    /// The number of links per verdict. `pending` counts the links that have no verdict yet.
    pub verdicts: BTreeMap<String, u64>,
    /// The changes since the previous run. Present once the job has ended, if there is a previous run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
}

/// A page of jobs, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobsReply {
    /// The jobs.
    pub jobs: Vec<CheckJob>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A page of results, in the order in which their links were found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResultsReply {
    /// The results.
    pub results: Vec<LinkResult>,
    /// The cursor of the next page, if there is one. A running job may add more results later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An event in a job's event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobEvent {
    /// `progress`: the current state of the job.
    Progress(Box<CheckJob>),
    /// `end`: the job has ended; the last event.
    End(Box<CheckJob>),
    /// `deleted`: the job was deleted; the last event.
    Deleted,
    /// `closing`: the node is stopping for the given reason; the client should reconnect to another node.
    Closing(String),
}

/// The payload of an event that carries no job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EventDetail {
    /// A human-readable description of the event.
    pub detail: String,
}

/// The payload of an event: the job, or the reason why the stream ends.
impl JsonSchema for JobEvent {
    fn schema_name() -> Cow<'static, str> {
        "JobEvent".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "The event payload: the job or, for `deleted` and `closing`, the reason why the stream ends.",
            "anyOf": [generator.subschema_for::<CheckJob>(), generator.subschema_for::<EventDetail>()],
        })
    }
}

/// The schema of a JSON report: a job and its results, which are streamed one by one.
pub struct LinksReport;

impl JsonSchema for LinksReport {
    fn schema_name() -> Cow<'static, str> {
        "LinksReport".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "description": "A job and its results.",
            "properties": {
                "job": generator.subschema_for::<CheckJob>(),
                "comparison": generator.subschema_for::<Comparison>(),
                "results": {"type": "array", "items": generator.subschema_for::<LinkResult>()},
            },
            "required": ["job", "results"],
        })
    }
}
