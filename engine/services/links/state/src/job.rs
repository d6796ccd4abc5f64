//! Check jobs, their options and their results.

use crate::{Verdict, time, userinfo};
use holdfast_web::LinkKind;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, fmt};

/// The 128-bit id of a [`CheckJob`], written as 32 hexadecimal digits. Later jobs have greater ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u128);

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::str::FromStr for JobId {
    type Err = InvalidJobId;

    fn from_str(text: &str) -> Result<Self, InvalidJobId> {
        let is_hex = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
        match u128::from_str_radix(text, 16) {
            Ok(id) if is_hex => Ok(JobId(id)),
            _ => Err(InvalidJobId),
        }
    }
}

/// The error for a malformed job id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a job ID must be 32 hexadecimal digits")]
pub struct InvalidJobId;

impl Serialize for JobId {
    fn serialize<S: serde::Serializer>(&self, ser: S) -> Result<S::Ok, S::Error> {
        if ser.is_human_readable() {
            ser.collect_str(self)
        } else {
            self.0.serialize(ser)
        }
    }
}

impl JsonSchema for JobId {
    fn schema_name() -> Cow<'static, str> {
        "JobId".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "A job ID: 32 hexadecimal digits. Later jobs have greater IDs.";
        json_schema!({"type": "string", "pattern": "^[0-9a-f]{32}$", "description": about})
    }
}

impl<'de> Deserialize<'de> for JobId {
    fn deserialize<D: serde::Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
        if !de.is_human_readable() {
            return u128::deserialize(de).map(JobId);
        }
        let text = String::deserialize(de)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// The status of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The job is waiting for its start time, or for other jobs to end.
    Queued,
    /// The job is running.
    Running,
    /// Every link found has a verdict.
    Completed,
    /// None of the start pages could be fetched.
    Failed,
    /// The job was cancelled and can be resumed.
    Cancelled,
}

impl Status {
    /// Returns the serialised name.
    pub fn name(self) -> &'static str {
        match self {
            Status::Queued => "queued",
            Status::Running => "running",
            Status::Completed => "completed",
            Status::Failed => "failed",
            Status::Cancelled => "cancelled",
        }
    }

    /// Parses a status from its name.
    pub fn named(name: &str) -> Option<Status> {
        use Status::*;
        let mut all = [Queued, Running, Completed, Failed, Cancelled].into_iter();
        all.find(|status| status.name() == name)
    }

    /// Whether the job has ended. It may still be resumed.
    pub fn has_ended(self) -> bool {
        matches!(self, Status::Completed | Status::Failed | Status::Cancelled)
    }
}

/// The options of a job. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JobOptions {
    /// Whether to also crawl subdomains of the start pages' hosts.
    pub subdomains: bool,
    /// The path prefix of the pages to crawl. Other pages are checked but not crawled.
    pub path_prefix: Option<String>,
    /// Whether to check external links.
    pub external: bool,
    /// Whether to check that URL fragments exist in the target page.
    pub fragments: bool,
    /// Whether to read the sitemaps listed in robots.txt.
    pub sitemaps: bool,
    /// The maximum link depth to crawl from a start page.
    pub max_depth: u32,
    /// The maximum number of pages to crawl.
    pub max_pages: u64,
    /// The maximum number of distinct targets to check, not counting those reached only through redirects.
    pub max_targets: u64,
    /// The maximum number of targets to check per host.
    pub max_targets_per_host: u64,
    /// The minimum interval between the starts of two requests to the same host. robots.txt may require a longer one.
    pub gap_ms: u64,
    /// The number of retries after a transient failure.
    pub retries: u32,
    /// The delay before the first retry. It doubles with each retry.
    pub retry_after_ms: u64,
}

impl Default for JobOptions {
    fn default() -> Self {
        JobOptions {
            subdomains: false,
            path_prefix: None,
            external: true,
            fragments: true,
            sitemaps: true,
            max_depth: 50,
            max_pages: 100_000,
            max_targets: 1_000_000,
            max_targets_per_host: 200_000,
            gap_ms: 0,
            retries: 2,
            retry_after_ms: 1_000,
        }
    }
}

