//! Redirect handling in the tables.
//!
//! A redirect's destination is a separate target, requested once however many links and redirects lead to it. The
//! redirecting target *waits* for that verdict, or takes it immediately if it exists. Each URL is thus requested once
//! regardless of order, no task holds a queue slot while waiting for another's response, and a new leader has the same
//! state as the previous one.
//!
//! Waiting never forms a cycle: the target that would close one gets a verdict instead. Waiting is not used where its
//! result could differ from following the chain: after a cookie was set, for a redirect to the same key
//! (`RobotsGate` detects these), and in the middle of chains that exceed the redirect
//! limit. Such a target is requested again, following its chain to the end ([`Task::follow`]).

use crate::{
    Redirect, Timings, Verdict,
    command::{Checked, MAX_REDIRECTS, Task},
    intake::{Intake, Known},
};
use holdfast_tables::{SqlError, params};
use std::collections::VecDeque;
use url::Url;

/// The reason code for chains that are too long.
const TOO_MANY: &str = "too_many_redirects";
/// The reason code for redirect loops.
const LOOP: &str = "redirect_loop";
/// The reason code for a target that succeeded on a retry.
pub const RECOVERED: &str = "recovered";

/// A stored target, with the fields that redirect handling needs.
struct StoredTarget {
    id: i64,
    url: String,
    hops: u32,
    found_on: Option<i64>,
    depth: u32,
    is_crawled: bool,
    next: Option<i64>,
    /// The result so far. For a waiting target, this is its own response.
    checked: Checked,
    has_verdict: bool,
}

/// The end of a chain of targets that have no verdict.
enum ChainEnd {
    /// A target whose check is in progress.
    Open,
    /// The chain loops back to its start.
    Round(Vec<Redirect>),
    /// The chain exceeds the redirect limit.
    Far(Vec<Redirect>),
}

impl Intake<'_, '_> {
    /// Stores a target's verdict, and propagates it to all targets that wait for it.
    pub fn record_verdict(&mut self, target: i64, checked: &Checked) -> Result<(), SqlError> {
        if !self.store_verdict(target, checked)? {
            return Ok(());
        }
        let mut resolved = VecDeque::from([target]);
        while let Some(next) = resolved.pop_front() {
            let waiting = self.change.all(
                "SELECT id FROM links_targets WHERE next = ?1 AND verdict IS NULL ORDER BY id",
                [next],
                |row| row.get::<_, i64>(0),
            )?;
            if waiting.is_empty() {
                continue;
            }
            let end = self.load_target(next)?;
            for target in waiting {
                let source = self.load_target(target)?;
                if self.derive_verdict(&source, &end)? {
                    resolved.push_back(target);
                }
            }
        }
        Ok(())
    }

    /// Handles a target that redirects to `url`, which its task did not request.
    pub fn hand_over(&mut self, task: &Task, checked: &Checked, url: &str) -> Result<(), SqlError> {
        let Ok(url) = Url::parse(url) else {
            // The URL was written by a version that parses URLs differently.
            return self.requeue_with_redirects(&self.load_target(task.target)?);
        };
        self.remember(task.target, checked)?;
        let source = self.load_target(task.target)?;
        if source.has_verdict {
            return Ok(());
        }
        let known = self.known(&url)?;
        if known.is_none() && source.hops as usize >= MAX_REDIRECTS {
            let far = too_many(&source.checked, source.checked.redirects.clone());
            return self.record_verdict(source.id, &far);
        }
        let next = self.target_of_redirect(task, &url)?;
        let chain_end = match next.verdict {
            Some(_) => ChainEnd::Open,
            None => self.chain_end(&source, next.id)?,
        };
        match chain_end {
            ChainEnd::Open => {
                self.change.execute(
                    "UPDATE links_targets SET next = ?2 WHERE id = ?1",
                    params![source.id, next.id],
                )?;
                if next.verdict.is_some() {
                    let end = self.load_target(next.id)?;
                    if let Some(checked) = through(&source, &end) {
                        return self.record_verdict(source.id, &checked);
                    }
                    return self.requeue_with_redirects(&source);
                }
                Ok(())
            }
            ChainEnd::Far(redirects) => {
                let far = too_many(&source.checked, redirects);
                self.record_verdict(source.id, &far)
            }
            ChainEnd::Round(redirects) => {
                // A different spelling of the same key may get a different response.
                let is_same = redirects.last().is_some_and(|last| last.to == source.url);
                if !is_same {
                    return self.requeue_with_redirects(&source);
                }
                let detail = format!(
                    "redirect loop at {}",
                    Url::parse(&source.url).unwrap_or(url)
                );
                let round = leads_nowhere(&source.checked, redirects, LOOP, detail);
                self.record_verdict(source.id, &round)
            }
        }
    }

