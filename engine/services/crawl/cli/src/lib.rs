//! The `engine crawl URL` (crawl without a server), `engine sitemap` and `engine warc` commands.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod local;
mod remote;
pub mod sitemap;
mod staged;
pub mod warc;

pub use local::{Local, LocalCrawler, StartCrawler, Stopped};

use clap::Args;
use holdfast_api::Typed;
use holdfast_cli::{
    Connection,
    os::{absolute, files},
    print_json,
};
use holdfast_crawl::api::{Pages, PagesReply};
use holdfast_crawl_state::{
    job::CrawlJob,
    page::{CrawledPage, Outcome, pages_after},
};
use holdfast_host::Host;
use holdfast_replica::Consistency;
use holdfast_web::sitemap::{Replacement, read_list};
use staged::StagedArchive;
use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The number of pages to read from the tables per batch.
const PAGES: usize = 1000;
/// The flags that have no effect on a job on a server.
const LOCAL_FLAGS: [&str; 10] = [
    "warc",
    "pages",
    "state",
    "chromium",
    "no_sandbox",
    "header",
    "cookie",
    "user",
    "user_agent",
    "roots",
];

/// Crawl sites without a server, or manage the crawl jobs on a server.
///
/// Follows links on the hosts of the start URLs, obeys robots.txt, and lists each URL with its status. With --warc,
/// archives the pages instead. With --index, a server crawls them into a search index. --timeout applies to each request [default: 30s]; --json prints one JSON object per URL.
#[derive(Debug, Args)]
#[command(
    subcommand_negates_reqs = true,
    after_help = "Exit codes: 0 success, 1 no page could be fetched or the archive was not replaced, 2 usage error, 130 interrupted"
)]
pub struct Crawl {
    /// Pages, sitemaps or feeds to start from; the scheme defaults to https://, or to http:// for localhost and IP
    /// addresses
    #[arg(required_unless_present = "list", value_name = "URL")]
    urls: Vec<String>,
    /// Read additional start URLs from a file (one per line, CSV or JSON); `-` reads standard input
    #[arg(long, value_name = "FILE")]
    list: Option<PathBuf>,
    /// Write all requests and responses to this WARC file or s3:// object; it is compressed unless its name ends in .warc
    #[arg(long, value_name = "FILE")]
    warc: Option<PathBuf>,
    /// Replace another crawl's archive even if this crawl is incomplete
    #[arg(long, requires = "warc")]
    force: bool,
    /// List the URLs even when --warc is set
    #[arg(long)]
    pages: bool,
    /// Crawl on the server into this search index, and wait until it is ready
    #[arg(long, value_name = "NAME", conflicts_with_all = LOCAL_FLAGS)]
    index: Option<String>,
    /// Also rank the index by meaning, with this embedding model (NAME or NAME@VERSION)
    #[arg(long, value_name = "MODEL", requires = "index")]
    embedding_model: Option<String>,
    #[command(flatten)]
    pub local: Local,
}

/// The list of start URLs cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{}: {cause}", path.display())]
struct ListError {
    path: PathBuf,
    cause: io::Error,
}

impl Crawl {
    pub async fn run(self, host: Host, connection: Connection, start: StartCrawler) -> ExitCode {
        if self.is_remote() {
            self.run_remotely(&host, &connection).await
        } else {
            Stopped::exit(self.crawl(&host, &connection, start).await)
        }
    }

    fn start_urls(&self) -> Result<Vec<String>, ListError> {
        let mut urls = self.urls.clone();
        if let Some(list) = &self.list {
            let mut add = |listed: holdfast_web::sitemap::Listing| {
                urls.push(listed.url);
                Ok(())
            };
            let read = files::open_input(list)
                .and_then(|mut input| read_list(&list.to_string_lossy(), &mut input, &mut add));
            read.map_err(|cause| ListError {
                path: list.clone(),
                cause,
            })?;
        }
        Ok(urls)
    }

    async fn crawl(
        &self,
        host: &Host,
        connection: &Connection,
        start: StartCrawler,
    ) -> Result<(), Stopped> {
        let urls = self
            .start_urls()
            .map_err(|error| Stopped::Usage(error.to_string()))?;
        let url = self
            .warc
            .as_deref()
            .filter(|warc| holdfast_objects::is_url(warc));
        let warc = match url {
            Some(url) => Some(url.to_owned()),
            None => self.warc.as_deref().map(absolute).transpose()?,
        };
        if let Some(warc) = &warc
            && (warc.ends_with("-") || files::is_directory(warc) || !is_archive_or_new(warc))
        {
            return Err(Stopped::Usage(format!(
                "--warc requires a new file or an existing archive, but {} is neither",
                warc.display()
            )));
        }
        let report = async |crawler: &dyn LocalCrawler, job: &CrawlJob| match self.warc.is_none()
            || self.pages
        {
            true => list(crawler, job, connection).await,
            false if connection.json => Ok(print_json(job)?),
            false => Ok(()),
        };
        let archive = warc.map(|warc| StagedArchive::new(warc, self.local.state.as_deref()));
        let mut archive = archive.transpose()?;
        if let Some(archive) = &mut archive {
            archive.is_forced = self.force;
        }
        self.local
            .crawl_into(host, connection, start, urls, archive, report)
            .await
    }
}

async fn list(
    crawler: &dyn LocalCrawler,
    job: &CrawlJob,
    connection: &Connection,
) -> Result<(), Stopped> {
    for_each_batch(crawler, job, |pages| {
        if connection.json {
            pages.iter().try_for_each(print_json)
        } else {
            io::stdout().write_all(Pages::show(&PagesReply { pages, next: None }).as_bytes())
        }
    })
    .await
}

/// Reads all URLs that an in-process crawl has visited.
async fn for_each_batch(
    crawler: &dyn LocalCrawler,
    job: &CrawlJob,
    mut visit: impl FnMut(Vec<CrawledPage>) -> io::Result<()>,
) -> Result<(), Stopped> {
    let mut after = 0;
    loop {
        let id = job.id.clone();
        let read = crawler.tables().read(Consistency::Stale, move |reader| {
            pages_after(reader, &id, after, PAGES)
        });
        let pages = read.await?;
        let Some(last) = pages.last() else {
            return Ok(());
        };
        after = last.number;
        visit(pages)?;
    }
}

/// Records the results of a crawl, after the published and the new output.
fn add_visits(replacement: &mut Replacement, pages: &[CrawledPage]) {
    for page in pages {
        match page.outcome {
            Outcome::Forbidden | Outcome::Excluded => replacement.exclude(&page.url),
            _ => replacement.add_response(&page.url, page.status),
        }
    }
}

/// Returns whether the path is new or holds a WARC archive, compressed or not. An unreadable file counts as new.
fn is_archive_or_new(path: &Path) -> bool {
    const BEGINNING: u64 = 64 << 10;
    const MAGIC: &[u8] = b"WARC/";
    let mut begin = Vec::new();
    let read =
        files::open_input(path).and_then(|file| file.take(BEGINNING).read_to_end(&mut begin));
    read.is_err()
        || MAGIC.starts_with(&begin)
        || holdfast_web::gzip::unzipped(&begin, MAGIC.len() as u64)
            .0
            .starts_with(MAGIC)
}
