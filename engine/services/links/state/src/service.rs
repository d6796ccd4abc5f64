//! Applies the commands to the tables.

use crate::{
    CheckJob, JobId, Status,
    command::{
        Checked, Command, LinksError, MAX_STARTS, MAX_URL_BYTES, NewJob, Onward, Outcome, Task,
        authority,
    },
    intake::Intake,
    packed, query,
    sweep::sweep,
};
use holdfast_planted::planted;
use holdfast_tables::{
    ApplyError, Change, Effect, Migration, Schema, SqlError, TableService, params,
};
use holdfast_web::{LinkKind, Target, urls};
use std::time::Duration;

/// The maximum number of stored jobs, including deleted ones that still have rows.
const MAX_JOBS: u64 = 10_000;
/// The maximum number of concurrently running jobs; others stay queued.
pub const MAX_RUNNING: u64 = 4;
/// The maximum repeat interval, and the maximum time that a job can be scheduled ahead.
const MAX_WAIT_MS: u64 = 366 * 24 * 3_600_000;
/// The data version from which [`Command::Resume`] restarts a failed job, and keeps the link kinds of a cancelled one.
pub const RESTART_SINCE: u32 = 29;

/// The link checker's tables and the commands that modify them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Links;

impl TableService for Links {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = LinksError;

