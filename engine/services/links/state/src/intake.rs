//! Stores and counts the pages, links and targets that a job finds.

use crate::{
    CheckJob, Verdict,
    command::{Checked, Found, FoundTarget, Onward, Scope, Task, authority},
    identity::PointsTo,
    link::{LinkRow, StoredLink},
    packed::{self, PackedRow, Waiting},
};
use holdfast_planted::planted;
use holdfast_tables::{Change, Reader, SqlError, params};
use holdfast_web::{
    LinkKind,
    traps::{self, Trap},
    urls,
};
use std::{collections::BTreeMap, time::Duration};
use url::Url;

/// The reason of a link whose target lacks its fragment.
const NO_SUCH_FRAGMENT: &str = "no_such_fragment";

/// Writes results into a job's tables. The counts are written by [`finish`](Intake::finish).
pub struct Intake<'c, 'a> {
    pub change: &'c Change<'a>,
    pub number: i64,
    pub job: &'c CheckJob,
    /// Whether working links are [packed].
    is_packed: bool,
    /// The highest id of any link.
    last_link: i64,
    scope: Scope,
    planned: u64,
    pub pending: i64,
    targets: u64,
    links: u64,
    /// The change in the number of links per verdict.
    verdicts: BTreeMap<&'static str, i64>,
    broken: i64,
    pages: u64,
    pub skipped: u64,
}

/// A page that contains links.
#[derive(Clone, Copy)]
struct Page<'a> {
    /// The page's target id.
    target: i64,
    url: &'a str,
    key: &'a str,
}

/// A stored target, with the fields that links to it need.
pub struct Known {
    pub id: i64,
    pub verdict: Option<Verdict>,
    /// The URL as stored for the target.
    pub url: String,
    /// The number of redirects from a directly linked target.
    pub hops: u32,
}

impl<'c, 'a> Intake<'c, 'a> {
    pub fn new(
        change: &'c mut Change<'a>,
        number: i64,
        job: &'c CheckJob,
    ) -> Result<Self, SqlError> {
        let change = &*change;
        let (planned, hosts): (i64, String) = change.one(
            "SELECT planned, hosts FROM links_jobs WHERE number = ?1",
            [number],
            |row| Ok((row.get(0)?, row.get(1)?)),
        )?;
        let scope = Scope {
            hosts: serde_json::from_str(&hosts).unwrap_or_default(),
            subdomains: job.options.subdomains,
            path_prefix: job.options.path_prefix.clone(),
        };
        let is_packed = packed::is_enabled(**change)?;
        let sql = "SELECT coalesce(max(id), 0) FROM links_links";
        let mut last_link: i64 = change.one(sql, [], |row| row.get(0))?;
        if is_packed {
            last_link = last_link.max(packed::last_id(**change)?);
        }
        Ok(Intake {
            change,
            number,
            job,
            is_packed,
            last_link,
            scope,
            planned: planned.cast_unsigned(),
            pending: 0,
            targets: 0,
            links: 0,
            verdicts: BTreeMap::new(),
            broken: 0,
            pages: 0,
            skipped: 0,
        })
    }

    /// Adds the start pages, as links without a source page.
    pub fn add_starts(&mut self) -> Result<(), SqlError> {
        for start in &self.job.start_urls {
            if let Ok(url) = Url::parse(start) {
                self.widen(&url)?;
            }
        }
        for (ordinal, start) in self.job.start_urls.iter().enumerate() {
            let found = Found {
                ordinal: ordinal as u32,
                line: 0,
                column: 0,
                kind: LinkKind::Anchor,
                element: String::new(),
                text: String::new(),
                raw: start.clone(),
                target: FoundTarget::Web {
                    url: start.clone(),
                    fragment: None,
                },
            };
            self.add_link(None, 0, &found)?;
        }
        Ok(())
    }

