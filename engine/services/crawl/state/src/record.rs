//! Applies the crawler's results to a job's tables.
//!
//! PageRank is estimated with a push algorithm: a URL receives one unit when it is discovered, and each visit
//! distributes 85% of what it has received since the previous visit.

use crate::{
    Outcome,
    command::{Found, Kind, Link, Note, Print, Report, Trail, Visit, Visited},
    date, encode,
    frontier::{DONE, Entry, NEW, QueueCache, SCHEDULED, SERIAL_BITS},
    job::Job,
    millis,
    page::{Page, UNIT},
    rules::{host_of, origin},
};
use holdfast_planted::planted;
use holdfast_tables::{Change, SqlError, params};
use holdfast_web::{sitemap::Facts, soft404::MIN_WORDS};
use std::collections::BTreeMap;

/// The number of retries after a transient failure: by default, and when the whole host appears to be down.
const RETRIES: (u32, u32) = (2, 4);
/// The delay before the first retry, in milliseconds. It quadruples with each retry.
const RETRY_AFTER: i64 = 1000;
/// A delay of at least this many milliseconds is reported as the reason why a job is waiting.
const LONG_PAUSE: i64 = 5000;
/// The ratio of the longest revisit interval (for pages that never change) to the shortest.
const MAX_INTERVAL_FACTOR: i64 = 32;
/// The limit on waiting URLs: a multiple of the job's URL budget, and a lower bound for the limit.
const WAITING: (u64, u64) = (10, 100_000);
/// The maximum number of fingerprints to compare among those that share a 16-bit quarter.
const CANDIDATES: i64 = 16;

/// A URL that one command has discovered, possibly in several sources.
struct Discovery {
    link: Link,
    depth: u32,
    cash: i64,
    trail: Trail,
}

/// A job that is being modified by one command.
pub(crate) struct Recording<'a> {
    change: &'a Change<'a>,
    job: Job,
    queues: QueueCache,
    /// The crawler's clock.
    now: i64,
    discoveries: Vec<Discovery>,
    indexes: BTreeMap<String, usize>,
}

impl<'a> Recording<'a> {
    pub fn new(change: &'a Change<'a>, job: Job, now: i64) -> Self {
        let queues = QueueCache::new(job.number, now);
        Recording {
            change,
            job,
            queues,
            now,
            discoveries: Vec::new(),
            indexes: BTreeMap::new(),
        }
    }

    pub fn take(&mut self, report: Report) -> Result<(), SqlError> {
        match report {
            Report::Found(found) => self.found(found),
            Report::Visited(visited) => self.visited(*visited)?,
            Report::Noted {
                note,
                count,
                example,
            } => {
                self.job.info.note(note, count, &example);
                let is_of_rendering = note == Note::Scripted && self.job.renders();
                if let Some(noted) = self
                    .job
                    .info
                    .notes
                    .get_mut(note.words().0)
                    .filter(|_| is_of_rendering)
                {
                    "pages that may be incompletely rendered".clone_into(&mut noted.what);
                }
            }
            Report::Robots { queue, copy } => {
                let sql = "INSERT OR REPLACE INTO crawl_robots VALUES (?1, ?2)";
                self.change.execute(sql, params![queue, encode(&copy)])?;
            }
            Report::SlowDown { host, pause } => {
                if pause >= LONG_PAUSE {
                    self.report_wait(&host, "is owed a pause", pause);
                }
                self.owe(&host, pause)?;
            }
            Report::Left { queue, pause } => {
                let sql = "SELECT key FROM crawl_queues WHERE id = ?1";
                let key: String = self.change.one(sql, [queue], |row| row.get(0))?;
                self.queues.open(self.change, &key)?.ready_at = self.now + pause;
                self.owe(host_of(&key), pause)?;
            }
        }
        Ok(())
    }

    fn report_wait(&mut self, host: &str, cause: &str, pause: i64) {
        let until = date(millis(self.change.time()) + pause);
        self.job.info.waits = Some(format!("{host} {cause}, and is not asked until {until}"));
    }

