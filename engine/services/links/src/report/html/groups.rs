//! Groups results by target, up to the limits of the HTML page.

use super::super::{Change, escape};
use crate::{LinkResult, Redirect, Verdict};
use std::collections::BTreeMap;

/// The maximum number of targets shown for broken links, and separately for warnings.
///
/// The first targets found are kept. Pages are read outwards from the start page, so these include links that appear on
/// every page or near the start.
pub const MAX_TARGETS: usize = 1_000;
/// The maximum number of locations shown per target.
pub const MAX_LOCATIONS: usize = 25;
/// The number of locations shown per target until the list is expanded.
const OPEN_LOCATIONS: usize = 3;
/// The maximum number of redirects shown per target.
const MAX_REDIRECTS: usize = 10;
/// The maximum number of characters shown of a URL.
const MAX_URL: usize = 2_000;
/// The maximum number of characters shown of other text.
const MAX_TEXT: usize = 200;
/// The maximum total bytes of text kept for all targets. Beyond it, no more targets or locations are kept.
const MAX_BYTES: usize = 16 << 20;

/// The targets in one category of verdicts.
#[derive(Default)]
pub struct Groups {
    by_target: BTreeMap<(String, Verdict), Group>,
    bytes: usize,
    /// The number of links to targets that were not kept.
    pub rest: u64,
}

/// Links with the same target and verdict.
pub struct Group {
    pub target: String,
    pub verdict: Verdict,
    pub reason: String,
    pub detail: String,
    pub final_url: Option<String>,
    pub redirects: Vec<Redirect>,
    /// The number of links.
    pub links: u64,
    /// The locations of the first links.
    pub locations: Vec<Location>,
    /// Whether any of the links is newly broken since the previous run.
    pub is_new: bool,
    first: u64,
}

/// The location of a link.
pub struct Location {
    pub page: Option<String>,
    pub line: u32,
    pub column: u32,
    pub element: String,
    pub text: String,
}

impl Groups {
    pub fn add(&mut self, result: &LinkResult, verdict: Verdict, change: Option<Change>) {
        let key = (clipped(&result.target, MAX_URL), verdict);
        let is_full = self.by_target.len() >= MAX_TARGETS || self.bytes >= MAX_BYTES;
        if is_full && !self.by_target.contains_key(&key) {
            self.rest += 1;
            return;
        }
        let bytes = &mut self.bytes;
        let group = self.by_target.entry(key).or_insert_with_key(|(target, _)| {
            let group = Group::new(target.clone(), verdict, result);
            *bytes += 2 * group.bytes();
            group
        });
        group.links += 1;
        group.is_new |= change == Some(Change::NewlyBroken);
        if group.locations.len() < MAX_LOCATIONS && *bytes < MAX_BYTES {
            let location = Location::new(result);
            *bytes += location.bytes();
            group.locations.push(location);
        }
    }

    /// Returns the groups, sorted by descending link count and then by discovery order.
    pub fn sorted(&self) -> Vec<&Group> {
        let mut groups: Vec<&Group> = self.by_target.values().collect();
        groups.sort_by_key(|group| (std::cmp::Reverse(group.links), group.first));
        groups
    }
}

impl Group {
    fn new(target: String, verdict: Verdict, result: &LinkResult) -> Group {
        let redirects = result.redirects.iter().take(MAX_REDIRECTS);
        Group {
            target,
            verdict,
            reason: clipped(&result.reason, MAX_TEXT),
            detail: clipped(&result.detail, MAX_TEXT),
            final_url: result.final_url.as_ref().map(|to| clipped(to, MAX_URL)),
            redirects: redirects
                .map(|redirect| Redirect {
                    url: clipped(&redirect.url, MAX_URL),
                    status: redirect.status,
                    to: clipped(&redirect.to, MAX_URL),
                })
                .collect(),
            links: 0,
            locations: Vec::new(),
            is_new: false,
            first: result.id,
        }
    }

    /// Returns the new URL of a target that has moved.
    pub fn moved_to(&self) -> Option<&str> {
        self.final_url
            .as_deref()
            .filter(|_| self.verdict == Verdict::Moved)
    }

    /// Whether to show the redirect chain. A moved page's single redirect adds nothing to its new URL.
    pub fn shows_redirects(&self) -> bool {
        self.redirects.len() > usize::from(self.verdict == Verdict::Moved)
    }

    pub fn open_locations(&self) -> &[Location] {
        &self.locations[..self.locations.len().min(OPEN_LOCATIONS)]
    }

    pub fn folded_locations(&self) -> &[Location] {
        &self.locations[self.open_locations().len()..]
    }

    /// Returns the number of locations that were not kept.
    pub fn omitted_locations(&self) -> u64 {
        self.links - self.locations.len() as u64
    }

    /// Returns the number of locations that are collapsed or omitted.
    pub fn hidden_locations(&self) -> u64 {
        self.links - self.open_locations().len() as u64
    }

    fn bytes(&self) -> usize {
        let redirects = self.redirects.iter().map(|r| r.url.len() + r.to.len());
        self.target.len()
            + self.reason.len()
            + self.detail.len()
            + self.final_url.as_ref().map_or(0, String::len)
            + redirects.sum::<usize>()
            + size_of::<Group>()
    }
}

impl Location {
    fn new(result: &LinkResult) -> Location {
        Location {
            page: result.source.as_ref().map(|page| clipped(page, MAX_URL)),
            line: result.line,
            column: result.column,
            element: clipped(&result.element, MAX_TEXT),
            text: clipped(&result.text, MAX_TEXT),
        }
    }

    fn bytes(&self) -> usize {
        let page = self.page.as_ref().map_or(0, String::len);
        page + self.element.len() + self.text.len() + size_of::<Location>()
    }
}

fn clipped(text: &str, limit: usize) -> String {
    match escape::clip(text, limit) {
        (start, true) => format!("{start}…"),
        (all, false) => all.to_owned(),
    }
}
