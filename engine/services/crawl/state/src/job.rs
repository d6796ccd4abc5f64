//! The API and storage representations of crawl jobs.

use crate::{
    Options,
    command::Note,
    frontier::{NEW, Queue, SCHEDULED},
    unreadable,
};
use holdfast_tables::{Change, Reader, Row, SqlError, params};
use holdfast_units::format_bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

/// The state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CrawlStatus")]
pub enum Status {
    /// The job is fetching pages, or waiting to revisit them.
    #[default]
    Running,
    /// The job is paused until it is resumed.
    Paused,
    /// The job has fetched all pages or exhausted a budget.
    Finished,
    /// The job ended without fetching any page.
    Failed,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(["running", "paused", "finished", "failed"][*self as usize])
    }
}

/// One kind of issue that a job encountered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CrawlNote")]
pub struct Noted {
    /// A description of the issue.
    pub what: String,
    /// The number of occurrences.
    pub count: u64,
    /// The first occurrence.
    pub example: String,
}

/// A crawl of one or more sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CrawlJob {
    /// The job ID.
    pub id: String,
    /// The first start URL.
    pub url: String,
    /// The job's state.
    pub status: Status,
    /// The priority. Jobs with a higher value are scheduled first.
    pub priority: i32,
    /// The start time (RFC 3339).
    pub created_at: String,
    /// The time of the latest result.
    pub updated_at: Option<String>,
    /// The end time.
    pub finished_at: Option<String>,
    /// The reason why the job stopped early or a start page could not be fetched.
    pub reason: Option<String>,
    /// Whether the job paused itself because of the error in `reason`.
    pub is_stuck: bool,
    /// The host that the job is waiting for, and the time when the wait ends.
    pub waits: Option<String>,
    /// The number of URLs fetched.
    pub pages: u64,
    /// The number of URLs that redirect.
    pub redirects: u64,
    /// The number of URLs that could not be fetched.
    pub failed: u64,
    /// The number of URLs disallowed by robots.txt.
    pub forbidden: u64,
    /// The number of URLs not yet visited.
    pub waiting: u64,
    /// The number of repeat visits to URLs.
    pub revisits: u64,
    /// The number of revisits that found a changed page.
    pub changes: u64,
    /// The total size of all downloaded bodies, in bytes.
    pub bytes: u64,
    /// Links that were not followed and pages that were only partly read, grouped by kind.
    pub notes: BTreeMap<String, Noted>,
    /// The job's options. Only the first start URL is included.
    pub options: Options,
}

impl CrawlJob {
    /// Returns a one-line summary of the job's results.
    pub fn totals(&self) -> String {
        let further = [
            (self.redirects, "redirects"),
            (self.failed, "failed"),
            (self.forbidden, "forbidden"),
            (self.waiting, "waiting"),
            (self.revisits, "revisits"),
            (self.changes, "changes"),
        ];
        let further = further.iter().filter(|(count, _)| *count > 0);
        let further: String = further
            .map(|(count, description)| format!(", {count} {description}"))
            .collect();
        format!(
            "{} pages, {}{further}",
            self.pages,
            format_bytes(self.bytes)
        )
    }

    /// Formats the job's notes, one per line.
    pub fn report(&self) -> String {
        let line =
            |note: &Noted| format!("{}: {}, such as {}\n", note.what, note.count, note.example);
        self.notes.values().map(line).collect()
    }

    /// Retracts a note for a URL.
    pub(crate) fn retract(&mut self, note: Note, url: &str) {
        let name = note.words().0;
        match self.notes.get_mut(name) {
            Some(noted) if noted.count > 1 => {
                noted.count -= 1;
                if noted.example.split(' ').next() == Some(url) {
                    "those in the list of pages".clone_into(&mut noted.example);
                }
            }
            _ => drop(self.notes.remove(name)),
        }
    }

    /// Adds `count` cases to the summary.
    pub fn note(&mut self, note: Note, count: u64, example: &str) {
        let (name, description) = note.words();
        let noted = self.notes.entry(name.to_owned()).or_insert_with(|| Noted {
            what: description.to_owned(),
            count: 0,
            example: example[..example.floor_char_boundary(300)].to_owned(),
        });
        noted.count += count;
    }
}