    fn owe(&self, host: &str, pause: i64) -> Result<(), SqlError> {
        let sql = match pause {
            0 => "DELETE FROM crawl_hosts WHERE name = ?1 AND pause > ?2",
            _ => {
                "INSERT INTO crawl_hosts VALUES (?1, ?2) ON CONFLICT DO UPDATE SET pause = ?2 WHERE pause != ?2"
            }
        };
        self.change.execute(sql, params![host, pause]).map(drop)
    }

    /// Merges duplicate links, so that those in a site's navigation are written only once.
    pub fn found(&mut self, found: Found) {
        let Found {
            depth,
            cash,
            trail,
            links,
        } = found;
        for link in links {
            let cash = cash + if link.is_fresh { UNIT } else { 0 };
            match self.indexes.get(&link.url) {
                Some(index) => {
                    let known = &mut self.discoveries[*index];
                    known.link.kind = known.link.kind.min(link.kind);
                    (known.depth, known.cash) = (known.depth.min(depth), known.cash + cash);
                }
                None => {
                    self.indexes
                        .insert(link.url.clone(), self.discoveries.len());
                    self.discoveries.push(Discovery {
                        link,
                        depth,
                        cash,
                        trail,
                    });
                }
            }
        }
    }

    /// Writes the links and the queues. The caller must save the returned job.
    pub fn finish(mut self) -> Result<Job, SqlError> {
        for discoveries in std::mem::take(&mut self.discoveries) {
            self.add(discoveries)?;
        }
        self.queues
            .all()
            .try_for_each(|queue| self.job.save_queue(self.change, queue))?;
        Ok(self.job)
    }

    /// Returns the high bits of a new URL's rank; lower values are fetched first. Doubling the PageRank counts as much
    /// as being four links closer to the start.
    fn priority(&self, entry: &Entry) -> i64 {
        let steps = (entry.cash as u128 * 16 / UNIT as u128)
            .saturating_pow(4)
            .ilog2()
            - 16;
        let priority = match Kind::of(entry.kind.into()) {
            Kind::Root => 0,
            // A page reached by a longer path could lose links to the depth limit that the shorter path would allow.
            _ if self.job.info.options.max_depth.is_some() => 1 + entry.depth,
            kind if kind.is_list() => 1,
            _ => 256 + entry.depth - steps,
        };
        i64::from(priority.min(1 << 20)) << SERIAL_BITS
    }

    fn add(
        &mut self,
        Discovery {
            link,
            depth,
            cash,
            trail,
        }: Discovery,
    ) -> Result<(), SqlError> {
        let change = self.change;
        if link.kind == Kind::Root {
            let sql = "INSERT OR IGNORE INTO crawl_roots VALUES (?1, ?2)";
            self.job.roots += change.execute(sql, params![self.job.number, link.url])?;
        }
        let queue = self.queues.open(change, origin(&link.url))?;
        let id = queue.id;
        let known = queue.entry(**change, &link.url)?;
        if let Some(mut entry) = known {
            entry.cash = (entry.cash + cash).min(UNIT << 30);
            entry.depth = entry.depth.min(depth);
            let rank = self.priority(&entry) | (entry.rank & ((1 << SERIAL_BITS) - 1));
            if entry.state == NEW && rank != entry.rank {
                return self
                    .queues
                    .open(change, origin(&link.url))?
                    .update(change, &entry, NEW, rank);
            }
            let sql = "UPDATE crawl_urls SET cash = ?3, depth = ?4 WHERE queue = ?1 AND url = ?2";
            return change
                .execute(sql, params![id, entry.url, entry.cash, entry.depth])
                .map(drop);
        }
        if let Some(note) = self.skip_reason(id, &link)? {
            self.job.info.note(note, 1, &link.url);
            return Ok(());
        }
        let mut entry = Entry {
            url: link.url,
            created: millis(change.time()),
            kind: link.kind as u8,
            depth,
            cash: (UNIT + cash).min(UNIT << 30),
            note: encode(&trail),
            ..Entry::default()
        };
        entry.rank = self.priority(&entry);
        self.job.info.waiting += 1;
        self.queues
            .open(change, origin(&entry.url))?
            .insert(change, &entry)
    }

