//! Tells an outage of a site from a change to one of its pages.
//!
//! A firewall, a failed deployment or a maintenance page makes every page look forbidden, deleted, moved or rewritten.
//! So before a response discards a page's sitemap entry or document, other pages of the site are probed. The response
//! counts only if one of them still works.

use super::{
    exchange::{ActiveVisit, DRAIN_BYTES, location},
    recorder::Recorded,
};
use crate::{
    SiteIndex,
    command::{Kind, Read, Report, Visit, Visited},
    decode,
    frontier::Entry,
    index::document_id,
    rules::origin,
};
use holdfast_api::ProblemKind;
use holdfast_http::{BodyPolicy, Request, Response};
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError};
use holdfast_web::{Robots, sitemap::Facts, urls::path_and_query};
use std::time::Duration;
use url::Url;

/// The time for which a confirmed outage is assumed to last.
const OUTAGE_LIFETIME: Duration = Duration::from_secs(5);
/// The first and the last pages of a queue that have a sitemap entry.
const PAGES_AT_ENDS: [&str; 2] = [
    "SELECT u.url, p.facts FROM crawl_urls u CROSS JOIN crawl_pages p ON p.id = u.page \
     WHERE u.queue = ?1 AND p.facts IS NOT NULL ORDER BY u.url LIMIT 64",
    "SELECT u.url, p.facts FROM crawl_urls u CROSS JOIN crawl_pages p ON p.id = u.page \
     WHERE u.queue = ?1 AND p.facts IS NOT NULL ORDER BY u.url DESC LIMIT 64",
];

/// The part of a response that all pages share during an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    Status(u16),
    /// The target without its query, which often names the requested page.
    Redirect(Url),
    /// A hash of the body.
    Body(u64),
}

impl Symptom {
    pub fn of(Response { head, body, .. }: &Response) -> Symptom {
        if head.status.is_success() {
            return Symptom::Body(Facts::digest_of(body));
        }
        match head.url.join(&location(head)) {
            Ok(mut target) if head.status.is_redirection() => {
                target.set_query(None);
                target.set_fragment(None);
                Symptom::Redirect(target)
            }
            _ => Symptom::Status(head.status.as_u16()),
        }
    }

    /// Returns whether the response to a probe shows that the site works.
    fn is_refuted_by(&self, probe: &Symptom) -> bool {
        match (self, probe) {
            (_, Symptom::Body(_)) | (Symptom::Redirect(_), Symptom::Redirect(_)) => self != probe,
            _ => false,
        }
    }
}

/// The check of one response.
pub(super) struct OutageCheck<'a> {
    pub visit: &'a ActiveVisit<'a>,
    pub entry: &'a Entry,
    /// The hash of the page's text at the previous visit.
    pub previous: Option<u64>,
    pub symptom: Symptom,
    pub robots: &'a Robots,
    pub pause: Duration,
}

