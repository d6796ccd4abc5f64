//! The `[search]` section of the configuration.

use holdfast_api::units;
use serde::Deserialize;

/// `[search]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SearchSection {
    /// Turns search on. All members of the cluster need the same.
    pub enabled: bool,
    /// The memory for blocks of index files.
    #[serde(deserialize_with = "units::bytes")]
    pub cache_bytes: u64,
    /// The memory for new documents, before they are indexed together.
    #[serde(deserialize_with = "units::bytes")]
    pub buffer_bytes: u64,
    /// The largest body of a bulk request.
    #[serde(deserialize_with = "units::bytes")]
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
