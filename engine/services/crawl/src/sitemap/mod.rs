//! Turns the pages of a job into a sitemap.

pub(crate) mod orphans;

use crate::{CrawlError, CrawlHandle, date, decode, job::Job, page::Page, rules::origin};
use bytes::Bytes;
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_host::{BoxFuture, Host, Moment};
use holdfast_planted::planted;
use holdfast_tables::{Reader, SqlError, TablesHandle, params};
use holdfast_web::sitemap::{Facts, File, Gzip, Summary, Survey, Writer, url_hash};
use orphans::{LinkGraph, Node};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::sync::Mutex;
use url::Url;

/// The maximum number of pages per read.
const PAGES: i64 = 1000;
/// The minimum interval between rebuilds of a running job's sitemap.
const REFRESH: Duration = Duration::from_secs(10);
/// The maximum number of sitemaps that a node caches in memory.
const MAX_CACHED: usize = 16;

/// The files of a sitemap.
#[derive(Debug)]
pub struct Sitemap {
    /// The URL of the directory where the sitemap is to be published.
    pub base: Url,
    /// File names and contents, with `sitemap.xml` last.
    pub files: Vec<(String, Bytes)>,
    /// The totals.
    pub summary: Summary,
}

/// A page that may be listed.
struct Listed {
    url: String,
    page: Page,
    facts: Facts,
}

/// A cursor over a job's pages.
#[derive(Clone, Debug)]
struct PageCursor {
    job: i64,
    origin: String,
    after: String,
}

impl PageCursor {
    /// Reads the next pages in URL order.
    fn read(&self, reader: Reader<'_>) -> Result<Vec<Listed>, SqlError> {
        let sql = "SELECT u.url, p.page, p.facts FROM crawl_urls u CROSS JOIN crawl_pages p ON p.id = u.page \
                   WHERE u.queue = (SELECT id FROM crawl_queues WHERE crawl = ?1 AND key = ?2) AND u.url > ?3 \
                   AND p.facts IS NOT NULL ORDER BY u.url LIMIT ?4";
        reader.all(
            sql,
            params![self.job, self.origin, self.after, PAGES],
            |row| {
                let page = decode(row.get_ref(1)?.as_blob()?)?;
                let facts = decode(row.get_ref(2)?.as_blob()?)?;
                Ok(Listed {
                    url: row.get(0)?,
                    page,
                    facts,
                })
            },
        )
    }
}

/// Builds a job's sitemap from a replica's tables. `base` defaults to the root of the first start URL's host.
pub fn of_job<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
    id: &'a str,
    base: Option<Url>,
    gzip: Gzip,
) -> BoxFuture<'a, Result<Sitemap, Problem>> {
    Box::pin(async move {
        let job = find_job(tables, id).await?;
        let read = |cursor: PageCursor| read_tables(tables, move |reader| cursor.read(reader));
        build(host, &job, base, gzip, &BTreeSet::new(), read).await
    })
}

/// Like [`of_job`], for the finished job of a [standalone](crate::Worker::standalone) worker. It omits the pages that
/// only an earlier run found a link to.
pub fn of_standalone_job<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
    id: &'a str,
    base: Option<Url>,
    gzip: Gzip,
) -> BoxFuture<'a, Result<Sitemap, Problem>> {
    Box::pin(async move {
        let job = find_job(tables, id).await?;
        let number = job.number;
        let mut graph = LinkGraph::default();
        let mut after = 0;
        loop {
            let read = move |reader: Reader<'_>| Node::after(reader, number, after, PAGES);
            let nodes = read_tables(tables, read).await?;
            let Some(last) = nodes.last() else { break };
            after = last.id;
            nodes.into_iter().for_each(|node| graph.add(node));
        }

        let orphans = host.blocking(move |_| graph.orphans()).await;
        let read = |cursor: PageCursor| read_tables(tables, move |reader| cursor.read(reader));
        build(host, &job, base, gzip, &orphans, read).await
    })
}

async fn read_tables<T: Send + 'static>(
    tables: &TablesHandle,
    read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
) -> Result<T, Problem> {
    let result = tables
        .read(holdfast_replica::Consistency::Stale, read)
        .await;
    result.map_err(|error| Problem::new(ProblemKind::Unavailable, error.to_string()))
}

async fn find_job(tables: &TablesHandle, id: &str) -> Result<Job, Problem> {
    let name = id.to_owned();
    let job = read_tables(tables, move |reader| Job::by_id(reader, &name)).await?;
    Ok(job.ok_or_else(|| CrawlError::NoJob(id.to_owned()))?)
}

