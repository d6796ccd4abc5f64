//! The sections of the configuration, and the order in which their services start.

#[cfg(feature = "blobs")]
pub use holdfast_blobs::BlobsSection;
#[cfg(feature = "columns")]
pub use holdfast_columns::{ColumnsSection, PublishSection};
#[cfg(feature = "crawl")]
pub use holdfast_crawl::{ChromiumSection, CrawlSection};
#[cfg(feature = "dht")]
pub use holdfast_discovery::DiscoverySection;
#[cfg(feature = "documents")]
pub use holdfast_documents::DocumentsSection;
#[cfg(feature = "experiments")]
pub use holdfast_experiments::ExperimentsSection;
#[cfg(feature = "gnutella")]
pub use holdfast_gnutella_service::GnutellaSection;
#[cfg(feature = "invoices")]
pub use holdfast_invoices::{InvoicesSection, PdfSection};
pub use holdfast_kv::{EtcdSection, KvSection};
#[cfg(feature = "ledger")]
pub use holdfast_ledger_service::LedgerConfig;
#[cfg(feature = "links")]
pub use holdfast_links::{LinksSection, SiteSection};
#[cfg(feature = "models")]
pub use holdfast_models::ModelsConfig;
#[cfg(feature = "payouts")]
pub use holdfast_payouts::PayoutsSection;
#[cfg(feature = "dht")]
pub use holdfast_peers::DhtSection;
#[cfg(feature = "search")]
pub use holdfast_search::{ElasticsearchSection, SearchSection};

use super::{
    auth::{AuditSection, AuthSection, Authentication},
    etcd_jwt::EtcdJwtSection,
    jwt::JwtSection,
};
#[allow(unused_imports, reason = "some builds have no bridge")]
use crate::bridges::*;
use holdfast_cluster::config::{
    BackupSection, ClusterSection, Config, HttpConfig, LimitsConfig, NodeSection, PeerTlsSection,
    QuotasSection, RaftSection, ScrubSection, TelemetrySection, TlsConfig,
};
use holdfast_objects::S3Section;
use holdfast_runtime::Launchers;
use serde::Deserialize;
use std::{path::PathBuf, sync::Arc};

