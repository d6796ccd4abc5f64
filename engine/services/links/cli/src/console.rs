use super::{How, report_file::ReportFile};
use crate::client::LinksClient;
use clap::{Args, Subcommand};
use holdfast_cli::{Connection, Failure, finish, os, print_json, table::Table};
use holdfast_host::Host;
use holdfast_links::api::{JobEvent, NewJobRequest};
use holdfast_links::report::Format;
use holdfast_links_state::{
    compare::Comparison,
    job::{CheckJob, JobId, LinkResult},
    verdict::Verdict,
};
use holdfast_units::time;
use holdfast_web::address::whole;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

/// Subcommands that are sent to a node.
#[derive(Debug, Subcommand)]
pub enum Talk {
    /// Start a link check job on a node
    Start(Start),
    /// List jobs, newest first
    List,
    /// Show a job and its result counts
    Show(Which),
    /// List a job's results
    Results(Results),
    /// Export a job's results as a report
    Report(Report),
    /// Cancel a job; its results are kept
    Cancel(Change),
    /// Resume a cancelled or failed job
    Resume(Change),
    /// Delete a job that has ended, and its results
    Delete(Change),
    /// Show a job's progress until it ends
    Watch(Which),
}

#[derive(Debug, Args)]
pub struct Start {
    /// Start URLs; the scheme defaults to https://, or to http:// for localhost and IP addresses
    #[arg(required = true, value_name = "URL")]
    urls: Vec<String>,
    #[command(flatten)]
    how: How,
    /// Start at this time instead of immediately, such as 2027-01-31T12:00:00Z
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Repeat the job at this interval, measured from start to start, such as 24h
    #[arg(long, value_name = "DURATION")]
    every: Option<String>,
}

#[derive(Debug, Args)]
pub struct Which {
    /// Job ID
    job: JobId,
}

#[derive(Debug, Args)]
pub struct Results {
    /// Job ID
    job: JobId,
    /// Result filter: all, broken, newly_broken (not broken in the previous run), or a verdict such as dead
    #[arg(long, value_name = "WHICH", default_value = "all")]
    filter: String,
}

#[derive(Debug, Args)]
pub struct Report {
    /// Job ID
    job: JobId,
    /// Report format: text, json, jsonl, csv, junit, sarif or html
    #[arg(long, value_name = "FORMAT", conflicts_with = "json")]
    format: Option<Format>,
    /// Result filter: all, broken, newly_broken, or a verdict
    #[arg(long, value_name = "WHICH", default_value = "all")]
    filter: String,
    /// Write the report to a file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Change {
    /// Job ID
    job: JobId,
    /// Apply the change only if the job is at this version
    #[arg(long, value_name = "VERSION")]
    if_version: Option<u64>,
}

/// Returns whether the text is the path of an existing file or directory.
fn is_here(text: &str) -> bool {
    text.starts_with(['/', '.']) && os::exists(Path::new(text))
}

impl Talk {
    /// Runs one command.
    pub async fn run(self, host: &Host, connection: &Connection) -> ExitCode {
        finish(self.execute(host, connection).await)
    }