async fn build<F: Future<Output = Result<Vec<Listed>, Problem>>>(
    host: &Host,
    job: &Job,
    base: Option<Url>,
    gzip: Gzip,
    orphans: &BTreeSet<u64>,
    read: impl Fn(PageCursor) -> F,
) -> Result<Sitemap, Problem> {
    let base = base.or_else(|| Url::parse(origin(&job.home)).ok());
    let base = base.ok_or_else(|| Problem::bad_request("cannot determine the job's site"))?;
    let start = PageCursor {
        job: job.number,
        origin: origin(base.as_str()).to_owned(),
        after: String::new(),
    };
    let is_page = |listed: &Listed| {
        !orphans::is_list(&listed.facts) && !orphans.contains(&url_hash(&listed.url))
    };
    let mut survey = Survey::default();
    let mut cursor = start.clone();
    while let pages @ [.., last] = &read(cursor.clone()).await?[..] {
        cursor.after.clone_from(&last.url);
        pages
            .iter()
            .filter(|listed| is_page(listed))
            .for_each(|listed| survey.see(&listed.url, &listed.facts));
    }
    let publication = job.info.options.news.clone();
    let ranked = host.blocking(move |_| survey.rank(publication)).await;
    let mut writer = Writer::new(&base, gzip);
    let mut files = Vec::new();
    let mut cursor = start;
    let pack =
        |file: File| host.blocking(move |_| (file.name.clone(), Bytes::from(file.into_bytes())));
    loop {
        let pages = read(cursor.clone()).await?;
        let Some(last) = pages.last() else { break };
        cursor.after.clone_from(&last.url);
        for Listed { url, page, facts } in pages.into_iter().filter(is_page) {
            match ranked.listing(url.clone(), facts) {
                Ok(mut listing) => {
                    // An observed change takes precedence over the date that the page declares.
                    let seen = page.modified_at.map(date);
                    listing.lastmod = match page.changes {
                        0 => listing.lastmod.or(seen),
                        _ => seen,
                    };
                    listing.changefreq = page.frequency();
                    if let Some(file) = writer.add(listing) {
                        files.push(pack(file).await);
                    }
                }
                Err(reason) => writer.omit(reason, &url),
            }
        }
    }
    let (rest, summary) = writer.finish();
    for file in rest {
        files.push(pack(file).await);
    }
    Ok(Sitemap {
        base,
        files,
        summary,
    })
}

/// A node's cache of sitemaps, keyed by job and base. Only one is built at a time.
#[derive(Default)]
pub(crate) struct Published(Mutex<BTreeMap<(i64, Option<Url>), CachedSitemap>>);

struct CachedSitemap {
    version: u64,
    at: Moment,
    sitemap: Arc<Sitemap>,
}

impl Published {
    /// Returns a job's sitemap, rebuilding it if the job's pages have changed.
    pub async fn get(
        &self,
        handle: &CrawlHandle,
        job: &Job,
        base: Option<Url>,
    ) -> Result<Arc<Sitemap>, Problem> {
        let host = &handle.backend.host;
        let key = (job.number, base);
        let mut all = self.0.lock().await;
        let is_running = job.info.status == crate::Status::Running;
        let holds = |cached: &&CachedSitemap| {
            cached.version == job.version || (is_running && host.now().since(cached.at) < REFRESH)
        };
        if let Some(cached) = all.get(&key).filter(holds) {
            return Ok(cached.sitemap.clone());
        }
        let read =
            |cursor: PageCursor| handle.read(Consistency::Stale, move |reader| cursor.read(reader));
        let orphans = BTreeSet::new();
        let mut sitemap = build(host, job, key.1.clone(), Gzip::Parts, &orphans, read).await?;
        if planted!("sitemap-stamped")
            && let Some((_, bytes)) = sitemap.files.last_mut()
        {
            let stamp = format!("<!-- {} -->", host.unix_time().as_nanos());
            *bytes = [&bytes[..], stamp.as_bytes()].concat().into();
        }
        let sitemap = Arc::new(sitemap);
        all.insert(
            key,
            CachedSitemap {
                version: job.version,
                at: host.now(),
                sitemap: sitemap.clone(),
            },
        );
        if all.len() > MAX_CACHED {
            let oldest = all.values().map(|cached| cached.at).min();
            all.retain(|_, cached| Some(cached.at) != oldest);
        }
        Ok(sitemap)
    }
}
