//! The `[search]` and `[elasticsearch]` sections of the configuration.

use serde::Deserialize;
use std::net::SocketAddr;

/// `[search]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SearchSection {
    /// Whether search is enabled. Must be the same on all members.
    pub enabled: bool,
    /// The memory for caching blocks of index files.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub cache_bytes: u64,
    /// The memory for buffering new documents before they are indexed together.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub buffer_bytes: u64,
    /// The maximum body size of a bulk request.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub bulk_bytes: u64,
}

impl Default for SearchSection {
    fn default() -> Self {
        SearchSection {
            enabled: true,
            cache_bytes: 256 << 20,
            buffer_bytes: 32 << 20,
            bulk_bytes: 100 << 20,
        }
    }
}

/// `[elasticsearch]`
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ElasticsearchSection {
    /// The listen address for clients that cannot use the path prefix `/elasticsearch` on the main port.
    pub listen: Option<SocketAddr>,
}
