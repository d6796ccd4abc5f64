//! Decides which URLs a job follows, and how fast.

use crate::{
    Options, Scope,
    command::{Family, Kind, Link, Note},
};
use holdfast_web::{
    Robots, address,
    sitemap::url_hash,
    traps,
    urls::{self, canonical},
};
use regex_lite::Regex;
use std::{collections::BTreeSet, time::Duration};
use url::{Host, Url};

/// The maximum number of start URLs per job, and the maximum size in bytes of its other options.
const STARTS: usize = 10_000;
const OPTION_BYTES: usize = 16 << 10;
/// The maximum length of a URL to follow.
const URL_BYTES: usize = 4096;
const DELAY: Duration = Duration::from_millis(250);
const MAX_DELAY: Duration = Duration::from_secs(60);
const MAX_DEPTH: u32 = 1000;
const PAGE_BYTES: (u64, u64) = (10 << 20, 128 << 20);
/// Limits endless combinations of filters: the parameter count from which URLs are grouped by path, and the maximum
/// number of URLs to follow per path.
const FILTERS: (usize, u32) = (3, 10_000);

/// The maximum number of URLs to follow that differ only in a past date: over 25 years of days.
const ARCHIVE_DATES: u32 = 10_000;

/// The compiled options of a job.
pub struct Rules {
    /// The options.
    pub options: Options,
    exclude: Vec<Regex>,
    include: Vec<Regex>,
    /// For each root, its [`site`] and the directory that the scope is limited to.
    roots: BTreeSet<(String, String)>,
}

/// Returns the scheme, host and port of a canonical URL, which form the key of its queue.
pub fn origin(url: &str) -> &str {
    let host = url.find("//").map_or(0, |at| at + 2);
    url[host..].find('/').map_or(url, |end| &url[..host + end])
}

/// Returns the host and port of a canonical URL. Requests over http and https are paced together.
pub fn host_of(url: &str) -> &str {
    origin(url).rsplit('/').next().unwrap_or_default()
}

fn site(url: &Url) -> &str {
    let authority = &url[url::Position::BeforeHost..url::Position::AfterPort];
    authority.strip_prefix("www.").unwrap_or(authority)
}

/// An invalid regular expression in `exclude` or `include`.
#[derive(Debug, thiserror::Error)]
#[error(
    "{option}: `{pattern}` is not a valid regular expression ({cause}); use `.*` to match any text"
)]
pub struct PatternError {
    option: &'static str,
    pattern: String,
    cause: regex_lite::Error,
}

fn patterns(option: &'static str, texts: &[String]) -> Result<Vec<Regex>, PatternError> {
    let compile = |text: &String| {
        Regex::new(text).map_err(|cause| PatternError {
            option,
            pattern: text.clone(),
            cause,
        })
    };
    texts.iter().map(compile).collect()
}

impl Options {
    /// Returns a predicate for the URLs that pass `exclude` and `include`.
    pub fn url_filter(&self) -> Result<impl Fn(&str) -> bool + Send + use<>, String> {
        let rules = Rules::new(self.clone(), &[]).map_err(|error| error.to_string())?;
        Ok(move |url: &str| rules.admits(url, Kind::Page))
    }

    /// Validates the options and canonicalizes the start URLs.
    pub fn checked(mut self) -> Result<Options, String> {
        let raw_urls = std::mem::take(&mut self.urls);
        if !(1..=STARTS).contains(&raw_urls.len()) {
            return Err("a job requires between 1 and 10,000 start URLs".to_owned());
        }
        if serde_json::to_string(&self).map_or(0, |all| all.len()) > OPTION_BYTES {
            return Err("the options exceed 16 KiB".to_owned());
        }
        if self
            .revisit
            .is_some_and(|span| span.0 < Duration::from_secs(1))
        {
            return Err("revisit must be at least 1s".to_owned());
        }
        if [self.max_pages, self.max_pages_per_host].contains(&Some(0)) {
            return Err("a page budget must be at least 1".to_owned());
        }
        if self
            .max_page_bytes
            .is_some_and(|size| size.0 > PAGE_BYTES.1)
        {
            return Err("the page size limit must be at most 128MiB".to_owned());
        }
        let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
        let is_name = |name: &str| {
            name.len() <= 255
                && name.starts_with(is_plain)
                && name
                    .chars()
                    .all(|letter| is_plain(letter) || "._-".contains(letter))
        };
        if let Some(name) = self.index.as_ref().filter(|name| !is_name(name)) {
            return Err(format!(
                "invalid index name `{name}`: use lower-case letters, digits, `.`, `_` and `-`, starting with a letter or digit"
            ));
        }
        for text in raw_urls {
            let target = urls::parse(&address::whole(text.trim())?, URL_BYTES);
            let target =
                target.map_err(|problem| format!("`{text}` is not a valid URL: {problem}"))?;
            let url = target
                .url()
                .ok_or_else(|| format!("`{text}` is not an http or https URL"))?;
            if !url.username().is_empty() || url.password().is_some() {
                let advice = "send them in a header instead, with --header or `links.sites` in the node's configuration";
                return Err(format!("a start URL contains credentials; {advice}"));
            }
            self.urls.push(canonical(url, &self.ignore_parameters));
        }
        Rules::new(self.clone(), &[]).map_err(|error| error.to_string())?;
        Ok(self)
    }
}

