//! `engine sitemap`: writes and checks sitemaps.

mod out;
mod pages;

use crate::{Local, LocalCrawler, StartCrawler, Stopped, add_visits, for_each_batch};
use clap::Args;
use holdfast_api::{
    Typed,
    client::{Call, Effect, decode},
    show::counted,
    typed::{members, request},
};
use holdfast_cli::{
    Connection, Failure, finish,
    os::{
        exists,
        files::{is_directory, read_input, real_path},
    },
    print_json,
};
use holdfast_crawl::{
    api::{
        FileRequest, JobRequest, Pages, PagesRequest, Show, SitemapFile, SitemapRequest, Sitemaps,
    },
    sitemap::of_standalone_job,
};
use holdfast_crawl_state::job::{CrawlJob, Status};
use holdfast_host::{Host, race::both};
use holdfast_web::{
    address::whole,
    sitemap::{self, BYTE_LIMIT, File, Gzip, Listing, Omission, Summary, Writer},
};
use out::Out;
use serde_json::json;
use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc,
};
use url::Url;

/// Generate a sitemap from a site, a directory, a list of URLs, a web archive or a crawl job.
///
/// Writes sitemap.xml. Above 50,000 URLs or 50 MiB, that file is an index of sitemap-1.xml.gz, sitemap-2.xml.gz and so
/// on. Redirects, duplicates, and pages that are marked noindex or have a different canonical URL are omitted.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 success, 1 failure (including a crawl too incomplete to replace the sitemap, or an invalid file \
     with --check), 2 usage error, 130 interrupted"
)]
pub struct Sitemap {
    /// A site URL, a directory of HTML files, a WARC file, or a file of URLs (one per line, CSV or JSON); `-` reads
    /// standard input
    #[arg(required_unless_present = "job", value_name = "SOURCE")]
    sources: Vec<String>,
    /// Output directory; an existing sitemap.xml is replaced, along with the sitemap files that it lists from an
    /// earlier run
    #[arg(short, long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// URL of the directory where the sitemap is published; only URLs under it are listed
    /// [default: the root of the first URL]
    #[arg(long, value_name = "URL")]
    site: Option<String>,
    /// Use the pages of this crawl job on a server
    #[arg(long, value_name = "JOB", conflicts_with_all = ["sources", "gzip", "no_gzip"])]
    job: Option<String>,
    /// Write an index and compressed files, even for a small site
    #[arg(long)]
    gzip: bool,
    /// Do not compress any files
    #[arg(long, conflicts_with = "gzip")]
    no_gzip: bool,
    /// For a directory source: list `about.html` as `about`
    #[arg(long)]
    clean_urls: bool,
    /// For a directory source: use file modification times as lastmod, unless a page declares its own
    #[arg(long)]
    mtime: bool,
    /// Replace the sitemap even if the crawl is incomplete and published URLs would be dropped
    #[arg(long, conflicts_with = "check")]
    force: bool,
    /// Validate these sitemap files against the schemas and limits, without writing anything
    #[arg(long, conflicts_with = "job")]
    check: bool,
    #[command(flatten)]
    pub local: Local,
}

fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The totals of a generated sitemap.
struct Written {
    site: String,
    urls: u64,
    omitted: String,
}

impl Written {
    fn new(base: &Url, summary: &Summary) -> Written {
        Written {
            site: base.to_string(),
            urls: summary.urls,
            omitted: summary.to_string(),
        }
    }
}

