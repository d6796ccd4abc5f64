//! Runs a crawl job in this process, for `engine crawl` and `engine sitemap`.

use crate::staged::StagedArchive;
use clap::{ArgMatches, Args, FromArgMatches, error::ErrorKind};
use holdfast_cli::{
    Connection,
    operations::flags_of,
    os::{self, absolute, stop_signal},
    progress::Progress,
};
use holdfast_crawl::{Archives, Chromium, Worker, api::SERVICE};
use holdfast_crawl_state::{
    command::Command,
    extended::{ExtendedCommand, ExtendedCrawls},
    job::{CrawlJob, Status, newest as newest_jobs},
    options::Options,
    service::Crawls,
};
use holdfast_host::{
    BoxFuture, Host,
    race::{First, first},
};
use holdfast_links::{LinksSection, SiteSection};
use holdfast_links_cli::credentials::Credentials;
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, TablesHandle};
use serde_json::{Map, json};
use std::{
    error::Error, io, path::PathBuf, pin::pin, process::ExitCode, sync::Arc, time::Duration,
};

/// The members of a request that are not parsed into [`JobFlags`].
const OF_SERVERS: &[&str] = &[
    "urls",
    "archive",
    "index",
    "priority",
    "publish_sitemap",
    "render",
    "embedding_model",
];
/// The intervals for polling the job and for printing progress.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Job options, parsed from the flags of `engine crawl start`.
#[derive(Debug)]
pub struct JobFlags(pub Options);

impl Args for JobFlags {
    fn augment_args(command: clap::Command) -> clap::Command {
        let flags = flags_of(&SERVICE, "start", OF_SERVERS).into_iter();
        let command = command.args(flags.map(|flag| flag.described().help_heading("Crawling")));
        command.mut_arg("max_depth", |flag| flag.alias("depth"))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        JobFlags::augment_args(command)
    }
}

impl FromArgMatches for JobFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let invalid = |reason: String| clap::Error::raw(ErrorKind::InvalidValue, reason);
        let mut members = Map::from_iter([("urls".to_owned(), json!([]))]);
        for flag in flags_of(&SERVICE, "start", OF_SERVERS) {
            members.extend(flag.member(matches).map_err(invalid)?);
        }
        let options = serde_json::from_value(members.into());
        options
            .map(JobFlags)
            .map_err(|error| invalid(error.to_string()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        JobFlags::from_arg_matches(matches).map(|read| *self = read)
    }
}

/// Options for a crawl that runs in this process.
#[derive(Debug, Args)]
#[command(next_help_heading = "Crawling")]
pub struct Local {
    /// Store the crawl state in this directory. Rerunning the command then resumes an interrupted crawl, or fetches
    /// only what has changed
    #[arg(long, value_name = "DIR")]
    pub state: Option<PathBuf>,
    #[command(flatten)]
    pub job: JobFlags,
    /// Run the scripts of each page in Chromium before reading it
    #[arg(long)]
    pub render: bool,
    /// The Chromium or Chrome program for --render [default: found in PATH]
    #[arg(long, value_name = "FILE", requires = "render")]
    chromium: Option<PathBuf>,
    /// Run Chromium without its sandbox, as root and most containers require; use only on trusted sites
    #[arg(long, requires = "render")]
    no_sandbox: bool,
    #[command(flatten)]
    credentials: Credentials,
    /// The User-Agent header; robots.txt is matched against the crawler that it names
    #[arg(long, value_name = "TEXT")]
    user_agent: Option<String>,
    /// PEM file of CA certificates to trust instead of the bundled ones
    /// [default: the SSL_CERT_FILE environment variable]
    #[arg(long, value_name = "FILE")]
    roots: Option<PathBuf>,
    /// Do not print progress or the report
    #[arg(short, long)]
    pub quiet: bool,
}

