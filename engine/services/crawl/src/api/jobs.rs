//! Starts, stops and describes jobs.

use super::{READ_PROBLEMS, READS, WRITE_PROBLEMS, WRITES};
use crate::{
    Command, CrawlError, CrawlHandle, CrawlJob, CrawledPage, Done, Options, Size, Span, find_job,
    newest_jobs, pages_after,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse,
    call::cut,
    list_request, operations,
    page::{ListRequest, PageRequest, Position},
    show,
    table::{Operation, Reply},
};
use holdfast_tables::Proposed;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum numbers of jobs and of pages per response.
const JOBS: usize = 100;
const PAGES: usize = 1000;

#[derive(Serialize, Deserialize)]
struct JobsBefore(String);

impl Position for JobsBefore {
    const LIST: u8 = 20;
}

#[derive(Serialize, Deserialize)]
struct PagesAfter(u64);

impl Position for PagesAfter {
    const LIST: u8 = 21;
}

/// A request that identifies a job.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CrawlJobRequest")]
pub struct JobRequest {
    /// The job ID.
    pub job: String,
}

pub(super) fn job_reply(proposed: Proposed<Done>) -> TypedResponse<CrawlJob> {
    TypedResponse::from(proposed.outcome.job().unwrap_or_default()).replayed(proposed.replayed)
}

pub(super) async fn change(
    context: &RequestContext<'_>,
    command: Command,
) -> Result<TypedResponse<CrawlJob>, Problem> {
    let proposed = CrawlHandle::of(context.parts)?
        .propose(context.caller(), &command)
        .await?;
    Ok(job_reply(proposed))
}

async fn find(context: &RequestContext<'_>, id: &str) -> Result<Option<CrawlJob>, Problem> {
    let id = id.to_owned();
    let found = CrawlHandle::of(context.parts)?.read(Consistency::Linearizable, move |reader| {
        find_job(reader, &id)
    });
    found.await
}

/// Rejects a command for a job before it would bootstrap the Raft group. The job itself may be missing: a retry after its
/// deletion must still get the original response.
async fn require_group(context: &RequestContext<'_>, id: &str) -> Result<(), Problem> {
    if CrawlHandle::of(context.parts)?
        .group
        .creator
        .is_founded()
        .await?
    {
        Ok(())
    } else {
        Err(CrawlError::NoJob(id.to_owned()).into())
    }
}

fn describe(job: &CrawlJob) -> String {
    let mut lines = vec![
        ("job", job.id.clone()),
        ("url", job.url.clone()),
        ("status", job.status.to_string()),
    ];
    let further = [
        ("waits", &job.waits),
        ("reason", &job.reason),
        ("last result", &job.updated_at),
        ("ended", &job.finished_at),
    ];
    lines.extend([
        ("started", job.created_at.clone()),
        ("results", job.totals()),
    ]);
    lines.extend(
        further
            .into_iter()
            .filter_map(|(name, text)| Some((name, text.clone()?))),
    );
    show::lines(&lines) + &job.report()
}

operations! {
    /// Returns a job.
    Show: JobRequest => CrawlJob, at "/v1/crawl/jobs/{job}", by handle_show,
        Operation::read::<Self>("crawlShow", READS, "Show a job and its report", "The job.")
            .with_errors(READ_PROBLEMS)
            .verb("show", &[]),
        show: describe;

    /// Pauses a job.
    Pause: JobRequest => CrawlJob, at "/v1/crawl/jobs/{job}/pause", by pause,
        Operation::change::<Self>(
            Method::POST,
            "crawlPause",
            WRITES,
            "Pause a job; results of in-flight requests are still recorded",
            Reply::json::<CrawlJob>("The job."),
        )
        .with_errors(WRITE_PROBLEMS)
        .verb("pause", &[]),
        show: |job| format!("{}: {}\n", job.status, job.totals());

    /// Resumes a job.
    Resume: ResumeRequest => CrawlJob, at "/v1/crawl/jobs/{job}/resume", by resume,
        Operation::change::<Self>(
            Method::POST,
            "crawlResume",
            WRITES,
            "Resume a paused job, or recrawl the pages of a job that has ended",
            Reply::json::<CrawlJob>("The job."),
        )
        .with_errors(WRITE_PROBLEMS)
        .verb("resume", &[]),
        show: Pause::show;

    /// Deletes a job.
    Delete: JobRequest => (), at Show::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "crawlDelete",
            WRITES,
            "Stop and delete a job; its archive and search index are kept",
            Reply::nothing("The job was deleted."),
        )
        .with_errors(WRITE_PROBLEMS)
        .verb("delete", &[]);

    /// Lists the jobs.
    List: ListRequest => JobsReply, at "/v1/crawl/jobs", by list,
        Operation::read::<Self>("crawlList", READS, "List crawl jobs", "A page of jobs.")
            .with_errors(READ_PROBLEMS)
            .verb("list", &[]),
        header: "ID\tSTATUS\tURL\tPROGRESS",
        show: show_list;

    /// Lists the URLs that a job has visited.
    Pages: PagesRequest => PagesReply, at "/v1/crawl/jobs/{job}/pages", by pages,
        Operation::read::<Self>(
            "crawlPages",
            READS,
            "List the URLs that a job has visited",
            "A page of visited URLs.",
        )
        .with_errors(READ_PROBLEMS)
        .verb("pages", &[]),
        header: "STATUS\tOUTCOME\tURL\tDETAIL",
        show: show_pages;
}

