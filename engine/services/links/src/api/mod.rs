//! The REST operations: jobs, results, reports and events.

mod events;
mod report;
mod table;
mod types;

pub use table::SERVICE;
pub use types::{EventDetail, JobEvent, JobReply, JobsReply, NewJobRequest, ResultsReply};

use crate::{
    CheckJob, Command, InvalidJobId, JobId, Links, LinksError, NewJob, Outcome, Status, Verdict,
    query::{self, Filter, MAX_PAGE},
    service::RESTART_SINCE,
};
use holdfast_api::{
    Backend, Consistency, Problem, ProblemKind, Query, ReplyBody,
    backend::CommandResult,
    call::{consistency, cut, decode, json_reply, note_replay},
    conditional::{self, Conditions, EntityTag, Tags},
    page::{PageRequest, Position, invalid_cursor},
    table::Call,
};
use holdfast_tables::{CallError, TablesHandle};
use holdfast_units::parse_duration;
use holdfast_units::time;
use http::{HeaderValue, Response, StatusCode, header};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The cursor for a page of jobs.
#[derive(Debug, Serialize, Deserialize)]
struct JobsPosition {
    /// The last job of the previous page.
    before: JobId,
}

impl Position for JobsPosition {
    const LIST: u8 = 2;
}

/// The cursor for a page of results.
#[derive(Debug, Serialize, Deserialize)]
struct ResultsPosition {
    job: JobId,
    filter: Filter,
    /// The last result of the previous page.
    after: u64,
}

impl Position for ResultsPosition {
    const LIST: u8 = 3;
}

/// Creates a job.
pub(super) async fn create_job(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let body = call.json_body().await?;
    let command = Command::Create(new_job(decode(&body)?)?);
    let caller = call.caller(&body)?;
    let prepared = prepare_job(&call.backend.tables).await;
    prepared.map_err(|error| call.backend.not_applied(error))?;
    let applied = call.backend.propose_to::<Links>(caller, &command).await?;
    let (job, is_replayed) = changed(applied)?;
    let mut response = job_reply(&job, is_replayed);
    *response.status_mut() = StatusCode::CREATED;
    let location = format!("/v1/links/jobs/{}", job.id);
    let location = HeaderValue::from_str(&location).expect("a path of ASCII");
    response.headers_mut().insert(header::LOCATION, location);
    Ok(response)
}

/// Records the data version of a single member, which lets the next job pack its links. A cluster records its version by
/// itself.
pub async fn prepare_job(tables: &TablesHandle) -> Result<(), CallError> {
    let is_alone = tables.standing().borrow().is_alone;
    if !is_alone {
        return Ok(());
    }
    tables.record_version().await
}

/// Lists jobs.
pub(super) async fn list_jobs(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let consistency = consistency(&mut query)?;
    let page = PageRequest::<JobsPosition>::take(&mut query, MAX_PAGE)?;
    query.finish()?;
    let before = page.from.map(|from| from.before);
    let more = page.limit + 1;
    let read = move |reader: holdfast_tables::Reader<'_>| query::jobs(reader, before, more);
    let mut jobs = call.backend.read_tables(consistency, read).await?;
    let next = cut(&mut jobs, page.limit, |job| JobsPosition { before: job.id });
    let reply = JobsReply {
        jobs,
        next: next.clone(),
    };
    Ok(call.paged(json_reply(&reply), next.as_deref()))
}

