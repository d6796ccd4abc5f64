//! Queries on the service's tables.

use crate::{
    CheckJob, JobId, LinkResult, Status, Verdict,
    compare::{Comparison, ComparisonCounts, NotCompared},
    link::parse_kind,
    packed::{self, PackedRow, Waiting},
    results::{Results, select_links},
};
use holdfast_tables::{Reader, Row, SqlError, params};
use holdfast_web::LinkKind;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of jobs or results per page. Callers may request one extra to detect whether there is a next
/// page.
pub const MAX_PAGE: usize = 1_000;
/// The maximum number of broken links per run, including duplicates, for a comparison. A comparison is a single read,
/// which blocks commands.
pub const MAX_COMPARED: u64 = 100_000;

/// The column list is the same in every statement; [`job`] reads it.
macro_rules! select_job {
    ($rest:literal) => {
        concat!(
            "SELECT job.number, job.id, job.version, job.target_domain, job.starts, job.options, job.status,
                job.created_at, job.scheduled_for, job.every_ms, job.started_at, job.completed_at,
                job.total_links, job.broken_count, job.pages, job.targets, job.pending, job.skipped,
                before.id, job.failure
             FROM links_jobs AS job LEFT JOIN links_jobs AS before ON before.number = job.previous ",
            $rest
        )
    };
}

fn count(row: &Row<'_>, column: usize) -> Result<u64, SqlError> {
    Ok(row.get::<_, i64>(column)?.cast_unsigned())
}

fn maybe(row: &Row<'_>, column: usize) -> Result<Option<u64>, SqlError> {
    Ok(row.get::<_, Option<i64>>(column)?.map(i64::cast_unsigned))
}

/// Parses JSON that this service wrote.
pub(crate) fn json<T: DeserializeOwned + Default>(text: &str) -> T {
    serde_json::from_str(text).unwrap_or_default()
}

fn job(row: &Row<'_>) -> Result<(i64, CheckJob), SqlError> {
    let before: Option<[u8; 16]> = row.get(18)?;
    let job = CheckJob {
        id: JobId(u128::from_be_bytes(row.get(1)?)),
        version: count(row, 2)?,
        target_domain: row.get(3)?,
        start_urls: json(&row.get::<_, String>(4)?),
        options: json(&row.get::<_, String>(5)?),
        status: Status::named(&row.get::<_, String>(6)?).expect("one of ours"),
        created_at: count(row, 7)?,
        scheduled_for: maybe(row, 8)?,
        every_ms: maybe(row, 9)?,
        started_at: maybe(row, 10)?,
        completed_at: maybe(row, 11)?,
        total_links: count(row, 12)?,
        broken_count: count(row, 13)?,
        pages: count(row, 14)?,
        targets: count(row, 15)?,
        pending: count(row, 16)?,
        skipped: count(row, 17)?,
        previous: before.map(|id| JobId(u128::from_be_bytes(id))),
        failure: row.get(19)?,
    };
    Ok((row.get(0)?, job))
}

pub(crate) fn by_number(reader: Reader<'_>, number: i64) -> Result<Option<CheckJob>, SqlError> {
    let found = reader.first(select_job!("WHERE job.number = ?1"), [number], job)?;
    Ok(found.map(|(_, job)| job))
}

pub(crate) fn by_id(reader: Reader<'_>, id: JobId) -> Result<Option<(i64, CheckJob)>, SqlError> {
    reader.first(select_job!("WHERE job.id = ?1"), [id.0.to_be_bytes()], job)
}

/// Returns the kind of the first link to a pending target, or that of an anchor if only redirects lead to it.
pub(crate) fn kind_of(reader: Reader<'_>, job: i64, target: i64) -> Result<LinkKind, SqlError> {
    let name: Option<String> = reader.first(
        "SELECT kind FROM links_links WHERE target = ?1 ORDER BY id LIMIT 1",
        [target],
        |row| row.get(0),
    )?;
    if name.is_none()
        && packed::is_enabled(reader)?
        && let Some(id) = Waiting::first(reader, job, target)?
    {
        return Ok(PackedRow::containing(reader, job, id)?.link(id).kind);
    }
    Ok(name.map_or(LinkKind::Anchor, parse_kind))
}

/// Reads one job.
pub fn find_job(reader: Reader<'_>, id: JobId) -> Result<Option<CheckJob>, SqlError> {
    Ok(by_id(reader, id)?.map(|(_, job)| job.without_passwords()))
}

/// Returns the hosts that a job crawls: those of its start pages, and those to which they redirect.
pub fn crawled_hosts(reader: Reader<'_>, id: JobId) -> Result<Vec<String>, SqlError> {
    let hosts: Option<String> = reader.first(
        "SELECT hosts FROM links_jobs WHERE id = ?1",
        [id.0.to_be_bytes()],
        |row| row.get(0),
    )?;
    Ok(hosts.as_deref().map(json).unwrap_or_default())
}