    /// Returns the reason, if any, for not adding a newly discovered URL to the frontier.
    fn skip_reason(&self, queue: i64, link: &Link) -> Result<Option<Note>, SqlError> {
        let info = &self.job.info;
        if info.waiting >= (info.options.page_limit() as u64 * WAITING.0).max(WAITING.1) {
            return Ok(Some(Note::FrontierFull));
        }
        let Some(family) = link.family.filter(|_| !planted!("calendar-endless")) else {
            return Ok(None);
        };
        let sql = "INSERT INTO crawl_families VALUES (?1, ?2, 1) ON CONFLICT DO UPDATE SET members = members + 1 WHERE members < ?3";
        let counted = self
            .change
            .execute(sql, params![queue, family.name, family.limit])?;
        Ok((counted == 0).then_some(family.note))
    }

    fn visited(&mut self, visited: Visited) -> Result<(), SqlError> {
        let change = self.change;
        let queue = self.queues.open(change, origin(&visited.url))?;
        let Some(mut entry) = queue.entry(**change, &visited.url)? else {
            return Ok(());
        };
        let kind = Kind::of(entry.kind.into());
        if entry.state == NEW {
            let counts =
                !kind.is_list() && !matches!(visited.visit, Visit::Forbidden | Visit::Excluded);
            queue.fetched += i64::from(counts);
            self.job.fetched += i64::from(counts);
            self.job.info.waiting -= 1;
        }
        self.job.retrying -= i64::from(entry.attempts > 0);
        self.job.info.updated_at = Some(date(visited.wall));
        // Start URLs get fewer retries, so that a mistyped one is reported quickly.
        let is_down = matches!(visited.status, None | Some(429 | 502..=504)) && kind != Kind::Root;
        let retries = if is_down { RETRIES.1 } else { RETRIES.0 };
        let is_retried = matches!(visited.visit, Visit::Missed(_)) && entry.attempts < retries;
        if !is_retried {
            let host = format!("{} ", host_of(&entry.url));
            self.job
                .info
                .waits
                .take_if(|waits| waits.starts_with(&host));
        }
        let is_nothing = kind == Kind::Guess
            && entry.page.is_none()
            && !matches!(visited.visit, Visit::Read(_) | Visit::Redirected(_));
        let after = if is_retried && !is_nothing {
            self.job.retrying += 1;
            entry.attempts += 1;
            let after = RETRY_AFTER << (2 * (entry.attempts - 1));
            if let (Visit::Missed(reason), LONG_PAUSE..) = (&visited.visit, after) {
                self.report_wait(
                    host_of(&entry.url),
                    &format!("has failed ({reason})"),
                    after,
                );
            }
            Some(after)
        } else {
            entry.attempts = 0;
            if is_nothing {
                self.job
                    .info
                    .options
                    .revisit
                    .map(|span| span.millis() * MAX_INTERVAL_FACTOR)
            } else {
                self.keep(&mut entry, visited)?
            }
        };
        let (state, rank) = after.map_or((DONE, 0), |after| (SCHEDULED, self.now + after));
        self.queues
            .open(change, origin(&entry.url))?
            .update(change, &entry, state, rank)
    }

