//! The commands in the crawler's log. New variants and fields may only be appended.

use crate::{CrawlJob, foreign};
use holdfast_tables::rejection::{Class, Rejection};
use holdfast_web::sitemap::Facts;
use serde::{Deserialize, Serialize};

/// A command for [`Crawls`](crate::Crawls). Options are JSON, so that later versions can add fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Starts a job with these [checked](crate::Options::checked) options.
    Start(String),
    /// Pauses a job.
    Pause {
        /// The job id.
        job: String,
        /// The reason, if the pause was not requested through the API.
        reason: Option<String>,
    },
    /// Resumes a job that is paused or has exhausted a budget. Any other job that has ended recrawls its pages.
    Resume {
        /// The job id.
        job: String,
        /// Replacement options. The start URLs are not replaced.
        options: Option<String>,
    },
    /// Deletes a job.
    Delete(String),
    /// Makes a node the active crawler. Results from previous crawlers are rejected from now on.
    Begin {
        /// The node id.
        node: u64,
        /// The node's wall clock, in milliseconds.
        wall: i64,
    },
    /// Records results from the active crawler. An empty batch only confirms that the node is still the active crawler.
    Record(Results),
    /// Does one batch of the deferred work from deletions and resumed jobs.
    Sweep,
    /// A call from a URLFrontier client.
    Foreign(foreign::Call),
}

/// The outcome of a [`Command`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Done {
    /// No result.
    Nothing,
    /// The job, in JSON.
    Job(String),
    /// The response to [`Command::Begin`].
    Begun {
        /// The epoch that the node must attach to its results.
        epoch: i64,
        /// The crawler's clock, which is monotonic.
        clock: i64,
        /// Whether another node may still have requests in flight.
        must_wait: bool,
    },
    /// The response to a URLFrontier client.
    Foreign(foreign::ForeignReply),
}

impl Done {
    /// Returns the job that the command applied to.
    pub fn job(&self) -> Option<CrawlJob> {
        match self {
            Done::Job(json) => serde_json::from_str(json).ok(),
            _ => None,
        }
    }
}

/// The reason why a command was rejected.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum CrawlError {
    /// The job does not exist.
    #[error("job {0} not found; list jobs with `engine crawl list`")]
    NoJob(String),
    /// The job's status, or the number of running jobs, does not allow the command.
    #[error("{0}")]
    NotNow(String),
    /// Another node has taken over the crawl.
    #[error("another node has taken over the crawl")]
    Fenced,
}

/// A batch of results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Results {
    /// The epoch of the worker that sends the batch.
    pub epoch: i64,
    /// The worker's node.
    pub node: u64,
    /// The crawler's clock, in milliseconds.
    pub clock: i64,
    /// The reports, each with its job number.
    pub reports: Vec<(i64, Report)>,
    /// For jobs that archive: the job number, the archive, and its length including these results.
    pub archived: Vec<(i64, String, u64)>,
}

/// An event in a job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Report {
    /// Links were found.
    Found(Found),
    /// A host's robots.txt was requested.
    Robots {
        /// The host's queue.
        queue: i64,
        /// The result.
        copy: RobotsCopy,
    },
    /// A URL was visited.
    Visited(Box<Visited>),
    /// A queue is released, and its host must not be contacted for `pause` milliseconds.
    Left {
        /// The queue.
        queue: i64,
        /// The pause, in milliseconds.
        pause: i64,
    },
    /// Something is added to the job's summary.
    Noted {
        /// What happened.
        note: Note,
        /// How often it happened.
        count: u64,
        /// One case.
        example: String,
    },
    /// A host requires a longer delay than usual.
    SlowDown {
        /// The host.
        host: String,
        /// The delay, in milliseconds.
        pause: i64,
    },
}

/// The reason for fetching a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// A start URL, or the target of its redirect. These define the crawl scope.
    Root,
    /// A page.
    Page,
    /// A resource of a page, such as an image.
    Asset,
    /// A sitemap.
    List,
    /// A guessed sitemap location. A missing file is not an error.
    Guess,
}

impl Kind {
    /// Returns the kind with this stored number, or else `Page`.
    pub fn of(number: usize) -> Kind {
        let all = [Kind::Root, Kind::Page, Kind::Asset, Kind::List, Kind::Guess];
        all.get(number).copied().unwrap_or(Kind::Page)
    }

    /// Returns whether the URL is a list of other URLs, such as a sitemap.
    pub fn is_list(self) -> bool {
        self >= Kind::List
    }
}

/// Links found in one source.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    /// The depth of the links.
    pub depth: u32,
    /// The share of PageRank that each link receives.
    pub cash: i64,
    /// The page on which they were found.
    pub trail: Trail,
    /// The links.
    pub links: Vec<Link>,
}

/// A link for the frontier.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Link {
    /// The target.
    pub url: String,
    /// The kind of the target.
    pub kind: Kind,
    /// The family that the target counts against.
    pub family: Option<Family>,
    /// Whether a sitemap reports a recent change.
    pub is_fresh: bool,
}

/// A group of URLs of which only a limited number are followed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Family {
    /// The family's identifier.
    pub name: i64,
    /// The number of URLs that are followed.
    pub limit: u32,
    /// The note for those beyond the limit.
    pub note: Note,
}

/// Information about the page on which a URL was first found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trail {
    /// The page's fingerprint.
    pub print: Option<Print>,
    /// The number of consecutive pages that resembled their predecessor.
    pub alike: u16,
    /// The number of consecutive redirects.
    pub redirects: u8,
}

