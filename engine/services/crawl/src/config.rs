use holdfast_api::units;
use serde::Deserialize;

/// `[crawl]`. The crawler's name, certificates, timeouts and permitted addresses are those of `[links]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CrawlSection {
    /// Turns the crawler and its frontier on. All members of the cluster need the same.
    pub enabled: bool,
    /// The most requests under way.
    pub in_flight: usize,
    /// The memory for pages of the frontier's database.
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
    /// Describes what is wrong with it.
    pub fn fault(&self) -> Option<String> {
        let is_wrong = !(1..=10_000).contains(&self.in_flight);
        is_wrong.then(|| "crawl.in_flight must be from 1 to 10,000".to_owned())
    }
}
