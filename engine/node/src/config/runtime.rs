//! Presents the configuration to the runtime.

use super::EngineConfig;
use crate::CATALOG;
use holdfast_api::budget::Capacity;
#[cfg(feature = "dht")]
use holdfast_api::launch::LaunchError;
use holdfast_cluster::{Catalog, agreement::Settings, config::Config};
#[cfg(feature = "dht")]
use holdfast_discovery::{DiscoveryError, find_members};
#[cfg(feature = "dht")]
use holdfast_host::{BoxFuture, Host};
#[cfg(feature = "dht")]
use holdfast_runtime::Members;
use holdfast_runtime::{Launchers, NodeConfig, Services, settings};

impl From<EngineConfig> for NodeConfig {
    fn from(config: EngineConfig) -> NodeConfig {
        NodeConfig {
            base: config.base(),
            keys: config.auth.api_keys(),
            services: Box::new(AllServices(config)),
        }
    }
}

impl EngineConfig {
    /// Returns the sections that do not belong to a service.
    pub fn base(&self) -> Config {
        Config {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            raft: self.raft.clone(),
            limits: self.limits.clone(),
            quotas: self.quotas.clone(),
            http: self.http.clone(),
            tls: self.tls.clone(),
            peer_tls: self.peer_tls.clone(),
            scrub: self.scrub.clone(),
            backup: self.backup.clone(),
            s3: self.s3.clone(),
            telemetry: self.telemetry.clone(),
            kv: self.kv,
            etcd: self.etcd.clone(),
            has_auth: self.auth.is_on(),
            logs_audit: self.logs_audit(),
        }
    }

    /// Disables search and the column store, if this build has them.
    pub fn disable_heavy_services(&mut self) {
        #[cfg(feature = "search")]
        {
            self.search.enabled = false;
        }
        #[cfg(feature = "columns")]
        {
            self.columns.enabled = false;
        }
    }

    /// Changes the sections that do not belong to a service.
    pub fn change_base(&mut self, change: impl FnOnce(&mut Config)) {
        let mut base = self.base();
        change(&mut base);

        self.node = base.node;
        self.cluster = base.cluster;
        self.raft = base.raft;
        self.limits = base.limits;
        self.quotas = base.quotas;
        self.http = base.http;
        self.tls = base.tls;
        self.peer_tls = base.peer_tls;
        self.scrub = base.scrub;
        self.backup = base.backup;
        self.s3 = base.s3;
        self.telemetry = base.telemetry;
        self.kv = base.kv;
        self.etcd = base.etcd;
    }
}

/// The services of this build. The runtime has its own copy of the other sections, and only that copy is current.
struct AllServices(EngineConfig);

impl Services for AllServices {
    fn catalog(&self) -> &'static Catalog {
        &CATALOG
    }

    fn launchers(&self, base: &Config) -> Launchers<'_> {
        self.0.launchers(base)
    }

    fn fit(&mut self, capacity: Capacity) {
        self.0.fit(capacity);
    }

    fn shared_settings(&self) -> Settings {
        let config = &self.0;
        let mut settings = Settings::new();
        #[cfg(feature = "ledger")]
        settings.insert("ledger.enabled".into(), config.ledger.is_on().to_string());
        settings.extend(settings!(config:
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
        ));
        settings
    }

    #[cfg(feature = "dht")]
    fn discovers_members(&self) -> bool {
        self.0.discovery.is_on()
    }

    #[cfg(feature = "dht")]
    fn find_members<'a>(
        &'a self,
        host: &'a Host,
        base: &'a Config,
    ) -> BoxFuture<'a, Result<Option<Members>, LaunchError>> {
        let mut config = self.0.clone();
        config.change_base(|target| target.clone_from(base));
        Box::pin(async move {
            let members = discover_members(host, config).await;
            Ok(Some(members.map_err(LaunchError::service)?))
        })
    }
}

/// Returns the discovered members, or the configured ones if there are any or discovery is disabled. A node that has
/// discovered them before uses its saved list without querying the DHT.
///
/// # Errors
/// If nothing usable was found within `discovery.timeout`. Nothing is written in that case.
#[cfg(feature = "dht")]
async fn discover_members(
    host: &Host,
    mut config: EngineConfig,
) -> Result<Members, DiscoveryError> {
    let found = find_members(host, &config.discovery_config(&config.base())).await?;
    if let Some(peers) = found {
        config.cluster.peers = peers;
        config.validate().map_err(DiscoveryError::Config)?;
    }
    Ok(config.cluster.peers)
}