/// A link check of a site.
// Times are nanoseconds since the epoch, and RFC 3339 strings in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckJob {
    /// The job ID.
    pub id: JobId,
    /// The version, incremented whenever client-settable state changes. Used for `ETag` and `If-Match`.
    pub version: u64,
    /// The host being checked, taken from the first start page.
    pub target_domain: String,
    /// The start URLs.
    pub start_urls: Vec<String>,
    /// The job's status.
    pub status: Status,
    /// The creation time.
    #[serde(with = "time::instant")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub created_at: u64,
    /// The scheduled start time, if the job does not start immediately.
    #[serde(with = "time::maybe")]
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub scheduled_for: Option<u64>,
    /// The interval between the starts of consecutive runs, if the job repeats.
    pub every_ms: Option<u64>,
    /// The start time.
    #[serde(with = "time::maybe")]
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub started_at: Option<u64>,
    /// The end time.
    #[serde(with = "time::maybe")]
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub completed_at: Option<u64>,
    /// The number of links found so far, counting every occurrence on every page.
    pub total_links: u64,
    /// The number of links confirmed to be broken.
    pub broken_count: u64,
    /// The number of pages read.
    pub pages: u64,
    /// The number of distinct targets found, including those reached only through redirects.
    pub targets: u64,
    /// The number of targets that have no verdict yet.
    pub pending: u64,
    /// The number of links and pages skipped because of a job limit or a crawler trap.
    pub skipped: u64,
    /// The most recent job with the same start pages that completed before this one.
    pub previous: Option<JobId>,
    /// The reason why the job failed.
    pub failure: Option<String>,
    /// The job options.
    pub options: JobOptions,
}

impl CheckJob {
    /// Returns the job with the passwords removed from its start URLs.
    pub fn without_passwords(mut self) -> CheckJob {
        for url in &mut self.start_urls {
            *url = userinfo::without(url).into_owned();
        }
        self
    }
}

/// One hop in a redirect chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Redirect {
    /// The URL that returned the redirect.
    pub url: String,
    /// The HTTP status.
    pub status: u16,
    /// The redirect target.
    pub to: String,
}

/// The timings of the last attempt of a check, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Timings {
    /// The time spent queueing and connecting.
    pub wait_ms: u32,
    /// The time until the final response started.
    pub head_ms: u32,
    /// The total time.
    pub total_ms: u32,
}

/// One link on one page, and its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LinkResult {
    /// A sequence number, in the order in which links were found.
    pub id: u64,
    /// The job ID.
    pub job: JobId,
    /// The page that contains the link. Absent for start pages.
    pub source: Option<String>,
    /// The zero-based index of the link within its page.
    pub ordinal: u32,
    /// The one-based line of the tag, or 0 for a link in a header.
    pub line: u32,
    /// The one-based column of the tag, or 0 for a link in a header.
    pub column: u32,
    /// The kind of link.
    #[schemars(with = "String")]
    pub kind: LinkKind,
    /// The element that contains the link.
    pub element: String,
    /// The link text.
    pub text: String,
    /// The link as written in the page.
    pub raw: String,
    /// The target URL, including the fragment, or the link as written if it is not a valid URL.
    pub target: String,
    /// The final URL after redirects, if it differs from the target.
    pub final_url: Option<String>,
    /// The final HTTP status, if a response was received.
    pub status: Option<u16>,
    /// The redirect chain.
    pub redirects: Vec<Redirect>,
    /// The verdict, once there is one.
    pub verdict: Option<Verdict>,
    /// A machine-readable reason, such as `status_404`, `timeout_head`, `tls_expired` or `robots`.
    pub reason: String,
    /// A human-readable reason.
    pub detail: String,
    /// The number of attempts.
    pub attempts: u32,
    /// The timings of the check.
    pub timings: Timings,
    /// The time of the verdict.
    #[serde(with = "time::maybe")]
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub checked_at: Option<u64>,
}
