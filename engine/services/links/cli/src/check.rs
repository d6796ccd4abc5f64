use super::{How, check_options::CheckOptions, report_file::ReportFile};
use clap::Args;
use holdfast_api::show::counted;
use holdfast_cli::{
    Connection,
    os::{self, stop_signal},
};
use holdfast_host::{
    BoxFuture, Host,
    race::{First, first},
};
use holdfast_links::{
    LinksSection, ReportError, ReportStream,
    directory::{Directory, Served},
    report::{Format, PathMap, ReportOptions},
};
use holdfast_links_state::{
    command::{Command, LinksError, MAX_STARTS, NewJob, Outcome},
    job::{CheckJob, Status},
    query::{self, Filter},
    service::Links,
    verdict::Verdict,
};
use holdfast_replica::{Consistency, Rejection, RequestError};
use holdfast_tables::{CallError, TablesHandle};
use holdfast_web::address::whole;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{error::Error, io, path::PathBuf, pin::Pin, process::ExitCode, time::Duration};
use url::Url;

/// Exit code when broken links were found.
const BROKEN: u8 = 1;
/// Exit code when the site could not be checked.
const UNCHECKED: u8 = 2;
/// Exit code after a signal; the same as a shell's for SIGINT.
const INTERRUPTED: u8 = 130;
/// The maximum wait for a change between polls of the job's progress, and the minimum delay between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const REST: Duration = Duration::from_millis(20);
/// The delay before retrying a request that the node cannot accept yet.
const PAUSE: Duration = Duration::from_millis(2);
/// The timeout for the node to become ready.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Check a site for broken links, without a server.
///
/// For a URL, crawls the pages of that host and checks all their links. For a directory, checks every page in it as if
/// it were published. For an HTML or Markdown file, checks the links in that file. --timeout applies to each link,
/// including redirects [default: 30s]; --json is short for --format json.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 no broken links, 1 broken links found, 2 the site could not be checked, 130 interrupted"
)]
pub struct Check {
    /// URLs, a directory, or files; the scheme defaults to https://, or to http:// for localhost and IP addresses
    #[arg(required_unless_present = "config", value_name = "SITE")]
    sites: Vec<String>,
    /// URL where the directory will be published; links to that URL are resolved in the directory, and its sitemaps are
    /// read
    #[arg(long, value_name = "URL")]
    site: Option<Url>,
    /// TOML file with additional options, such as `exclude = ["/archive/"]`; the `sites` key lists the sites to check
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Report format: text, json, jsonl, csv, junit, sarif or html
    /// [default: inferred from the extension of --output, else text]
    #[arg(long, value_name = "FORMAT", conflicts_with = "json")]
    format: Option<Format>,
    /// Write the report to a file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    how: How,
    #[command(flatten)]
    check_options: CheckOptions,
    /// Maximum in-flight requests per host [default: 6]
    #[arg(long, value_name = "REQUESTS")]
    per_host: Option<usize>,
    /// Maximum in-flight requests in total [default: 256]
    #[arg(long, value_name = "REQUESTS")]
    in_flight: Option<usize>,
    /// The User-Agent header
    #[arg(long, value_name = "TEXT")]
    user_agent: Option<String>,
    /// PEM file of CA certificates to trust instead of the bundled ones; defaults to the SSL_CERT_FILE environment
    /// variable
    #[arg(long, value_name = "FILE")]
    roots: Option<PathBuf>,
    /// Do not show progress
    #[arg(short, long)]
    quiet: bool,
}

/// An in-process link checker.
pub trait LocalChecker: Send + Sync {
    fn tables(&self) -> &TablesHandle;

    /// Completes with the error message if the storage fails.
    fn failed(&self) -> BoxFuture<'_, String>;

