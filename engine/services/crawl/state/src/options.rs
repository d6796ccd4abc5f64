//! The options of a crawl job.

use holdfast_units as units;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A duration, such as `250ms` or `12h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(inline, extend("format" = "span"))]
pub struct Span(pub Duration);

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Span, String> {
        match text.trim() {
            "0" => Ok(Span(Duration::ZERO)),
            text => units::parse_duration(text).map(Span),
        }
    }
}

impl From<Span> for String {
    fn from(span: Span) -> String {
        units::format_duration(span.0)
    }
}

impl Span {
    /// Returns the duration in milliseconds, rounded up and capped at one century.
    pub fn millis(self) -> i64 {
        self.0.as_micros().div_ceil(1000).min(3_155_760_000_000) as i64
    }
}

/// A size in bytes, such as `10MiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(inline, extend("format" = "size"))]
pub struct Size(pub u64);

impl TryFrom<String> for Size {
    type Error = String;

    fn try_from(text: String) -> Result<Size, String> {
        text.parse()
            .or_else(|_| units::parse_bytes(&text))
            .map(Size)
    }
}

impl From<Size> for String {
    fn from(size: Size) -> String {
        size.0.to_string()
    }
}

/// The scope of the links that a job follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CrawlScope")]
pub enum Scope {
    /// Links in or under the directory of a start URL.
    Prefix,
    /// Links on the host of a start URL, with or without `www.`.
    #[default]
    Host,
    /// Links on the host of a start URL or its subdomains.
    Domain,
    /// All links.
    Any,
}

/// The start URLs, rules and budgets of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CrawlOptions")]
pub struct Options {
    /// Pages, sitemaps or feeds to start from; the scheme defaults to https://, or to http:// for localhost and IP
    /// addresses.
    pub urls: Vec<String>,
    /// Links to follow: those under the start URL's directory, on its host, on its host and subdomains, or all
    /// [default: host].
    pub scope: Option<Scope>,
    /// Skip URLs that match this regular expression.
    #[serde(default)]
    pub exclude: Vec<String>,
    /// Follow only URLs that match one of these regular expressions.
    #[serde(default)]
    pub include: Vec<String>,
    /// Strip this query parameter from URLs, in addition to utm_source, session IDs and the like.
    #[serde(default)]
    pub ignore_parameters: Vec<String>,
    /// Also fetch images, style sheets and scripts, from any host.
    #[serde(default)]
    pub assets: bool,
    /// Stop after this many URLs [default: 1000000].
    pub max_pages: Option<u32>,
    /// Fetch at most this many URLs per host.
    pub max_pages_per_host: Option<u32>,
    /// Maximum link depth from a start page; setting it disables sitemap discovery [default: 1000].
    pub max_depth: Option<u32>,
    /// Stop after crawling for this long, such as 30m.
    pub max_time: Option<Span>,
    /// Stop after downloading this much, such as 2GiB.
    pub max_bytes: Option<Size>,
    /// Maximum size to read per page [default: 10MiB].
    pub max_page_bytes: Option<Size>,
    /// Delay between a response and the next request to the same host [default: 250ms; none for localhost].
    pub delay: Option<Span>,
    /// Maximum crawl delay to honor from robots.txt; longer delays are capped at this value [default: 60s].
    pub max_delay: Option<Span>,
    /// Ignore robots.txt and nofollow; use only on your own site.
    #[serde(default)]
    pub ignore_robots: bool,
    /// Disable sitemap discovery.
    #[serde(default)]
    pub no_sitemaps: bool,
    /// Follow URLs that look like a crawler trap, such as an endless calendar.
    #[serde(default)]
    pub follow_traps: bool,
    /// Keep running and revisit pages at this interval, such as 1h; unchanged pages are revisited up to 32 times less
    /// often.
    pub revisit: Option<Span>,
    /// Job priority; jobs with a higher value are scheduled first [default: 0].
    pub priority: Option<i32>,
    /// Write a WARC file to the data directory of the crawling node.
    #[serde(default)]
    pub archive: bool,
    /// Add the text of the pages to this search index.
    pub index: Option<String>,
    /// Serve the job's sitemap at /sitemaps/JOB/sitemap.xml, without requiring an API key.
    #[serde(default)]
    pub publish_sitemap: bool,
    /// List recent articles in the sitemap as news entries under this publication name.
    pub news: Option<String>,
}

impl Options {
    /// Returns the options that decide which links of a page are followed, as JSON.
    pub fn selection(&self) -> String {
        let selection = serde_json::json!([
            self.scope,
            self.exclude,
            self.include,
            self.ignore_parameters,
            self.assets,
            self.max_depth,
            self.max_page_bytes,
            self.ignore_robots,
            self.follow_traps,
            self.index,
        ]);
        selection.to_string()
    }

    pub(crate) fn page_limit(&self) -> i64 {
        self.max_pages.map_or(1_000_000, i64::from)
    }
}
