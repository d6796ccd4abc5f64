//! The expected results of a job: the model's links within its scope, each once and with a correct verdict.

use crate::links::web::{Verdict, Web, normal};
use holdfast_links_state::job::{CheckJob, JobOptions, LinkResult, Status};
use holdfast_web::urls;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use url::Url;

/// A depth limit large enough that no crawl of the model reaches it.
const UNBOUNDED_DEPTH: u32 = 50;

/// The reason of a soft 404 whose title does not confirm it, as in the model.
pub(super) const SUSPECTED: &str = "suspected_soft_404";

/// A violated property and a description of the violation.
pub(super) type PropertyViolation = (&'static str, String);

/// A job's parameters, and the faults that may have affected its results.
pub(super) struct JobContext<'a> {
    /// The web that was checked.
    pub web: &'a Web,
    /// The start URLs.
    pub starts: &'a [String],
    /// The job's options.
    pub options: &'a JobOptions,
    /// Whether the web was unreachable at some time during the job, so that live links may appear dead or flaky.
    pub was_cut: bool,
}

/// Checks a finished job and all its results against the model.
pub(super) fn check(
    context: &JobContext<'_>,
    job: &CheckJob,
    verdicts: &BTreeMap<String, u64>,
    rows: &[LinkResult],
) -> Result<(), PropertyViolation> {
    counts(job, rows)?;
    verdict_counts(verdicts, rows)?;
    once(rows)?;
    if job.status == Status::Failed {
        return if context.was_cut && job.pages == 0 {
            Ok(())
        } else {
            Err((
                "job-completes",
                format!("{:?}: {:?}", job.status, job.failure),
            ))
        };
    }
    complete(context, rows)?;
    rows.iter().try_for_each(|row| verdict(context, row))
}

/// Checks that a job's counts match its results, and that every result has a verdict.
fn counts(job: &CheckJob, rows: &[LinkResult]) -> Result<(), PropertyViolation> {
    if let Some(row) = rows.iter().find(|row| row.verdict.is_none()) {
        let message = format!("{} on {:?} has no verdict", row.target, row.source);
        return Err(("every-link-judged", message));
    }
    let broken = rows
        .iter()
        .filter(|row| row.verdict.is_some_and(|v| v.is_broken()));
    let broken = broken.count() as u64;
    let all = rows.len() as u64;
    if (job.total_links, job.broken_count, job.pending) != (all, broken, 0) {
        let message = format!(
            "the job reports {} links, {} broken, {} pending; the results have {all} links, {broken} broken",
            job.total_links, job.broken_count, job.pending
        );
        return Err(("right-counts", message));
    }
    Ok(())
}

/// Checks that the count for each verdict matches the results.
fn verdict_counts(
    verdicts: &BTreeMap<String, u64>,
    rows: &[LinkResult],
) -> Result<(), PropertyViolation> {
    let mut actual: BTreeMap<String, u64> = BTreeMap::new();
    for row in rows {
        let name = row.verdict.map_or("pending", |verdict| verdict.name());
        *actual.entry(name.to_owned()).or_default() += 1;
    }
    if actual == *verdicts {
        Ok(())
    } else {
        let message = format!("the job reports {verdicts:?}; the results have {actual:?}");
        Err(("right-counts", message))
    }
}

/// Checks that the links of each page are numbered from 0, with one result each.
fn once(rows: &[LinkResult]) -> Result<(), PropertyViolation> {
    let mut by_source: BTreeMap<&Option<String>, BTreeSet<u32>> = BTreeMap::new();
    for row in rows {
        if !by_source
            .entry(&row.source)
            .or_default()
            .insert(row.ordinal)
        {
            let message = format!("link {} of {:?} is reported twice", row.ordinal, row.source);
            return Err(("each-link-once", message));
        }
    }
    for (source, ordinals) in by_source {
        let next = ordinals.last().map_or(0, |last| last + 1);
        if let Some(gap) = (0..next).find(|ordinal| !ordinals.contains(ordinal)) {
            return Err((
                "each-link-once",
                format!("link {gap} of {source:?} is missing"),
            ));
        }
    }
    Ok(())
}