impl OutageCheck<'_> {
    /// Returns the results of a response. During an outage, they are replaced by a failure that keeps the page's
    /// sitemap entry, its document and its latest capture. `None` means that the visit must end.
    pub async fn filter(&self, results: Vec<Recorded>) -> Option<Vec<Recorded>> {
        let Some(Report::Visited(visited)) = results.last().and_then(|page| page.reports.last())
        else {
            return Some(results);
        };
        if planted!("outage-ignored") || !self.is_outage(visited).await? {
            return Some(results);
        }

        let cause = match &self.symptom {
            Symptom::Status(status) => format!("status {status}"),
            Symptom::Redirect(target) => format!("a redirect to {target}"),
            Symptom::Body(_) => "the same content as other pages".to_owned(),
        };
        let failure = Visited {
            visit: Visit::Unasked(format!(
                "{cause}; the site appears to be down, so the earlier result is kept"
            )),
            ..(**visited).clone()
        };
        let mut replacement = Recorded {
            reports: vec![Report::Visited(failure.into())],
            ..Recorded::default()
        };
        if planted!("outage-archived") {
            replacement.warc = results.into_iter().flat_map(|page| page.warc).collect();
        }
        Some(vec![replacement])
    }

    async fn is_outage(&self, visited: &Visited) -> Option<bool> {
        // New content must look like a placeholder to be worth a probe.
        let must_be_bare = match &visited.visit {
            Visit::Read(read) => {
                let is_copy = self.is_copy(read);
                if self.previous == Some(read.content) {
                    return Some(false);
                }
                (!is_copy).then_some(read)
            }
            // Only 410 states that a removal is deliberate.
            Visit::Failed(_) if visited.status != Some(410) => None,
            Visit::Redirected(_) => None,
            _ => return Some(false),
        };
        let before = self.stored_facts().await?;
        if must_be_bare.is_some_and(|read| !self.has_become_bare(read, before.as_ref())) {
            return Some(false);
        }
        if before.is_none() && !self.is_indexed().await {
            return Some(false);
        }

        let host = &self.visit.session.worker.host;
        let outages = &self.visit.job.memory.outages;
        let key = format!("{} {:?}", origin(&self.entry.url), self.symptom);
        let confirmed_at = outages.get(&key, host.now());
        if confirmed_at.is_some_and(|time| host.now().since(time) < OUTAGE_LIFETIME) {
            return Some(true);
        }

        let probes = self.choose_probes(before.as_ref()).await?;
        if probes.is_empty() {
            return Some(self.is_root() && matches!(self.symptom, Symptom::Status(_)));
        }
        if self.does_any_work(probes).await? {
            return Some(false);
        }
        outages.insert(key, 0, host.now(), host.now());
        Some(true)
    }

    fn is_root(&self) -> bool {
        Kind::of(self.entry.kind.into()) == Kind::Root
    }

    fn is_copy(&self, read: &Read) -> bool {
        let facts = read.facts.as_ref().filter(|facts| facts.digest != 0);
        facts.is_some_and(|facts| self.visit.job.memory.is_copy(&self.entry.url, facts.digest))
    }

    /// Returns whether a page has become `noindex`, has lost all its links, or is no longer HTML.
    fn has_become_bare(&self, read: &Read, before: Option<&Facts>) -> bool {
        let Some(facts) = read.facts.as_ref().filter(|facts| facts.digest != 0) else {
            return before.is_some_and(|before| before.digest != 0);
        };
        match before {
            Some(before) => {
                (facts.noindex && !before.noindex)
                    || (facts.links.is_empty() && !before.links.is_empty())
            }
            None => self.is_root() && (facts.noindex || facts.links.is_empty()),
        }
    }

    /// Reads the page's sitemap facts, unless they are those of a redirect.
    async fn stored_facts(&self) -> Option<Option<Facts>> {
        let Some(page) = self.entry.page else {
            return Some(None);
        };
        let read = move |reader: Reader<'_>| {
            let sql = "SELECT facts FROM crawl_pages WHERE id = ?1 AND facts IS NOT NULL";
            reader.first(sql, [page], |row| {
                decode::<Facts>(row.get_ref(0)?.as_blob()?)
            })
        };
        let tables = &self.visit.session.tables;
        let facts = tables.read(Consistency::Stale, read).await.ok()?;
        Some(facts.filter(|facts| !facts.is_redirect))
    }

    fn index(&self) -> Option<(&dyn SiteIndex, &str)> {
        let index = self.visit.session.worker.settings.index.as_ref()?;
        let name = self.visit.job.rules.options.index.as_deref()?;
        Some((index.as_site_index()?, name))
    }

    /// Returns whether the page may have a document, which an earlier job can have written.
    async fn is_indexed(&self) -> bool {
        let Some((index, name)) = self.index() else {
            return false;
        };
        match index.read(name, vec![document_id(&self.entry.url)]).await {
            Ok(documents) => documents.iter().any(Option::is_some),
            Err(problem) => problem.kind != ProblemKind::NotFound,
        }
    }

    /// Parses a URL if it is another one of this origin that the job may request.
    fn requestable(&self, text: &str) -> Option<Url> {
        let rules = &self.visit.job.rules;
        let url = Url::parse(text).ok()?;
        let is_allowed = rules.options.ignore_robots || self.robots.allows(path_and_query(&url));
        let is_other = text != self.entry.url && origin(text) == origin(&self.entry.url);
        (is_allowed && is_other && url.fragment().is_none() && rules.admits(text, Kind::Asset))
            .then_some(url)
    }

    /// Returns the first and the last other page of the origin that has worked. The first is usually its home page.
    async fn choose_probes(&self, before: Option<&Facts>) -> Option<Vec<Url>> {
        let queue = self.visit.queue;
        let digest = before.map(|facts| facts.digest);
        let read = move |reader: Reader<'_>| distinct_pages(reader, queue, digest);
        let tables = &self.visit.session.tables;
        let usable = |urls: Vec<String>| {
            let urls = urls.iter().filter_map(|url| self.requestable(url));
            Vec::from_iter(urls.filter(|url| Symptom::Redirect(url.clone()) != self.symptom))
        };

        let mut urls = usable(tables.read(Consistency::Stale, read).await.ok()?);
        if let Some((index, name)) = self.index().filter(|_| urls.is_empty()) {
            // A new job knows the site only from an earlier one. An index that cannot be read cannot be changed either.
            let ids = index.ids_with(name, "crawl.start", &self.visit.job.start);
            urls = usable(ids.await.unwrap_or_default());
        }

        urls.sort_unstable();
        urls.dedup();
        let last = urls.pop();
        urls.truncate(1);
        urls.extend(last);
        Some(urls)
    }

    async fn does_any_work(&self, probes: Vec<Url>) -> Option<bool> {
        // A site that redirects all pages may only want to set a cookie.
        if let Symptom::Redirect(target) = &self.symptom
            && let Some(target) = self.requestable(target.as_str())
        {
            self.probe(target).await?;
        }

        for url in probes {
            let response = self.probe(url).await?;
            if response.is_some_and(|response| self.symptom.is_refuted_by(&response)) {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Requests a URL without recording the result. The inner value is `None` if there is no response.
    async fn probe(&self, url: Url) -> Option<Option<Symptom>> {
        let max = match self.symptom {
            Symptom::Body(_) => self.visit.job.rules.page_bytes(),
            _ => DRAIN_BYTES,
        };
        let request = Request::get(url);
        let choose = |_: &_| BodyPolicy::Prefix { max };
        let mut exchange = self.visit.exchange(&request, self.pause, &choose).await?;
        self.visit.back_off(&mut exchange);
        Some(exchange.result.as_ref().ok().map(Symptom::of))
    }
}

/// Returns HTML pages from both ends of a queue whose bytes did not have this digest.
fn distinct_pages(
    reader: Reader<'_>,
    queue: i64,
    digest: Option<u64>,
) -> Result<Vec<String>, SqlError> {
    let mut urls = Vec::new();
    for sql in PAGES_AT_ENDS {
        let pages: Vec<(String, Facts)> = reader.all(sql, [queue], |row| {
            Ok((row.get(0)?, decode(row.get_ref(1)?.as_blob()?)?))
        })?;
        let distinct = pages
            .into_iter()
            .filter(|(_, facts)| facts.digest != 0 && Some(facts.digest) != digest);
        urls.extend(distinct.map(|(url, _)| url));
    }
    Ok(urls)
}