    /// Returns the new or existing target that a redirect leads to.
    pub(crate) fn target_of_redirect(&mut self, task: &Task, url: &Url) -> Result<Known, SqlError> {
        if let Some(known) = self.known(url)? {
            return Ok(known);
        }
        let from = self.load_target(task.target)?;
        let depth = from.depth + 1;
        // The redirect destination of a start page counts as a start page.
        let is_crawled = task.referer.is_none() || self.is_page_to_crawl(url, depth)?;
        self.skipped += u64::from(!is_crawled && self.scope().contains(url));
        let next = Task {
            target: 0,
            url: url.as_str().to_owned(),
            follow: false,
            scope: is_crawled.then(|| self.scope().clone()),
            ..task.clone()
        };
        self.add_target(next, url, from.found_on, depth, from.hops + 1)
    }

    /// Records the first direct link to a target that was previously reached only through redirects.
    pub(crate) fn linked(&mut self, known: Known) -> Result<Known, SqlError> {
        self.change.execute(
            "UPDATE links_targets SET hops = 0 WHERE id = ?1",
            [known.id],
        )?;
        let known = Known { hops: 0, ..known };
        if known.verdict != Some(Verdict::RedirectLoop) {
            return Ok(known);
        }
        let source = self.load_target(known.id)?;
        if !is_cut(&source) {
            return Ok(known);
        }
        // The chain was only too long when counted from an earlier hop, so check it again from here.
        self.change.execute(
            "UPDATE links_targets SET verdict = NULL WHERE id = ?1",
            [known.id],
        )?;
        self.pending += 1;
        self.requeue_with_redirects(&source)?;
        Ok(Known {
            verdict: None,
            ..known
        })
    }

    /// Derives a waiting target's verdict from the target that it waits for. Returns whether a verdict was stored.
    fn derive_verdict(
        &mut self,
        source: &StoredTarget,
        end: &StoredTarget,
    ) -> Result<bool, SqlError> {
        match through(source, end) {
            Some(checked) => self.store_verdict(source.id, &checked),
            None => self.requeue_with_redirects(source).map(|()| false),
        }
    }

    /// Enqueues a target again, this time following its redirects to the end.
    fn requeue_with_redirects(&mut self, source: &StoredTarget) -> Result<(), SqlError> {
        let page: Option<String> = match source.found_on {
            None => None,
            Some(page) => self.change.first(
                "SELECT url FROM links_targets WHERE id = ?1",
                [page],
                |row| row.get(0),
            )?,
        };
        let options = &self.job.options;
        let task = Task {
            job: self.number,
            target: source.id,
            url: source.url.clone(),
            follow: true,
            sitemaps: page.is_none() && options.sitemaps,
            referer: page,
            scope: source.is_crawled.then(|| self.scope().clone()),
            kind: holdfast_web::LinkKind::Anchor,
            retries: options.retries,
            retry_after_ms: options.retry_after_ms,
            gap_ms: options.gap_ms,
        };
        self.change.execute(
            "UPDATE links_targets SET next = NULL WHERE id = ?1",
            [source.id],
        )?;
        match Url::parse(&source.url) {
            Ok(url) => self.enqueue(task, &url),
            Err(_) => Ok(()),
        }
    }

    /// Stores the target's own response.
    fn remember(&self, target: i64, checked: &Checked) -> Result<(), SqlError> {
        let redirects = serde_json::to_string(&checked.redirects).expect("plain data encodes");
        self.change.execute(
            "UPDATE links_targets SET effect = NULL, reason = ?2, detail = ?3, redirects = ?4, attempts = ?5,
                wait_ms = ?6, head_ms = ?7, total_ms = ?8
             WHERE id = ?1 AND verdict IS NULL",
            params![
                target,
                checked.reason,
                checked.detail,
                redirects,
                checked.attempts,
                checked.timings.wait_ms,
                checked.timings.head_ms,
                checked.timings.total_ms
            ],
        )?;
        Ok(())
    }

    /// Follows the chain of waiting targets that starts at `from`.
    fn chain_end(&self, source: &StoredTarget, from: i64) -> Result<ChainEnd, SqlError> {
        let mut redirects = source.checked.redirects.clone();
        let mut at = from;
        while redirects.len() <= MAX_REDIRECTS {
            if at == source.id {
                return Ok(ChainEnd::Round(redirects));
            }
            let step = self.load_target(at)?;
            let Some(next) = step.next.filter(|_| !step.has_verdict) else {
                return Ok(ChainEnd::Open);
            };
            redirects.extend(step.checked.redirects);
            at = next;
        }
        Ok(ChainEnd::Far(redirects))
    }

