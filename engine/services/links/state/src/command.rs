//! The service's commands and outcomes, and the tasks and results exchanged between its outbox and its worker.

use crate::{CheckJob, JobId, JobOptions, Redirect, Status, Timings, Verdict};
use holdfast_web::{LinkKind, Scheme};
use serde::{Deserialize, Serialize};

/// The maximum number of start pages per job.
pub const MAX_STARTS: usize = 100;
/// The maximum URL length, in bytes.
pub const MAX_URL_BYTES: usize = 8 << 10;
/// The maximum number of redirects to follow from one link.
pub const MAX_REDIRECTS: usize = 10;

/// A command that modifies jobs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Creates and queues a job.
    Create(NewJob),
    /// Cancels a job. Its results are kept.
    Cancel {
        /// The job id.
        id: JobId,
        /// If set, the version that the job must have.
        version: Option<u64>,
    },
    /// Resumes a cancelled job, or restarts a failed one.
    Resume {
        /// The job id.
        id: JobId,
        /// If set, the version that the job must have.
        version: Option<u64>,
    },
    /// Deletes a job that has ended. Its results become invisible, and [`Sweep`](Command::Sweep) removes them later.
    Delete {
        /// The job id.
        id: JobId,
        /// If set, the version that the job must have.
        version: Option<u64>,
    },
    /// Starts the jobs that are due according to the log's clock.
    Tick,
    /// Removes a batch of the rows of deleted jobs.
    Sweep,
}

/// The parameters of a new job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewJob {
    /// The absolute start URLs.
    pub start_urls: Vec<String>,
    /// The job options.
    pub options: JobOptions,
    /// The start time in nanoseconds since the epoch, or `None` to start immediately.
    pub scheduled_for: Option<u64>,
    /// The repeat interval, measured from start to start.
    pub every_ms: Option<u64>,
}

/// The outcome of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The current state of the job.
    Job(Box<CheckJob>),
    /// The job was deleted.
    Deleted,
    /// The number of jobs that were started.
    Begun(u32),
    /// Rows of deleted jobs were removed. The value is true if none remain.
    Swept(bool),
}

/// The reason why a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum LinksError {
    /// The job does not exist.
    #[error("job {0} not found")]
    NotFound(JobId),
    /// The job's version differs from the expected one.
    #[error("the job has changed and is now at version {0}")]
    Changed(u64),
    /// The job's status does not allow the command.
    #[error("this operation is not allowed on a job that is {}", .0.name())]
    WrongStatus(Status),
    /// A parameter of a new job is invalid.
    #[error("{field}: {reason}")]
    Invalid {
        /// The name of the invalid field.
        field: String,
        /// The error message.
        reason: String,
    },
    /// There are too many jobs; old ones must be deleted first.
    #[error("the limit of {0} jobs is reached; delete old jobs first")]
    TooMany(u64),
}

/// The set of pages to crawl.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// The hosts of the start pages, including non-default ports.
    pub hosts: Vec<String>,
    /// Whether their subdomains are included.
    pub subdomains: bool,
    /// If set, only paths with this prefix are included.
    pub path_prefix: Option<String>,
}

impl Scope {
    /// Whether the page at `url` is crawled.
    pub fn contains(&self, url: &url::Url) -> bool {
        let host = authority(url);
        let is_host = self.hosts.iter().any(|allowed| {
            let parent = host.len().checked_sub(allowed.len() + 1);
            *allowed == host
                || (self.subdomains
                    && host.ends_with(allowed.as_str())
                    && parent.is_some_and(|dot| host.as_bytes()[dot] == b'.'))
        });
        let prefix = self.path_prefix.as_deref().unwrap_or("");
        is_host && url.path().starts_with(prefix)
    }
}

/// Returns the host, and the port if it is not the scheme's default.
pub fn authority(url: &url::Url) -> String {
    let host = url.host_str().unwrap_or("");
    match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}