macro_rules! sections {
    ($($(#[doc = $doc:literal])+ $($feature:literal =>)? $name:ident: $section:ty,)+) => {
        /// A node's configuration. The default is a single-node cluster that listens on loopback.
        ///
        /// A build without a service's Cargo feature rejects that service's section.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        #[non_exhaustive]
        pub struct EngineConfig {
            $($(#[doc = $doc])+ $(#[cfg(feature = $feature)])? pub $name: $section,)+
        }

        impl EngineConfig {
            /// Returns the names of the sections that differ.
            pub(super) fn differing_sections(&self, other: &EngineConfig) -> Vec<&'static str> {
                let names = [$(
                    $(#[cfg(feature = $feature)])?
                    { (self.$name != other.$name).then_some(stringify!($name)) }
                ),+];
                names.into_iter().flatten().collect()
            }
        }
    };
}

sections! {
    /// `[node]`: this node's ID, data directory and addresses.
    node: NodeSection,
    /// `[cluster]`: the cluster's name and members; the same on all nodes.
    cluster: ClusterSection,
    /// `[raft]`: timeouts and sizes of replication; the same on all nodes.
    raft: RaftSection,
    /// `[limits]`: limits on client requests.
    limits: LimitsConfig,
    /// `[quotas]`: limits on the disk space of services.
    quotas: QuotasSection,
    /// `[http]`: cross-origin requests and host names.
    http: HttpConfig,
    /// `[auth]`: client authentication.
    auth: AuthSection,
    /// `[jwt]`: JSON Web Tokens.
    jwt: JwtSection,
    /// `[audit]`: the audit log.
    audit: AuditSection,
    /// `[telemetry]`: the slow-request log and traces.
    telemetry: TelemetrySection,
    /// `[scrub]`: background verification and repair of the data.
    scrub: ScrubSection,
    /// `[backup]`: scheduled backups.
    backup: BackupSection,
    /// `[s3]`: the object store for backups and published tables.
    s3: S3Section,
    /// `[kv]`: quota and history of the key-value store.
    kv: KvSection,
    /// `[etcd]`: the etcd-compatible API.
    etcd: EtcdSection,
    /// `[etcd_jwt]`: JSON Web Tokens for etcd users.
    etcd_jwt: EtcdJwtSection,
    /// `[links]`: the link checker, and outbound HTTP of all services.
    "links" => links: LinksSection,
    /// `[dht]`: the BitTorrent DHT.
    "dht" => dht: DhtSection,
    /// `[blobs]`: content-addressed blobs.
    "blobs" => blobs: BlobsSection,
    /// `[discovery]`: member discovery through the DHT.
    "dht" => discovery: DiscoverySection,
    /// `[gnutella]`: the Gnutella network.
    "gnutella" => gnutella: GnutellaSection,
    /// `[documents]`: automatic versions, the webhook and the search index of documents.
    "documents" => documents: DocumentsSection,
    /// `[ledger]`: the double-entry ledger.
    "ledger" => ledger: LedgerConfig,
    /// `[invoices]`: the mail server and the payment provider.
    "invoices" => invoices: InvoicesSection,
    /// `[pdf]`: fonts for invoices.
    "invoices" => pdf: PdfSection,
    /// `[payouts]`: the locations for exchanging files with banks.
    "payouts" => payouts: PayoutsSection,
    /// `[experiments]`: guardrail checks, and the size of uploads.
    "experiments" => experiments: ExperimentsSection,
    /// `[models]`: model serving.
    "models" => models: ModelsConfig,
    /// `[search]`: full-text search.
    "search" => search: SearchSection,
    /// `[elasticsearch]`: a port for Elasticsearch clients.
    "search" => elasticsearch: ElasticsearchSection,
    /// `[columns]`: the column store.
    "columns" => columns: ColumnsSection,
    /// `[publish]`: continuous publishing to Delta Lake.
    "columns" => publish: PublishSection,
    /// `[crawl]`: the crawler and its frontier.
    "crawl" => crawl: CrawlSection,
    /// `[chromium]`: the browser with which the crawler renders pages.
    "crawl" => chromium: ChromiumSection,
    /// `[tls]`: TLS for clients.
    tls: TlsConfig,
    /// `[peer_tls]`: authentication and encryption between members.
    peer_tls: PeerTlsSection,
}

impl EngineConfig {
    /// Returns the services and bridges in start order, each after its dependencies.
    pub(crate) fn launchers(&self, _base: &Config) -> Launchers<'_> {
        vec![
            Arc::new(Authentication {
                auth: &self.auth,
                jwt: &self.jwt,
            }),
            Arc::new(self.etcd_jwt.clone()),
            #[cfg(feature = "ledger")]
            Arc::new(self.ledger.clone()),
            #[cfg(any(feature = "documents", feature = "invoices", feature = "payouts"))]
            Arc::new(recovery_pause::RecoveryPause {
                is_needed: [
                    #[cfg(feature = "documents")]
                    true,
                    #[cfg(feature = "invoices")]
                    self.invoices.enabled,
                    #[cfg(feature = "payouts")]
                    self.payouts.enabled,
                ]
                .contains(&true),
            }),
            #[cfg(feature = "links")]
            Arc::new(self.links.clone()),
            #[cfg(feature = "dht")]
            Arc::new(self.dht.clone()),
            #[cfg(feature = "dht")]
            Arc::new(self.discovery_config(_base)),
            #[cfg(feature = "blobs")]
            Arc::new(holdfast_blobs_server::BlobsLauncher(&self.blobs)),
            #[cfg(feature = "gnutella")]
            Arc::new(Bridge(gnutella_blobs::connect)),
            #[cfg(feature = "gnutella")]
            Arc::new(self.gnutella.clone()),
            #[cfg(feature = "search")]
            Arc::new(self.search.clone()),
            #[cfg(feature = "search")]
            Arc::new(self.elasticsearch.clone()),
            #[cfg(feature = "clocks")]
            Arc::new(holdfast_clocks::ClocksLauncher),
            #[cfg(all(feature = "documents", feature = "search"))]
            Arc::new(Bridge(documents_search::connect)),
            #[cfg(feature = "documents")]
            Arc::new(self.documents.clone()),
            #[cfg(feature = "crawl")]
            Arc::new(crawl::CrawlWorker(&self.crawl)),
            #[cfg(feature = "crawl")]
            Arc::new(self.chromium.clone()),
            #[cfg(feature = "crawl")]
            Arc::new(self.crawl.clone()),
            #[cfg(feature = "bank")]
            Arc::new(bank::BankBridge {
                #[cfg(feature = "invoices")]
                has_stripe_key: self.invoices.stripe_key.is_some(),
            }),
            #[cfg(feature = "bank")]
            Arc::new(holdfast_bank::BankLauncher),
            #[cfg(feature = "invoices")]
            Arc::new(Bridge(invoices_ledger::connect)),
            #[cfg(feature = "invoices")]
            Arc::new(self.pdf.clone()),
            #[cfg(feature = "invoices")]
            Arc::new(self.invoices.clone()),
            #[cfg(feature = "payouts")]
            Arc::new(payouts_ledger::PayoutsLedger(&self.payouts, &self.ledger)),
            #[cfg(feature = "payouts")]
            Arc::new(self.payouts.clone()),
            #[cfg(feature = "columns")]
            Arc::new(Bridge(columns_tables::connect)),
            #[cfg(feature = "columns")]
            Arc::new(self.columns.clone()),
            #[cfg(all(feature = "experiments", feature = "columns"))]
            Arc::new(Bridge(experiments_columns::connect)),
            #[cfg(feature = "experiments")]
            Arc::new(Bridge(experiments_flags::connect)),
            #[cfg(feature = "experiments")]
            Arc::new(self.experiments.clone()),
            #[cfg(feature = "experiments")]
            Arc::new(Bridge(experiments_flags::record_exposures)),
            #[cfg(feature = "models")]
            Arc::new(models_runtimes::Runtimes(&self.models)),
            #[cfg(feature = "models")]
            Arc::new(self.models.clone()),
            #[cfg(all(feature = "models", feature = "search"))]
            Arc::new(Bridge(search_models::connect)),
            #[cfg(feature = "columns")]
            Arc::new(Bridge(columns_feeds::connect)),
            #[cfg(feature = "columns")]
            Arc::new(holdfast_columns::PublishLauncher {
                section: &self.publish,
                columns: &self.columns,
                s3: &self.s3,
                feeds: columns_feeds::NAMES,
            }),
        ]
    }

    #[cfg(feature = "dht")]
    pub(crate) fn discovery_config(
        &self,
        base: &Config,
    ) -> holdfast_discovery::DiscoveryConfig<'_> {
        holdfast_discovery::DiscoveryConfig {
            base: base.clone(),
            discovery: &self.discovery,
            dht: &self.dht,
        }
    }

    /// Returns the paths of the configured certificates and keys.
    pub fn credential_paths(&mut self) -> Vec<&mut Option<PathBuf>> {
        vec![
            &mut self.tls.cert,
            &mut self.tls.key,
            &mut self.tls.client_ca,
            &mut self.tls.client_crl,
            &mut self.tls.peer_crl,
            &mut self.jwt.jwks_ca,
            &mut self.jwt.key_file,
            &mut self.jwt.secret_file,
            &mut self.etcd_jwt.private_key,
            &mut self.etcd_jwt.public_key,
            &mut self.s3.roots,
            #[cfg(feature = "dht")]
            &mut self.discovery.key_file,
            #[cfg(feature = "links")]
            &mut self.links.roots,
            &mut self.peer_tls.cluster_key,
            &mut self.peer_tls.cert,
            &mut self.peer_tls.key,
            &mut self.peer_tls.ca,
        ]
    }
}
