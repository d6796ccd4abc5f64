//! Finds the pages that an earlier run visited, but that nothing links to any more.

use crate::{Outcome, command::Kind, decode, page::Page, rules::origin};
use holdfast_tables::{Reader, SqlError, params};
use holdfast_web::sitemap::{Facts, url_hash};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of links stored per page or sitemap, so that its result fits into a command.
const MAX_LINKS: usize = 60_000;
/// The maximum total number of links in a [`LinkGraph`]. Each takes eight bytes.
const MAX_GRAPH_LINKS: usize = 20_000_000;

/// Completes a page's facts with all links that the job follows from it.
pub(crate) fn add_links(facts: &mut Facts, links: impl Iterator<Item = u64>) {
    facts.links.extend(links);
    facts.links.sort_unstable();
    facts.links.dedup();
    facts.links.truncate(MAX_LINKS);
}

/// Returns the facts in which a sitemap or a feed stores its links.
pub(crate) fn list_facts(url: &str) -> Facts {
    Facts {
        noindex: true,
        links: vec![url_hash(url)],
        ..Facts::default()
    }
}

/// Returns whether facts come from [`list_facts`]. A page has a digest, and any other document has no links.
pub(super) fn is_list(facts: &Facts) -> bool {
    facts.digest == 0 && facts.noindex && !facts.links.is_empty()
}

/// A visited URL.
pub(super) struct Node {
    pub id: i64,
    hash: u64,
    /// Whether the job comes to it without a link from a page.
    is_seed: bool,
    /// The hashes of its links, or `None` if some are unknown.
    links: Option<Vec<u64>>,
}

impl Node {
    /// Reads up to `limit` of a job's visited URLs, in order of first visit.
    pub fn after(
        reader: Reader<'_>,
        job: i64,
        after: i64,
        limit: i64,
    ) -> Result<Vec<Node>, SqlError> {
        let sql = "SELECT id, url, page, facts FROM crawl_pages WHERE crawl = ?1 AND id > ?2 ORDER BY id LIMIT ?3";
        reader.all(sql, params![job, after, limit], |row| {
            let url: String = row.get(1)?;
            let page: Page = decode(row.get_ref(2)?.as_blob()?)?;
            let facts: Option<Facts> = row.get_ref(3)?.as_blob_or_null()?.map(decode).transpose()?;
            let kind: u8 = reader.one(
                "SELECT kind FROM crawl_urls \
                 WHERE queue = (SELECT id FROM crawl_queues WHERE crawl = ?1 AND key = ?2) AND url = ?3",
                params![job, origin(&url), url],
                |row| row.get(0),
            )?;
            // Such a page has only failed because the site is down, and a maintenance page may have replaced another.
            let shows_outage = page.outcome == Outcome::Failed && page.status == Some(200) && facts.is_some();
            Ok(Node {
                id: row.get(0)?,
                hash: url_hash(&url),
                is_seed: shows_outage || Kind::of(kind.into()) != Kind::Page,
                links: known_links(&page, facts).filter(|_| !shows_outage),
            })
        })
    }
}

fn known_links(page: &Page, facts: Option<Facts>) -> Option<Vec<u64>> {
    let was_read = page.content != 0;
    let hides_links = match page.outcome {
        Outcome::Failed => facts.is_none() && !matches!(page.status, Some(404 | 410)),
        Outcome::Sitemap => facts.is_none(),
        Outcome::Redirected => !matches!(page.status, Some(301 | 308)),
        Outcome::Read | Outcome::Forbidden | Outcome::Excluded => false,
    };
    let links = facts.unwrap_or_default().links;
    (links.len() < MAX_LINKS && !(was_read && hides_links)).then_some(links)
}

/// The links between the visited URLs of a job.
#[derive(Default)]
pub(super) struct LinkGraph {
    links: BTreeMap<u64, Option<Vec<u64>>>,
    seeds: Vec<u64>,
    link_count: usize,
}

impl LinkGraph {
    pub fn add(&mut self, node: Node) {
        self.link_count += node.links.as_ref().map_or(0, Vec::len);
        self.seeds.extend(node.is_seed.then_some(node.hash));
        let links = node.links.filter(|_| self.link_count <= MAX_GRAPH_LINKS);
        self.links.insert(node.hash, links);
    }

    /// Returns the hashes of the URLs to which no path leads. There are none if an unknown link might lead to them.
    pub fn orphans(mut self) -> BTreeSet<u64> {
        let mut pending = self.seeds;
        while let Some(hash) = pending.pop() {
            match self.links.remove(&hash) {
                Some(Some(links)) => {
                    pending.extend(links.iter().filter(|link| self.links.contains_key(link)));
                }
                Some(None) => return BTreeSet::new(),
                None => {}
            }
        }
        self.links.into_keys().collect()
    }
}