    /// Stores the outcome of a visit. Returns the interval until the next visit, if any.
    fn keep(&mut self, entry: &mut Entry, visited: Visited) -> Result<Option<i64>, SqlError> {
        let before = Page::find(**self.change, entry.page)?;
        let mut page = before.clone().unwrap_or(Page {
            first_at: visited.wall,
            ..Page::default()
        });
        let is_forgotten =
            matches!(visited.visit, Visit::Unchanged) && planted!("unchanged-forgotten");
        let (queue, print) = match &visited.visit {
            Visit::Read(read) if before.is_none() => (visited.queue, read.print),
            _ => (visited.queue, None),
        };
        let facts = self.describe(&mut page, entry, visited);
        page.similar_to = print.map_or(Ok(page.similar_to), |print| self.similar(queue, print))?;
        let has_changed = before
            .as_ref()
            .is_some_and(|before| before.changes != page.changes);
        let shortest = self.job.info.options.revisit.map(|span| span.millis());
        page.interval = shortest.map_or(0, |shortest| {
            let next = if has_changed {
                page.interval / 2
            } else {
                page.interval * 3 / 2
            };
            next.clamp(shortest, shortest * MAX_INTERVAL_FACTOR)
        });
        self.count(&entry.url, before.as_ref(), &page);
        let stored = encode(&page);
        let replaces = facts.is_some();
        let facts = facts.flatten().map(|facts| encode(&facts));
        self.job.version += u64::from(replaces);
        match entry.page {
            Some(id) => {
                let sql =
                    "UPDATE crawl_pages SET page = ?2, facts = iif(?3, ?4, facts) WHERE id = ?1";
                self.change
                    .execute(sql, params![id, stored, replaces, facts])?;
            }
            None => {
                let sql =
                    "INSERT INTO crawl_pages (crawl, url, page, facts) VALUES (?1, ?2, ?3, ?4)";
                entry.page = Some(
                    self.change
                        .insert(sql, params![self.job.number, entry.url, stored, facts])?,
                );
            }
        }
        // Only the first of several near-duplicate pages has its fingerprint stored.
        if let Some(print) =
            print.filter(|print| page.similar_to.is_none() && print.words >= MIN_WORDS)
        {
            for quarter in quarters(print) {
                let sql = "INSERT INTO crawl_prints VALUES (?1, ?2, ?3, ?4, ?5)";
                self.change.execute(
                    sql,
                    params![queue, quarter, entry.page, print.simhash, print.words],
                )?;
            }
        }
        Ok(shortest.filter(|_| !is_forgotten).map(|_| page.interval))
    }

    /// Updates a page from a visit. Returns its new sitemap facts, or `None` if the previous ones remain valid.
    fn describe(
        &mut self,
        page: &mut Page,
        entry: &mut Entry,
        visited: Visited,
    ) -> Option<Option<Facts>> {
        let kind = Kind::of(entry.kind.into());
        let success = if kind.is_list() {
            Outcome::Sitemap
        } else {
            Outcome::Read
        };
        (page.fetched_at, page.status, page.visits) =
            (visited.wall, visited.status, page.visits + 1);
        let facts;
        (page.outcome, page.detail, facts) = match visited.visit {
            Visit::Unchanged => (success, None, None),
            Visit::Missed(reason) | Visit::Unasked(reason) => (Outcome::Failed, Some(reason), None),
            Visit::Failed(reason) => (Outcome::Failed, Some(reason), Some(None)),
            Visit::Forbidden => (Outcome::Forbidden, None, Some(None)),
            Visit::Excluded => (Outcome::Excluded, None, Some(None)),
            Visit::Redirected(target) => {
                if entry.url == self.job.home {
                    self.job.home.clone_from(&target);
                }
                entry.spent = visited.cash;
                let facts = Facts::of_redirect(&target);
                (
                    Outcome::Redirected,
                    Some(target),
                    Some((!kind.is_list()).then_some(facts)),
                )
            }
            Visit::Read(read) => {
                if page.content == 0 {
                    page.modified_at = read.modified;
                } else if page.content != read.content {
                    // The header may give a template's modification time, which predates the change.
                    let reported = read
                        .modified
                        .filter(|reported| Some(*reported) > page.modified_at);
                    page.modified_at = Some(reported.unwrap_or(visited.wall));
                    page.changes += 1;
                }
                self.job.info.bytes += read.bytes;
                entry.spent = visited.cash;
                (page.media, page.bytes, page.content) = (read.media, read.bytes, read.content);
                (page.validators, page.is_archived) =
                    (read.validators, self.job.info.options.archive);
                page.title = read.facts.as_ref().and_then(|facts| facts.title.clone());
                (success, None, Some(read.facts))
            }
        };
        // Clear the validators: a 304 would confirm facts that are no longer stored.
        if facts.is_some() && page.outcome != success {
            page.validators = Default::default();
        }
        if kind == Kind::Root {
            let reported = &mut self.job.info;
            // The reason is stored as text, so only this prefix identifies one from an earlier visit to this URL.
            let prefix = format!("{} cannot be read: ", entry.url);
            reported
                .reason
                .take_if(|reason| reason.starts_with(&prefix));
            let reason = match page.outcome {
                Outcome::Forbidden => {
                    Some("robots.txt forbids it (ignore-robots is for your own site)")
                }
                Outcome::Failed => page.detail.as_deref(),
                _ => None,
            };
            reported.reason = reported
                .reason
                .take()
                .or(reason.map(|reason| prefix + reason));
        }
        facts
    }