/// Normalizes a target, so that equivalent spellings compare equal.
fn name(target: &str) -> String {
    let Ok(url) = Url::parse(target) else {
        return normal(target);
    };
    match (url.has_host(), url.fragment()) {
        (true, Some(fragment)) => format!("{}#{fragment}", urls::key(&url).as_str()),
        (true, None) => urls::key(&url).as_str().to_owned(),
        (false, _) => url.into(),
    }
}

fn without_fragment(url: &str) -> &str {
    url.split_once('#').map_or(url, |(page, _)| page)
}

fn authority(url: &Url) -> String {
    let host = url.host_str().unwrap_or("");
    url.port()
        .map_or(host.to_owned(), |port| format!("{host}:{port}"))
}

impl JobContext<'_> {
    /// Whether the job has read every page that it can reach.
    pub fn reads_all_pages(&self) -> bool {
        !self.was_cut && self.options.max_depth >= UNBOUNDED_DEPTH
    }

    pub fn is_inside(&self, url: &str) -> bool {
        let host = Url::parse(url).ok().map(|url| authority(&url));
        host.is_some_and(|host| {
            let mut starts = self
                .starts
                .iter()
                .filter_map(|start| Url::parse(start).ok());
            starts.any(|start| authority(&start) == host)
        })
    }

    fn is_forbidden(&self, url: &str) -> bool {
        let Ok(url) = Url::parse(url) else {
            return false;
        };
        let origin = self.web.origin_of(&authority(&url));
        let target = &url[url::Position::BeforePath..url::Position::AfterQuery];
        origin.is_some_and(|origin| self.web.origins()[origin].conduct().forbids(target))
    }

    /// Returns the pages that a crawl reaches, with their minimum depths.
    fn crawl(&self, links: &BTreeMap<&str, Vec<&str>>) -> BTreeMap<String, u32> {
        let mut depths: BTreeMap<String, u32> = BTreeMap::new();
        let mut queue: VecDeque<(String, u32)> = VecDeque::new();
        queue.extend(self.starts.iter().map(|start| (start.clone(), 0)));
        while let Some((page, depth)) = queue.pop_front() {
            if depths.contains_key(&page) {
                continue;
            }
            for target in links.get(page.as_str()).into_iter().flatten() {
                let next = without_fragment(target);
                let expectation = self.web.truth().get(next).or(self.web.truth().get(target));
                let is_there = expectation.is_some_and(|e| e.verdicts == [Verdict::Alive]);
                let is_known = links.contains_key(next);
                if is_there && is_known && self.is_inside(next) && !self.is_forbidden(next) {
                    queue.push_back((next.to_owned(), depth + 1));
                }
            }
            depths.insert(page, depth);
        }
        depths
    }
}

