//! Compares a job's report and pages with the model.

use super::{
    model::{Access, Role, Visit},
    options::PAGE_BYTES,
    site::{Element, Page, Resource, Validator, split, title},
    web::Crawl,
};
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    rest::expect_fields,
};
use holdfast_sim::check::Violation;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A job and its pages, as the API reports them.
pub(super) struct Snapshot {
    pub job: Value,
    /// By URL. They were read after the job.
    pub pages: BTreeMap<String, Value>,
    /// Whether the job stayed the same while the pages were read.
    pub is_consistent: bool,
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

impl Snapshot {
    pub fn has_ended(&self) -> bool {
        self.job["status"] == "finished" || self.job["status"] == "failed"
    }

    /// Returns the budget that has ended the job.
    pub fn spent_budget(&self) -> Option<&str> {
        let reason = self.job["reason"]
            .as_str()?
            .strip_prefix("the budget of ")?;
        reason
            .strip_suffix(" is used up")
            .filter(|_| self.has_ended())
    }

    pub fn is_complete(&self) -> bool {
        self.has_ended() && self.spent_budget().is_none()
    }

    fn sum(&self, field: &str) -> u64 {
        self.pages.values().map(|page| number(&page[field])).sum()
    }

    fn count(&self, outcome: &str) -> usize {
        self.pages
            .values()
            .filter(|page| page["outcome"] == outcome)
            .count()
    }
}

/// Checks what must hold at any time.
pub(super) fn check(crawl: &Crawl, snapshot: &Snapshot) -> Checked {
    for (url, record) in &snapshot.pages {
        let Some(visit) = crawl
            .prediction
            .visits
            .get(url)
            .filter(|visit| is_recorded(crawl, url, visit))
        else {
            return Err(Violation::new(
                "recorded-once",
                format!("expected no record of {url}, got {record}"),
            ));
        };
        check_record(crawl, url, visit, record)?;
    }
    check_budgets(crawl, snapshot)?;
    if !snapshot.is_consistent {
        return Ok(());
    }

    let totals = json!({
        "pages": snapshot.count("read"),
        "redirects": snapshot.count("redirected"),
        "failed": snapshot.count("failed"),
        "forbidden": snapshot.count("forbidden"),
        "changes": snapshot.sum("changes"),
        "revisits": snapshot.sum("visits").saturating_sub(snapshot.pages.len() as u64),
    });
    let subject = format!("the totals of the job for {}", snapshot.job["url"]);
    expect_fields("answers", &subject, &totals, &snapshot.job)?;
    if totals["revisits"] == 0 {
        expect_fields(
            "answers",
            &subject,
            &json!({"bytes": snapshot.sum("bytes")}),
            &snapshot.job,
        )?;
    }
    for outcome in ["failed", "forbidden"] {
        let noted = number(&snapshot.job["notes"][outcome]["count"]);
        expect_equal(
            "answers",
            format_args!("{subject}: URLs noted as {outcome}"),
            number(&totals[outcome]),
            noted,
        )?;
    }
    Ok(())
}

fn is_recorded(crawl: &Crawl, url: &str, visit: &Visit) -> bool {
    visit.role != Role::Guess
        || (visit.access == Access::Allowed && crawl.site.resources.contains_key(url))
}

fn check_record(crawl: &Crawl, url: &str, visit: &Visit, record: &Value) -> Checked {
    let site = &crawl.site;
    let mut expected = match (visit.access, site.resources.get(url)) {
        (Access::Disallowed, _) => json!({"outcome": "forbidden", "status": null}),
        (Access::Unknown, _) => json!({"outcome": "failed", "status": null}),
        (_, Some(Resource::Page(page))) => expected_page(crawl, url, page, record)?,
        (_, Some(Resource::Redirect { status, link })) if link.target == url => {
            json!({"outcome": "failed", "status": status})
        }
        (_, Some(Resource::Redirect { status, link })) => {
            json!({"outcome": "redirected", "status": status, "detail": link.target})
        }
        // The last attempt may have had a network error.
        (_, Some(Resource::Error(500..))) if record["status"].is_null() => {
            json!({"outcome": "failed"})
        }
        (_, Some(Resource::Error(status))) => json!({"outcome": "failed", "status": status}),
        _ => {
            let reply = site.reply(url);
            let outcome = if visit.role.is_sitemap() {
                "sitemap"
            } else {
                "read"
            };
            json!({"outcome": outcome, "status": 200, "media_type": reply.header("content-type"), "bytes": reply.body.len(), "changes": 0})
        }
    };
    if site.options.max_depth.is_some() {
        expected["depth"] = visit.depth.into();
    }
    expect_fields(
        "answers",
        format_args!("the record of {url}"),
        &expected,
        record,
    )
}

/// Returns the fields of a page's record, which may describe any state that the page has had.
fn expected_page(crawl: &Crawl, url: &str, page: &Page, record: &Value) -> Checked<Value> {
    if page.was_ever_gone && record["outcome"] == "failed" {
        return Ok(json!({"status": 410}));
    }

    let digits = record["title"]
        .as_str()
        .and_then(|title| title.rsplit(' ').next());
    let edition = digits
        .and_then(|digits| digits.parse().ok())
        .unwrap_or(0)
        .min(page.edition);
    let mut expected = json!({"outcome": "read", "media_type": "text/html", "title": title(url, edition), "similar_to": null});
    if edition == page.edition && !page.is_gone {
        let limit = if crawl.site.options.truncates {
            PAGE_BYTES
        } else {
            usize::MAX
        };
        expected["bytes"] = crawl.site.reply(url).body.len().min(limit).into();
    }
    if page.edition == 0 && !page.was_ever_gone {
        let is_conditional = number(&record["visits"]) > 1 && page.validator != Validator::None;
        expected["status"] = json!(if is_conditional { 304 } else { 200 });
        let has_date = page.validator == Validator::LastModified;
        let date = record["modified_at"].as_str().map(|time| &time[..10]);
        expect_equal(
            "answers",
            format_args!("the modification date of {url}"),
            has_date.then_some("2020-01-01"),
            date,
        )?;
    }

    // Other pages change only after their first record, and every visit to a volatile one finds a change.
    let changes = number(&record["changes"]);
    if page.is_volatile {
        expected["changes"] = number(&record["visits"]).saturating_sub(1).into();
    } else {
        expected["changes"] = changes.clamp(edition.min(1), edition).into();
    }
    Ok(expected)
}

fn check_budgets(crawl: &Crawl, snapshot: &Snapshot) -> Checked {
    let options = &crawl.site.options;
    let mut by_host: BTreeMap<&str, u64> = BTreeMap::new();
    for (url, record) in &snapshot.pages {
        let is_counted =
            !crawl.prediction.visits[url].role.is_sitemap() && record["outcome"] != "forbidden";
        *by_host.entry(split(url).0).or_default() += u64::from(is_counted);
    }
    let total: u64 = by_host.values().sum();
    let max = by_host.values().copied().max().unwrap_or(0);
    let start = &snapshot.job["url"];
    for (name, limit, used) in [
        ("pages", options.max_pages, total),
        ("pages per host", options.max_pages_per_host, max),
    ] {
        require(limit.is_none_or(|limit| used <= limit), "bounded", || {
            format!(
                "the job for {start}: expected at most {} {name}, got {used}",
                limit.unwrap_or(0)
            )
        })?;
    }

    let Some(budget) = snapshot.spent_budget() else {
        return Ok(());
    };
    let is_host_full =
        |url: &str| options.max_pages_per_host == by_host.get(split(url).0).copied().or(Some(0));
    let is_spent = match budget {
        "pages" => options.max_pages == Some(total),
        "bytes" => options
            .max_bytes
            .is_some_and(|limit| number(&snapshot.job["bytes"]) >= limit),
        "time" => options.max_time.is_some(),
        // A changed page may have a link that the job has not seen.
        _ => {
            let unchanged = snapshot
                .pages
                .keys()
                .filter(|url| crawl.site.page(url).is_none_or(|page| page.edition == 0));
            let mut links = unchanged.flat_map(|url| &crawl.prediction.visits[url].leads_to);
            options.max_pages_per_host == Some(max)
                && links.all(|url| snapshot.pages.contains_key(url) || is_host_full(url))
        }
    };
    require(is_spent, "coverage", || {
        format!(
            "the job for {start}: expected it to continue with {by_host:?} pages, got \"the budget of {budget} is used up\""
        )
    })
}

/// Checks that every URL is recorded in its current state.
pub(super) fn check_coverage(crawl: &Crawl, snapshot: &Snapshot) -> Checked {
    for (url, visit) in &crawl.prediction.visits {
        let page = crawl
            .site
            .page(url)
            .filter(|_| visit.access == Access::Allowed);
        if !is_recorded(crawl, url, visit) || page.is_some_and(|page| page.is_optional) {
            continue;
        }
        let Some(record) = snapshot.pages.get(url) else {
            let options = crawl.site.options.request(&crawl.site.start_urls);
            return Err(Violation::new(
                "coverage",
                format!("expected a record of {url}, got none; the job is {options}"),
            ));
        };

        let expected = match page {
            Some(page) if page.is_gone => json!({"outcome": "failed"}),
            Some(page) if !page.is_volatile => {
                json!({"outcome": "read", "title": title(url, page.edition)})
            }
            _ => json!({}),
        };
        expect_fields(
            "coverage",
            format_args!("the final record of {url}"),
            &expected,
            record,
        )?;
    }
    Ok(())
}

/// Checks the report of a job that has visited all URLs. `skipped` counts the links that it must have passed over.
pub(super) fn check_report(snapshot: &Snapshot, skipped: &BTreeMap<&str, u64>) -> Checked {
    let subject = format!("the job for {}", snapshot.job["url"]);
    let status = if snapshot.count("read") == 0 {
        "failed"
    } else {
        "finished"
    };
    expect_fields(
        "answers",
        &subject,
        &json!({"status": status, "waiting": 0}),
        &snapshot.job,
    )?;

    for reason in ["outside", "excluded", "too-deep", "nofollow", "truncated"] {
        let expected = skipped.get(reason).copied().unwrap_or(0);
        let note = &snapshot.job["notes"][reason];
        expect_equal(
            "answers",
            format_args!("{subject}: the count of `{reason}` in {note}"),
            expected,
            number(&note["count"]),
        )?;
    }
    Ok(())
}

/// Returns the URLs that the sitemap of a complete job lists for a host.
pub(super) fn sitemap_urls<'a>(
    crawl: &Crawl,
    snapshot: &'a Snapshot,
    host: &str,
) -> BTreeSet<&'a str> {
    let is_listed = |url: &str, page: &Page| {
        let mut links = page.links.iter();
        !page.noindex.applies()
            && !links.any(|link| link.element == Element::Canonical && link.target != url)
    };
    let read = snapshot
        .pages
        .iter()
        .filter(|(_, record)| record["outcome"] == "read");
    read.map(|(url, _)| url.as_str())
        .filter(|url| {
            split(url).0 == host
                && crawl
                    .site
                    .page(url)
                    .is_some_and(|page| is_listed(url, page))
        })
        .collect()
}