    fn shutdown(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// Starts a [`LocalChecker`] in a data directory.
pub type StartChecker =
    fn(
        Host,
        PathBuf,
        LinksSection,
    ) -> BoxFuture<'static, Result<Box<dyn LocalChecker>, Box<dyn Error + Send + Sync>>>;

/// The reason why a site could not be checked.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Node(Box<dyn Error + Send + Sync>),
    #[error(transparent)]
    Rejected(#[from] LinksError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{0}")]
    Other(String),
}

/// The start URLs of a check.
struct Start {
    urls: Vec<String>,
    /// The local server, if files are checked.
    directory: Option<Served>,
}

impl Check {
    pub async fn run(
        self,
        host: Host,
        connection: Connection,
        start_checker: StartChecker,
    ) -> ExitCode {
        // From here on, a signal ends the job and the partial results are still reported.
        let mut stop: Stop = Box::pin(stop_signal());
        let scratch = match os::scratch_dir() {
            Ok(scratch) => scratch,
            Err(error) => {
                eprintln!("error: cannot create a temporary directory: {error}");
                return ExitCode::from(UNCHECKED);
            }
        };
        let data = scratch.path().join("data");
        let result = self
            .check_on(&host, data, &connection, &mut stop, start_checker)
            .await;
        if let Err(error) = scratch.close() {
            eprintln!("warning: cannot remove the temporary directory: {error}");
        }
        match result {
            Ok(code) => ExitCode::from(code),
            Err(failure) => {
                eprintln!("error: {failure}");
                ExitCode::from(UNCHECKED)
            }
        }
    }

    /// Runs the check on an embedded node with its data in `data`.
    async fn check_on(
        &self,
        host: &Host,
        data: PathBuf,
        connection: &Connection,
        stop: &mut Stop,
        start_checker: StartChecker,
    ) -> Result<u8, Failure> {
        let start = self.start(host).await?;
        let links = self.config(connection, &start)?;
        let node = start_checker(host.clone(), data, links)
            .await
            .map_err(Failure::Node)?;
        let result = self
            .check(host, node.as_ref(), connection, &start, stop)
            .await;
        node.shutdown().await;
        result
    }

    /// Decides whether the arguments are files or URLs.
    async fn start(&self, host: &Host) -> Result<Start, Failure> {
        let mut paths = Vec::new();
        for text in &self.sites {
            let path = match Url::parse(text) {
                Ok(url) if url.scheme() == "file" => url.to_file_path().ok(),
                _ if text.contains("://") => None,
                _ => Some(PathBuf::from(text)),
            };
            // Keep the path as given if it cannot be made absolute.
            let path = path.map(|path| os::absolute(&path).unwrap_or(path));
            paths.extend(path.map(|path| (text.clone(), path)));
        }
        let working = os::working_directory()?;
        let directory = Directory::find(host, &paths, &working).await?;
        if directory.is_some() && paths.len() < self.sites.len() {
            let message = "files and URLs cannot be checked in the same run".to_owned();
            return Err(Failure::Other(message));
        }
        let Some(directory) = directory else {
            if self.site.is_some() {
                let message =
                    "--site applies only to directories and files, but none were given".to_owned();
                return Err(Failure::Other(message));
            }
            let urls = self.sites.iter().map(|site| whole(site));
            return Ok(Start {
                urls: urls.collect::<Result<_, _>>().map_err(Failure::Other)?,
                directory: None,
            });
        };
        let site = self.site.as_ref();
        let checks_external = self.how.options().external;
        let served = directory
            .serve(host, site, checks_external, &working)
            .await?;
        Ok(Start {
            urls: vec![served.paths.list.clone()],
            directory: Some(served),
        })
    }

    fn config(&self, connection: &Connection, start: &Start) -> Result<LinksSection, Failure> {
        let mut links = LinksSection::default();
        if let Some(per_host) = self.per_host {
            links.per_host = per_host;
        }
        if let Some(in_flight) = self.in_flight {
            links.in_flight = in_flight;
        }
        if let Some(timeout) = connection.timeout {
            links.timeout = timeout;
            links.connect_timeout = links.connect_timeout.min(timeout);
        }
        if let Some(user_agent) = &self.user_agent {
            links.user_agent.clone_from(user_agent);
        }
        self.check_options
            .configure(&mut links, &start.urls)
            .map_err(|error| Failure::Other(error.to_string()))?;
        if let Some(directory) = &start.directory {
            // The site's robots.txt rules are meant for other crawlers. Its sitemap entries are still used.
            let origin = directory.paths.server.origin().ascii_serialization();
            let site = links.sites.entry(origin).or_default();
            site.ignore_robots = true;
            links.paths = Some(directory.paths.clone());
        }
        links.roots = os::roots_file(self.roots.as_deref())?;
        Ok(links)
    }

    fn new_job(&self, start: &Start) -> NewJob {
        let mut options = self.how.options();
        if let Some(directory) = &start.directory {
            // The crawl starts at a generated list of pages, which adds one level.
            options.max_depth = if directory.paths.is_whole {
                options.max_depth.saturating_add(1)
            } else {
                1
            };
            // Sitemaps use the URLs of the published site.
            options.sitemaps &= self.site.is_some() && directory.paths.is_whole;
        }
        NewJob {
            start_urls: holdfast_links::with_shared_credentials(start.urls.clone()),
            options,
            scheduled_for: None,
            every_ms: None,
        }
    }

    /// Runs the check, writes the report, and returns the exit code.
    async fn check(
        &self,
        host: &Host,
        node: &dyn LocalChecker,
        connection: &Connection,
        start: &Start,
        stop: &mut Stop,
    ) -> Result<u8, Failure> {
        let format = match (self.format, connection.json) {
            (Some(format), _) => format,
            (None, true) => Format::Json,
            (None, false) => self.format_of_output(),
        };
        // Open the output first, so that a bad path fails before anything is fetched.
        let mut report = ReportFile::open(self.output.as_deref()).await?;
        let tables = node.tables();
        let mut job = propose(host, tables, &Command::Create(self.new_job(start))).await?;
        let mut is_interrupted = false;
        {
            let followed = follow(host, tables, &job, self.bar());
            let followed = first(followed, node.failed());
            match first(stop.as_mut(), followed).await {
                First::One(_) => is_interrupted = true,
                First::Other(First::One(over)) => job = over?,
                First::Other(First::Other(failure)) => return Err(Failure::Other(failure)),
            }
        }
        if is_interrupted {
            let id = job.id;
            let version = None;
            job = match propose(host, tables, &Command::Cancel { id, version }).await {
                // The job ended just before it could be cancelled.
                Err(Failure::Rejected(LinksError::WrongStatus(_))) => find(tables, &job).await?,
                other => other?,
            };
            // A second signal exits without waiting for the report.
            *stop = Box::pin(stop_signal());
        }
        let paths = start
            .directory
            .as_ref()
            .map(|directory| directory.paths.clone());
        let written = write(host, tables, &job, format, paths, &mut report);
        match first(stop.as_mut(), written).await {
            First::One(_) => return Ok(INTERRUPTED),
            First::Other(Err(Failure::Io(error))) if error.kind() == io::ErrorKind::BrokenPipe => {}
            First::Other(written) => written?,
        }
        self.publish(report, &job).await?;
        Ok(match job.status {
            _ if is_interrupted => INTERRUPTED,
            Status::Failed => {
                let failure = job.failure.as_deref().unwrap_or("the job failed");
                eprintln!("error: {failure}{}", reasons(tables, &job).await?);
                for word in self.sites.iter().filter(|site| !site.contains(['.', ':'])) {
                    eprintln!("  `{word}`: no local file or directory has this name either");
                }
                UNCHECKED
            }
            _ if job.broken_count > 0 => BROKEN,
            _ => 0,
        })
    }

    /// Moves the report to --output, unless an incomplete check would replace an earlier report.
    async fn publish(&self, report: ReportFile, job: &CheckJob) -> io::Result<()> {
        let Some(file) = &self.output else {
            return Ok(());
        };
        let file = file.display();
        if let ReportFile::Replacing(replacement) = report
            && !replacement.commit_if_completed(job.status).await?
        {
            let partial = replacement.partial().display();
            eprintln!(
                "the check did not complete, so {file} is unchanged; report written to {partial}"
            );
            return Ok(());
        }

        if !self.quiet {
            let broken = counted(job.broken_count, "broken link");
            eprintln!("{broken}; report written to {file}");
        }
        Ok(())
    }

    /// Infers the format from the file extension of --output.
    fn format_of_output(&self) -> Format {
        let ending = self
            .output
            .as_ref()
            .and_then(|file| file.extension()?.to_str());
        match ending {
            Some("html" | "htm") => Format::Html,
            Some("json") => Format::Json,
            Some("jsonl") => Format::JsonLines,
            Some("csv") => Format::Csv,
            Some("sarif") => Format::Sarif,
            Some("xml") => Format::Junit,
            _ => Format::Text,
        }
    }

    fn bar(&self) -> ProgressBar {
        if self.quiet {
            return ProgressBar::hidden();
        }
        // Hidden if standard error is not a terminal.
        let bar = ProgressBar::with_draw_target(Some(0), ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{wide_bar} {pos}/{len} checked, {msg}");
        bar.set_style(style.expect("a template of ours"));
        bar
    }
}

/// Writes the report to the output.
async fn write(
    host: &Host,
    tables: &TablesHandle,
    job: &CheckJob,
    format: Format,
    paths: Option<PathMap>,
    output: &mut ReportFile,
) -> Result<(), Failure> {
    let id = job.id;
    let totals = match format {
        Format::Junit => {
            let read = move |reader: holdfast_tables::Reader<'_>| ReportStream::totals(reader, id);
            let mut totals = tables.read(Consistency::Stale, read).await?;
            let hidden = paths.as_ref().map_or(0, PathMap::hidden);
            totals.take_away(Verdict::Alive, hidden);
            Some(totals)
        }
        _ => None,
    };
    let options = ReportOptions {
        totals,
        colour: output.is_coloured(),
        paths,
        ..ReportOptions::default()
    };
    let job = job.clone();
    let all = Filter::All;
    let mut report = ReportStream::begin(host, tables.clone(), job, all, format, &options);
    while let Some(text) = report.next().await? {
        output.write(text.into_bytes()).await?;
    }
    Ok(())
}

/// Lists the start pages and why each could not be read.
async fn reasons(tables: &TablesHandle, job: &CheckJob) -> Result<String, Failure> {
    let id = job.id;
    let limit = MAX_STARTS;
    let read = move |reader: holdfast_tables::Reader<'_>| {
        query::results(reader, id, Filter::All, 0, limit)
    };
    let results = tables.read(Consistency::Stale, read).await?;
    let starts = results.unwrap_or_default().into_iter();
    let starts = starts.filter(|result| result.source.is_none());
    Ok(starts
        .map(|start| format!("\n  {}: {}", start.target, start.detail))
        .collect())
}

/// A future that completes when a signal arrives.
type Stop = Pin<Box<dyn Future<Output = &'static str>>>;

/// Proposes a command once the node is the leader. Returns the resulting job.
async fn propose(
    host: &Host,
    tables: &TablesHandle,
    command: &Command,
) -> Result<CheckJob, Failure> {
    let mut status = tables.standing();
    let leads = status.wait_for(|status| status.leads);
    match host.timeout(TIMEOUT, leads).await {
        Ok(Ok(_)) => {}
        Ok(Err(_)) => return Err(CallError::Request(RequestError::Stopped).into()),
        Err(_) => {
            return Err(CallError::Request(RequestError::Rejected(Rejection::NoLeader)).into());
        }
    }
    loop {
        let proposal = async {
            holdfast_links::api::prepare_job(tables).await?;
            tables.propose::<Links>(None, command).await
        };
        let proposed = match proposal.await {
            // In both cases the command was not applied, so it is safe to retry.
            Err(CallError::Request(RequestError::Rejected(
                Rejection::NoLeader | Rejection::Overloaded,
            ))) => {
                host.sleep(PAUSE).await;
                continue;
            }
            proposed => proposed?,
        };
        return match proposed.outcome? {
            Outcome::Job(job) => Ok(*job),
            other => Err(Failure::Other(format!(
                "unexpected command outcome: {other:?}"
            ))),
        };
    }
}

async fn find(tables: &TablesHandle, job: &CheckJob) -> Result<CheckJob, Failure> {
    let id = job.id;
    let read = move |reader: holdfast_tables::Reader<'_>| query::find_job(reader, id);
    let found = tables.read(Consistency::Stale, read).await?;
    found.ok_or_else(|| LinksError::NotFound(id).into())
}

/// Waits for a job to end, showing its progress.
async fn follow(
    host: &Host,
    tables: &TablesHandle,
    job: &CheckJob,
    bar: ProgressBar,
) -> Result<CheckJob, Failure> {
    let mut changed = tables.changed();
    loop {
        changed.mark_unchanged();
        match find(tables, job).await {
            Ok(job) if job.status.has_ended() => {
                bar.finish_and_clear();
                return Ok(job);
            }
            Ok(job) => {
                bar.set_length(job.targets);
                bar.set_position(job.targets.saturating_sub(job.pending));
                bar.set_message(format!("{} pages, {} broken", job.pages, job.broken_count));
            }
            // Retry on the next poll.
            Err(Failure::Call(CallError::Request(RequestError::Rejected(_)))) => {}
            Err(failure) => return Err(failure),
        }
        // Do not poll on every batch of results: reads delay their writes.
        host.sleep(REST).await;
        let _ = host.timeout(POLL_INTERVAL, changed.changed()).await;
    }
}