impl Sitemap {
    pub async fn run(self, host: Host, connection: Connection, start: StartCrawler) -> ExitCode {
        let site = self.site.as_deref().map(|site| {
            let url = whole(site).and_then(|site| {
                Url::parse(&site).map_err(|error| format!("`{site}` is not a valid URL: {error}"))
            });
            url.map_err(|reason| Stopped::Usage(format!("--site: {reason}")))
        });
        let is_file = |source: &&String| *source == "-" || exists(source.as_ref());
        let files = self.sources.iter().filter(is_file).count();

        // A list or a directory is authoritative about which pages exist. A crawl may have missed some.
        let is_crawl = files == 0
            || self
                .sources
                .iter()
                .any(|source| pages::is_archive(source.as_ref()));
        let mut out = Out::new(&self.out);
        if is_crawl && !self.force {
            out.protect();
        }

        let result = match (site.transpose(), &self.job) {
            (Err(usage), _) => Err(usage),
            _ if self
                .out
                .extension()
                .is_some_and(|ending| ending == "xml" || ending == "gz")
                && !is_directory(&self.out) =>
            {
                Err(Stopped::Usage(
                    "--out must be a directory; the file is always named sitemap.xml".to_owned(),
                ))
            }
            _ if self.local.render && (files > 0 || self.job.is_some() || self.check) => {
                Err(Stopped::Usage("--render requires a site to crawl".to_owned()))
            }
            (Ok(site), Some(job)) => {
                return finish(self.of_server(&host, &connection, job, site, out).await);
            }
            _ if connection.names_nodes() => {
                Err(Stopped::Usage("connection options can only be used with --job".to_owned()))
            }
            _ if self.local.job.0.revisit.is_some() => Err(Stopped::Usage(
                "--revisit would run forever: rerun this command with --state instead, or use `engine crawl start \
                 --publish-sitemap`".to_owned(),
            )),
            _ if self.check => self.check_files(),
            (Ok(site), _) if files == 0 => self.of_site(&host, &connection, start, site, out).await,
            (Ok(site), _) if files == self.sources.len() => {
                self.of_files(&host, &connection, site, out).await
            }
            _ => Err(Stopped::Usage(
                "some sources are files and others are not: check for a mistyped file name".to_owned(),
            )),
        };
        Stopped::exit(result)
    }

    fn gzip(&self) -> Gzip {
        match (self.gzip, self.no_gzip) {
            (true, _) => Gzip::Always,
            (_, true) => Gzip::Never,
            _ => Gzip::Parts,
        }
    }

    /// Publishes the staged files, and prints the result.
    fn conclude(&self, connection: &Connection, out: &Out, written: &Written) -> io::Result<()> {
        let Written {
            site,
            urls,
            omitted,
        } = written;
        if !self.local.quiet || *urls == 0 {
            eprint!("{omitted}");
        }
        if *urls == 0 {
            return Err(io::Error::other(format!(
                "no pages found under {site}; nothing was written"
            )));
        }
        out.publish(*urls)?;
        if connection.json {
            return print_json(&json!({"site": site, "urls": urls, "files": out.names}));
        }
        let parts = match out.names.len() {
            1 => String::new(),
            files => format!(" in {} files plus an index", files - 1),
        };
        let path = out.directory.join("sitemap.xml");
        let site = site.trim_end_matches('/');
        writeln!(
            io::stdout(),
            "{}{parts}: {}\nfor robots.txt: Sitemap: {site}/sitemap.xml",
            counted(*urls, "URL"),
            path.display()
        )
    }

    async fn of_site(
        &self,
        host: &Host,
        connection: &Connection,
        start: StartCrawler,
        site: Option<Url>,
        mut out: Out,
    ) -> Result<(), Stopped> {
        let is_list = |source: &&String| {
            [".csv", ".tsv", ".json", ".jsonl", ".warc", ".warc.gz"]
                .iter()
                .any(|end| source.ends_with(end))
        };
        if let Some(missing) = self
            .sources
            .iter()
            .filter(|source| !source.contains("://"))
            .find(is_list)
        {
            return Err(Stopped::Usage(format!("file `{missing}` not found")));
        }
        let write = async |crawler: &dyn LocalCrawler, job: &CrawlJob| {
            // A partial crawl must not replace the site's complete sitemap.
            if job.status == Status::Finished {
                if job.waiting > 0 {
                    out.replacement.mark_unfinished();
                    eprintln!(
                        "warning: the sitemap is incomplete: a crawl budget was reached with {} not fetched",
                        counted(job.waiting, "URL")
                    );
                }
                let generated =
                    of_standalone_job(host, crawler.tables(), &job.id, site, self.gzip()).await;
                let generated = generated.map_err(|problem| Stopped::Failed(problem.detail))?;
                generated
                    .files
                    .iter()
                    .try_for_each(|(name, bytes)| out.stage(name, bytes))?;
                if out.replacement.has_missing() {
                    for_each_batch(crawler, job, |pages| {
                        add_visits(&mut out.replacement, &pages);
                        Ok(())
                    })
                    .await?;
                }
                self.conclude(
                    connection,
                    &out,
                    &Written::new(&generated.base, &generated.summary),
                )?;
            }
            Ok(())
        };
        self.local
            .crawl(host, connection, start, self.sources.clone(), None, write)
            .await
    }