    /// Adds the host of `url` to the crawl scope.
    fn widen(&mut self, url: &Url) -> Result<(), SqlError> {
        let host = authority(url);
        if !self.scope.hosts.contains(&host) {
            self.scope.hosts.push(host);
            let hosts = serde_json::to_string(&self.scope.hosts).expect("texts encode");
            self.change.execute(
                "UPDATE links_jobs SET hosts = ?2 WHERE number = ?1",
                params![self.number, hosts],
            )?;
        }
        Ok(())
    }

    /// Stores the verdict of a target and of the links to it. Returns false if it already had one.
    pub fn store_verdict(&mut self, target: i64, checked: &Checked) -> Result<bool, SqlError> {
        let names = checked.names.as_ref();
        let encoded = names.map(|names| postcard::to_vec(names).expect("texts encode"));
        let redirects = if checked.redirects.is_empty() {
            String::new()
        } else {
            serde_json::to_string(&checked.redirects).expect("plain data encodes")
        };
        let updated_targets = self.change.execute(
            "UPDATE links_targets SET effect = NULL, verdict = ?2, reason = ?3, detail = ?4, status = ?5,
                final_url = ?6, redirects = ?7, attempts = ?8, wait_ms = ?9, head_ms = ?10, total_ms = ?11,
                checked_at = ?12, names = ?13
             WHERE id = ?1 AND (verdict IS NULL OR ?14)",
            params![
                target,
                checked.verdict.name(),
                checked.reason,
                checked.detail,
                checked.status,
                checked.final_url,
                redirects,
                checked.attempts,
                checked.timings.wait_ms,
                checked.timings.head_ms,
                checked.timings.total_ms,
                self.change.time().as_nanos().cast_signed(),
                encoded,
                planted!("counted-twice")
            ],
        )?;
        if updated_targets == 0 {
            return Ok(false);
        }
        self.pending -= 1;
        let is_broken = checked.verdict.is_broken();
        let updated_links = self.change.execute(
            "UPDATE links_links SET verdict = ?2, broken = ?3 WHERE target = ?1 AND verdict IS NULL",
            params![target, checked.verdict.name(), is_broken],
        )?;
        self.count(checked.verdict, updated_links as i64);
        // Fragments are checked only against these.
        let names = names.filter(|_| !is_broken && self.job.options.fragments);
        if let Some(names) = names {
            let pointing = self.change.all(
                "SELECT id, fragment FROM links_links WHERE target = ?1 AND fragment IS NOT NULL",
                [target],
                |row| Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?)),
            )?;
            for (link, fragment) in pointing {
                if !self.has_name(names, &fragment) {
                    self.miss_fragment(link, checked.verdict)?;
                }
            }
        }
        if self.is_packed {
            self.resolve_waiting(target, checked.verdict, names.map(Vec::as_slice))?;
        }
        Ok(true)
    }

    /// Counts the packed links to a target that has just got its verdict, and gives a row to each that is not alive.
    fn resolve_waiting(
        &mut self,
        target: i64,
        verdict: Verdict,
        names: Option<&[String]>,
    ) -> Result<(), SqlError> {
        for waiting in Waiting::take(self.change, self.number, target)? {
            let fragment = waiting.fragment.as_deref();
            let is_missing = names
                .zip(fragment)
                .is_some_and(|(names, fragment)| !self.has_name(names, fragment));
            let verdict = if is_missing {
                Verdict::FragmentMissing
            } else {
                verdict
            };
            self.count(verdict, 1);
            if verdict == Verdict::Alive {
                continue;
            }

            let row = PackedRow::containing(**self.change, self.number, waiting.id)?;
            let page_key = self.key_of(row.source)?;
            let target_key = self.key_of(target)?;
            let link_row = LinkRow {
                job: self.number,
                source: Some((row.source, &page_key)),
                points_to: PointsTo::Url(&target_key, fragment),
                verdict: Some(verdict),
                reason: is_missing.then_some(NO_SUCH_FRAGMENT),
            };
            link_row.insert(self.change, &row.link(waiting.id))?;
        }
        Ok(())
    }

    fn key_of(&self, target: i64) -> Result<String, SqlError> {
        let sql = "SELECT key FROM links_targets WHERE id = ?1";
        self.change.one(sql, [target], |row| row.get(0))
    }

    /// Adds `links`, which may be negative, to the count for a verdict.
    fn count(&mut self, verdict: Verdict, links: i64) {
        *self.verdicts.entry(verdict.name()).or_default() += links;
        if verdict.is_broken() {
            self.broken += links;
        }
    }

    /// Marks a link as having a missing fragment. `verdict` is its target's verdict.
    fn miss_fragment(&mut self, link: i64, verdict: Verdict) -> Result<(), SqlError> {
        self.change.execute(
            "UPDATE links_links SET verdict = ?2, reason = ?3, broken = 1 WHERE id = ?1",
            params![link, Verdict::FragmentMissing.name(), NO_SUCH_FRAGMENT],
        )?;
        self.count(verdict, -1);
        self.count(Verdict::FragmentMissing, 1);
        Ok(())
    }

    /// Adds a fetched document and its links.
    pub fn add_page(&mut self, task: &Task, checked: &Checked) -> Result<(), SqlError> {
        // If a start page redirects to another host, that host is in scope too.
        let document = checked.final_url.as_deref().unwrap_or(&task.url);
        if task.referer.is_none()
            && let Ok(url) = Url::parse(document)
        {
            self.widen(&url)?;
        }
        let (depth, key): (u32, String) = self.change.one(
            "SELECT depth, key FROM links_targets WHERE id = ?1",
            [task.target],
            |row| Ok((row.get(0)?, row.get(1)?)),
        )?;
        let page = Page {
            target: task.target,
            url: &task.url,
            key: &key,
        };
        if let Some(Onward::Followed(url)) = &checked.onward
            && let Ok(url) = Url::parse(url)
        {
            self.target_of_redirect(task, &url)?;
        }
        self.pages += u64::from(checked.is_page);
        self.skipped += u64::from(checked.left_out);
        let mut to_pack = Vec::new();
        for found in &checked.links {
            to_pack.extend(self.add_link(Some(page), depth + 1, found)?);
        }
        packed::insert(self.change, self.number, page.target, &to_pack)
    }

    /// Counts a link and adds its target. Stores the link in a row, or returns it to be packed with its page.
    fn add_link<'f>(
        &mut self,
        source: Option<Page<'_>>,
        depth: u32,
        found: &'f Found,
    ) -> Result<Option<StoredLink<'f>>, SqlError> {
        let url = match &found.target {
            FoundTarget::Web { url, .. } => Url::parse(url).ok(),
            FoundTarget::Other(_) | FoundTarget::Invalid(_) => None,
        };
        // The verdict and reason specific to this link, as opposed to its target.
        let mut link_verdict: Option<(Verdict, String)> = None;
        let mut target = None;
        let mut fragment_of = None;
        let mut own_url = None;
        match &found.target {
            FoundTarget::Other(scheme) => {
                let name = serde_json::to_value(scheme).ok();
                let name = name.and_then(|name| name.as_str().map(str::to_owned));
                let reason = format!("scheme_{}", name.unwrap_or_default());
                link_verdict = Some((Verdict::Unverifiable, reason));
            }
            FoundTarget::Invalid(reason) => link_verdict = Some((Verdict::Dead, reason.clone())),
            FoundTarget::Web { .. } if !found.kind.is_checkable() => {
                link_verdict = Some((Verdict::Unverifiable, "not_asked_by_get".into()));
            }
            FoundTarget::Web {
                url: text,
                fragment,
            } => {
                fragment_of = fragment.as_deref();
                let resolved = match &url {
                    Some(url) => self.target(source, depth, url, found.kind)?,
                    None => Err("not_a_url"),
                };
                match resolved {
                    Ok(known) => {
                        own_url = (known.url != *text).then_some(text.as_str());
                        target = Some(known);
                    }
                    Err(reason) => {
                        self.skipped += 1;
                        link_verdict = Some((Verdict::Unverifiable, reason.into()));
                    }
                }
            }
        }
        if let (Some(known), Some(fragment)) = (&target, fragment_of)
            && known.verdict.is_some_and(|verdict| !verdict.is_broken())
            && self.job.options.fragments
            && self.lacks_name(known.id, fragment)?
        {
            link_verdict = Some((Verdict::FragmentMissing, NO_SUCH_FRAGMENT.into()));
        }
        let verdict = match &link_verdict {
            Some((verdict, _)) => Some(*verdict),
            None => target.as_ref().and_then(|known| known.verdict),
        };
        self.links += 1;
        if let Some(verdict) = verdict {
            self.count(verdict, 1);
        }

        self.last_link += 1;
        let link = StoredLink {
            id: self.last_link,
            ordinal: found.ordinal,
            line: found.line,
            column: found.column,
            kind: found.kind,
            element: &found.element,
            text: &found.text,
            raw: &found.raw,
            target: target.map(|known| known.id),
            url: own_url,
            fragment: fragment_of,
        };
        if self.is_packed && source.is_some() && matches!(verdict, None | Some(Verdict::Alive)) {
            if let (None, Some(target)) = (verdict, link.target) {
                let waiting = Waiting {
                    id: link.id,
                    fragment: link.fragment.map(str::to_owned),
                };
                waiting.insert(self.change, self.number, target)?;
            }
            return Ok(Some(link));
        }

        let key = url.as_ref().map(urls::key);
        let points_to = match (&key, &found.target) {
            (Some(key), FoundTarget::Web { fragment, .. }) => {
                PointsTo::Url(key.as_str(), fragment.as_deref())
            }
            _ => PointsTo::Text(&found.raw),
        };
        let row = LinkRow {
            job: self.number,
            source: source.map(|page| (page.target, page.key)),
            points_to,
            verdict,
            reason: link_verdict.as_ref().map(|(_, reason)| reason.as_str()),
        };
        row.insert(self.change, &link)?;
        Ok(None)
    }

    fn lacks_name(&self, target: i64, fragment: &str) -> Result<bool, SqlError> {
        let names: Option<Vec<u8>> = self.change.one(
            "SELECT names FROM links_targets WHERE id = ?1",
            [target],
            |row| row.get(0),
        )?;
        let names: Option<Vec<String>> = names.and_then(|names| postcard::from_bytes(&names).ok());
        Ok(names.is_some_and(|names| !self.has_name(&names, fragment)))
    }

    fn has_name(&self, names: &[String], fragment: &str) -> bool {
        if planted!("fragments-undecoded") {
            names.iter().any(|name| name == fragment)
        } else {
            has_name(names, fragment)
        }
    }

    /// Returns the new or existing target for a URL, or the reason why it is not checked.
    fn target(
        &mut self,
        source: Option<Page<'_>>,
        depth: u32,
        url: &Url,
        kind: LinkKind,
    ) -> Result<Result<Known, &'static str>, SqlError> {
        let known = match self.known(url)? {
            Some(known) if known.hops == 0 => return Ok(Ok(known)),
            known => known,
        };
        // This applies even if a redirect has already led to the URL.
        if source.is_some()
            && let Some(reason) = self.unwanted(url)
        {
            return Ok(Err(reason));
        }
        if let Some(known) = known {
            return self.linked(known).map(Ok);
        }
        if source.is_some()
            && let Some(reason) = self.overflows(url, depth)?
        {
            return Ok(Err(reason));
        }
        let is_inside = self.scope.contains(url);
        let is_crawled = source.is_none() || (is_inside && self.has_room(depth));
        if is_inside && !is_crawled {
            self.skipped += 1;
        }
        let options = &self.job.options;
        let task = Task {
            job: self.number,
            target: 0,
            url: url.as_str().to_owned(),
            follow: false,
            referer: source.map(|page| page.url.to_owned()),
            scope: is_crawled.then(|| self.scope.clone()),
            sitemaps: source.is_none() && options.sitemaps,
            kind,
            retries: options.retries,
            retry_after_ms: options.retry_after_ms,
            gap_ms: options.gap_ms,
        };
        let found_on = source.map(|page| page.target);
        self.add_target(task, url, found_on, depth, 0).map(Ok)
    }

    pub fn known(&self, url: &Url) -> Result<Option<Known>, SqlError> {
        self.change.first(
            "SELECT id, verdict, url, hops FROM links_targets WHERE job = ?1 AND key = ?2",
            params![self.number, urls::key(url).as_str()],
            |row| {
                let verdict: Option<String> = row.get(1)?;
                Ok(Known {
                    id: row.get(0)?,
                    verdict: verdict.and_then(|name| Verdict::named(&name)),
                    url: row.get(2)?,
                    hops: row.get(3)?,
                })
            },
        )
    }

    /// Returns the reason, if any, for skipping a URL regardless of what else was found.
    fn unwanted(&self, url: &Url) -> Option<&'static str> {
        if !self.job.options.external && !self.scope.contains(url) {
            return Some("external");
        }
        traps::by_shape(url).map(Trap::code)
    }

    /// Returns the limit that a URL would exceed, if any. Otherwise counts it against the limits.
    fn overflows(&self, url: &Url, depth: u32) -> Result<Option<&'static str>, SqlError> {
        if self.job.targets + self.targets >= self.job.options.max_targets {
            return Ok(Some("max_targets"));
        }
        if self.is_full(&authority(url))? {
            return Ok(Some("max_targets_per_host"));
        }
        if depth > traps::NEAR
            && let Some(family) = traps::without_dates(url)
            && self.is_endless(&family)?
        {
            return Ok(Some(Trap::Calendar.code()));
        }
        Ok(None)
    }

    /// Whether the limits allow crawling another page at this depth.
    fn has_room(&self, depth: u32) -> bool {
        depth <= self.job.options.max_depth && self.planned < self.job.options.max_pages
    }

    /// Whether a redirect's destination is crawled, by the same rules as for a link.
    pub fn is_page_to_crawl(&self, url: &Url, depth: u32) -> Result<bool, SqlError> {
        Ok(self.scope.contains(url)
            && self.unwanted(url).is_none()
            && self.has_room(depth)
            && self.overflows(url, depth)?.is_none())
    }

    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Adds a new target and enqueues its check.
    pub fn add_target(
        &mut self,
        task: Task,
        url: &Url,
        found_on: Option<i64>,
        depth: u32,
        hops: u32,
    ) -> Result<Known, SqlError> {
        let is_crawled = task.scope.is_some();
        self.planned += u64::from(is_crawled);
        let key = urls::key(url);
        let id = self.change.insert(
            "INSERT INTO links_targets (job, key, url, depth, crawled, found_on, hops)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
            params![
                self.number,
                key.as_str(),
                task.url,
                depth,
                is_crawled,
                found_on,
                hops
            ],
        )?;
        self.enqueue(Task { target: id, ..task }, url)?;
        self.targets += 1;
        self.pending += 1;
        Ok(Known {
            id,
            verdict: None,
            url: url.as_str().to_owned(),
            hops,
        })
    }

    /// Enqueues the check of a target in the outbox.
    pub fn enqueue(&mut self, task: Task, url: &Url) -> Result<(), SqlError> {
        let lane = url.origin().ascii_serialization();
        let effect = self.change.enqueue(&lane, &task, Duration::ZERO)?;
        self.change.execute(
            "UPDATE links_targets SET effect = ?2 WHERE id = ?1",
            params![task.target, effect],
        )?;
        Ok(())
    }

    /// Returns whether a host has reached its target limit. If not, counts one more target.
    fn is_full(&self, host: &str) -> Result<bool, SqlError> {
        let updated = self.change.execute(
            "INSERT INTO links_hosts (job, host, targets) VALUES (?1, ?2, 1)
             ON CONFLICT (job, host) DO UPDATE SET targets = targets + 1 WHERE targets < ?3",
            params![
                self.number,
                host,
                self.job.options.max_targets_per_host.cast_signed()
            ],
        )?;
        Ok(updated == 0)
    }

    /// Returns whether a family of URLs that differ only in their dates has reached its limit. If not, counts one more.
    fn is_endless(&self, family: &str) -> Result<bool, SqlError> {
        let updated = self.change.execute(
            "INSERT INTO links_calendars (job, prefix, dates) VALUES (?1, ?2, 1)
             ON CONFLICT (job, prefix) DO UPDATE SET dates = dates + 1 WHERE dates < ?3",
            params![self.number, family, traps::MAX_DATES],
        )?;
        Ok(updated == 0)
    }

    /// Re-enqueues the targets of a resumed job that have no verdict and are not waiting for another target.
    pub fn enqueue_pending(
        &mut self,
        kind_of: impl Fn(Reader<'_>, i64) -> Result<LinkKind, SqlError>,
    ) -> Result<(), SqlError> {
        let waiting = self.change.all(
            "SELECT target.id, target.url, target.crawled, page.url
             FROM links_targets AS target LEFT JOIN links_targets AS page ON page.id = target.found_on
             WHERE target.job = ?1 AND target.verdict IS NULL AND target.effect IS NULL AND target.next IS NULL
             ORDER BY target.id",
            [self.number],
            |row| {
                let page: Option<String> = row.get(3)?;
                Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?, row.get(2)?, page))
            },
        )?;
        for (target, text, is_crawled, page) in waiting {
            let Ok(url) = Url::parse(&text) else { continue };
            let is_crawled: bool = is_crawled;
            let options = &self.job.options;
            let task = Task {
                job: self.number,
                target,
                url: text,
                follow: false,
                sitemaps: page.is_none() && options.sitemaps,
                referer: page,
                scope: is_crawled.then(|| self.scope.clone()),
                kind: kind_of(**self.change, target)?,
                retries: options.retries,
                retry_after_ms: options.retry_after_ms,
                gap_ms: options.gap_ms,
            };
            self.enqueue(task, &url)?;
        }
        Ok(())
    }

    /// Writes the counts. Returns whether no targets are pending.
    pub fn finish(self) -> Result<bool, SqlError> {
        self.change.execute(
            "UPDATE links_jobs SET total_links = total_links + ?2, broken_count = broken_count + ?3,
                pages = pages + ?4, targets = targets + ?5, pending = pending + ?6, skipped = skipped + ?7,
                planned = ?8
             WHERE number = ?1",
            params![
                self.number,
                self.links.cast_signed(),
                self.broken,
                self.pages.cast_signed(),
                self.targets.cast_signed(),
                self.pending,
                self.skipped.cast_signed(),
                self.planned.cast_signed()
            ],
        )?;
        for (verdict, links) in &self.verdicts {
            self.change.execute(
                "INSERT INTO links_verdicts (job, verdict, links) VALUES (?1, ?2, ?3)
                 ON CONFLICT (job, verdict) DO UPDATE SET links = links + ?3",
                params![self.number, verdict, links],
            )?;
        }
        self.change.one(
            "SELECT pending = 0 FROM links_jobs WHERE number = ?1",
            [self.number],
            |row| row.get(0),
        )
    }
}

/// Whether a fragment refers to one of these names, or needs none, by the rules of
/// [`holdfast_web::Fragments::contains`].
fn has_name(names: &[String], fragment: &str) -> bool {
    holdfast_web::Fragments::points_into(fragment, |name| {
        names
            .binary_search_by(|known| known.as_str().cmp(name))
            .is_ok()
    })
}