/// Checks that every model page that the job read has the model's links, with the same multiplicity and without decoys.
/// The model's markup has a few more links than it lists. Also checks that every required page was read. With a small
/// depth limit, the pages read depend on crawl order, so only bounds are checked.
fn complete(context: &JobContext<'_>, rows: &[LinkResult]) -> Result<(), PropertyViolation> {
    let mut links: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (page, target, _) in context.web.links() {
        links.entry(page).or_default().push(target);
    }
    let mut found: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for row in rows.iter().filter(|row| row.element != "robots.txt") {
        if let Some(source) = row.source.as_deref() {
            found.entry(source).or_default().push(name(&row.target));
        }
    }
    let depths = context.crawl(&links);
    let is_bounded = context.options.max_depth < UNBOUNDED_DEPTH;
    for (page, depth) in &depths {
        let must = context.reads_all_pages() || (!context.was_cut && *depth == 0);
        let has_links = links.contains_key(page.as_str());
        if must && has_links && !found.contains_key(page.as_str()) {
            return Err(("each-link-once", format!("no links were found on {page}")));
        }
    }
    for (page, mut actual) in found {
        let Some(expected) = links.get(page) else {
            continue;
        };
        if let Some(depth) = depths.get(page)
            && is_bounded
            && *depth > context.options.max_depth
        {
            return Err((
                "scope",
                format!("{page} is at depth {depth}, beyond the maximum"),
            ));
        }
        let mut expected: Vec<String> = expected.iter().map(|target| name(target)).collect();
        actual.sort_unstable();
        expected.sort_unstable();
        let missing = less(&expected, &actual);
        if !missing.is_empty() {
            let message = format!("links {missing:?} are missing on {page}; found {actual:?}");
            return Err(("each-link-once", message));
        }
        let is_decoy = |target: &&&str| {
            let expectation = context.web.truth().get(target);
            expectation.is_some_and(|expectation| expectation.verdicts.is_empty())
        };
        if let Some(decoy) = less(&actual, &expected).iter().find(is_decoy) {
            return Err((
                "each-link-once",
                format!("{decoy} on {page} was reported but is not a link"),
            ));
        }
    }
    Ok(())
}

/// Returns the multiset difference of two sorted lists.
fn less<'a>(some: &'a [String], others: &[String]) -> Vec<&'a str> {
    let mut counts: BTreeMap<&str, i64> = BTreeMap::new();
    for other in others {
        *counts.entry(other).or_default() += 1;
    }
    let is_more = |item: &&'a String| {
        let left = counts.entry(item.as_str()).or_default();
        *left -= 1;
        *left < 0
    };
    some.iter().filter(is_more).map(String::as_str).collect()
}

/// Converts the engine's verdict to the model's.
fn model_verdict(row: &LinkResult) -> Option<Verdict> {
    use holdfast_links_state::verdict::Verdict as V;
    Some(match row.verdict? {
        V::Dead if row.reason.starts_with("invalid_url") => Verdict::InvalidUrl,
        V::Unverifiable if row.reason == "robots" => Verdict::Excluded,
        V::Unverifiable if row.reason == SUSPECTED => Verdict::Soft404,
        V::Alive => Verdict::Alive,
        V::Moved => Verdict::Moved,
        V::Dead => Verdict::Dead,
        V::Blocked => Verdict::Blocked,
        V::Throttled => Verdict::Throttled,
        V::Flaky => Verdict::Flaky,
        V::FragmentMissing => Verdict::FragmentMissing,
        V::Soft404 => Verdict::Soft404,
        V::RedirectLoop => Verdict::RedirectLoop,
        V::TlsProblem => Verdict::TlsProblem,
        V::Unverifiable => Verdict::Unverifiable,
    })
}