    async fn of_server(
        &self,
        host: &Host,
        connection: &Connection,
        job: &str,
        site: Option<Url>,
        mut out: Out,
    ) -> Result<(), Failure> {
        let client = connection
            .client_for(host, Some(std::time::Duration::from_secs(600)))
            .await?;
        let sitemap_request = SitemapRequest {
            job: job.to_owned(),
            site: site.map(String::from),
        };
        let listed = client.ask::<Sitemaps>(&sitemap_request).await?;
        for file in listed.files {
            let file_request = FileRequest {
                job: sitemap_request.job.clone(),
                name: file.name,
                site: sitemap_request.site.clone(),
            };
            let (target, _) = request(
                SitemapFile::PATH,
                &SitemapFile::OPERATION,
                members(&file_request),
            );
            let response = client
                .send(&Call::new(http::Method::GET, target, Effect::Read))
                .await?;
            if !response.status.is_success() {
                decode::<()>(&response)?;
            }
            out.stage(&file_request.name, &response.body)?;
        }

        let shown = client
            .ask::<Show>(&JobRequest {
                job: job.to_owned(),
            })
            .await?;
        if shown.waiting > 0 {
            out.replacement.mark_unfinished();
        }
        let mut visits = PagesRequest {
            job: shown.id,
            ..PagesRequest::default()
        };
        while out.replacement.has_missing() {
            let response = client.ask::<Pages>(&visits).await?;
            add_visits(&mut out.replacement, &response.pages);
            visits.cursor = response.next;
            if visits.cursor.is_none() {
                break;
            }
        }

        Ok(self.conclude(
            connection,
            &out,
            &Written {
                site: listed.site,
                urls: listed.urls,
                omitted: listed.omitted,
            },
        )?)
    }

    /// Reads on one thread, and compresses and writes on another.
    async fn of_files(
        &self,
        host: &Host,
        connection: &Connection,
        site: Option<Url>,
        mut out: Out,
    ) -> Result<(), Stopped> {
        let (full, waiting) = mpsc::sync_channel::<File>(2);
        let source = pages::Source {
            paths: self.sources.iter().map(PathBuf::from).collect(),
            clean_urls: self.clean_urls,
            mtime: self.mtime,
            news: self.local.job.0.news.clone(),
        };
        let filter = self.local.job.0.url_filter().map_err(Stopped::Usage)?;
        let mut builder = SitemapBuilder {
            site,
            gzip: self.gzip(),
            writer: None,
            full,
            filter: Box::new(filter),
            ignored: self.local.job.0.ignore_parameters.clone(),
        };
        let mut read = None;
        let mut stored = None;
        let reading = host.blocking(move |_| {
            let statuses = source.read(&mut builder)?;
            builder.finish().map(|written| (written, statuses))
        });
        let storing = host.blocking(move |_| {
            let all = waiting
                .into_iter()
                .try_for_each(|file| out.stage(&file.name.clone(), &file.into_bytes()));
            all.map(|()| out)
        });
        both(async { read = Some(reading.await) }, async {
            stored = Some(storing.await)
        })
        .await;
        let mut out = stored.expect("it has ended")?;
        let (written, statuses) = read.expect("it has ended")?;
        for (url, status) in statuses {
            out.replacement.add_response(&url, Some(status));
        }
        Ok(self.conclude(connection, &out, &written)?)
    }

