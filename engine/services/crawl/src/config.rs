use holdfast_api::ConfigError;
use holdfast_units as units;
use serde::Deserialize;
use std::path::PathBuf;

/// `[crawl]`. The crawler's name, CA certificates, timeouts and allowed addresses are configured in
/// `[links]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CrawlSection {
    /// Whether this node stores the crawler's frontier, and crawls when it is the leader. Must be the same on all
    /// members.
    pub enabled: bool,
    /// The maximum number of requests in flight. Each may hold one page in memory.
    pub in_flight: usize,
    /// The memory for caching pages of the frontier's database.
    #[serde(deserialize_with = "units::bytes")]
    pub cache_bytes: u64,
}

impl Default for CrawlSection {
    fn default() -> Self {
        CrawlSection {
            enabled: true,
            in_flight: 128,
            cache_bytes: 32 << 20,
        }
    }
}

impl CrawlSection {
    /// Checks the section's values.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !(1..=10_000).contains(&self.in_flight) {
            return Err(ConfigError::new(
                "crawl.in_flight must be between 1 and 10,000",
            ));
        }
        Ok(())
    }
}

/// `[chromium]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChromiumSection {
    /// The Chromium or Chrome program for crawl jobs with `render`. Set it on all members. Without it, such jobs are
    /// rejected.
    pub path: Option<PathBuf>,
    /// Whether pages run in Chromium's sandbox, which is not available to root or in most containers. Disable it only
    /// if all crawled sites are trusted.
    pub sandbox: bool,
}

impl Default for ChromiumSection {
    fn default() -> Self {
        ChromiumSection {
            path: None,
            sandbox: true,
        }
    }
}
