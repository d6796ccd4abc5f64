//! The commands in the crawler's log. Variants and members are only ever added at the end.

use crate::{CrawlJob, foreign};
use holdfast_web::sitemap::Facts;
use serde::{Deserialize, Serialize};

/// A command for [`Crawls`](crate::Crawls). Options are JSON, so that later versions can add some.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Starts a job with these [checked](crate::Options::checked) options.
    Start(String),
    /// Pauses a job.
    Pause {
        /// Its id.
        job: String,
        /// The cause, if nobody has asked for it.
        reason: Option<String>,
    },
    /// Lets a paused job go on, or one that has used up a budget. Any other job that has ended visits its pages again.
    Resume {
        /// Its id.
        job: String,
        /// Options in place of its own, except for the start URLs.
        options: Option<String>,
    },
    /// Deletes a job.
    Delete(String),
    /// A node begins to crawl. From now on the results of earlier ones are refused.
    Begin {
        /// Its number.
        node: u64,
        /// Its wall clock, in milliseconds.
        wall: i64,
    },
    /// Results of the node that crawls. Without any, it only confirms that this node still does.
    Record(Results),
    /// Does a piece of the work that deletions and resumed jobs have left.
    Sweep,
    /// A call of a URLFrontier client.
    Foreign(foreign::Call),
}

/// The outcome of a [`Command`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Done {
    /// There is nothing to tell.
    Nothing,
    /// The job, in JSON.
    Job(String),
    /// The answer to [`Command::Begin`].
    Begun {
        /// The number for the node's results.
        epoch: i64,
        /// The crawler's clock. It never goes back.
        clock: i64,
        /// True if another node may still have requests under way.
        must_wait: bool,
    },
    /// The answer to a URLFrontier client.
    Foreign(foreign::Answer),
}

impl Done {
    /// The job that a command was about.
    pub fn job(&self) -> Option<CrawlJob> {
        match self {
            Done::Job(json) => serde_json::from_str(json).ok(),
            _ => None,
        }
    }
}

/// The reason why a command was refused.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum CrawlError {
    /// The job does not exist.
    #[error("job {0} not found; list jobs with `engine crawl list`")]
    NoJob(String),
    /// The job's status, or the number of running jobs, does not allow it.
    #[error("{0}")]
    NotNow(String),
    /// Another node crawls now.
    #[error("another node has taken over the crawl")]
    Fenced,
}

/// A batch of results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Results {
    pub(crate) epoch: i64,
    pub(crate) node: u64,
    pub(crate) clock: i64,
    /// Each with the number of its job.
    pub(crate) reports: Vec<(i64, Report)>,
    /// For some jobs, an archive and its length with these results.
    pub(crate) archived: Vec<(i64, String, u64)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    Found(Found),
    Robots {
        queue: i64,
        copy: RobotsCopy,
    },
    Visited(Box<Visited>),
    /// A queue is done with for now, and its host is owed so many milliseconds.
    Left {
        queue: i64,
        pause: i64,
    },
    Noted {
        note: Note,
        count: u64,
        example: String,
    },
    /// A host is owed a longer pause than usual.
    SlowDown {
        host: String,
        pause: i64,
    },
}

/// The reason for fetching a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// A start URL, or the target of its redirect. The scope is measured from these.
    Root,
    Page,
    Asset,
    /// A sitemap.
    List,
    /// A place where a sitemap may be. It is no fault if there is none.
    Guess,
}

impl Kind {
    pub fn of(number: usize) -> Kind {
        let all = [Kind::Root, Kind::Page, Kind::Asset, Kind::List, Kind::Guess];
        all.get(number).copied().unwrap_or(Kind::Page)
    }

    pub fn is_list(self) -> bool {
        self >= Kind::List
    }
}

/// Links from one place.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Found {
    pub depth: u32,
    /// The share of PageRank that each gets.
    pub cash: i64,
    pub trail: Trail,
    pub links: Vec<Link>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Link {
    pub url: String,
    pub kind: Kind,
    pub family: Option<Family>,
    /// A sitemap says that it has changed lately.
    pub is_fresh: bool,
}

/// URLs of which only so many are followed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Family {
    pub name: i64,
    pub most: u32,
    pub note: Note,
}

/// The page on which a URL was found first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trail {
    pub print: Option<Print>,
    /// The number of pages in a row that looked like the one before.
    pub alike: u16,
    /// The number of redirects in a row.
    pub redirects: u8,
}

/// The look of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Print {
    pub simhash: i64,
    pub words: u32,
    /// A hash of its images and of the number of its links.
    pub shape: u16,
}

impl Print {
    pub fn has_words_of(self, other: Print) -> bool {
        let words = |print: Print| holdfast_web::soft404::Fingerprint {
            simhash: print.simhash.cast_unsigned(),
            words: print.words,
        };
        words(self).is_near(words(other))
    }
}

/// The answer to a request for robots.txt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RobotsCopy {
    /// The crawler's clock when it has to be read again.
    pub until: i64,
    /// The file, empty if the host has none; or why it is not known.
    pub file: Result<bytes::Bytes, String>,
}

/// The result for one URL.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Visited {
    pub queue: i64,
    pub url: String,
    /// The wall clock, in milliseconds.
    pub wall: i64,
    /// The PageRank that it had when its links got their shares.
    pub cash: i64,
    pub status: Option<u16>,
    pub visit: Visit,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Visit {
    Read(Read),
    Unchanged,
    Redirected(String),
    Forbidden,
    /// It may work at the next attempt.
    Missed(String),
    /// There is no response, and a retry would not help.
    Unasked(String),
    Failed(String),
    /// The job's options have changed, and rule it out.
    Excluded,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Read {
    pub media: String,
    pub bytes: u64,
    /// A hash of the visible text.
    pub content: u64,
    pub validators: Validators,
    /// The time of the last change by the server's header, in milliseconds.
    pub modified: Option<i64>,
    pub print: Option<Print>,
    /// Set if it can be in a sitemap.
    pub facts: Option<Facts>,
}

/// The headers by which a server can tell that a page has not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Validators {
    pub etag: Option<String>,
    pub last_modified: Option<String>,
}

/// Something that a job's report tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Note {
    Outside,
    Excluded,
    TooDeep,
    Nofollow,
    TrapShape,
    TrapCalendar,
    TrapFilters,
    TrapAlike,
    TrapRedirects,
    BadLink,
    Truncated,
    Charset,
    Markup,
    Scripted,
    DelayCut,
    Similar,
    Failed,
    Forbidden,
    FrontierFull,
}

impl Note {
    /// Its name for programs, and its words for people.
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
