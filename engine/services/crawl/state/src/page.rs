//! The stored record of a URL that a job has visited.

use crate::{command::Validators, date, decode, rules::origin};
use holdfast_tables::{Reader, SqlError, params};
use holdfast_web::sitemap::Frequency;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The PageRank of a page with no inbound links.
pub(crate) const UNIT: i64 = 1 << 16;

/// The time in milliseconds after which an unchanged page gets a `changefreq`.
const STEADY: i64 = 3 * 86_400_000;

/// The result of the latest visit to a URL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CrawlOutcome")]
pub enum Outcome {
    /// The URL was fetched.
    #[default]
    Read,
    /// The URL redirects to another URL.
    Redirected,
    /// The URL could not be fetched.
    Failed,
    /// The URL is disallowed by robots.txt.
    Forbidden,
    /// The URL was fetched and is a sitemap.
    Sitemap,
    /// The URL is excluded by a later change to the job's options.
    Excluded,
}

impl Outcome {
    /// Returns the name used in JSON.
    pub fn name(self) -> &'static str {
        [
            "read",
            "redirected",
            "failed",
            "forbidden",
            "sitemap",
            "excluded",
        ][self as usize]
    }
}

/// The stored form of a visited URL. Times are wall-clock milliseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Page {
    /// The outcome.
    pub outcome: Outcome,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The detail of the outcome, such as an error.
    pub detail: Option<String>,
    /// The media type.
    pub media: String,
    /// The size of the body.
    pub bytes: u64,
    /// The title.
    pub title: Option<String>,
    /// An earlier page with nearly the same text.
    pub similar_to: Option<String>,
    /// A hash of the visible text.
    pub content: u64,
    /// The validators for the next request.
    pub validators: Validators,
    /// Whether the body is in an archive. It is stored, but not read.
    pub is_archived: bool,
    /// The time of the first visit, in milliseconds.
    pub first_at: i64,
    /// The time of the last visit.
    pub fetched_at: i64,
    /// The modification time, if known.
    pub modified_at: Option<i64>,
    /// The number of visits.
    pub visits: u32,
    /// The number of visits that found a change.
    pub changes: u32,
    /// The interval until the next visit.
    pub interval: i64,
}

impl Page {
    /// Returns the page with this row ID.
    pub fn find(reader: Reader<'_>, id: Option<i64>) -> Result<Option<Page>, SqlError> {
        let Some(id) = id else { return Ok(None) };
        reader.first("SELECT page FROM crawl_pages WHERE id = ?1", [id], |row| {
            decode(row.get_ref(0)?.as_blob()?)
        })
    }

    /// Returns the page's change frequency, once it has been observed for long enough.
    pub fn frequency(&self) -> Option<Frequency> {
        let watched = (self.fetched_at - self.first_at).max(0);
        let between = match self.changes {
            0 => (watched >= STEADY).then_some(2 * watched),
            changes => Some(watched / i64::from(changes)),
        };
        between.map(|millis| Frequency::of(millis as u64 / 1000))
    }
}

/// A URL that a job has visited.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CrawledPage {
    /// A sequence number, in order of first visit.
    pub number: u64,
    /// The URL.
    pub url: String,
    /// The result of the latest visit.
    pub outcome: Outcome,
    /// The HTTP status of the latest visit.
    pub status: Option<u16>,
    /// The redirect target, or the cause of the failure.
    pub detail: Option<String>,
    /// The media type.
    pub media_type: String,
    /// The number of body bytes read.
    pub bytes: u64,
    /// The page title.
    pub title: Option<String>,
    /// The number of links on the shortest known path from a start page.
    pub depth: u32,
    /// The estimated PageRank; 1 for a page with no inbound links.
    pub rank: f64,
    /// An earlier page on the same host of which this one is a near-duplicate.
    pub similar_to: Option<String>,
    /// The time of the latest visit (RFC 3339).
    pub fetched_at: String,
    /// The time when the text last changed, if known.
    pub modified_at: Option<String>,
    /// The number of visits.
    pub visits: u32,
    /// The number of visits that found the page changed.
    pub changes: u32,
}

/// Reads a job's pages with numbers greater than `after`. Returns an empty list if the job does not exist.
pub fn pages_after(
    reader: Reader<'_>,
    job: &str,
    after: u64,
    limit: usize,
) -> Result<Vec<CrawledPage>, SqlError> {
    let sql = "SELECT id, url, page, crawl FROM crawl_pages \
               WHERE crawl = (SELECT number FROM crawl_crawls WHERE name = ?1 AND is_job = 1) AND id > ?2 ORDER BY id LIMIT ?3";
    reader.all(sql, params![job, after.cast_signed(), limit as i64], |row| {
        let (url, page): (String, Page) = (row.get(1)?, decode(row.get_ref(2)?.as_blob()?)?);
        let (depth, cash): (u32, i64) = reader.one(
            "SELECT depth, cash FROM crawl_urls \
             WHERE queue = (SELECT id FROM crawl_queues WHERE crawl = ?1 AND key = ?2) AND url = ?3",
            params![row.get::<_, i64>(3)?, origin(&url), url],
            |row| Ok((row.get(0)?, row.get(1)?)),
        )?;
        Ok(CrawledPage {
            number: row.get::<_, i64>(0)?.cast_unsigned(),
            url,
            outcome: page.outcome,
            status: page.status,
            detail: page.detail,
            media_type: page.media,
            bytes: page.bytes,
            title: page.title,
            depth,
            rank: (cash * 100 / UNIT) as f64 / 100.0,
            similar_to: page.similar_to,
            fetched_at: date(page.fetched_at),
            modified_at: page.modified_at.map(date),
            visits: page.visits,
            changes: page.changes,
        })
    })
}
