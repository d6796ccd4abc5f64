//! The settings that the members compare.

use super::EngineConfig;
use holdfast_cluster::agreement::{AUTH_MODE, Settings};

macro_rules! settings {
    ($config:ident: $($($feature:literal =>)? $section:ident.$key:ident,)+) => {
        Settings::from([$(
            $(#[cfg(feature = $feature)])?
            (concat!(stringify!($section), ".", stringify!($key)).to_owned(), format!("{:?}", $config.$section.$key))
        ),+])
    };
}

impl EngineConfig {
    /// Returns the settings that must be equal on all members.
    pub(crate) fn shared_settings(&self) -> Settings {
        let mut settings = settings!(self:
            raft.election_timeout,
            raft.lease_reads,
            raft.check_quorum,
            raft.max_clock_drift_ppm,
            jwt.issuer,
            jwt.audience,
            "ledger" => ledger.cluster,
            "invoices" => invoices.enabled,
            "payouts" => payouts.enabled,
            "experiments" => experiments.enabled,
            "models" => models.enabled,
            "search" => search.enabled,
            "columns" => columns.enabled,
            "columns" => publish.directory,
            "columns" => publish.tables,
            "columns" => publish.keep_local,
            "crawl" => crawl.enabled,
        );
        let mut add = |key: &str, value: &str| settings.insert(key.to_owned(), value.to_owned());
        add(AUTH_MODE, if self.auth.is_on() { "keys" } else { "none" });
        add(
            "tls.client_ca",
            if self.tls.client_ca.is_some() {
                "set"
            } else {
                "unset"
            },
        );
        #[cfg(feature = "ledger")]
        add("ledger.enabled", &self.ledger.is_on().to_string());
        settings.extend(self.reloadable_shared_settings());
        settings
    }

    /// Returns those of them that a running node can change.
    pub(crate) fn reloadable_shared_settings(&self) -> Settings {
        settings!(self: kv.quota_bytes, kv.history_versions, kv.history_bytes, kv.history_age,)
    }
}