    fn count(&mut self, url: &str, before: Option<&Page>, page: &Page) {
        let info = &mut self.job.info;
        for (outcome, step) in [
            (before.map(|page| page.outcome), -1),
            (Some(page.outcome), 1),
        ] {
            let counter = match outcome {
                Some(Outcome::Read) => &mut info.pages,
                Some(Outcome::Redirected) => &mut info.redirects,
                Some(Outcome::Failed) => &mut info.failed,
                Some(Outcome::Forbidden) => &mut info.forbidden,
                Some(Outcome::Sitemap | Outcome::Excluded) | None => continue,
            };
            *counter = counter.saturating_add_signed(step);
        }
        if let Some(before) = before {
            info.revisits += 1;
            info.changes += u64::from(page.changes - before.changes);
            match before.outcome {
                _ if before.outcome == page.outcome => {}
                Outcome::Failed => info.retract(Note::Failed, url),
                Outcome::Forbidden => info.retract(Note::Forbidden, url),
                _ => {}
            }
        }
        match (page.outcome, &page.detail, &page.similar_to) {
            _ if before.is_some_and(|before| before.outcome == page.outcome) => {}
            (Outcome::Failed, Some(reason), _) => {
                info.note(Note::Failed, 1, &format!("{url} ({reason})"))
            }
            (Outcome::Forbidden, ..) => info.note(Note::Forbidden, 1, url),
            (.., Some(other)) => info.note(Note::Similar, 1, &format!("{url} (like {other})")),
            _ => {}
        }
    }

    /// Finds an earlier page in the queue with near-duplicate text.
    fn similar(&self, queue: i64, print: Print) -> Result<Option<String>, SqlError> {
        for quarter in quarters(print) {
            let sql = "SELECT page, simhash, words FROM crawl_prints WHERE queue = ?1 AND quarter = ?2 ORDER BY page LIMIT ?3";
            let known: Vec<(i64, Print)> =
                self.change
                    .all(sql, params![queue, quarter, CANDIDATES], |row| {
                        Ok((
                            row.get(0)?,
                            Print {
                                simhash: row.get(1)?,
                                words: row.get(2)?,
                                shape: 0,
                            },
                        ))
                    })?;
            if let Some((page, _)) = known
                .into_iter()
                .find(|(_, other)| print.has_words_of(*other))
            {
                return self.change.first(
                    "SELECT url FROM crawl_pages WHERE id = ?1",
                    [page],
                    |row| row.get(0),
                );
            }
        }
        Ok(None)
    }
}

fn quarters(print: Print) -> [i64; 4] {
    [0, 1, 2, 3].map(|which| (which << 16) | ((print.simhash >> (16 * which)) & 0xffff))
}