impl Rules {
    /// Compiles the options of a job with these root URLs.
    pub fn new(options: Options, roots: &[String]) -> Result<Rules, PatternError> {
        let root = |url: &String| {
            let url = Url::parse(url).ok()?;
            let (directory, last) = url.path().rsplit_once('/')?;
            let directory = match options.scope {
                // `/docs` is a directory, and `/docs/index.html` is a file in one.
                Some(Scope::Prefix) if last.is_empty() || last.contains('.') => directory,
                Some(Scope::Prefix) => url.path(),
                _ => "",
            };
            Some((site(&url).to_owned(), directory.to_owned()))
        };
        Ok(Rules {
            exclude: patterns("exclude", &options.exclude)?,
            include: patterns("include", &options.include)?,
            roots: roots.iter().filter_map(root).collect(),
            options,
        })
    }

    /// Returns the directories of the roots on a site.
    fn directories<'a>(&'a self, site: &'a str) -> impl Iterator<Item = &'a str> {
        let from = self.roots.range((site.to_owned(), String::new())..);
        from.take_while(move |root| root.0 == site)
            .map(|root| root.1.as_str())
    }

    /// Returns whether the scope includes pages on this URL's host.
    pub fn has_site(&self, url: &Url) -> bool {
        let is_root = |site| self.directories(site).next().is_some();
        let url_site = site(url);
        match self.options.scope.unwrap_or_default() {
            Scope::Any => true,
            Scope::Host | Scope::Prefix => is_root(url_site),
            Scope::Domain => {
                is_root(url_site)
                    || url_site
                        .match_indices('.')
                        .any(|(at, _)| is_root(&url_site[at + 1..]))
            }
        }
    }

    /// Returns whether a URL is within the scope of a root.
    pub fn is_in_scope(&self, url: &Url) -> bool {
        let is_within = |directory| {
            let rest = url.path().strip_prefix(directory);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        match self.options.scope {
            Some(Scope::Prefix) => self.directories(site(url)).any(is_within),
            _ => self.has_site(url),
        }
    }

    /// Applies `exclude` to all URLs, and `include` to pages.
    pub fn admits(&self, url: &str, kind: Kind) -> bool {
        let matches = |all: &[Regex]| all.iter().any(|pattern| pattern.is_match(url));
        !matches(&self.exclude)
            && (kind != Kind::Page || self.include.is_empty() || matches(&self.include))
    }

    /// Returns a link for the frontier, or the reason why it is not followed.
    pub fn link(&self, url: &Url, kind: Kind, depth: u32) -> Result<Link, Note> {
        self.link_of_archive(url, kind, depth, None)
    }

    /// As [`Rules::link`]. Dates up to `year` belong to an archive, which unlike a calendar ends.
    pub fn link_of_archive(
        &self,
        url: &Url,
        kind: Kind,
        depth: u32,
        year: Option<u32>,
    ) -> Result<Link, Note> {
        let is_page = kind == Kind::Page;
        if is_page && !self.is_in_scope(url) {
            return Err(Note::Outside);
        }
        let text = canonical(url, &self.options.ignore_parameters);
        if !self.admits(&text, kind) {
            return Err(Note::Excluded);
        }
        let deepest = self.options.max_depth.filter(|_| is_page);
        if depth > deepest.unwrap_or(MAX_DEPTH) {
            return Err(Note::TooDeep);
        }
        let looks = !self.options.follow_traps;
        if text.len() > URL_BYTES || (looks && traps::by_shape(url).is_some()) {
            return Err(Note::TrapShape);
        }
        let family = (looks && is_page)
            .then(|| family(url, &text, depth, year))
            .flatten();
        Ok(Link {
            url: text,
            kind,
            family,
            is_fresh: false,
        })
    }

    /// Returns the delay after a request, and whether the crawl delay in robots.txt was capped.
    pub fn pause(&self, url: &Url, robots: &Robots) -> (Duration, bool) {
        let is_local = match url.host() {
            Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            None => false,
        };
        let usual = if is_local { Duration::ZERO } else { DELAY };
        let configured = self.options.delay.map_or(usual, |span| span.0);
        let requested = robots.crawl_delay().filter(|_| !self.options.ignore_robots);
        let requested =
            Duration::try_from_secs_f64(requested.unwrap_or_default()).unwrap_or_default();
        let max_delay = self.options.max_delay.map_or(MAX_DELAY, |span| span.0);
        (
            configured.max(requested.min(max_delay)),
            requested > max_delay.max(configured),
        )
    }

    /// Returns the size limit of a page.
    pub fn page_bytes(&self) -> u64 {
        self.options
            .max_page_bytes
            .map_or(PAGE_BYTES.0, |size| size.0)
    }
}

fn family(url: &Url, canonical: &str, depth: u32, archive_year: Option<u32>) -> Option<Family> {
    let family = |name: &str, limit, note| Family {
        name: url_hash(name).cast_signed(),
        limit,
        note,
    };
    let dated = (depth > traps::NEAR)
        .then(|| traps::without_dates(url))
        .flatten();
    let calendar = dated.map(|name| match traps::latest_year(url).zip(archive_year) {
        Some((year, latest)) if year <= latest => family(
            &format!("archive {name}"),
            ARCHIVE_DATES,
            Note::TrapCalendar,
        ),
        _ => family(&name, traps::MAX_DATES as u32, Note::TrapCalendar),
    });
    calendar.or_else(|| {
        let (path, query) = canonical.split_once('?')?;
        (query.split('&').count() >= FILTERS.0).then(|| family(path, FILTERS.1, Note::TrapFilters))
    })
}