/// Reads a job.
pub(super) async fn get_job(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = job_id(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let consistency = consistency(&mut query)?;
    query.finish()?;
    let conditions = Conditions::of(&call.head.headers)?;
    let found = find_job(call.backend, consistency, id).await?;
    let tag = found.as_ref().map(tag);
    let verdict = conditions.evaluate(tag.as_ref());
    if verdict == conditional::Verdict::Failed {
        return Err(changed_since(found.as_ref()));
    }
    let (Some(job), Some(tag)) = (found, tag) else {
        return Err(no_job(id));
    };
    let mut response = Response::new(ReplyBody::Full(None));
    if verdict == conditional::Verdict::NotModified {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else {
        // The counts are only read for a full response, and may be slightly newer than the job.
        let read = move |reader: holdfast_tables::Reader<'_>| {
            Ok((query::verdicts(reader, id)?, query::comparison(reader, id)?))
        };
        let (verdicts, comparison) = call.backend.read_tables(Consistency::Stale, read).await?;
        response = json_reply(&JobReply {
            job,
            verdicts,
            comparison,
        });
    }
    response.headers_mut().insert(header::ETAG, tag.to_value());
    Ok(response)
}

/// Cancels a job.
pub(super) async fn cancel_job(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let applied = change_job(&call, |id, version| Command::Cancel { id, version });
    let (job, is_replayed) = changed(applied.await?)?;
    Ok(job_reply(&job, is_replayed))
}

/// Resumes a job.
pub(super) async fn resume_job(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    prepare_resume(call.backend, job_id(&call)?).await?;
    let applied = change_job(&call, |id, version| Command::Resume { id, version });
    let (job, is_replayed) = changed(applied.await?)?;
    Ok(job_reply(&job, is_replayed))
}

/// Records the data version that restarting a failed job needs.
async fn prepare_resume(backend: &Backend, id: JobId) -> Result<(), Problem> {
    let tables = &backend.tables;
    let recorded = tables.required_version().await;
    if recorded.map_err(|error| backend.not_applied(error))? >= RESTART_SINCE {
        return Ok(());
    }

    let job = find_job(backend, Consistency::Linearizable, id).await?;
    let status = job.map(|job| job.status);
    if !matches!(status, Some(Status::Failed | Status::Cancelled)) {
        return Ok(());
    }
    let recorded = tables.record_version().await;
    recorded.map_err(|error| backend.not_applied(error))
}

/// Deletes a job.
pub(super) async fn delete_job(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let applied = change_job(&call, |id, version| Command::Delete { id, version });
    let applied = applied.await?;
    applied.outcome.map_err(to_problem)?;
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = StatusCode::NO_CONTENT;
    note_replay(&mut response, applied.replayed);
    Ok(response)
}

/// Lists a job's results.
pub(super) async fn list_results(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = job_id(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let consistency = consistency(&mut query)?;
    let filter = filter(&mut query)?;
    let page = PageRequest::<ResultsPosition>::take(&mut query, MAX_PAGE)?;
    query.finish()?;
    let after = match page.from {
        None => 0,
        Some(from) if from.job == id && from.filter == filter => from.after,
        Some(_) => return Err(invalid_cursor()),
    };
    let more = page.limit + 1;
    let read =
        move |reader: holdfast_tables::Reader<'_>| query::results(reader, id, filter, after, more);
    let found = call.backend.read_tables(consistency, read).await?;
    let mut results = found.ok_or_else(|| no_job(id))?;
    let next = cut(&mut results, page.limit, |last| ResultsPosition {
        job: id,
        filter,
        after: last.id,
    });
    let reply = ResultsReply {
        results,
        next: next.clone(),
    };
    Ok(call.paged(json_reply(&reply), next.as_deref()))
}

async fn find_job(
    backend: &Backend,
    consistency: Consistency,
    id: JobId,
) -> Result<Option<CheckJob>, Problem> {
    backend
        .read_tables(consistency, move |reader| query::find_job(reader, id))
        .await
}

/// Proposes a change to the job in the path, conditional on the version in `If-Match`.
async fn change_job(
    call: &Call<'_>,
    command: impl FnOnce(JobId, Option<u64>) -> Command,
) -> Result<CommandResult<Links>, Problem> {
    let id = job_id(call)?;
    Query::parse(call.head.uri.query())?.finish()?;
    let caller = call.caller(b"")?;
    let conditions = Conditions::of(&call.head.headers)?;
    if conditions.if_none_match.is_some() {
        return Err(Problem::bad_request(
            "If-None-Match is only supported on reads",
        ));
    }
    let version = match conditions.if_match {
        None | Some(Tags::Any) => None,
        Some(Tags::These(tags)) => {
            let versions: BTreeSet<u64> = tags.iter().filter_map(version).collect();
            match versions.len() {
                // Versions start at 1, so 0 never matches and gets the same response as a stale version.
                0 => Some(0),
                1 => versions.first().copied(),
                _ => {
                    let found = find_job(call.backend, Consistency::Linearizable, id).await?;
                    let current = found.map(|job| job.version);
                    current.filter(|v| versions.contains(v)).or(Some(0))
                }
            }
        }
    };
    let command = command(id, version);
    call.backend.propose_to::<Links>(caller, &command).await
}

/// Parses the job id from the path.
fn job_id(call: &Call<'_>) -> Result<JobId, Problem> {
    let id = call.path.get("id");
    let parsed = std::str::from_utf8(&id).map_err(|_| InvalidJobId);
    parsed
        .and_then(str::parse)
        .map_err(|error: InvalidJobId| Problem::bad_request(error.to_string()))
}

fn new_job(request: NewJobRequest) -> Result<NewJob, Problem> {
    let start_urls = match (request.start_urls, request.target_domain) {
        (Some(urls), None) => urls,
        (None, Some(domain)) => {
            let is_host = |c: char| c.is_alphanumeric() || "-._:[]".contains(c);
            if domain.is_empty() || !domain.chars().all(is_host) {
                return Err(invalid(
                    "target_domain",
                    "must be a host such as example.com",
                ));
            }
            vec![format!("https://{domain}/")]
        }
        (None, None) => {
            let detail = "either `start_urls` or `target_domain` is required";
            return Err(Problem::bad_request(detail).with("field", "start_urls"));
        }
        (Some(_), Some(_)) => {
            let reason = "give it or `start_urls`, not both";
            return Err(invalid("target_domain", reason));
        }
    };
    let scheduled_for = request.scheduled_for.as_deref().map(time::parse);
    let every_ms = match (request.every, request.every_ms) {
        (None, every_ms) => every_ms,
        (Some(every), None) => {
            let every = parse_duration(&every).map_err(|error| invalid("every", &error))?;
            Some(u64::try_from(every.as_millis()).unwrap_or(u64::MAX))
        }
        (Some(_), Some(_)) => return Err(invalid("every", "cannot be combined with `every_ms`")),
    };
    Ok(NewJob {
        start_urls: crate::with_shared_credentials(start_urls),
        options: request.options,
        scheduled_for: scheduled_for
            .transpose()
            .map_err(|error| invalid("scheduled_for", &error.to_string()))?,
        every_ms,
    })
}

fn invalid(field: &str, reason: &str) -> Problem {
    Problem::bad_request(format!("{field}: {reason}")).with("field", field)
}

/// Parses the result filter from the query.
fn filter(query: &mut Query) -> Result<Filter, Problem> {
    Ok(match query.text("filter")?.as_deref() {
        None | Some("all") => Filter::All,
        Some("broken") => Filter::Broken,
        Some("newly_broken") => Filter::NewlyBroken,
        Some(name) => match Verdict::named(name) {
            Some(verdict) => Filter::Verdict(verdict),
            None => {
                let known = Verdict::ALL.map(Verdict::name).join(", ");
                return Err(Problem::bad_request(format!(
                    "query parameter `filter` must be all, broken, newly_broken, or a verdict: {known}"
                )));
            }
        },
    })
}

/// Returns the job's ETag. A running job's results change without a version change, so its tag also includes its
/// progress; `If-Match` compares only the version.
fn tag(job: &CheckJob) -> EntityTag {
    let version = job.version;
    if job.status != Status::Running {
        return EntityTag::of_version(version);
    }
    let done = job.targets.saturating_sub(job.pending);
    EntityTag {
        is_weak: false,
        opaque: format!("{version}.{}.{done}", job.total_links).into_bytes(),
    }
}

/// Extracts the version from a job's ETag.
fn version(tag: &EntityTag) -> Option<u64> {
    let end = tag.opaque.iter().position(|byte| *byte == b'.');
    let version = EntityTag {
        is_weak: tag.is_weak,
        opaque: tag.opaque[..end.unwrap_or(tag.opaque.len())].to_vec(),
    };
    version.version()
}

/// Returns the job that a command changed, and whether the outcome was replayed.
fn changed(applied: CommandResult<Links>) -> Result<(CheckJob, bool), Problem> {
    match applied.outcome {
        Ok(Outcome::Job(job)) => Ok((job.without_passwords(), applied.replayed)),
        // The idempotency key was used for a different kind of command, which its fingerprint should have detected.
        Ok(other) => Err(Problem::new(
            ProblemKind::IdempotencyKeyReused,
            format!("the stored outcome belongs to a different command: {other:?}"),
        )),
        Err(error) => Err(to_problem(error)),
    }
}

fn job_reply(job: &CheckJob, is_replayed: bool) -> Response<ReplyBody> {
    let mut response = json_reply(job);
    let tag = tag(job).to_value();
    response.headers_mut().insert(header::ETAG, tag);
    note_replay(&mut response, is_replayed);
    response
}

fn no_job(id: JobId) -> Problem {
    Problem::new(ProblemKind::NotFound, LinksError::NotFound(id).to_string())
}

fn changed_since(job: Option<&CheckJob>) -> Problem {
    let problem = |detail| Problem::new(ProblemKind::PreconditionFailed, detail);
    match job {
        None => problem("job not found".to_owned()),
        Some(job) => {
            problem(LinksError::Changed(job.version).to_string()).with("version", job.version)
        }
    }
}

/// Converts a service error to an API error.
fn to_problem(rejection: LinksError) -> Problem {
    let detail = rejection.to_string();
    match rejection {
        LinksError::NotFound(_) => Problem::new(ProblemKind::NotFound, detail),
        LinksError::Changed(version) => {
            Problem::new(ProblemKind::PreconditionFailed, detail).with("version", version)
        }
        LinksError::WrongStatus(status) => {
            Problem::new(ProblemKind::WrongStatus, detail).with("status_of_job", status.name())
        }
        LinksError::Invalid { field, .. } => Problem::bad_request(detail).with("field", field),
        LinksError::TooMany(limit) => {
            Problem::new(ProblemKind::QuotaReached, detail).with("limit", limit)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_parsed_from_etag_with_or_without_progress_suffix() {
        let tag = |opaque: &str| EntityTag {
            is_weak: false,
            opaque: opaque.into(),
        };
        for (opaque, named) in [
            ("7", Some(7)),
            ("7.12.3", Some(7)),
            ("7.", Some(7)),
            (".7", None),
            ("", None),
            ("x", None),
            ("07", None),
        ] {
            assert_eq!(version(&tag(opaque)), named, "{opaque}");
        }
        let weak = EntityTag {
            is_weak: true,
            ..tag("7")
        };
        assert_eq!(version(&weak), None);
    }

    #[test]
    fn job_request_requires_one_valid_site_and_schedule() {
        let read = |text: &str| new_job(serde_json::from_str(text).expect("a request"));
        let job = read(r#"{"target_domain": "example.com:8443", "every": "1.5h"}"#).expect("good");
        assert_eq!(job.start_urls, ["https://example.com:8443/"]);
        assert_eq!(job.every_ms, Some(5_400_000));
        let job =
            read(r#"{"start_urls": ["http://a.test/"], "scheduled_for": "1970-01-01T00:00:01Z"}"#);
        assert_eq!(job.expect("good").scheduled_for, Some(1_000_000_000));
        for bad in [
            "{}",
            r#"{"start_urls": [], "target_domain": "a.test"}"#,
            r#"{"target_domain": ""}"#,
            r#"{"target_domain": "http://a.test"}"#,
            r#"{"target_domain": "a.test/b"}"#,
            r#"{"target_domain": "u@a.test"}"#,
            r#"{"target_domain": "a.test?b"}"#,
            r#"{"target_domain": "a.test", "every": "1x"}"#,
            r#"{"target_domain": "a.test", "every": "1h", "every_ms": 3600000}"#,
            r#"{"target_domain": "a.test", "scheduled_for": "tomorrow"}"#,
        ] {
            let problem = read(bad).expect_err(bad);
            assert_eq!(problem.kind, ProblemKind::BadRequest, "{bad}");
            assert!(problem.extra.contains_key("field"), "{bad}");
        }
    }
}
