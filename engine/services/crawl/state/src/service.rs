//! Applies commands: the job lifecycle, and the choice of the active crawler.

use crate::{
    Command, CrawlError, CrawlJob, Done, Options, Status,
    command::{Found, Kind, Link, Results, Trail},
    date, foreign,
    frontier::{self, BATCH_ROWS, DONE, Queue, SCHEDULED},
    job::{Job, Reopening},
    millis,
    record::Recording,
    rules::origin,
    unreadable,
};
use holdfast_planted::planted;
use holdfast_tables::{ApplyError, Change, Migration, Schema, SqlError, TableService, params};
use std::collections::BTreeMap;

/// The maximum number of concurrently running jobs.
const RUNNING: usize = 100;

/// The table service that holds the frontier and the jobs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Crawls;

type Applied = Result<Done, ApplyError<CrawlError>>;

impl TableService for Crawls {
    type Command = Command;
    type Outcome = Done;
    type Rejection = CrawlError;

    const SCHEMA: Schema = Schema {
        name: "crawl",
        migrations: &[Migration {
            number: 1,
            name: "crawl",
            sql: include_str!("schema/001-crawl.sql"),
        }],
    };
    // Only members that support the service bootstrap its group.
    const SINCE: u32 = 1;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied {
        match command {
            Command::Start(options) => self.start(change, &options),
            Command::Pause { job, reason } => pause(change, &job, reason),
            Command::Resume { job, options } => self.resume(change, &job, options.as_deref()),
            Command::Delete(id) => {
                frontier::discard_crawl(change, existing(change, &id)?.number)?;
                Ok(Done::Nothing)
            }
            Command::Begin { node, wall } => Ok(begin(change, node.cast_signed(), wall)?),
            Command::Record(results) => self.record(change, results),
            Command::Sweep => {
                frontier::sweep(change)?;
                let running = Job::running(**change)?.into_iter();
                running
                    .filter(|job| job.reopening.is_some())
                    .take(1)
                    .try_for_each(|job| reopen(change, job))?;
                Ok(Done::Nothing)
            }
            Command::Foreign(call) => Ok(Done::Foreign(foreign::apply(change, call)?)),
        }
    }
}

fn existing(change: &Change<'_>, id: &str) -> Result<Job, ApplyError<CrawlError>> {
    Job::by_id(**change, id)?.ok_or_else(|| ApplyError::Rejected(CrawlError::NoJob(id.to_owned())))
}

pub(crate) fn saved(change: &Change<'_>, job: &Job) -> Applied {
    job.save(change)?;
    Ok(Done::Job(
        serde_json::to_string(&job.info).map_err(unreadable)?,
    ))
}

fn make_room(change: &Change<'_>) -> Result<(), ApplyError<CrawlError>> {
    if Job::running(**change)?.len() < RUNNING {
        Ok(())
    } else {
        Err(ApplyError::Rejected(CrawlError::NotNow(format!(
            "the limit of {RUNNING} running jobs is reached: pause or delete one"
        ))))
    }
}

impl Crawls {
    fn start(&self, change: &mut Change<'_>, options: &str) -> Applied {
        make_room(change)?;
        let mut options: Options = serde_json::from_str(options).map_err(unreadable)?;
        let root = |url: &String| Link {
            url: url.clone(),
            kind: Kind::Root,
            family: None,
            is_fresh: false,
        };
        let links = options.urls.iter().map(root).collect();
        options.urls.truncate(1);
        let id = format!("{:032x}", change.new_id());
        let sql = "INSERT INTO crawl_crawls (is_job, name, is_running) VALUES (1, ?1, 1)";
        let job = Job {
            number: change.insert(sql, [&id])?,
            home: options.urls.concat(),
            info: CrawlJob {
                id,
                url: options.urls.concat(),
                priority: options.priority.unwrap_or_default(),
                created_at: date(millis(change.time())),
                options,
                ..CrawlJob::default()
            },
            ..Job::default()
        };
        let mut recording = Recording::new(change, job, 0);
        recording.found(Found {
            depth: 0,
            cash: 0,
            trail: Trail::default(),
            links,
        });
        saved(change, &recording.finish()?)
    }

    fn resume(&self, change: &Change<'_>, id: &str, options: Option<&str>) -> Applied {
        let mut job = existing(change, id)?;
        let before = job.info.options.clone();
        if let Some(options) = options {
            let options: Options = serde_json::from_str(options).map_err(unreadable)?;
            job.info.priority = options.priority.unwrap_or_default();
            job.info.options = Options {
                urls: before.urls.clone(),
                ..options
            };
        }
        let has_ended = matches!(job.info.status, Status::Finished | Status::Failed);
        let is_timed_out = before.max_time.is_some_and(|span| job.ran >= span.millis());
        if job.is_spent && !is_timed_out && before == job.info.options {
            let reason = job.info.reason.unwrap_or_default();
            return Err(ApplyError::Rejected(CrawlError::NotNow(format!(
                "{reason}: raise the limit to resume"
            ))));
        }
        job.stop_ending();
        if has_ended || before != job.info.options {
            let unfinished = job.reopening.is_some_and(|earlier| earlier.refetches);
            let refetches = unfinished || (has_ended && !job.is_spent);
            job.reopening = Some(Reopening {
                refetches,
                ..Reopening::default()
            });
        }
        if job.info.status != Status::Running {
            make_room(change)?;
            (job.info.status, job.info.reason, job.info.finished_at) =
                (Status::Running, None, None);
            (job.ticked, job.is_spent, job.info.is_stuck) = (None, false, false);
            job.ran = if has_ended { 0 } else { job.ran };
        }
        if planted!("resume-reseeds")
            && let Some(mut queue) = Queue::find(**change, job.number, origin(&job.home))?
            && let Some(entry) = queue
                .entry(**change, &job.home)?
                .filter(|entry| entry.state == DONE)
        {
            queue.update(change, &entry, SCHEDULED, 0)?;
            job.save_queue(change, &queue)?;
        }
        saved(change, &job)
    }