/// Lists the jobs with ids less than `before`, newest first.
pub fn jobs(
    reader: Reader<'_>,
    before: Option<JobId>,
    limit: usize,
) -> Result<Vec<CheckJob>, SqlError> {
    let before = before.map_or(u128::MAX, |id| id.0).to_be_bytes();
    let limit = limit.min(MAX_PAGE + 1) as i64;
    let found = reader.all(
        select_job!("WHERE job.id < ?1 ORDER BY job.id DESC LIMIT ?2"),
        params![before, limit],
        job,
    )?;
    Ok(found
        .into_iter()
        .map(|(_, job)| job.without_passwords())
        .collect())
}

/// Returns the due time of the next queued job, in nanoseconds since the epoch; 0 means immediately.
pub fn next_due(reader: Reader<'_>) -> Result<Option<u64>, SqlError> {
    reader.one(
        "SELECT min(coalesce(scheduled_for, 0)) FROM links_jobs WHERE status = 'queued'",
        [],
        |row| maybe(row, 0),
    )
}

/// Returns the number of running jobs.
pub fn running(reader: Reader<'_>) -> Result<u64, SqlError> {
    reader.one(
        "SELECT count(*) FROM links_jobs WHERE status = 'running'",
        [],
        |row| count(row, 0),
    )
}

/// A filter for results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Filter {
    /// All results.
    #[default]
    All,
    /// Broken links.
    Broken,
    /// Links with this verdict.
    Verdict(Verdict),
    /// Broken links that were not broken in the previous run, or all broken links if there is no previous run.
    NewlyBroken,
}

/// Lists a job's results with ids greater than `after`, in id order. Returns `None` if the job does not exist.
pub fn results(
    reader: Reader<'_>,
    id: JobId,
    filter: Filter,
    after: u64,
    limit: usize,
) -> Result<Option<Vec<LinkResult>>, SqlError> {
    let Some((number, _)) = by_id(reader, id)? else {
        return Ok(None);
    };
    let after = after.cast_signed();
    let limit = limit.min(MAX_PAGE + 1);
    let mut results = Results::new(reader, id);
    let read = |row: &Row<'_>| results.of_row(row);
    let page = params![number, after, limit as i64];
    let mut found = match filter {
        Filter::All => reader.all(
            select_links!("WHERE link.job = ?1 AND link.id > ?2 ORDER BY link.id LIMIT ?3"),
            page,
            read,
        ),
        Filter::Broken => reader.all(
            select_links!(
                "WHERE link.job = ?1 AND link.broken = 1 AND link.id > ?2 ORDER BY link.id LIMIT ?3"
            ),
            page,
            read,
        ),
        Filter::Verdict(verdict) => reader.all(
            select_links!(
                "WHERE link.job = ?1 AND link.verdict = ?4 AND link.id > ?2
                 ORDER BY link.id LIMIT ?3"
            ),
            params![number, after, limit as i64, verdict.name()],
            read,
        ),
        Filter::NewlyBroken => reader.all(
            select_links!(
                "WHERE link.job = ?1 AND link.broken = 1 AND link.id > ?2
                    AND NOT EXISTS (
                        SELECT 1 FROM links_links AS was
                        WHERE was.job = (SELECT previous FROM links_jobs WHERE number = ?1)
                            AND was.broken = 1 AND was.identity = link.identity
                            AND was.verdict NOT IN ('alive', 'moved'))
                 ORDER BY link.id LIMIT ?3"
            ),
            page,
            read,
        ),
    }?;

    if matches!(filter, Filter::All | Filter::Verdict(Verdict::Alive))
        && packed::is_enabled(reader)?
    {
        let is_requested = |result: &LinkResult| filter == Filter::All || result.verdict.is_some();
        found.extend(results.packed(number, after, limit, is_requested)?);
        found.sort_by_key(|result| result.id);
        found.truncate(limit);
    }
    Ok(Some(found))
}

/// Returns a job's number of results per verdict; results without one count as `pending`. The counts are maintained in
/// the transactions that store the results.
pub fn verdicts(reader: Reader<'_>, id: JobId) -> Result<BTreeMap<String, u64>, SqlError> {
    let Some((number, job)) = by_id(reader, id)? else {
        return Ok(BTreeMap::new());
    };
    let counted = reader.all(
        "SELECT verdict, links FROM links_verdicts WHERE job = ?1 AND links > 0",
        [number],
        |row| Ok((row.get(0)?, count(row, 1)?)),
    )?;
    let mut verdicts: BTreeMap<String, u64> = counted.into_iter().collect();
    let pending = job.total_links.saturating_sub(verdicts.values().sum());
    if pending > 0 {
        verdicts.insert("pending".into(), pending);
    }
    Ok(verdicts)
}