/// The reason why a command did not complete.
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Interrupted(&'static str),
    #[error(transparent)]
    Node(Box<dyn Error + Send + Sync>),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// An in-process crawler.
pub trait LocalCrawler: Send + Sync {
    fn tables(&self) -> &TablesHandle;

    fn worker(&self) -> &Worker;

    fn shutdown(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// Starts a [`LocalCrawler`] in a data directory.
pub type StartCrawler =
    fn(
        Host,
        PathBuf,
        LinksSection,
        Archives,
    ) -> BoxFuture<'static, Result<Box<dyn LocalCrawler>, Box<dyn Error + Send + Sync>>>;

impl Stopped {
    /// Prints the error, if any, and returns the exit code.
    pub fn exit(result: Result<(), Stopped>) -> ExitCode {
        let code = match &result {
            Ok(()) => return ExitCode::SUCCESS,
            Err(Stopped::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                return ExitCode::SUCCESS;
            }
            Err(Stopped::Usage(_) | Stopped::Node(_)) => 2,
            Err(Stopped::Interrupted(_)) => 130,
            Err(_) => 1,
        };
        result.unwrap_or_else(|reason| eprintln!("error: {reason}"));
        ExitCode::from(code)
    }
}

impl Local {
    /// Runs the crawl, passes the results to `finish`, and prints the report, even after an interruption.
    pub async fn crawl(
        &self,
        host: &Host,
        connection: &Connection,
        start: StartCrawler,
        urls: Vec<String>,
        warc: Option<PathBuf>,
        finish: impl AsyncFnOnce(&dyn LocalCrawler, &CrawlJob) -> Result<(), Stopped>,
    ) -> Result<(), Stopped> {
        let archive = warc.map(|warc| StagedArchive::new(warc, self.state.as_deref()));
        self.crawl_into(host, connection, start, urls, archive.transpose()?, finish)
            .await
    }

    pub(crate) async fn crawl_into(
        &self,
        host: &Host,
        connection: &Connection,
        start: StartCrawler,
        urls: Vec<String>,
        mut archive: Option<StagedArchive>,
        finish: impl AsyncFnOnce(&dyn LocalCrawler, &CrawlJob) -> Result<(), Stopped>,
    ) -> Result<(), Stopped> {
        let options = Options {
            urls,
            archive: archive.is_some(),
            ..self.job.0.clone()
        };
        let options = options.checked().map_err(Stopped::Usage)?;
        let scratch = os::scratch_dir()?;
        let data = self
            .state
            .as_deref()
            .map_or(Ok(scratch.path().join("data")), absolute)?;
        let links = self.config(connection, &options.urls)?;
        let chromium = self
            .render
            .then(|| Arc::new(Chromium::new(self.chromium.clone(), !self.no_sandbox)));
        if let Some(chromium) = &chromium {
            chromium.check(host).await.map_err(Stopped::Usage)?;
        }
        // The archive's file depends on the job, so it is set later.
        let archives = Archives::File(PathBuf::new());
        let crawler = start(host.clone(), data, links, archives)
            .await
            .map_err(Stopped::Node)?;
        let result = async {
            // Install the signal handlers before there is a job to pause.
            let stop = stop_signal();
            let id = self.begin(crawler.as_ref(), &options).await?;
            let file = archive.as_mut().map(|archive| archive.begin(&id));
            let worker = crawler.worker().clone().with_chromium(chromium);
            let worker = worker.standalone(file.transpose()?);
            let watched = first(
                self.watch(host, crawler.as_ref(), &id, stop),
                worker.run(crawler.tables().clone()),
            );
            let First::One(job) = watched.await else {
                return Err(Stopped::Failed(
                    "cannot write the crawl's state files".to_owned(),
                ));
            };
            let job = job?;
            let archived = match archive {
                Some(archive) => archive.finish(crawler.as_ref(), &job).await,
                None => Ok(()),
            };
            let concluded = self.conclude(crawler.as_ref(), &job, finish).await;
            match (archived, concluded) {
                // The crawl's own error determines the exit code.
                (Err(error), Err(cause)) if job.status != Status::Finished => {
                    eprintln!("warning: {error}");
                    Err(cause)
                }
                (archived, concluded) => archived.and(concluded),
            }
        };
        let result = result.await;
        crawler.shutdown().await;
        result
    }

    /// Passes the results of a job that has stopped to `finish`, and prints its report.
    async fn conclude(
        &self,
        crawler: &dyn LocalCrawler,
        job: &CrawlJob,
        finish: impl AsyncFnOnce(&dyn LocalCrawler, &CrawlJob) -> Result<(), Stopped>,
    ) -> Result<(), Stopped> {
        let reason = job.reason.clone().unwrap_or_default();
        if job.status == Status::Failed {
            return Err(Stopped::Failed(reason));
        }

        let finished = finish(crawler, job).await;
        self.print_report(job);
        finished.and(match job.status {
            Status::Paused if reason != INTERRUPTED => Err(Stopped::Failed(reason)),
            Status::Paused if self.state.is_some() => Err(Stopped::Interrupted(
                "the crawl is incomplete; run the same command again to resume",
            )),
            Status::Paused => Err(Stopped::Interrupted(
                "the crawl is incomplete; use --state DIR to make a crawl resumable",
            )),
            _ => Ok(()),
        })
    }

    pub(crate) fn print_progress(&self, progress: &mut Progress, job: &CrawlJob) {
        if !self.quiet {
            let waits = job
                .waits
                .as_ref()
                .map_or(String::new(), |waits| format!("{waits}; "));
            progress.report(waits + &job.totals());
        }
    }

    pub(crate) fn print_report(&self, job: &CrawlJob) {
        if !self.quiet {
            let reason = job
                .reason
                .as_ref()
                .map_or(String::new(), |reason| format!("; {reason}"));
            eprintln!("{}{}: {}{reason}", job.report(), job.status, job.totals());
        }
    }

    fn config(&self, connection: &Connection, urls: &[String]) -> Result<LinksSection, Stopped> {
        let mut links = LinksSection::default();
        links.timeout = connection.timeout.unwrap_or(links.timeout);
        links.connect_timeout = links.connect_timeout.min(links.timeout);
        links.user_agent = self.user_agent.clone().unwrap_or_default();
        links.roots = os::roots_file(self.roots.as_deref())?;
        self.credentials
            .configure(SiteSection::default(), &mut links, urls)
            .map_err(|error| Stopped::Usage(error.to_string()))?;
        Ok(links)
    }

    /// Starts the job, or resumes the one in the state directory. Returns its id.
    async fn begin(
        &self,
        crawler: &dyn LocalCrawler,
        options: &Options,
    ) -> Result<String, Stopped> {
        let json = serde_json::to_string(options).expect("options encode");
        let command = match newest(crawler).await? {
            None => Command::Start(json),
            Some(job) if job.url == options.urls[0] => Command::Resume {
                job: job.id,
                options: Some(json),
            },
            Some(job) => {
                return Err(Stopped::Usage(format!(
                    "the state directory belongs to the crawl of {}: use another directory",
                    job.url
                )));
            }
        };
        let command = ExtendedCommand::Run {
            command,
            renders: Some(self.render),
        };
        let done = crawler
            .tables()
            .propose::<ExtendedCrawls>(None, &command)
            .await?
            .outcome;
        Ok(done
            .map_err(|rejection| Stopped::Failed(rejection.to_string()))?
            .job()
            .unwrap_or_default()
            .id)
    }

    /// Waits for the job to end, pausing it if a signal arrives.
    async fn watch(
        &self,
        host: &Host,
        crawler: &dyn LocalCrawler,
        id: &str,
        stop: impl Future,
    ) -> Result<CrawlJob, Stopped> {
        let mut progress = Progress::every(host, PROGRESS_INTERVAL);
        let mut stop = pin!(stop);
        loop {
            let job = newest(crawler).await?.unwrap_or_default();
            if job.status != Status::Running {
                break;
            }
            self.print_progress(&mut progress, &job);
            if host.timeout(POLL_INTERVAL, &mut stop).await.is_ok() {
                eprintln!(
                    "waiting for in-flight requests; send the signal again to stop immediately"
                );
                let pause = Command::Pause {
                    job: id.to_owned(),
                    reason: Some(INTERRUPTED.to_owned()),
                };
                // The command is rejected if the job has just ended.
                let _ = crawler.tables().propose::<Crawls>(None, &pause).await?;
                break;
            }
        }
        first(crawler.worker().rested(), stop_signal()).await;
        Ok(newest(crawler).await?.unwrap_or_default())
    }
}

/// The reason recorded for a job that was paused by a signal. A job stores its reason only as text.
const INTERRUPTED: &str = "interrupted";

async fn newest(crawler: &dyn LocalCrawler) -> Result<Option<CrawlJob>, CallError> {
    Ok(crawler
        .tables()
        .read(Consistency::Stale, |reader| newest_jobs(reader, None, 1))
        .await?
        .pop())
}
