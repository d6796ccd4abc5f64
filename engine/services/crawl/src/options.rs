//! The options of a crawl job.

use holdfast_api::units;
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
    /// Its milliseconds, rounded up, and at most those of a century.
    pub(crate) fn millis(self) -> i64 {
        self.0.as_micros().div_ceil(1000).min(3_155_760_000_000) as i64
    }
}

/// A number of bytes, such as `10MiB`.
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

/// The links that a job follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CrawlScope")]
pub enum Scope {
    /// Those in and below the folder of a start URL.
    Prefix,
    /// Those on the host of a start URL, with or without `www.`.
    #[default]
    Host,
    /// Those on its subdomains, too.
    Domain,
    /// All.
    Any,
}

/// The start URLs, rules and budgets of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CrawlOptions")]
pub struct Options {
    /// The pages, sitemaps or feeds to start from; a missing scheme means https://, or http:// for localhost and IP addresses.
    pub urls: Vec<String>,
    /// The links to follow: below the start URL's folder, on its host, on its subdomains too, or all [default: host].
    pub scope: Option<Scope>,
    /// Skip URLs that match this regular expression.
    #[serde(default)]
    pub exclude: Vec<String>,
    /// Follow only URLs that match one of these regular expressions.
    #[serde(default)]
    pub include: Vec<String>,
    /// Remove this query parameter from URLs, as is done with utm_source and session ids.
    #[serde(default)]
    pub ignore_parameters: Vec<String>,
    /// Fetch images, style sheets and scripts too, from any host.
    #[serde(default)]
    pub assets: bool,
    /// Stop after so many URLs [default: 1000000].
    pub max_pages: Option<u32>,
    /// Fetch at most so many URLs of each host.
    pub max_pages_per_host: Option<u32>,
    /// Follow at most so many links from a start page; sitemaps are then not looked for [default: 1000].
    pub max_depth: Option<u32>,
    /// Stop after crawling for this long, such as 30m.
    pub max_time: Option<Span>,
    /// Stop after downloading this much, such as 2GiB.
    pub max_bytes: Option<Size>,
    /// Read this much of one page [default: 10MiB].
    pub max_page_bytes: Option<Size>,
    /// The pause between an answer and the next request to its host [default: 250ms; none on this machine].
    pub delay: Option<Span>,
    /// The longest crawl delay of robots.txt that is kept; a longer one is cut to this [default: 60s].
    pub max_delay: Option<Span>,
    /// Ignore robots.txt and nofollow; for your own site.
    #[serde(default)]
    pub ignore_robots: bool,
    /// Do not look for the site's sitemaps.
    #[serde(default)]
    pub no_sitemaps: bool,
    /// Follow URLs that look like a trap, such as an endless calendar.
    #[serde(default)]
    pub follow_traps: bool,
    /// Keep running, and visit pages again after this time, such as 1h; those that do not change, up to 32 times less often.
    pub revisit: Option<Span>,
    /// Jobs with a higher number are served first [default: 0].
    pub priority: Option<i32>,
    /// Write a WARC file in the data folder of the node that crawls.
    #[serde(default)]
    pub archive: bool,
    /// Put the text of the pages into this search index.
    pub index: Option<String>,
    /// Serve the job's sitemap at /sitemaps/JOB/sitemap.xml, without an API key.
    #[serde(default)]
    pub publish_sitemap: bool,
    /// List the latest articles in the sitemap as news of this publication.
    pub news: Option<String>,
}

impl Options {
    pub(crate) fn most_pages(&self) -> i64 {
        self.max_pages.map_or(1_000_000, i64::from)
    }
}