    fn record(&self, change: &Change<'_>, results: Results) -> Applied {
        let Results {
            epoch,
            node,
            clock,
            reports,
            archived,
        } = results;
        let sql = "UPDATE crawl_state SET holder = ?2, clock = max(clock, ?3) WHERE epoch = ?1";
        if change.execute(sql, params![epoch, node.cast_signed(), clock])? == 0 {
            return Err(ApplyError::Rejected(CrawlError::Fenced));
        }
        let recording = |job: Job| (job.number, Recording::new(change, job, clock));
        let mut all: BTreeMap<_, _> = Job::running(**change)?.into_iter().map(recording).collect();
        for (number, report) in reports {
            // Results that arrive after a job has stopped still count.
            if !all.contains_key(&number) && !planted!("pause-drops-results") {
                all.extend(Job::by_number(**change, number)?.map(recording));
            }
            if let Some(recording) = all.get_mut(&number) {
                recording.take(report)?;
            }
        }
        for (number, recording) in all {
            let mut job = recording.finish()?;
            let lengths = archived.iter().filter(|(of, ..)| *of == number);
            job.archived
                .extend(lengths.map(|(_, file, bytes)| (file.clone(), *bytes)));
            if job.info.status == Status::Running {
                let last = job
                    .ticked
                    .replace((epoch, clock))
                    .filter(|last| last.0 == epoch);
                job.ran += last.map_or(0, |last| clock - last.1);
                end_if_done(change, &mut job)?;
            }
            job.save(change)?;
        }
        Ok(Done::Nothing)
    }
}

fn pause(change: &Change<'_>, id: &str, reason: Option<String>) -> Applied {
    let mut job = existing(change, id)?;
    if let status @ (Status::Finished | Status::Failed) = job.info.status {
        return Err(ApplyError::Rejected(CrawlError::NotNow(format!(
            "the job has already {status}"
        ))));
    }
    job.info.status = Status::Paused;
    job.info.is_stuck |= reason.is_some();
    job.info.reason = reason.or(job.info.reason);
    saved(change, &job)
}

fn begin(change: &Change<'_>, node: i64, wall: i64) -> Result<Done, SqlError> {
    let sql = "UPDATE crawl_state SET epoch = epoch + 1, clock = max(clock, ?2), holder = iif(holder IN (0, ?1), ?1, -1)";
    change.execute(sql, params![node, wall])?;
    change.one(
        "SELECT epoch, clock, holder = -1 FROM crawl_state",
        [],
        |row| {
            Ok(Done::Begun {
                epoch: row.get(0)?,
                clock: row.get(1)?,
                must_wait: row.get(2)?,
            })
        },
    )
}

pub(crate) fn end_if_done(change: &Change<'_>, job: &mut Job) -> Result<(), SqlError> {
    let info = &job.info;
    let options = &job.info.options;
    let is_over =
        job.reopening.is_none() && frontier::next_after(**change, job.number, -1)?.is_none();
    let has_all_pages = job.fetched >= options.page_limit();
    let budget = match () {
        () if is_over && info.waiting == 0 => None,
        () if options
            .max_time
            .is_some_and(|span| job.ran >= span.millis()) =>
        {
            Some("time")
        }
        () if options.max_bytes.is_some_and(|size| info.bytes >= size.0) => Some("bytes"),
        () if has_all_pages
            && (is_over
                || (job.retrying == 0 && options.revisit.is_none() && info.waiting > 0)) =>
        {
            Some("pages")
        }
        () if is_over => Some("pages for a host"),
        () if job.is_ending() => {
            // Late results have added URLs.
            job.stop_ending();
            return Ok(());
        }
        () => return Ok(()),
    };
    if job.wait_for_index() {
        return Ok(());
    }
    let info = &mut job.info;
    job.is_spent = budget.is_some();
    info.finished_at = Some(date(millis(change.time())));
    (info.status, info.waits) = (Status::Finished, None);
    match budget {
        Some(budget) => info.reason = Some(format!("the budget of {budget} is used up")),
        None if info.pages == 0 => {
            info.status = Status::Failed;
            let none = || format!("{} leads to no page that could be read", info.url);
            info.reason = Some(info.reason.clone().unwrap_or_else(none));
        }
        None => {}
    }
    Ok(())
}

/// Rescans one chunk of a resumed job's queues.
fn reopen(change: &Change<'_>, mut job: Job) -> Result<(), SqlError> {
    let mut at = job.reopening.take().unwrap_or_default();
    let mut left = BATCH_ROWS;
    while let Some(mut queue) = Queue::after(**change, job.number, &at.queue, 1)?.pop() {
        let entries =
            queue.entries_after(**change, &at.url, if at.refetches { left } else { 0 })?;
        for entry in entries.iter().filter(|entry| entry.state == DONE) {
            queue.update(change, entry, SCHEDULED, 0)?;
        }
        if at.refetches {
            change.execute("DELETE FROM crawl_robots WHERE queue = ?1", [queue.id])?;
        }
        job.save_queue(change, &queue)?;
        (at.queue, at.url) = match entries.last().filter(|_| entries.len() == left) {
            Some(last) => (at.queue, last.url.clone()),
            None => (queue.key, String::new()),
        };
        left = left.saturating_sub(entries.len() + 1);
        if left == 0 {
            job.reopening = Some(at);
            break;
        }
    }
    end_if_done(change, &mut job)?;
    job.save(change)
}
