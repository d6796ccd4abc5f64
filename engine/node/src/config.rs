//! The configuration of a node. Command-line flags override variables of the environment, and these the TOML file.

mod auth;
mod columns;
mod explain;
mod gnutella;
mod reload;
mod search;
mod set;
#[cfg(test)]
mod tests;

pub use crate::http::units::{format_duration, parse_bytes, parse_duration};
pub use auth::{AuditSection, AuthKey, AuthMode, AuthSection, parse_grant};
pub use columns::ColumnsSection;
pub use holdfast_blobs::BlobsSection;
pub use holdfast_cluster::config::{
    ClusterSection, ConfigError, HttpSection, LimitsSection, NodeSection, PeerTlsSection,
    RaftSection, TlsSection,
};
pub use holdfast_crawl::CrawlSection;
pub use holdfast_discovery::DiscoverySection;
pub use holdfast_experiments::ExperimentsSection;
pub use holdfast_gnutella_service::GnutellaSection;
pub use holdfast_invoices::InvoicesSection;
pub use holdfast_kv::{EtcdSection, KvSection};
pub use holdfast_ledger_service::LedgerSection;
pub use holdfast_links::{LinksSection, SiteSection};
pub use holdfast_models::ModelsSection;
pub use holdfast_payouts::PayoutsSection;
pub use holdfast_peers::DhtSection;
pub use search::SearchSection;
pub use set::Setting;

use holdfast_cluster::config::Config;
use serde::Deserialize;
use std::{collections::BTreeMap, path::Path};

/// Everything a node is told. [`NodeConfig::default`] is a cluster of one that listens on loopback.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// `[node]`: who this node is and where it listens.
    pub node: NodeSection,
    /// `[cluster]`: whom it belongs to; equal on all nodes.
    pub cluster: ClusterSection,
    /// `[raft]`: timing and sizes of replication; equal on all nodes.
    pub raft: RaftSection,
    /// `[limits]`: what clients may ask of this node.
    pub limits: LimitsSection,
    /// `[http]`: how web pages may call this node.
    pub http: HttpSection,
    /// `[auth]`: who clients must be.
    pub auth: AuthSection,
    /// `[audit]`: what is told of changes.
    pub audit: AuditSection,
    /// `[kv]`: how much the key-value store keeps.
    pub kv: KvSection,
    /// `[etcd]`: etcd's interface to it.
    pub etcd: EtcdSection,
    /// `[links]`: how links are checked.
    pub links: LinksSection,
    /// `[dht]`: this node as one of the BitTorrent DHT.
    pub dht: DhtSection,
    /// `[blobs]`: content-addressed blobs.
    pub blobs: BlobsSection,
    /// `[discovery]`: how members are found through the DHT.
    pub discovery: DiscoverySection,
    /// `[gnutella]`: this node in a Gnutella network.
    pub gnutella: GnutellaSection,
    /// `[ledger]`: the double-entry ledger.
    pub ledger: LedgerSection,
    /// `[invoices]`: the mail server and the payment provider.
    pub invoices: InvoicesSection,
    /// `[payouts]`: the places where files are exchanged with banks.
    pub payouts: PayoutsSection,
    /// `[experiments]`: the guardrails' worker, and the size of uploads.
    pub experiments: ExperimentsSection,
    /// `[models]`: model serving.
    pub models: ModelsSection,
    /// `[search]`: full-text search.
    pub search: SearchSection,
    /// `[columns]`: the column store.
    pub columns: ColumnsSection,
    /// `[crawl]`: the crawler and its frontier.
    pub crawl: CrawlSection,
    /// `[tls]`: how clients' connections are kept secret.
    pub tls: TlsSection,
    /// `[peer_tls]`: how members authenticate each other.
    pub peer_tls: PeerTlsSection,
}

impl NodeConfig {
    /// Reads the text of a configuration file; `file` names it in errors.
    pub fn parse(text: &str, file: &Path) -> Result<NodeConfig, ConfigError> {
        toml::from_str(text).map_err(|error| explain::explain(text, file, &error))
    }

    /// The members and where they listen for peers; a cluster without a list is this node alone.
    pub fn members(&self) -> BTreeMap<u64, String> {
        self.base().members()
    }

    /// The identity of the group that replicates the data, if the configured members founded it.
    pub fn group(&self) -> u64 {
        let members: Vec<u64> = self.members().into_keys().collect();
        self.group_of(&members)
    }

    /// The identity of the group that replicates the data: of the cluster and of its founders, in ascending order. It stays
    /// when members come and go. Nodes that were told other founders count other quorums from the first entry on, so to
    /// each other they are strangers.
    pub fn group_of(&self, founders: &[u64]) -> u64 {
        self.base().group_of(founders)
    }

    /// Returns the sections that do not belong to a service.
    pub(crate) fn base(&self) -> Config {
        Config {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            raft: self.raft.clone(),
            limits: self.limits.clone(),
            http: self.http.clone(),
            tls: self.tls.clone(),
            peer_tls: self.peer_tls.clone(),
            kv: self.kv,
            etcd: self.etcd.clone(),
            has_auth: self.auth.is_on(),
            logs_audit: self.logs_audit(),
        }
    }

    /// Whether changes are logged.
    pub fn logs_audit(&self) -> bool {
        self.audit.log.unwrap_or(self.auth.is_on())
    }

    /// Refuses what cannot work, naming the key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        match self.first_fault() {
            None => Ok(()),
            Some(message) => Err(ConfigError {
                file: None,
                line: None,
                message,
            }),
        }
    }

    fn first_fault(&self) -> Option<String> {
        let base = self.base();
        let has_no_folder = self.node.data.as_os_str().is_empty();
        (has_no_folder
            .then(|| "node.data is empty: name a folder, or leave the key out".to_owned()))
        .or_else(|| base.check_members())
        .or_else(|| base.check_exposure())
        .or_else(|| self.http.fault(self.auth.is_on()))
        .or_else(|| self.auth.fault())
        .or_else(|| self.etcd.fault())
        .or_else(|| self.links.fault())
        .or_else(|| self.crawl.fault())
        .or_else(|| self.models.fault())
        .or_else(|| self.invoices.fault())
        .or_else(|| self.payouts.fault())
        .or_else(|| {
            (self.payouts.has_drop() && !self.ledger.enabled).then(|| {
                "payouts have an outbox or an inbox, and need ledger.enabled = true".to_owned()
            })
        })
        .or_else(|| self.dht.fault())
        .or_else(|| gnutella::fault(self))
        .or_else(|| self.blobs.fault(self.tls.is_on()))
        .or_else(|| self.discovery.fault(&self.dht, &self.node))
        .or_else(|| self.ledger.fault(self.node.insecure))
        .or_else(|| self.columns.fault(self.node.insecure || self.auth.is_on()))
        .or_else(|| self.tls.fault())
        .or_else(|| self.peer_tls.fault())
        .or_else(|| base.check_times())
        .or_else(|| base.check_sizes())
    }
}