    fn load_target(&self, target: i64) -> Result<StoredTarget, SqlError> {
        self.change.one(
            "SELECT url, hops, found_on, depth, crawled, next, verdict, reason, detail, status, final_url, redirects,
                attempts, wait_ms, head_ms, total_ms, names
             FROM links_targets WHERE id = ?1",
            [target],
            |row| {
                let verdict: Option<String> = row.get(6)?;
                let verdict = verdict.and_then(|name| Verdict::named(&name));
                let redirects: String = row.get(11)?;
                let names: Option<Vec<u8>> = row.get(16)?;
                Ok(StoredTarget {
                    id: target,
                    url: row.get(0)?,
                    hops: row.get(1)?,
                    found_on: row.get(2)?,
                    depth: row.get(3)?,
                    is_crawled: row.get(4)?,
                    next: row.get(5)?,
                    has_verdict: verdict.is_some(),
                    checked: Checked {
                        verdict: verdict.unwrap_or(Verdict::Alive),
                        reason: row.get(7)?,
                        detail: row.get(8)?,
                        status: row.get(9)?,
                        final_url: row.get(10)?,
                        redirects: serde_json::from_str(&redirects).unwrap_or_default(),
                        timings: Timings {
                            wait_ms: row.get(13)?,
                            head_ms: row.get(14)?,
                            total_ms: row.get(15)?,
                        },
                        attempts: row.get(12)?,
                        names: names.and_then(|names| postcard::from_bytes(&names).ok()),
                        is_page: false,
                        links: Vec::new(),
                        left_out: 0,
                        onward: None,
                    },
                })
            },
        )
    }
}

/// Whether the target's chain was cut short only because redirects leading to the target counted against the limit.
fn is_cut(target: &StoredTarget) -> bool {
    let checked = &target.checked;
    checked.verdict == Verdict::RedirectLoop
        && checked.reason == TOO_MANY
        && checked.redirects.len() <= MAX_REDIRECTS
}

/// Derives the result of `own`, which redirects to `end`. Returns `None` if it cannot be derived.
fn through(source: &StoredTarget, end: &StoredTarget) -> Option<Checked> {
    let first = &source.checked;
    let last = &end.checked;
    let redirects: Vec<Redirect> = first
        .redirects
        .iter()
        .chain(&last.redirects)
        .cloned()
        .collect();
    let is_long = redirects.len() > MAX_REDIRECTS;
    if is_cut(end) && !is_long && source.hops == 0 {
        return None;
    }
    if last.verdict == Verdict::RedirectLoop && last.reason == LOOP {
        return Some(Checked {
            redirects: until_repeated(redirects),
            ..joined(source, end)
        });
    }
    if is_long {
        return Some(too_many(first, redirects));
    }
    let mut checked = joined(source, end);
    if matches!(last.verdict, Verdict::Alive | Verdict::Moved) {
        let is_permanent = |hop: &&Redirect| matches!(hop.status, 301 | 308);
        match redirects.iter().take_while(is_permanent).last() {
            Some(hop) => checked = checked.moved_to(&hop.to),
            None if last.verdict == Verdict::Moved => {
                checked.verdict = Verdict::Alive;
                checked.reason = "ok".into();
                checked.detail.clear();
            }
            None => {}
        }
        if first.reason == RECOVERED {
            checked.verdict = Verdict::Flaky;
            checked.reason.clone_from(&first.reason);
            checked.detail.clone_from(&first.detail);
        }
    }
    checked.redirects = redirects;
    Some(checked)
}

/// Returns the verdict of `end`, with the attempts and timings of both targets combined.
fn joined(source: &StoredTarget, end: &StoredTarget) -> Checked {
    let first = &source.checked;
    let last = &end.checked;
    Checked {
        final_url: Some(last.final_url.clone().unwrap_or_else(|| end.url.clone())),
        attempts: first.attempts.max(last.attempts),
        timings: Timings {
            total_ms: first.timings.total_ms.saturating_add(last.timings.total_ms),
            ..last.timings
        },
        ..last.clone()
    }
}

fn too_many(source: &Checked, redirects: Vec<Redirect>) -> Checked {
    let detail = format!("more than {MAX_REDIRECTS} redirects");
    leads_nowhere(source, redirects, TOO_MANY, detail)
}

fn leads_nowhere(
    source: &Checked,
    redirects: Vec<Redirect>,
    reason: &str,
    detail: String,
) -> Checked {
    Checked {
        verdict: Verdict::RedirectLoop,
        reason: reason.to_owned(),
        detail,
        status: None,
        final_url: redirects.last().map(|hop| hop.to.clone()),
        redirects,
        names: None,
        ..source.clone()
    }
}

/// Truncates a redirect loop after the first hop that returns to an earlier URL.
fn until_repeated(mut redirects: Vec<Redirect>) -> Vec<Redirect> {
    let is_back = |at: &usize| {
        let to = &redirects[*at].to;
        redirects[..=*at].iter().any(|hop| hop.url == *to)
    };
    if let Some(at) = (0..redirects.len()).find(is_back) {
        redirects.truncate(at + 1);
    }
    redirects
}
