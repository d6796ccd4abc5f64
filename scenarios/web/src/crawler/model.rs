//! Predicts from the manual which URLs a job visits once its budgets allow.

use super::{
    options::Scope,
    site::{Element, Resource, Site, SitemapFormat, split},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The way in which a job comes to a URL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A start URL, or the target of its redirect.
    Start,
    Page,
    Asset,
    Sitemap,
    /// `/sitemap.xml` of a host that names no sitemap. It is recorded only if it exists.
    Guess,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Allowed,
    Disallowed,
    /// The host's robots.txt returns a server error.
    Unknown,
}

pub(super) struct Visit {
    pub role: Role,
    pub access: Access,
    /// The length of the shortest path from a start URL.
    pub depth: u64,
    /// The URLs that this one leads to.
    pub leads_to: Vec<String>,
}

#[derive(Default)]
pub(super) struct Prediction {
    pub visits: BTreeMap<String, Visit>,
    /// The hosts whose robots.txt the job needs.
    pub hosts: BTreeSet<String>,
    /// The number of links that are not followed, by their name in the job's report.
    pub skipped: BTreeMap<&'static str, u64>,
}

impl Role {
    pub fn is_sitemap(self) -> bool {
        matches!(self, Role::Sitemap | Role::Guess)
    }
}

struct Crawl<'a> {
    site: &'a Site,
    /// The URLs that define the scope.
    roots: Vec<String>,
    queue: VecDeque<(String, Role, u64)>,
    prediction: Prediction,
}

pub(super) fn predict(site: &Site) -> Prediction {
    let starts = site
        .start_urls
        .iter()
        .map(|url| (url.clone(), Role::Start, 0));
    let mut crawl = Crawl {
        site,
        roots: site.start_urls.clone(),
        queue: starts.collect(),
        prediction: Prediction::default(),
    };
    while let Some((url, role, depth)) = crawl.queue.pop_front() {
        match crawl.prediction.visits.get_mut(&url) {
            Some(visit) => visit.depth = visit.depth.min(depth),
            None => crawl.visit(url, role, depth),
        }
    }
    crawl.prediction
}

fn matches_any(patterns: &[&str], url: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| format!("{url}$").contains(pattern))
}

impl Crawl<'_> {
    fn visit(&mut self, url: String, role: Role, depth: u64) {
        let site = self.site;
        let (host, path) = split(&url);
        let robots = &site.hosts[host];
        let access = match () {
            () if site.options.ignore_robots => Access::Allowed,
            () if robots.is_unreachable() => Access::Unknown,
            () if robots.allows(path) => Access::Allowed,
            () => Access::Disallowed,
        };
        if self.prediction.hosts.insert(host.to_owned()) && access != Access::Unknown {
            self.discover_sitemaps(host);
        }

        let mut leads_to = Vec::new();
        let links = if access == Access::Allowed {
            self.links(&url, role, depth)
        } else {
            Vec::new()
        };
        for (target, role, depth) in links {
            if let Some(reason) = self.skip_reason(&target, role, depth) {
                self.skip(reason);
                continue;
            }
            if role == Role::Start {
                self.roots.push(target.clone());
            }
            leads_to.push(target.clone());
            self.queue.push_back((target, role, depth));
        }
        let visit = Visit {
            role,
            access,
            depth,
            leads_to,
        };
        self.prediction.visits.insert(url, visit);
    }

    fn discover_sitemaps(&mut self, host: &str) {
        let options = &self.site.options;
        if options.no_sitemaps || options.max_depth.is_some() || !self.is_in_scope(host, None) {
            return;
        }

        let named = &self.site.hosts[host].sitemaps;
        let mut sitemaps = Vec::from_iter(named.iter().map(|url| (url.clone(), Role::Sitemap, 0)));
        if sitemaps.is_empty() {
            sitemaps.push((format!("http://{host}/sitemap.xml"), Role::Guess, 0));
        }
        sitemaps.retain(|(url, ..)| !matches_any(&options.exclude, url));
        self.queue.extend(sitemaps);
    }

    /// Returns the links of a resource, each with its role and depth.
    fn links(&mut self, url: &str, role: Role, depth: u64) -> Vec<(String, Role, u64)> {
        let site = self.site;
        let page = match site.resources.get(url) {
            Some(Resource::Page(page)) => page,
            Some(Resource::Redirect { link, .. }) if link.target != url => {
                return vec![(link.target.clone(), role, depth)];
            }
            Some(Resource::Stylesheet(link)) => {
                return vec![(link.target.clone(), Role::Asset, depth + 1)];
            }
            Some(Resource::Sitemap { format, urls }) => {
                let role = if *format == SitemapFormat::Index {
                    Role::Sitemap
                } else {
                    Role::Page
                };
                return urls
                    .iter()
                    .map(|url| (url.clone(), role, depth + 1))
                    .collect();
            }
            _ => return Vec::new(),
        };

        let is_cut = page.is_long && site.options.truncates;
        if is_cut {
            self.skip("truncated");
        }
        let mut links = Vec::new();
        for link in page
            .links
            .iter()
            .filter(|link| !is_cut || link.element == Element::Canonical)
        {
            let is_nofollow = page.nofollow.applies() || link.element == Element::Nofollow;
            match link.element {
                Element::Comment => {}
                Element::Image | Element::Stylesheet => {
                    links.extend(
                        site.options
                            .assets
                            .then(|| (link.target.clone(), Role::Asset, depth + 1)),
                    );
                }
                _ if is_nofollow && !site.options.ignore_robots => self.skip("nofollow"),
                _ => links.push((link.target.clone(), Role::Page, depth + 1)),
            }
        }
        links
    }

    fn skip(&mut self, reason: &'static str) {
        *self.prediction.skipped.entry(reason).or_default() += 1;
    }

    fn skip_reason(&self, url: &str, role: Role, depth: u64) -> Option<&'static str> {
        let options = &self.site.options;
        let (host, path) = split(url);
        let is_page = role == Role::Page;
        let is_included = options.include.is_empty() || matches_any(&options.include, url);
        if is_page && !self.is_in_scope(host, Some(path)) {
            Some("outside")
        } else if matches_any(&options.exclude, url) || (is_page && !is_included) {
            Some("excluded")
        } else if is_page && options.max_depth.is_some_and(|max| depth > max) {
            Some("too-deep")
        } else {
            None
        }
    }

    /// Without a path, returns whether any page of the host is in scope.
    fn is_in_scope(&self, host: &str, path: Option<&str>) -> bool {
        let host = host.trim_start_matches("www.");
        self.roots.iter().any(|root| {
            let (root_host, root_path) = split(root);
            let root_host = root_host.trim_start_matches("www.");
            match (self.site.options.scope.unwrap_or_default(), path) {
                (Scope::Any, _) => true,
                (Scope::Domain, _) => format!(".{host}").ends_with(&format!(".{root_host}")),
                (Scope::Host, _) | (Scope::Prefix, None) => host == root_host,
                (Scope::Prefix, Some(path)) => {
                    host == root_host && format!("{path}/").starts_with(&directory(root_path))
                }
            }
        })
    }
}

/// Returns the directory of a start URL, with a trailing slash. A last segment without an extension is a directory.
fn directory(path: &str) -> String {
    match path.rsplit_once('/') {
        Some((parent, last)) if last.is_empty() || last.contains('.') => format!("{parent}/"),
        _ => format!("{path}/"),
    }
}
