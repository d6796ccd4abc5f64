//! Reports which pages of the checked site were not read. Their links were not checked, so "no broken links" alone
//! would mislead.

use super::escape;
use crate::{
    CheckJob, LinkResult, Status, Verdict,
    command::{Scope, authority},
    perform::{SCRIPTED, SLOWED},
};
use std::{collections::BTreeMap, fmt::Write};
use url::Url;

/// The maximum number of start pages to list.
const MAX_STARTS: usize = 3;

/// Counts the pages that were not read.
pub(super) struct Unread {
    /// The pages that the job crawls.
    scope: Scope,
    has_failed: bool,
    /// The number of links skipped because of limits, excluding those skipped on request.
    skipped: u64,
    /// Number of links to unread pages, by reason.
    links: BTreeMap<&'static str, u64>,
    /// Start pages that could not be requested, and why.
    starts: Vec<String>,
    /// The reason why the check was slow.
    slowed: Option<String>,
}

impl Unread {
    pub fn new(job: &CheckJob) -> Unread {
        Unread {
            scope: Scope {
                hosts: job.start_urls.iter().filter_map(|url| host(url)).collect(),
                subdomains: job.options.subdomains,
                path_prefix: job.options.path_prefix.clone(),
            },
            has_failed: job.status == Status::Failed,
            skipped: job.skipped,
            links: BTreeMap::new(),
            starts: Vec::new(),
            slowed: None,
        }
    }

    pub fn set_crawled_hosts(&mut self, hosts: Vec<String>) {
        self.scope.hosts = hosts;
    }

    pub fn see(&mut self, result: &LinkResult) {
        let Some(verdict) = result.verdict else {
            return;
        };
        if result.reason == "external" {
            self.skipped = self.skipped.saturating_sub(1);
        }
        if result.reason == SLOWED {
            self.slowed = Some(result.detail.clone());
        }
        // Start pages come first. If one redirects to another host, the job crawls that host too.
        let is_start = result.source.is_none();
        if is_start {
            let redirected = result.final_url.as_deref().and_then(host);
            self.scope.hosts.extend(redirected);
        }
        if is_start && verdict == Verdict::Unverifiable && self.starts.len() < MAX_STARTS {
            let start = &result.target;
            let reason = &result.detail;
            self.starts.push(format!("{start}: {reason}"));
        }
        if unread_reason(result).is_some() && (is_start || self.is_own(&result.target)) {
            self.count(result);
        }
    }

    /// Counts a page of a checked site, if it was not read.
    pub fn count(&mut self, result: &LinkResult) {
        if let Some(reason) = unread_reason(result) {
            *self.links.entry(reason).or_default() += 1;
        }
    }

    fn is_own(&self, target: &str) -> bool {
        Url::parse(target).is_ok_and(|url| self.scope.contains(&url))
    }

    /// Whether everything was read.
    pub fn is_nothing(&self) -> bool {
        self.skipped == 0 && self.links.is_empty()
    }

    /// Writes a line for each kind of problem.
    pub fn write(&self, out: &mut String) {
        if self.has_failed {
            for start in &self.starts {
                out.push_str("not read: ");
                escape::terminal(start, out);
                out.push('\n');
            }
            return;
        }
        let mut parts: Vec<String> = Vec::new();
        for (reason, links) in &self.links {
            let noun = if *links == 1 { "link" } else { "links" };
            parts.push(format!("{links} {noun} {reason}"));
        }
        if self.skipped > 0 {
            parts.push(format!("{} skipped because of limits", self.skipped));
        }
        if !parts.is_empty() {
            // Writing to a String does not fail.
            let _ = writeln!(out, "not read: {}", parts.join(", "));
        }
        if let Some(slowed) = &self.slowed {
            out.push_str("slowed down: ");
            escape::terminal(slowed, out);
            out.push('\n');
        }
    }
}

fn host(url: &str) -> Option<String> {
    Some(authority(&Url::parse(url).ok()?))
}

/// Returns the reason why an existing page was not read.
fn unread_reason(result: &LinkResult) -> Option<&'static str> {
    Some(match (result.reason.as_str(), result.verdict?) {
        (SCRIPTED, _) => "to pages that need JavaScript",
        ("robots", _) => "disallowed by robots.txt",
        ("robots_unavailable", _) => "to hosts whose robots.txt is unavailable",
        ("status_401" | "status_407", _) => "to pages that require authentication",
        (_, Verdict::Blocked) => "to pages that block automated clients",
        (_, Verdict::Throttled) => "to pages that were rate-limited",
        _ => return None,
    })
}
