//! The options of a job.

use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};
use std::time::Duration;

/// The shortest interval between two visits to a page, for jobs that revisit.
pub(super) const REVISIT: Duration = Duration::from_secs(1);
/// The size limit per page, for jobs that have one.
pub(super) const PAGE_BYTES: usize = 4_096;
/// A query parameter that some jobs ignore.
pub(super) const IGNORED_PARAMETER: &str = "from";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Scope {
    Prefix,
    #[default]
    Host,
    Domain,
    Any,
}

#[derive(Clone, Default)]
pub(super) struct Options {
    pub scope: Option<Scope>,
    /// Each pattern is literal text, optionally followed by `$`.
    pub exclude: Vec<&'static str>,
    pub include: Vec<&'static str>,
    pub ignores_parameter: bool,
    pub assets: bool,
    pub max_pages: Option<u64>,
    pub max_pages_per_host: Option<u64>,
    pub max_depth: Option<u64>,
    pub max_time: Option<Duration>,
    pub max_bytes: Option<u64>,
    pub truncates: bool,
    pub delay: Option<Duration>,
    pub max_delay: Option<Duration>,
    pub ignore_robots: bool,
    pub no_sitemaps: bool,
    pub revisits: bool,
    pub priority: Option<i64>,
    pub archive: bool,
    pub publish_sitemap: bool,
}

pub(super) fn span(duration: Duration) -> String {
    format!("{}ms", duration.as_millis())
}

impl Options {
    pub fn draw(rng: &mut SeededRng) -> Options {
        let mut patterns = |all: &[&'static str], share| {
            Vec::from_iter(all.iter().copied().filter(|_| rng.chance(share)))
        };
        let exclude = patterns(&["/private/", ".php$", "1.png$", "sub."], 0.12);
        let include = patterns(&["/docs", "test/p"], 0.1);
        let scopes = [Scope::Prefix, Scope::Host, Scope::Domain, Scope::Any];
        let mut options = Options {
            scope: rng.chance(0.85).then(|| *rng.pick(&scopes)),
            exclude,
            include,
            ignores_parameter: rng.chance(0.3),
            assets: rng.chance(0.3),
            max_depth: rng.chance(0.25).then(|| rng.range(0, 4)),
            truncates: rng.chance(0.2),
            delay: rng
                .chance(0.85)
                .then(|| Duration::from_millis(*rng.pick(&[0, 100, 200, 200, 400]))),
            max_delay: rng
                .chance(0.6)
                .then(|| Duration::from_millis(*rng.pick(&[150, 700, 1_500]))),
            ignore_robots: rng.chance(0.1),
            no_sitemaps: rng.chance(0.3),
            revisits: rng.chance(0.25),
            priority: rng.chance(0.3).then(|| *rng.pick(&[-1, 0, 5])),
            archive: rng.chance(0.2),
            publish_sitemap: rng.chance(0.5),
            ..Options::default()
        };
        if !options.revisits {
            options.max_pages = rng.chance(0.2).then(|| rng.range(1, 10));
            options.max_pages_per_host = rng.chance(0.15).then(|| rng.range(1, 5));
            options.max_time = rng
                .chance(0.1)
                .then(|| Duration::from_secs(rng.range(1, 5)));
            options.max_bytes = rng.chance(0.1).then(|| rng.range(1, 2_000));
        }
        options
    }

    pub fn has_budget(&self) -> bool {
        self.max_time.is_some()
            || self
                .max_pages
                .or(self.max_pages_per_host)
                .or(self.max_bytes)
                .is_some()
    }

    /// Returns the delay between requests to a host without a crawl delay.
    pub fn own_delay(&self) -> Duration {
        self.delay.unwrap_or(Duration::from_millis(250))
    }

    /// Returns the delay between requests to a host with this crawl delay.
    pub fn delay_for(&self, crawl_delay: Duration) -> Duration {
        if self.ignore_robots {
            return self.own_delay();
        }
        let honored = crawl_delay.min(self.max_delay.unwrap_or(Duration::from_secs(60)));
        self.own_delay().max(honored)
    }

    /// Returns the body of the request that starts the job.
    pub fn request(&self, urls: &[String]) -> Value {
        let regexes = |patterns: &[&str]| {
            Vec::from_iter(patterns.iter().map(|pattern| pattern.replace('.', "\\.")))
        };
        json!({
            "urls": urls,
            "scope": self.scope.map(|scope| format!("{scope:?}").to_lowercase()),
            "exclude": regexes(&self.exclude),
            "include": regexes(&self.include),
            "ignore_parameters": Vec::from_iter(self.ignores_parameter.then_some(IGNORED_PARAMETER)),
            "assets": self.assets,
            "max_pages": self.max_pages,
            "max_pages_per_host": self.max_pages_per_host,
            "max_depth": self.max_depth,
            "max_time": self.max_time.map(span),
            "max_bytes": self.max_bytes.map(|bytes| bytes.to_string()),
            "max_page_bytes": self.truncates.then(|| PAGE_BYTES.to_string()),
            "delay": self.delay.map(span),
            "max_delay": self.max_delay.map(span),
            "ignore_robots": self.ignore_robots,
            "no_sitemaps": self.no_sitemaps,
            "revisit": self.revisits.then(|| span(REVISIT)),
            "priority": self.priority,
            "archive": self.archive,
            "publish_sitemap": self.publish_sitemap,
        })
    }
}

/// Returns a request to start a job that has one invalid option.
pub(super) fn invalid_request(rng: &mut SeededRng) -> Value {
    let invalid = [
        ("urls", json!([])),
        ("urls", json!(["ftp://invalid.test/"])),
        ("urls", json!(["http://ann:secret@invalid.test/"])),
        ("exclude", json!(["*.php"])),
        ("include", json!(["(docs"])),
        ("revisit", json!("999ms")),
        ("max_pages", json!(0)),
        ("max_pages_per_host", json!(0)),
        ("max_page_bytes", json!(((128 << 20) + 1).to_string())),
        ("index", json!("Site")),
        ("scope", json!("site")),
    ];
    let (name, value) = rng.pick(&invalid);
    let mut request = json!({"urls": ["http://invalid.test/"]});
    request[name] = value.clone();
    request
}