    const SINCE: u32 = 1;
    const SCHEMA: Schema = Schema {
        name: "links",
        migrations: &[Migration {
            number: 1,
            name: "links",
            sql: include_str!("schema/001-links.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Outcome, ApplyError<LinksError>> {
        match command {
            Command::Create(new) => create(change, &new),
            Command::Cancel { id, version } => cancel(change, id, version),
            Command::Resume { id, version } => resume(change, id, version),
            Command::Delete { id, version } => delete(change, id, version),
            Command::Tick => Ok(Outcome::Begun(begin_due(change)?)),
            Command::Sweep => Ok(Outcome::Swept(sweep(change)?)),
        }
    }

    fn reset_time(&self, change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError> {
        // The next run of a recurring job is scheduled by the cluster's time.
        let jobs = change.execute(
            "UPDATE links_jobs SET scheduled_for = ?1 + every_ms * 1000000, created_at = ?1, version = version + 1
             WHERE status = 'queued' AND created_at > ?1 AND scheduled_for = created_at + every_ms * 1000000",
            [change.time().as_nanos().cast_signed()],
        )?;
        Ok(vec![("recurring link checks", jobs)])
    }

    fn on_effect_done(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError> {
        let (Ok(task), Ok(checked)) = (
            postcard::from_bytes::<Task>(&effect.payload),
            postcard::from_bytes::<Checked>(result),
        ) else {
            // Written by a newer version. The outbox row is gone, so the job must not wait for it.
            return self.on_dead_letter(change, effect, "the result cannot be read");
        };
        take_in(change, &task, checked)
    }

    fn on_dead_letter(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError> {
        let Ok(task) = postcard::from_bytes::<Task>(&effect.payload) else {
            return Ok(());
        };
        let checked = Checked {
            attempts: effect.attempts + 1,
            ..Checked::unasked("given_up", reason)
        };
        take_in(change, &task, checked)
    }
}

fn take_in(change: &mut Change<'_>, task: &Task, checked: Checked) -> Result<(), SqlError> {
    let Some(job) = query::by_number(**change, task.job)? else {
        return Ok(());
    };
    let mut intake = Intake::new(change, task.job, &job)?;
    if let Some(Onward::Unasked(url)) = &checked.onward {
        intake.hand_over(task, &checked, url)?;
    } else {
        intake.record_verdict(task.target, &checked)?;
        let has_found = checked.onward.is_some() || !checked.links.is_empty();
        if checked.is_page || has_found {
            intake.add_page(task, &checked)?;
        }
    }
    let has_ended = intake.finish()?;
    if has_ended {
        end(change, task.job)?;
    }
    Ok(())
}

/// Ends a job once every target has a verdict.
fn end(change: &mut Change<'_>, number: i64) -> Result<(), SqlError> {
    let job = query::by_number(**change, number)?.expect("it has just been changed");
    let failure = (job.pages == 0).then_some("none of the start pages could be read");
    let status = match failure {
        None => Status::Completed,
        Some(_) => Status::Failed,
    };
    let now = change.time().as_nanos().cast_signed();
    change.execute(
        "UPDATE links_jobs SET status = ?2, completed_at = ?3, failure = ?4, version = version + 1
         WHERE number = ?1",
        params![number, status.name(), now, failure],
    )?;
    forget_scaffolding(change, number)?;
    begin_due(change)?;
    Ok(())
}

/// Deletes the rows that only a running job needs.
fn forget_scaffolding(change: &Change<'_>, number: i64) -> Result<(), SqlError> {
    change.execute("DELETE FROM links_hosts WHERE job = ?1", [number])?;
    change.execute("DELETE FROM links_calendars WHERE job = ?1", [number])?;
    Ok(())
}

fn invalid(field: &str, reason: impl Into<String>) -> ApplyError<LinksError> {
    ApplyError::Rejected(LinksError::Invalid {
        field: field.to_owned(),
        reason: reason.into(),
    })
}

/// Validates and normalizes the start URLs.
fn starts(new: &NewJob) -> Result<Vec<url::Url>, ApplyError<LinksError>> {
    if new.start_urls.is_empty() || new.start_urls.len() > MAX_STARTS {
        let reason = format!("must contain between 1 and {MAX_STARTS} URLs");
        return Err(invalid("start_urls", reason));
    }
    let mut starts = Vec::new();
    for start in &new.start_urls {
        match urls::parse(start, MAX_URL_BYTES) {
            Ok(Target::Web(target)) if target.url.host_str().is_some_and(|h| !h.is_empty()) => {
                if !starts.contains(&target.url) {
                    starts.push(target.url);
                }
            }
            Ok(_) => {
                return Err(invalid(
                    "start_urls",
                    format!("{start} is not an http or https URL"),
                ));
            }
            Err(problem) => return Err(invalid("start_urls", format!("{start}: {problem}"))),
        }
    }
    Ok(starts)
}

fn check_options(new: &NewJob) -> Result<(), ApplyError<LinksError>> {
    let options = &new.options;
    for (field, value, min, max) in [
        ("max_depth", u64::from(options.max_depth), 0, 10_000),
        ("max_pages", options.max_pages, 1, 10_000_000),
        ("max_targets", options.max_targets, 1, 10_000_000),
        (
            "max_targets_per_host",
            options.max_targets_per_host,
            1,
            10_000_000,
        ),
        ("gap_ms", options.gap_ms, 0, 3_600_000),
        ("retries", u64::from(options.retries), 0, 8),
        ("retry_after_ms", options.retry_after_ms, 0, 3_600_000),
        (
            "every_ms",
            new.every_ms.unwrap_or(60_000),
            60_000,
            MAX_WAIT_MS,
        ),
    ] {
        if value < min || value > max {
            return Err(invalid(field, format!("must be between {min} and {max}")));
        }
    }
    match &options.path_prefix {
        Some(prefix) if !prefix.starts_with('/') || prefix.len() > MAX_URL_BYTES => Err(invalid(
            "path_prefix",
            "must start with / and not exceed the maximum URL length",
        )),
        _ => Ok(()),
    }
}

fn create(change: &mut Change<'_>, new: &NewJob) -> Result<Outcome, ApplyError<LinksError>> {
    let starts = starts(new)?;
    check_options(new)?;
    let now = change.time().as_nanos();
    if let Some(at) = new.scheduled_for
        && at > now.saturating_add(MAX_WAIT_MS * 1_000_000)
    {
        return Err(invalid("scheduled_for", "must be within a year"));
    }
    let count: i64 = change.one(
        "SELECT (SELECT count(*) FROM links_jobs) + (SELECT count(*) FROM links_deleted)",
        [],
        |row| row.get(0),
    )?;
    if count.cast_unsigned() >= MAX_JOBS {
        return Err(ApplyError::Rejected(LinksError::TooMany(MAX_JOBS)));
    }
    let starts: Vec<String> = starts.into_iter().map(String::from).collect();
    let number = insert(change, &starts, new, now)?;
    begin_due(change)?;
    job_outcome(change, number)
}

fn insert(
    change: &mut Change<'_>,
    starts: &[String],
    new: &NewJob,
    now: u64,
) -> Result<i64, SqlError> {
    let id = change.new_id();
    let domain = url::Url::parse(&starts[0]).map(|url| authority(&url));
    let starts = serde_json::to_string(starts).expect("texts encode");
    let options = serde_json::to_string(&new.options).expect("plain data encodes");
    let number = change.insert(
        "INSERT INTO links_jobs
            (number, id, version, target_domain, starts, options, status, created_at, scheduled_for, every_ms, previous)
         VALUES (
            -- None that a deleted job has left rows under.
            1 + max(
                coalesce((SELECT max(number) FROM links_jobs), 0),
                coalesce((SELECT max(job) FROM links_deleted), 0)),
            ?1, 1, ?2, ?3, ?4, 'queued', ?5, ?6, ?7,
            (SELECT max(number) FROM links_jobs WHERE starts = ?3 AND status = 'completed'))",
        params![
            id.to_be_bytes(),
            domain.unwrap_or_default(),
            starts,
            options,
            now.cast_signed(),
            new.scheduled_for.map(u64::cast_signed),
            new.every_ms.map(u64::cast_signed)
        ],
    )?;
    change.concerns(format!("job {}", JobId(id)));
    Ok(number)
}

/// Starts due jobs, up to the limit of running jobs. Returns the number started.
fn begin_due(change: &mut Change<'_>) -> Result<u32, SqlError> {
    let mut begun = 0;
    loop {
        let running: i64 = change.one(
            "SELECT count(*) FROM links_jobs WHERE status = 'running'",
            [],
            |row| row.get(0),
        )?;
        if running.cast_unsigned() >= MAX_RUNNING {
            return Ok(begun);
        }
        let due: Option<i64> = change.first(
            "SELECT number FROM links_jobs
             WHERE status = 'queued' AND (scheduled_for IS NULL OR scheduled_for <= ?1)
             ORDER BY number LIMIT 1",
            [change.time().as_nanos().cast_signed()],
            |row| row.get(0),
        )?;
        let Some(number) = due else { return Ok(begun) };
        begin(change, number)?;
        begun += 1;
    }
}

fn begin(change: &mut Change<'_>, number: i64) -> Result<(), SqlError> {
    let now = change.time().as_nanos();
    change.execute(
        "UPDATE links_jobs SET status = 'running', started_at = ?2, version = version + 1,
            previous = (SELECT max(before.number) FROM links_jobs AS before
                WHERE before.starts = links_jobs.starts AND before.status = 'completed')
         WHERE number = ?1",
        params![number, now.cast_signed()],
    )?;
    let job = query::by_number(**change, number)?.expect("it is due");
    if let Some(every) = job.every_ms {
        let next = NewJob {
            start_urls: job.start_urls.clone(),
            options: job.options.clone(),
            scheduled_for: Some(now.saturating_add(every * 1_000_000)),
            every_ms: Some(every),
        };
        insert(change, &job.start_urls, &next, now)?;
    }
    let mut intake = Intake::new(change, number, &job)?;
    intake.add_starts()?;
    let has_ended = intake.finish()?;
    debug_assert!(!has_ended, "a new job has start pages pending");
    Ok(())
}

/// Returns the job, if it exists and has the expected version.
fn found(
    change: &Change<'_>,
    id: JobId,
    version: Option<u64>,
) -> Result<(i64, CheckJob), ApplyError<LinksError>> {
    let Some((number, job)) = query::by_id(**change, id)? else {
        return Err(ApplyError::Rejected(LinksError::NotFound(id)));
    };
    match version {
        Some(version) if version != job.version => {
            Err(ApplyError::Rejected(LinksError::Changed(job.version)))
        }
        _ => Ok((number, job)),
    }
}

fn job_outcome(change: &Change<'_>, number: i64) -> Result<Outcome, ApplyError<LinksError>> {
    let job = query::by_number(**change, number)?.expect("it has just been changed");
    Ok(Outcome::Job(Box::new(job)))
}

fn cancel(
    change: &mut Change<'_>,
    id: JobId,
    version: Option<u64>,
) -> Result<Outcome, ApplyError<LinksError>> {
    let (number, job) = found(change, id, version)?;
    if job.status.has_ended() {
        return Err(ApplyError::Rejected(LinksError::WrongStatus(job.status)));
    }
    change.concerns(format!("job {id}"));
    if !planted!("counted-twice") {
        change.revoke_all(
            "SELECT effect FROM links_targets WHERE job = ?1 AND verdict IS NULL",
            [number],
        )?;
    }
    change.execute(
        "UPDATE links_targets SET effect = NULL WHERE job = ?1 AND verdict IS NULL",
        [number],
    )?;
    change.execute(
        "UPDATE links_jobs SET status = 'cancelled', completed_at = ?2, version = version + 1
         WHERE number = ?1",
        params![number, change.time().as_nanos().cast_signed()],
    )?;
    begin_due(change)?;
    job_outcome(change, number)
}

fn resume(
    change: &mut Change<'_>,
    id: JobId,
    version: Option<u64>,
) -> Result<Outcome, ApplyError<LinksError>> {
    let (number, job) = found(change, id, version)?;
    if !matches!(job.status, Status::Cancelled | Status::Failed) {
        return Err(ApplyError::Rejected(LinksError::WrongStatus(job.status)));
    }
    change.concerns(format!("job {id}"));
    // The log records the data version, so every replica applies the command in the same way.
    let recorded: u32 = change.one("SELECT user_version FROM pragma_user_version", [], |row| {
        row.get(0)
    })?;
    let is_upgraded = recorded >= RESTART_SINCE;
    if is_upgraded && job.status == Status::Failed {
        clear_results(change, number)?;
    }
    change.execute(
        "UPDATE links_jobs SET status = 'running', completed_at = NULL, failure = NULL,
            version = version + 1, started_at = coalesce(started_at, ?2)
         WHERE number = ?1",
        params![number, change.time().as_nanos().cast_signed()],
    )?;
    let job = query::by_number(**change, number)?.expect("it is there");
    let mut intake = Intake::new(change, number, &job)?;
    if job.targets == 0 {
        intake.add_starts()?;
    }
    intake.enqueue_pending(|reader, target| {
        if is_upgraded {
            query::kind_of(reader, number, target)
        } else {
            Ok(LinkKind::Anchor)
        }
    })?;
    if intake.finish()? {
        end(change, number)?;
    }
    job_outcome(change, number)
}

/// Deletes the results of a failed job, so that it starts over. It has read no page, so there are few.
fn clear_results(change: &Change<'_>, number: i64) -> Result<(), SqlError> {
    change.execute("DELETE FROM links_links WHERE job = ?1", [number])?;
    if packed::is_enabled(**change)? {
        change.execute("DELETE FROM links_packed WHERE job = ?1", [number])?;
    }
    change.execute("DELETE FROM links_targets WHERE job = ?1", [number])?;
    change.execute("DELETE FROM links_verdicts WHERE job = ?1", [number])?;
    change.execute(
        "UPDATE links_jobs SET hosts = '[]', total_links = 0, broken_count = 0, targets = 0, pending = 0,
            skipped = 0, planned = 0
         WHERE number = ?1",
        [number],
    )?;
    Ok(())
}

fn delete(
    change: &mut Change<'_>,
    id: JobId,
    version: Option<u64>,
) -> Result<Outcome, ApplyError<LinksError>> {
    let (number, job) = found(change, id, version)?;
    if !job.status.has_ended() {
        return Err(ApplyError::Rejected(LinksError::WrongStatus(job.status)));
    }
    change.concerns(format!("job {id}"));
    change.execute(
        "UPDATE links_jobs SET previous = NULL WHERE previous = ?1",
        [number],
    )?;
    change.execute("DELETE FROM links_jobs WHERE number = ?1", [number])?;
    change.execute("INSERT INTO links_deleted (job) VALUES (?1)", [number])?;
    // A small job is removed immediately.
    sweep(change)?;
    Ok(Outcome::Deleted)
}

/// Returns the backoff before retrying a failed check.
pub fn retry_delay(task: &Task, attempts: u32) -> Duration {
    Duration::from_millis(task.retry_after_ms << attempts.min(10))
}