/// The fingerprint of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Print {
    /// The SimHash of the text.
    pub simhash: i64,
    /// The number of words.
    pub words: u32,
    /// A hash of the page's images and link count.
    pub shape: u16,
}

impl Print {
    /// Returns whether two pages have nearly the same text.
    pub fn has_words_of(self, other: Print) -> bool {
        let words = |print: Print| holdfast_web::soft404::Fingerprint {
            simhash: print.simhash.cast_unsigned(),
            words: print.words,
        };
        words(self).is_near(words(other))
    }
}

/// The result of fetching robots.txt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RobotsCopy {
    /// The expiry time, on the crawler's clock.
    pub until: i64,
    /// The file (empty if the host has none), or the error that prevented fetching it.
    pub file: Result<bytes::Bytes, String>,
}

/// The result for one URL.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Visited {
    /// The URL's queue.
    pub queue: i64,
    /// The URL.
    pub url: String,
    /// The wall clock, in milliseconds.
    pub wall: i64,
    /// The URL's PageRank at the time it was distributed to its links.
    pub cash: i64,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// What happened.
    pub visit: Visit,
}

/// The outcome of a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Visit {
    /// The body was read.
    Read(Read),
    /// The page has not changed.
    Unchanged,
    /// The URL redirects to this one.
    Redirected(String),
    /// robots.txt forbids the URL.
    Forbidden,
    /// A transient failure; a retry may succeed.
    Missed(String),
    /// There is no response, and a retry would not help.
    Unasked(String),
    /// The request failed for this reason.
    Failed(String),
    /// The job's options have changed and now exclude the URL.
    Excluded,
}

/// A page that was read.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Read {
    /// The media type.
    pub media: String,
    /// The size of the body.
    pub bytes: u64,
    /// A hash of the visible text.
    pub content: u64,
    /// The validators for the next request.
    pub validators: Validators,
    /// The modification time from the response header, in milliseconds.
    pub modified: Option<i64>,
    /// The fingerprint.
    pub print: Option<Print>,
    /// Set if the page is eligible for a sitemap.
    pub facts: Option<Facts>,
}

/// The validator headers for conditional requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validators {
    /// The `ETag` header.
    pub etag: Option<String>,
    /// The `Last-Modified` header.
    pub last_modified: Option<String>,
}

/// A category of findings in a job's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Note {
    /// A link is out of scope.
    Outside,
    /// `exclude` or `include` rules out a link.
    Excluded,
    /// A link is beyond the maximum depth.
    TooDeep,
    /// A link is marked `nofollow`.
    Nofollow,
    /// A path repeats itself, or is too long.
    TrapShape,
    /// A link leads further into an endless calendar.
    TrapCalendar,
    /// One path has too many queries.
    TrapFilters,
    /// A long chain of pages looks the same.
    TrapAlike,
    /// A chain of redirects is too long.
    TrapRedirects,
    /// A link is not a URL.
    BadLink,
    /// A page was truncated at the size limit.
    Truncated,
    /// A page's text may be garbled.
    Charset,
    /// A page has broken or excessive markup.
    Markup,
    /// A page needs JavaScript.
    Scripted,
    /// A crawl delay was reduced to the upper bound.
    DelayCut,
    /// A page has nearly the text of an earlier one.
    Similar,
    /// A request failed permanently.
    Failed,
    /// robots.txt forbids a URL.
    Forbidden,
    /// A link was dropped, because far more URLs wait than the budget allows.
    FrontierFull,
}

impl Note {
    /// Returns the machine-readable name and the human-readable description.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Note::Outside => ("outside", "links out of the scope"),
            Note::Excluded => ("excluded", "links that exclude or include rule out"),
            Note::TooDeep => ("too-deep", "links beyond the greatest depth"),
            Note::Nofollow => ("nofollow", "links marked nofollow"),
            Note::TrapShape => (
                "trap-shape",
                "trap: paths that repeat themselves or are too long",
            ),
            Note::TrapCalendar => (
                "trap-calendar",
                "trap: links further into an endless calendar",
            ),
            Note::TrapFilters => (
                "trap-filters",
                "trap: links beyond 10,000 queries of one path",
            ),
            Note::TrapAlike => ("trap-alike", "trap: chains of 100 pages that look the same"),
            Note::TrapRedirects => ("trap-redirects", "trap: chains of 20 redirects"),
            Note::BadLink => ("bad-link", "links that are no URL"),
            Note::Truncated => ("truncated", "pages that were cut at the size limit"),
            Note::Charset => (
                "charset",
                "pages with bytes that their charset does not have",
            ),
            Note::Markup => (
                "markup",
                "pages with broken or excessive markup, read in part",
            ),
            Note::Scripted => ("scripted", "pages that need JavaScript, which is not run"),
            Note::DelayCut => ("delay-cut", "crawl delays that were cut to the upper bound"),
            Note::Similar => ("similar", "pages with nearly the words of an earlier one"),
            Note::Failed => ("failed", "requests that failed for good"),
            Note::Forbidden => ("forbidden", "URLs that robots.txt forbids"),
            Note::FrontierFull => (
                "frontier-full",
                "links dropped, since far more wait than the budget allows",
            ),
        }
    }
}

impl Rejection for CrawlError {
    fn classify(self) -> (Class, String) {
        let class = match self {
            CrawlError::NoJob(_) => Class::NotFound,
            CrawlError::NotNow(_) | CrawlError::Fenced => Class::Conflict,
        };
        (class, self.to_string())
    }
}