    async fn execute(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let is_json = connection.json;
        match self {
            Talk::Start(start) => {
                if let Some(path) = start.urls.iter().find(|url| is_here(url)) {
                    let message = format!(
                        "`{path}` is a local file or directory, but a server can only check URLs: run `engine links \
                         check {path}` instead"
                    );
                    return Err(Failure::Invalid(message));
                }
                let urls: Result<Vec<String>, String> =
                    start.urls.iter().map(|url| whole(url)).collect();
                let request = NewJobRequest {
                    start_urls: Some(urls.map_err(Failure::Invalid)?),
                    options: start.how.options(),
                    scheduled_for: start.at,
                    every: start.every,
                    ..NewJobRequest::default()
                };
                print_job(&client.create_links_job(&request).await?, is_json)?;
            }
            Talk::List => {
                let mut cursor: Option<String> = None;
                let mut table = Table::new("ID\tSTATUS\tVERSION\tSITE\tPROGRESS\tLINKS\tBROKEN");
                loop {
                    let page = client.links_jobs(cursor.as_deref()).await?;
                    if is_json {
                        page.jobs.iter().try_for_each(print_json)?;
                    } else {
                        table.print(&page.jobs.iter().map(job_row).collect::<String>())?;
                    }
                    cursor = page.next;
                    if cursor.is_none() {
                        return Ok(());
                    }
                }
            }
            Talk::Show(which) => {
                let reply = client.links_job(which.job).await?;
                if is_json {
                    print_json(&reply)?;
                    return Ok(());
                }
                let mut out = io::stdout().lock();
                write_details(&mut out, &reply.job)?;
                for (verdict, count) in &reply.verdicts {
                    writeln!(out, "{verdict:<16} {count}")?;
                }
                write_comparison(&mut out, reply.comparison.as_ref())?;
                out.flush()?;
            }
            Talk::Results(results) => {
                let mut cursor: Option<String> = None;
                loop {
                    let id = results.job;
                    let filter = &results.filter;
                    let page = client.links_results(id, filter, cursor.as_deref()).await?;
                    for result in &page.results {
                        if is_json {
                            print_json(result)?
                        } else {
                            write_result(result)?
                        }
                    }
                    cursor = page.next;
                    if cursor.is_none() {
                        return Ok(());
                    }
                }
            }
            Talk::Report(report) => {
                let format = match (report.format, is_json) {
                    (Some(format), _) => format,
                    (None, true) => Format::Json,
                    (None, false) => Format::Text,
                };
                let begun = client.links_report(report.job, format, &report.filter);
                let mut begun = begun.await?;
                let mut file = ReportFile::open(report.output.as_deref()).await?;
                while let Some(chunk) = begun.next().await? {
                    file.write(chunk.into()).await?;
                }
                if let ReportFile::Replacing(replacement) = file {
                    replacement.commit().await?;
                }
            }
            Talk::Cancel(change) => {
                let changed = client.cancel_links_job(change.job, change.if_version);
                print_job(&changed.await?, is_json)?;
            }
            Talk::Resume(change) => {
                let changed = client.resume_links_job(change.job, change.if_version);
                print_job(&changed.await?, is_json)?;
            }
            Talk::Delete(change) => {
                let deleted = client.delete_links_job(change.job, change.if_version);
                deleted.await?;
            }
            Talk::Watch(which) => {
                let mut events = client.links_events(which.job);
                loop {
                    match events.next().await? {
                        JobEvent::Progress(job) => print_job(&job, is_json)?,
                        JobEvent::End(job) => {
                            print_job(&job, is_json)?;
                            return Ok(());
                        }
                        JobEvent::Deleted => {
                            return Err(Failure::Incomplete(format!(
                                "the job was deleted: {}",
                                which.job
                            )));
                        }
                        // The client reconnects automatically.
                        JobEvent::Closing(_) => {}
                    }
                }
            }
        }
        Ok(())
    }
}

/// Prints a job on one line.
fn print_job(job: &CheckJob, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(job);
    }
    Table::new("").print(&job_row(job))
}

fn job_row(job: &CheckJob) -> String {
    format!(
        "{}\t{}\tversion {}\t{}\t{} of {} targets\t{} links\t{} broken\n",
        job.id,
        job.status.name(),
        job.version,
        job.target_domain,
        job.targets.saturating_sub(job.pending),
        job.targets,
        job.total_links,
        job.broken_count
    )
}

fn write_details(out: &mut impl Write, job: &CheckJob) -> io::Result<()> {
    let at = |nanos: Option<u64>| nanos.map_or("-".to_owned(), time::format);
    let previous = job.previous.map_or("-".to_owned(), |id| id.to_string());
    let rows = [
        ("id", job.id.to_string()),
        ("version", job.version.to_string()),
        ("status", job.status.name().to_owned()),
        ("start URLs", job.start_urls.join(" ")),
        ("created", at(Some(job.created_at))),
        ("scheduled for", at(job.scheduled_for)),
        ("started", at(job.started_at)),
        ("completed", at(job.completed_at)),
        ("previous", previous),
        ("pages", job.pages.to_string()),
        ("targets", job.targets.to_string()),
        ("pending", job.pending.to_string()),
        ("skipped", job.skipped.to_string()),
        ("links", job.total_links.to_string()),
        ("broken", job.broken_count.to_string()),
    ];
    for (name, value) in rows {
        writeln!(out, "{name:<16} {value}")?;
    }
    match &job.failure {
        Some(failure) => writeln!(out, "{:<16} {failure}", "failure"),
        None => Ok(()),
    }
}

/// Writes the changes since the previous run.
fn write_comparison(out: &mut impl Write, comparison: Option<&Comparison>) -> io::Result<()> {
    let counts = match comparison {
        None => return Ok(()),
        Some(Comparison::Counted(counts)) => counts,
        Some(Comparison::NotCompared { .. }) => {
            return writeln!(out, "{:<16} too many broken links", "not compared");
        }
    };
    let rows = [
        ("newly broken", counts.newly_broken),
        ("still broken", counts.still_broken),
        ("fixed", counts.fixed),
        ("now unclear", counts.unclear),
    ];
    for (name, count) in rows {
        writeln!(out, "{name:<16} {count}")?;
    }
    Ok(())
}

/// Prints a result on one line: verdict, reason, source position and target.
fn write_result(result: &LinkResult) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let verdict = result.verdict.map_or("pending", Verdict::name);
    let source = result.source.as_deref().unwrap_or("-");
    let line = result.line;
    let column = result.column;
    // Text from a site is untrusted and may contain any bytes.
    let target = holdfast_cli::readable(result.target.as_bytes());
    let reason = &result.reason;
    writeln!(
        out,
        "{verdict}\t{reason}\t{source}:{line}:{column}\t{target}"
    )?;
    out.flush()
}
