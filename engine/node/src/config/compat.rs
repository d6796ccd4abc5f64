//! The released configuration structs. Their successors have the keys that were added since.
#![allow(deprecated, missing_docs)]

#[cfg(feature = "ledger")]
pub use holdfast_ledger_service::LedgerSection;
#[cfg(feature = "models")]
pub use holdfast_models::ModelsSection;

use super::{ConfigError, EngineConfig, HttpConfig, LimitsConfig, Setting, TlsConfig};
use holdfast_api::released_config;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

released_config! {
    #[deprecated(note = "use `HttpConfig`")]
    HttpSection => HttpConfig {
        origins: Vec<String>,
    }
}

released_config! {
    #[deprecated(note = "use `TlsConfig`")]
    TlsSection => TlsConfig {
        cert: Option<PathBuf>,
        key: Option<PathBuf>,
    }
}

impl TlsSection {
    pub fn is_on(&self) -> bool {
        self.cert.is_some()
    }
}

released_config! {
    #[deprecated(note = "use `LimitsConfig`")]
    LimitsSection => LimitsConfig {
        key_bytes: u64,
        value_bytes: u64,
        command_bytes: u64,
        body_bytes: u64,
        head_bytes: u64,
        range_keys: usize,
        range_bytes: u64,
        connections: usize,
        watches: usize,
        pending_requests: usize,
        requests_per_second: u64,
        burst: Option<u64>,
        request_timeout: Duration,
        head_timeout: Duration,
        body_timeout: Duration,
        write_timeout: Duration,
        watch_progress: Duration,
    }
}

released_config! {
    #[deprecated(note = "use `EngineConfig`")]
    NodeConfig => EngineConfig {
        node: super::NodeSection,
        cluster: super::ClusterSection,
        raft: super::RaftSection,
        limits: LimitsSection,
        http: HttpSection,
        auth: super::AuthSection,
        audit: super::AuditSection,
        kv: super::KvSection,
        etcd: super::EtcdSection,
        #[cfg(feature = "links")]
        links: super::LinksSection,
        #[cfg(feature = "dht")]
        dht: super::DhtSection,
        #[cfg(feature = "blobs")]
        blobs: super::BlobsSection,
        #[cfg(feature = "dht")]
        discovery: super::DiscoverySection,
        #[cfg(feature = "gnutella")]
        gnutella: super::GnutellaSection,
        #[cfg(feature = "ledger")]
        ledger: LedgerSection,
        #[cfg(feature = "invoices")]
        invoices: super::InvoicesSection,
        #[cfg(feature = "payouts")]
        payouts: super::PayoutsSection,
        #[cfg(feature = "experiments")]
        experiments: super::ExperimentsSection,
        #[cfg(feature = "models")]
        models: ModelsSection,
        #[cfg(feature = "search")]
        search: super::SearchSection,
        #[cfg(feature = "columns")]
        columns: super::ColumnsSection,
        #[cfg(feature = "crawl")]
        crawl: super::CrawlSection,
        tls: TlsSection,
        peer_tls: super::PeerTlsSection,
    }
}

impl NodeConfig {
    pub(crate) fn current(&self) -> EngineConfig {
        self.clone().into()
    }

    /// Converts without loss, or fails if a newer key is set.
    pub(crate) fn of(config: EngineConfig) -> Result<NodeConfig, String> {
        NodeConfig::exactly(config)
    }

    /// Applies a change that sets no newer key.
    pub(crate) fn update<T>(&mut self, change: impl FnOnce(&mut EngineConfig) -> T) -> T {
        let mut config = self.current();
        let result = change(&mut config);
        *self = config.into();
        result
    }

    pub fn parse(text: &str, file: &Path) -> Result<NodeConfig, ConfigError> {
        NodeConfig::parse_with(text, file, &[])
    }

    pub fn parse_with(
        text: &str,
        file: &Path,
        settings: &[Setting],
    ) -> Result<NodeConfig, ConfigError> {
        let config = EngineConfig::parse_with(text, file, settings)?;
        NodeConfig::exactly(config).map_err(|message| ConfigError {
            file: Some(file.to_owned()),
            line: None,
            message,
        })
    }

    pub fn members(&self) -> BTreeMap<u64, String> {
        self.current().members()
    }

    pub fn group(&self) -> u64 {
        self.current().group()
    }

    pub fn group_of(&self, initial_members: &[u64]) -> u64 {
        self.current().group_of(initial_members)
    }

    pub fn logs_audit(&self) -> bool {
        self.current().logs_audit()
    }

    pub fn validate(&self) -> Result<(), ConfigError> {
        self.current().validate()
    }

    pub fn take_over(&mut self, newer: NodeConfig) {
        self.update(|config| config.take_over(newer.into()));
    }

    pub fn needs_restart(&self, newer: &NodeConfig) -> Vec<&'static str> {
        self.current().needs_restart(&newer.current())
    }
}
