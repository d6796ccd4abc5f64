use holdfast_api::budget::SHARED_TABLES;
use serde::Deserialize;
use std::collections::BTreeMap;

/// `[quotas]`: the size on disk at which a service accepts only reads and deletes. Zero means no limit. Sizes are measured
/// every two seconds, and exclude the Raft log. The key-value store has `kv.quota_bytes` instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct QuotasSection {
    /// The quota of the shared tables, which hold documents, flags, invoices, payouts, clocks and link checks.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub tables: u64,
    /// The quota of the ledger.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub ledger: u64,
    /// The quota of all search indexes.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub search: u64,
    /// The quota of the column store, including the events of experiments.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub columns: u64,
    /// The quota of the crawler's frontier.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub crawl: u64,
    /// The quota of the models and their prediction logs.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub models: u64,
}

impl QuotasSection {
    /// Returns the quotas that are set, by name.
    pub(crate) fn by_name(&self) -> BTreeMap<&'static str, u64> {
        let all = [
            (SHARED_TABLES, self.tables),
            ("ledger", self.ledger),
            ("search", self.search),
            ("columns", self.columns),
            ("crawl", self.crawl),
            ("models", self.models),
        ];
        all.into_iter().filter(|(_, bytes)| *bytes > 0).collect()
    }
}