/// A row of the outbox: one target to check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The job's number.
    pub job: i64,
    /// The target's id.
    pub target: i64,
    /// The URL to fetch, without a fragment.
    pub url: String,
    /// Whether this task follows redirects to the end, instead of making them separate targets.
    pub follow: bool,
    /// The page on which the target was first found; `None` for start pages and their redirect targets.
    pub referer: Option<String>,
    /// The target's links are extracted if it is within this scope, and never if `None`.
    pub scope: Option<Scope>,
    /// Whether to also read the sitemaps of the host. Only set for start pages.
    pub sitemaps: bool,
    /// The link kind, which determines the parser if the media type does not.
    pub kind: LinkKind,
    /// The number of retries, from the job options.
    pub retries: u32,
    /// The delay before the first retry, from the job options.
    pub retry_after_ms: u64,
    /// The minimum interval between requests to a host, from the job options.
    pub gap_ms: u64,
}

/// The result of a [`Task`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// The verdict.
    pub verdict: Verdict,
    /// The machine-readable reason.
    pub reason: String,
    /// The human-readable reason.
    pub detail: String,
    /// The final status.
    pub status: Option<u16>,
    /// The final URL after redirects.
    pub final_url: Option<String>,
    /// The redirects.
    pub redirects: Vec<Redirect>,
    /// The timings of the check.
    pub timings: Timings,
    /// The number of attempts.
    pub attempts: u32,
    /// The anchor names that fragments can refer to, or `None` if unknown.
    pub names: Option<Vec<String>>,
    /// Whether it was read as a page.
    pub is_page: bool,
    /// The links found in the target.
    pub links: Vec<Found>,
    /// The number of links that were omitted.
    pub left_out: u32,
    /// The redirect destination, if it is a separate target.
    pub onward: Option<Onward>,
}

impl Checked {
    /// Creates a result for a target that was not requested.
    pub fn unasked(reason: &str, detail: &str) -> Checked {
        Checked {
            verdict: Verdict::Unverifiable,
            reason: reason.to_owned(),
            detail: detail.to_owned(),
            status: None,
            final_url: None,
            redirects: Vec::new(),
            timings: Timings::default(),
            attempts: 0,
            names: None,
            is_page: false,
            links: Vec::new(),
            left_out: 0,
            onward: None,
        }
    }

    /// Marks the target as permanently moved to `url`.
    pub fn moved_to(self, url: &str) -> Checked {
        Checked {
            verdict: Verdict::Moved,
            reason: "permanent_redirect".into(),
            detail: format!("write {url} instead"),
            ..self
        }
    }
}

/// A separate target to which a target redirects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Onward {
    /// The destination has not been requested yet. Its verdict also applies to the redirecting target.
    Unasked(String),
    /// The chain set cookies, so it was followed. The destination without those cookies is a separate page.
    Followed(String),
}

/// A link on a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The zero-based index of the link within its page.
    pub ordinal: u32,
    /// Line of its tag.
    pub line: u32,
    /// Column of its tag.
    pub column: u32,
    /// The kind of link.
    pub kind: LinkKind,
    /// The element that contains the link.
    pub element: String,
    /// The link text.
    pub text: String,
    /// The link as written in the page.
    pub raw: String,
    /// The link target.
    pub target: FoundTarget,
}

/// The target of a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FoundTarget {
    /// An HTTP or HTTPS URL.
    Web {
        /// The URL without a fragment.
        url: String,
        /// The fragment.
        fragment: Option<String>,
    },
    /// A URL with a scheme that cannot be fetched.
    Other(Scheme),
    /// An invalid URL.
    Invalid(String),
}

/// Whether links of this kind are absolute URLs. Their text is omitted if it equals the target.
pub fn is_complete(kind: LinkKind) -> bool {
    matches!(
        kind,
        LinkKind::SitemapPage | LinkKind::SitemapImage | LinkKind::SitemapVideo
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_matches_by_host_and_path_prefix() {
        let mut scope = Scope {
            hosts: vec!["a.test".into(), "b.test:8080".into()],
            subdomains: false,
            path_prefix: Some("/docs/".into()),
        };
        let check =
            |scope: &Scope, url: &str| scope.contains(&url::Url::parse(url).expect("a URL"));
        assert!(check(&scope, "https://a.test/docs/x"));
        assert!(!check(&scope, "https://a.test/other"));
        assert!(!check(&scope, "https://a.test:8443/docs/x"));
        assert!(check(&scope, "http://b.test:8080/docs/"));
        assert!(!check(&scope, "http://w.a.test/docs/"));
        scope.subdomains = true;
        assert!(check(&scope, "http://w.a.test/docs/"));
        assert!(!check(&scope, "http://wa.test/docs/"));
    }
}