/// The stored form of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Job {
    /// The row ID.
    #[serde(skip)]
    pub number: i64,
    /// The job as the API returns it.
    #[serde(rename = "told")]
    pub info: CrawlJob,
    /// The number of root URLs.
    pub roots: usize,
    /// The first root URL, after redirects.
    pub home: String,
    /// The number of URLs that count against the budget.
    pub fetched: i64,
    /// The number of URLs that await a retry.
    pub retrying: i64,
    /// The accumulated run time.
    pub ran: i64,
    /// The epoch and the clock at which `ran` was last updated.
    pub ticked: Option<(i64, i64)>,
    /// Whether the job ended because it exhausted a budget.
    pub is_spent: bool,
    /// The lengths of the job's archives, keyed by node and file name.
    pub archived: BTreeMap<String, u64>,
    /// Set while the queues of a resumed job are being rescanned.
    pub reopening: Option<Reopening>,
    /// Incremented whenever the sitemap may have changed.
    pub version: u64,
    /// The state of a job that renders pages or has an index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension: Option<Extension>,
}

/// The progress of rescanning a resumed job's queues.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reopening {
    /// Whether the pages are to be fetched again.
    pub refetches: bool,
    /// The last completed queue.
    pub queue: String,
    /// The last URL processed in the next queue.
    pub url: String,
}

impl Job {
    fn read(row: &Row<'_>) -> Result<Job, SqlError> {
        let job = serde_json::from_str(row.get_ref(1)?.as_str()?).map_err(unreadable)?;
        Ok(Job {
            number: row.get(0)?,
            ..job
        })
    }

    /// Returns the job with this ID.
    pub fn by_id(reader: Reader<'_>, id: &str) -> Result<Option<Job>, SqlError> {
        reader.first(
            "SELECT number, job FROM crawl_crawls WHERE name = ?1 AND is_job = 1",
            [id],
            Job::read,
        )
    }

    /// Returns the job with this row ID.
    pub fn by_number(reader: Reader<'_>, number: i64) -> Result<Option<Job>, SqlError> {
        let sql = "SELECT number, job FROM crawl_crawls WHERE number = ?1 AND job IS NOT NULL";
        reader.first(sql, [number], Job::read)
    }

    /// Returns the running jobs.
    pub fn running(reader: Reader<'_>) -> Result<Vec<Job>, SqlError> {
        reader.all(
            "SELECT number, job FROM crawl_crawls WHERE is_running ORDER BY number",
            [],
            Job::read,
        )
    }

    /// Writes the job back.
    pub fn save(&self, change: &Change<'_>) -> Result<(), SqlError> {
        let json = serde_json::to_string(self).map_err(unreadable)?;
        let sql = "UPDATE crawl_crawls SET is_running = ?2, job = ?3 WHERE number = ?1";
        change
            .execute(
                sql,
                params![self.number, self.info.status == Status::Running, json],
            )
            .map(drop)
    }

    /// Returns the URLs that define the scope.
    pub fn root_urls(&self, reader: Reader<'_>) -> Result<Vec<String>, SqlError> {
        reader.all(
            "SELECT url FROM crawl_roots WHERE crawl = ?1 ORDER BY url",
            [self.number],
            |row| row.get(0),
        )
    }

    /// Returns the number of new URLs that the budgets allow for a queue, given `in_flight` URLs in flight in other queues.
    pub fn remaining_budget(&self, queue: &Queue, in_flight: usize) -> usize {
        let options = &self.info.options;
        let of_job = (options.page_limit() - self.fetched - in_flight as i64).max(0);
        queue
            .remaining_budget(options.max_pages_per_host.map_or(0, i64::from))
            .min(of_job as usize)
    }

    /// Writes back a queue. Its new URLs count as due only while budget remains.
    pub fn save_queue(&self, change: &Change<'_>, queue: &Queue) -> Result<(), SqlError> {
        match self.remaining_budget(queue, 0) {
            0 => queue.save(change, &[SCHEDULED]),
            _ => queue.save(change, &[SCHEDULED, NEW]),
        }
    }
}

/// Reads a job by its id.
pub fn find(reader: Reader<'_>, id: &str) -> Result<Option<CrawlJob>, SqlError> {
    Ok(Job::by_id(reader, id)?.map(|job| job.info))
}

/// Reads the newest jobs whose ids come before `before`.
pub fn newest(
    reader: Reader<'_>,
    before: Option<&str>,
    limit: usize,
) -> Result<Vec<CrawlJob>, SqlError> {
    let sql = "SELECT number, job FROM crawl_crawls WHERE name < ?1 AND is_job = 1 ORDER BY name DESC LIMIT ?2";
    reader.all(sql, params![before.unwrap_or("~"), limit as i64], |row| {
        Ok(Job::read(row)?.info)
    })
}

/// The part of a job's state that only an [`ExtendedCommand`](crate::extended::ExtendedCommand) creates.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Extension {
    /// Whether pages are rendered in Chromium.
    pub renders: bool,
    /// The job's `version` with which its index was last reconciled.
    pub indexed: Option<u64>,
    /// Whether the job fetches no more, and only waits for its index.
    pub is_ending: bool,
}