/// Checks that a verdict is one that the model allows. Targets unknown to the model, such as the pages of a trap, are
/// not checked.
fn verdict(context: &JobContext<'_>, row: &LinkResult) -> Result<(), PropertyViolation> {
    let target = normal(&row.target);
    if row.verdict == Some(holdfast_links_state::verdict::Verdict::Unverifiable)
        && row.reason.is_empty()
    {
        let message = format!(
            "{target} on {:?} was not checked, but has no reason",
            row.source
        );
        return Err(("right-verdict", message));
    }
    let Some(expectation) = context.web.truth().get(&target) else {
        return Ok(());
    };
    let reported = model_verdict(row).expect("it was seen that all have one");
    let options = context.options;
    let is_right = expectation.verdicts.contains(&reported)
        // The link was not checked.
        || (row.reason == "external" && !options.external && !context.is_inside(&target))
        || row.reason == "not_asked_by_get"
        // External hosts are not probed with nonexistent URLs. Only their titles are used, and those of the model do
        // not indicate a 404.
        || (expectation.verdicts == [Verdict::Soft404]
            && !context.is_inside(&target)
            && reported == Verdict::Alive)
        || (!options.fragments
            && expectation.verdicts.contains(&Verdict::FragmentMissing)
            && matches!(reported, Verdict::Alive | Verdict::Moved))
        || (context.was_cut
            && matches!(reported, Verdict::Dead | Verdict::Flaky | Verdict::Unverifiable));
    if is_right {
        return Ok(());
    }
    let message = format!(
        "{target} ({}) on {:?}: got {reported:?} ({}, {} attempts: {}), expected {:?}",
        expectation.case, row.source, row.reason, row.attempts, row.detail, expectation.verdicts
    );
    Err(("right-verdict", message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_links_state::job::{JobId, Timings};

    /// A web, a job over its first site, and what a perfect checker would have found.
    fn perfect() -> (Web, CheckJob, Vec<LinkResult>) {
        let web = Web::simulated(4, 20);
        let start = format!("{}p/0.html", web.origins()[0].base());
        let options = JobOptions::default();
        let context = JobContext {
            web: &web,
            starts: std::slice::from_ref(&start),
            options: &options,
            was_cut: false,
        };
        let mut links: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (page, target, _) in web.links() {
            links.entry(page).or_default().push(target);
        }
        let mut rows = vec![row(0, None, 0, &start, Verdict::Alive)];
        for page in context.crawl(&links).keys() {
            for (ordinal, target) in links[page.as_str()].iter().enumerate() {
                let verdict = web.truth().get(target).expect("it is known").verdicts[0];
                let id = rows.len() as u64;
                rows.push(row(id, Some(page), ordinal as u32, target, verdict));
            }
        }
        let job = job(&start, &rows);
        (web, job, rows)
    }

    fn row(
        id: u64,
        source: Option<&str>,
        ordinal: u32,
        target: &str,
        verdict: Verdict,
    ) -> LinkResult {
        let (verdict, reason) = match verdict {
            Verdict::InvalidUrl => ("dead", "invalid_url: so"),
            Verdict::Excluded => ("unverifiable", "robots"),
            Verdict::FragmentMissing => ("fragment_missing", ""),
            Verdict::RedirectLoop => ("redirect_loop", ""),
            Verdict::TlsProblem => ("tls_problem", ""),
            Verdict::Alive => ("alive", ""),
            Verdict::Moved => ("moved", ""),
            Verdict::Dead => ("dead", ""),
            Verdict::Blocked => ("blocked", ""),
            Verdict::Throttled => ("throttled", ""),
            Verdict::Flaky => ("flaky", ""),
            Verdict::Soft404 => ("soft404", ""),
            Verdict::Unverifiable => ("unverifiable", "scheme_ftp"),
        };
        LinkResult {
            id,
            job: JobId(1),
            source: source.map(str::to_owned),
            ordinal,
            line: 1,
            column: 1,
            kind: serde_json::from_str("\"anchor\"").expect("a kind"),
            element: "a".into(),
            text: String::new(),
            raw: target.into(),
            target: target.into(),
            final_url: None,
            status: None,
            redirects: Vec::new(),
            verdict: holdfast_links_state::verdict::Verdict::named(verdict),
            reason: reason.into(),
            detail: String::new(),
            attempts: 1,
            timings: Timings::default(),
            checked_at: None,
        }
    }

    fn job(start: &str, rows: &[LinkResult]) -> CheckJob {
        let broken = rows
            .iter()
            .filter(|row| row.verdict.is_some_and(|v| v.is_broken()));
        CheckJob {
            id: JobId(1),
            version: 3,
            target_domain: String::new(),
            start_urls: vec![start.into()],
            status: Status::Completed,
            created_at: 0,
            scheduled_for: None,
            every_ms: None,
            started_at: None,
            completed_at: None,
            total_links: rows.len() as u64,
            broken_count: broken.count() as u64,
            pages: 1,
            targets: 0,
            pending: 0,
            skipped: 0,
            previous: None,
            failure: None,
            options: JobOptions::default(),
        }
    }

    /// What is said of the perfect findings after a change.
    fn after(change: impl FnOnce(&mut CheckJob, &mut Vec<LinkResult>)) -> Option<&'static str> {
        after_with(change, |_| ())
    }

    /// The same with a change of what is counted of each verdict.
    fn after_with(
        change: impl FnOnce(&mut CheckJob, &mut Vec<LinkResult>),
        miscount: impl FnOnce(&mut BTreeMap<String, u64>),
    ) -> Option<&'static str> {
        let (web, mut job, mut rows) = perfect();
        change(&mut job, &mut rows);
        let mut verdicts = BTreeMap::new();
        for row in &rows {
            let name = row.verdict.map_or("pending", |verdict| verdict.name());
            *verdicts.entry(name.to_owned()).or_default() += 1;
        }
        miscount(&mut verdicts);
        let context = JobContext {
            web: &web,
            starts: &job.start_urls.clone(),
            options: &JobOptions::default(),
            was_cut: false,
        };
        check(&context, &job, &verdicts, &rows)
            .err()
            .map(|(property, _)| property)
    }

    #[test]
    fn unmodified_model_result_passes() {
        assert_eq!(after(|_, _| ()), None);
    }

    #[test]
    fn missing_or_duplicate_links_are_detected() {
        let recount = |job: &mut CheckJob, rows: &[LinkResult]| {
            *job = super::tests::job(&job.start_urls[0].clone(), rows);
        };
        let missing = after(|job, rows| {
            rows.pop();
            recount(job, rows);
        });
        assert_eq!(missing, Some("each-link-once"));
        let doubled = after(|job, rows| {
            rows.push(rows[3].clone());
            recount(job, rows);
        });
        assert_eq!(doubled, Some("each-link-once"));
        let left_out = after(|job, rows| {
            rows.remove(2);
            recount(job, rows);
        });
        assert_eq!(left_out, Some("each-link-once"));
        let page = after(|job, rows| {
            let last = rows.last().and_then(|row| row.source.clone());
            rows.retain(|row| row.source != last);
            recount(job, rows);
        });
        assert_eq!(page, Some("each-link-once"));
    }

    #[test]
    fn wrong_or_missing_verdict_is_detected() {
        let flip = |_: &mut CheckJob, rows: &mut Vec<LinkResult>| {
            let alive = Some(holdfast_links_state::verdict::Verdict::Alive);
            let row = rows.iter_mut().skip(1).find(|row| row.verdict == alive);
            row.expect("one is alive").verdict =
                Some(holdfast_links_state::verdict::Verdict::Moved);
        };
        assert_eq!(after(flip), Some("right-verdict"));
        assert_eq!(
            after(|_, rows| rows[2].verdict = None),
            Some("every-link-judged")
        );
    }

    #[test]
    fn wrong_verdict_counts_are_detected() {
        let after = |miscount: fn(&mut BTreeMap<String, u64>)| after_with(|_, _| (), miscount);
        let one_more = after(|verdicts| *verdicts.entry("alive".into()).or_default() += 1);
        assert_eq!(one_more, Some("right-counts"));
        let another = after(|verdicts| {
            *verdicts.entry("alive".into()).or_default() -= 1;
            *verdicts.entry("moved".into()).or_default() += 1;
        });
        assert_eq!(another, Some("right-counts"), "the sum is right");
        let none = after(|verdicts| {
            verdicts.insert("flaky".into(), 0);
        });
        assert_eq!(none, Some("right-counts"), "what nothing has is not there");
    }

    #[test]
    fn wrong_job_counts_and_failed_status_are_detected() {
        assert_eq!(after(|job, _| job.broken_count += 1), Some("right-counts"));
        assert_eq!(after(|job, _| job.total_links -= 1), Some("right-counts"));
        assert_eq!(after(|job, _| job.pending = 1), Some("right-counts"));
        assert_eq!(
            after(|job, _| job.status = Status::Failed),
            Some("job-completes")
        );
    }
}