/// Returns the ids of the job's results that match [`Filter::NewlyBroken`], from `after` (exclusive) to `last`
/// (inclusive).
pub fn newly_broken(
    reader: Reader<'_>,
    id: JobId,
    after: u64,
    last: u64,
) -> Result<BTreeSet<u64>, SqlError> {
    let Some((number, _)) = by_id(reader, id)? else {
        return Ok(BTreeSet::new());
    };
    let found = reader.all(
        "SELECT link.id FROM links_links AS link
         WHERE link.job = ?1 AND link.broken = 1 AND link.id > ?2 AND link.id <= ?3
            AND NOT EXISTS (
                SELECT 1 FROM links_links AS was
                WHERE was.job = (SELECT previous FROM links_jobs WHERE number = ?1)
                    AND was.broken = 1 AND was.identity = link.identity
                    AND was.verdict NOT IN ('alive', 'moved'))",
        params![number, after.cast_signed(), last.cast_signed()],
        |row| count(row, 0),
    )?;
    Ok(found.into_iter().collect())
}

/// Compares a job with its previous run. Returns `None` if there is no previous run, or the job has not ended or does
/// not exist.
///
/// A broken link is fixed if it now works or was removed. If its page could not be read, its state is unknown, unless
/// the page is gone (404, 410) or nothing links to the page any more.
pub fn comparison(reader: Reader<'_>, id: JobId) -> Result<Option<Comparison>, SqlError> {
    let Some((number, job)) = by_id(reader, id)? else {
        return Ok(None);
    };
    let before = match job.previous {
        Some(before) if job.status.has_ended() => by_id(reader, before)?,
        _ => None,
    };
    let Some((previous, before)) = before else {
        return Ok(None);
    };
    if job.broken_count.max(before.broken_count) > MAX_COMPARED {
        let not_compared = NotCompared::TooManyBroken;
        return Ok(Some(Comparison::NotCompared { not_compared }));
    }
    let newly_broken = reader.one(
        "SELECT count(DISTINCT link.identity) FROM links_links AS link
         WHERE link.job = ?1 AND link.broken = 1 AND link.verdict NOT IN ('alive', 'moved')
            AND NOT EXISTS (
                SELECT 1 FROM links_links AS was
                WHERE was.job = ?2 AND was.broken = 1 AND was.identity = link.identity
                    AND was.verdict NOT IN ('alive', 'moved'))",
        [number, previous],
        |row| count(row, 0),
    )?;
    let mut counts = ComparisonCounts {
        newly_broken,
        ..ComparisonCounts::default()
    };
    let is_complete = job.status == Status::Completed;
    let options = &job.options;
    let has_room = job.targets < options.max_targets.min(options.max_targets_per_host);
    // Test for `fixed` last: checking whether the page was read takes several lookups, so it is only done for links
    // that are neither broken nor uncertain now.
    reader.each(
        "SELECT change, count(*) FROM (
            SELECT CASE
                WHEN EXISTS (
                    SELECT 1 FROM links_links AS link
                    WHERE link.job = ?1 AND link.broken = 1 AND link.identity = was.identity
                        AND link.verdict NOT IN ('alive', 'moved')) THEN 'still_broken'
                WHEN EXISTS (
                    SELECT 1 FROM links_links AS link
                    WHERE link.job = ?1 AND link.broken = 0 AND link.identity = was.identity
                        AND link.verdict NOT IN ('alive', 'moved')) THEN 'unclear'
                WHEN NOT ?3 AND EXISTS (
                    SELECT 1 FROM links_links AS link
                        JOIN links_targets AS old ON old.id = link.target
                        JOIN links_targets AS new ON new.job = ?1 AND new.key = old.key
                    WHERE link.id = was.link AND new.verdict IS NULL) THEN 'unclear'
                WHEN (
                    SELECT CASE
                        WHEN link.source IS NULL THEN 1
                        WHEN page.id IS NULL THEN ?3 AND ?4
                        WHEN page.verdict IN ('alive', 'moved') THEN page.crawled
                        WHEN page.verdict = 'dead' THEN page.status IN (404, 410)
                        ELSE page.verdict = 'soft404'
                    END
                    FROM links_links AS link
                        LEFT JOIN links_targets AS old ON old.id = link.source
                        LEFT JOIN links_targets AS page ON page.job = ?1 AND page.key = old.key
                    WHERE link.id = was.link) THEN 'fixed'
                ELSE 'unclear' END AS change
            FROM (
                SELECT identity, min(id) AS link FROM links_links
                WHERE job = ?2 AND broken = 1 AND verdict NOT IN ('alive', 'moved')
                GROUP BY identity) AS was)
         GROUP BY change",
        params![number, previous, is_complete, has_room],
        |row| {
            let change: String = row.get(0)?;
            let links = count(row, 1)?;
            match change.as_str() {
                "still_broken" => counts.still_broken = links,
                "fixed" => counts.fixed = links,
                _ => counts.unclear = links,
            }
            Ok(())
        },
    )?;
    Ok(Some(Comparison::Counted(counts)))
}