    /// Validates the files and, for an index, its parts in the same directory.
    fn check_files(&self) -> Result<(), Stopped> {
        let mut faulty = 0;
        for source in &self.sources {
            if source.contains("://") {
                return Err(Stopped::Usage(format!(
                    "--check only reads local files: download {source} first"
                )));
            }
            for part in check_file(source.as_ref(), &mut faulty)? {
                let path = Path::new(source).with_file_name(&part);
                if real_path(&path).is_some() {
                    drop(check_file(&path, &mut faulty)?)
                } else {
                    writeln!(
                        io::stdout(),
                        "{source}: {part} is not in the same directory and was not checked"
                    )?
                }
            }
        }
        match faulty {
            0 => Ok(()),
            _ => Err(Stopped::Failed(format!("invalid files: {faulty}"))),
        }
    }
}

/// Validates a file, prints the result, and increments `faulty` if it is invalid. For an index, returns the names of
/// its parts.
fn check_file(path: &Path, faulty: &mut usize) -> io::Result<Vec<String>> {
    let name = path.display();
    let mut out = io::stdout().lock();
    let mut bytes = read_input(path, 2 * BYTE_LIMIT as u64).map_err(in_file(path))?;
    if bytes.starts_with(&holdfast_web::gzip::MAGIC) {
        let packed = std::mem::take(&mut bytes);
        let mut unpacked =
            flate2::read::MultiGzDecoder::new(&packed[..]).take(BYTE_LIMIT as u64 + 1);
        unpacked.read_to_end(&mut bytes).map_err(in_file(path))?;
    }
    let checked = sitemap::check(&bytes);
    for fault in &checked.faults {
        writeln!(out, "{name}:{}: {}", fault.line, fault.message)?;
    }
    if checked.faults.is_empty() {
        writeln!(out, "{name}: valid, {} entries", checked.entries)?;
    } else {
        *faulty += 1;
    }
    Ok(checked
        .parts
        .iter()
        .filter_map(|url| url.rsplit('/').next())
        .map(str::to_owned)
        .collect())
}

/// A sitemap being built from files. If no site was specified, the first URL determines it.
struct SitemapBuilder {
    site: Option<Url>,
    gzip: Gzip,
    writer: Option<Writer>,
    full: mpsc::SyncSender<File>,
    filter: Box<dyn Fn(&str) -> bool + Send>,
    /// Parameters that are removed from URLs.
    ignored: Vec<String>,
}

impl SitemapBuilder {
    fn add(&mut self, page: Result<Listing, (Omission, String)>) -> io::Result<()> {
        let url = page.as_ref().map_or_else(|(_, url)| url, |page| &page.url);
        if !(self.filter)(url) {
            return Ok(());
        }
        if self.site.is_none() {
            // A header line may precede the first URL.
            if !url.contains(['/', '.']) || url.trim().contains(' ') && !url.contains("://") {
                return Ok(());
            }
            let root = whole(url)
                .ok()
                .and_then(|url| Url::parse(&url).and_then(|url| url.join("/")).ok());
            let unknown = || {
                io::Error::other(format!(
                    "`{url}` is not an absolute URL: specify the site with --site https://example.com/"
                ))
            };
            self.site = Some(root.ok_or_else(unknown)?);
        }
        let site = self.site.as_ref().expect("it was set");
        let writer = self
            .writer
            .get_or_insert_with(|| Writer::new(site, self.gzip));
        match page {
            Ok(mut page) => {
                if !self.ignored.is_empty()
                    && let Ok(url) = site.join(&page.url)
                    && url.query().is_some()
                {
                    page.url = holdfast_web::urls::canonical(&url, &self.ignored);
                }
                writer.add(page).map_or(Ok(()), |file| {
                    self.full.send(file).map_err(io::Error::other)
                })
            }
            Err((reason, url)) => {
                writer.omit(reason, &url);
                Ok(())
            }
        }
    }

    fn finish(self) -> Result<Written, Stopped> {
        let nothing = || Stopped::Failed("no pages found; nothing was written".to_owned());
        let (site, writer) = self.site.zip(self.writer).ok_or_else(nothing)?;
        let (files, summary) = writer.finish();
        files
            .into_iter()
            .try_for_each(|file| self.full.send(file).map_err(io::Error::other))?;
        Ok(Written::new(&site, &summary))
    }
}
