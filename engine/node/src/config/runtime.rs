//! Presents the configuration to the runtime.

use super::EngineConfig;
use crate::CATALOG;
use holdfast_api::budget::Capacity;
use holdfast_cluster::agreement::Settings;
use holdfast_runtime::{BaseConfig, Catalog, Launchers, NodeConfig, Services, settings};
#[cfg(feature = "dht")]
use {
    holdfast_api::{Planted, launch::LaunchError},
    holdfast_host::{BoxFuture, Host},
    holdfast_runtime::Members,
};

impl EngineConfig {
    /// Returns the configuration in the form that the runtime takes.
    #[doc(hidden)]
    pub fn for_runtime(&self) -> NodeConfig {
        let mut config = NodeConfig::default();
        config.base = self.base();
        config.keys = self.auth.api_keys();
        config.set_services(AllServices(self.clone()));
        config
    }

    /// Returns the sections that do not belong to a service.
    #[doc(hidden)]
    pub fn base(&self) -> BaseConfig {
        BaseConfig {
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
    #[doc(hidden)]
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
    #[doc(hidden)]
    pub fn change_base(&mut self, change: impl FnOnce(&mut BaseConfig)) {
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

    fn launchers(&self, base: &BaseConfig) -> Launchers<'_> {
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
        base: &'a BaseConfig,
        planted: &'a Planted,
    ) -> BoxFuture<'a, Result<Option<Members>, LaunchError>> {
        let mut config = self.0.clone();
        config.change_base(|target| target.clone_from(base));
        Box::pin(async move {
            let completed = crate::discovery::with_members(host, config, planted).await;
            Ok(Some(completed.map_err(LaunchError::service)?.cluster.peers))
        })
    }
}