async fn handle_show(context: RequestContext<'_>, request: JobRequest) -> HandlerResult<CrawlJob> {
    let job = find(&context, &request.job).await?;
    Ok(job.ok_or(CrawlError::NoJob(request.job))?.into())
}

async fn pause(context: RequestContext<'_>, request: JobRequest) -> HandlerResult<CrawlJob> {
    require_group(&context, &request.job).await?;
    let job = request.job;
    change(&context, Command::Pause { job, reason: None }).await
}

/// A request to resume a job, optionally with changed options.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CrawlResumeRequest")]
pub struct ResumeRequest {
    /// The job ID.
    pub job: String,
    /// The new maximum number of URLs.
    pub max_pages: Option<u32>,
    /// The new maximum number of URLs per host.
    pub max_pages_per_host: Option<u32>,
    /// The new download limit, such as 2GiB.
    pub max_bytes: Option<Size>,
    /// The new delay between requests to a host, such as 1s.
    pub delay: Option<Span>,
}

async fn resume(context: RequestContext<'_>, request: ResumeRequest) -> HandlerResult<CrawlJob> {
    require_group(&context, &request.job).await?;
    let Some(before) = find(&context, &request.job).await?.map(|job| job.options) else {
        let job = request.job;
        return change(&context, Command::Resume { job, options: None }).await;
    };
    let options = Options {
        max_pages: request.max_pages.or(before.max_pages),
        max_pages_per_host: request.max_pages_per_host.or(before.max_pages_per_host),
        max_bytes: request.max_bytes.or(before.max_bytes),
        delay: request.delay.or(before.delay),
        ..before
    };
    let options = options.checked().map_err(Problem::bad_request)?;
    let command = Command::Resume {
        job: request.job,
        options: Some(serde_json::to_string(&options).expect("options encode")),
    };
    match options.index {
        Some(_) => Ok(job_reply(
            CrawlHandle::of(context.parts)?
                .run(context.caller(), command, None)
                .await?,
        )),
        None => change(&context, command).await,
    }
}

async fn delete(context: RequestContext<'_>, request: JobRequest) -> HandlerResult<()> {
    require_group(&context, &request.job).await?;
    let proposed = CrawlHandle::of(context.parts)?
        .propose(context.caller(), &Command::Delete(request.job))
        .await?;
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

/// A page of jobs.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CrawlJobs")]
pub struct JobsReply {
    /// The jobs, newest first.
    pub jobs: Vec<CrawlJob>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
}

async fn list(context: RequestContext<'_>, request: ListRequest) -> HandlerResult<JobsReply> {
    let PageRequest { limit, from } = request.page::<JobsBefore>(JOBS)?;
    let before = from.map(|before| before.0);
    let handle = CrawlHandle::of(context.parts)?;
    let read = handle.read(request.consistency, move |reader| {
        newest_jobs(reader, before.as_deref(), limit + 1)
    });
    let mut jobs = read.await?;
    let next = cut(&mut jobs, limit, |job| JobsBefore(job.id.clone()));
    Ok(TypedResponse::from(JobsReply {
        jobs,
        next: next.clone(),
    })
    .then(next))
}

fn show_list(reply: &JobsReply) -> String {
    let line = |job: &CrawlJob| {
        format!(
            "{}\t{}\t{}\t{}\n",
            job.id,
            job.status,
            job.url,
            job.totals()
        )
    };
    reply.jobs.iter().map(line).collect()
}

list_request! {
    /// A request for the URLs that a job has visited.
    pub struct PagesRequest {
        /// The job ID.
        pub job: String,
    }
}

/// A page of visited URLs.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CrawledPages")]
pub struct PagesReply {
    /// The URLs, in order of first visit.
    pub pages: Vec<CrawledPage>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
}

async fn pages(context: RequestContext<'_>, request: PagesRequest) -> HandlerResult<PagesReply> {
    let PageRequest { limit, from } = request.page::<PagesAfter>(PAGES)?;
    let id = request.job.clone();
    let after = from.map_or(0, |after| after.0);
    let read = CrawlHandle::of(context.parts)?.read(request.consistency, move |reader| {
        find_job(reader, &id)?
            .map(|_| pages_after(reader, &id, after, limit + 1))
            .transpose()
    });
    let mut pages = read.await?.ok_or(CrawlError::NoJob(request.job))?;
    let next = cut(&mut pages, limit, |page| PagesAfter(page.number));
    Ok(TypedResponse::from(PagesReply {
        pages,
        next: next.clone(),
    })
    .then(next))
}

fn show_pages(reply: &PagesReply) -> String {
    let line = |page: &CrawledPage| {
        let status = page
            .status
            .map_or("-".to_owned(), |status| status.to_string());
        let about = page
            .detail
            .as_ref()
            .or(page.title.as_ref())
            .map_or("", String::as_str);
        let about = about.replace(char::is_control, " ");
        format!("{status}\t{}\t{}\t{about}\n", page.outcome.name(), page.url)
    };
    reply.pages.iter().map(line).collect()
}
