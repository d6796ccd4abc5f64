//! Deprecated aliases for released names, the released functions that take a [`NodeConfig`], and released methods of
//! [`Node`] and [`Api`] that refer to individual services.
#![allow(deprecated, missing_docs)]

use crate::{NodeError, TestHooks, api::Api, config::NodeConfig, node::Node};
use holdfast_api::{audit::Audit, grpc::GrpcServices};
use holdfast_host::{BoxFuture, Host};
use std::{any::Any, sync::Arc};

#[cfg(feature = "dht")]
use {crate::discovery::DiscoveryHandle, holdfast_peers::DhtHandle};
#[cfg(feature = "blobs")]
use {holdfast_blobs_server::NodeBlobs, holdfast_cluster::backup::BlobSource};

#[doc(hidden)]
#[deprecated(note = "renamed to `TestHooks`")]
pub use crate::test_hooks::TestHooks as Rig;

#[cfg(feature = "ledger")]
#[doc(hidden)]
#[deprecated(note = "renamed to `LedgerTestHooks`")]
pub use holdfast_ledger_service::LedgerTestHooks as LedgerRig;

impl Node {
    /// Returns the DHT node, if `dht.enabled` is set.
    #[cfg(feature = "dht")]
    pub fn dht(&self) -> Option<&DhtHandle> {
        self.0.part()
    }

    /// Returns the member discovery service, if `[discovery]` is set.
    #[cfg(feature = "dht")]
    pub fn discovery(&self) -> Option<&DiscoveryHandle> {
        self.0.part()
    }

    /// Returns the blob store, if `blobs.enabled` is set.
    #[cfg(feature = "blobs")]
    pub fn blobs(&self) -> Option<&NodeBlobs> {
        self.0.part()
    }

    /// Returns the Gnutella service, if `gnutella.listen` is set.
    #[cfg(feature = "gnutella")]
    pub fn gnutella(&self) -> Option<&holdfast_gnutella_service::Gnutella> {
        self.0.part()
    }
}

impl Api {
    /// Reports changes to `audit`, in addition to the log.
    #[must_use]
    pub fn with_audit(mut self, audit: Option<Arc<dyn Audit>>) -> Self {
        self.0.dispatcher.audit = audit;
        self
    }

    /// Changes the gRPC services.
    #[must_use]
    pub fn with_grpc(mut self, change: Option<fn(GrpcServices) -> GrpcServices>) -> Self {
        if let Some(change) = change {
            self.0.dispatcher.grpc = change(self.0.dispatcher.grpc);
        }
        self
    }

    /// Adds state for a service's operations.
    #[must_use]
    pub fn with_part(mut self, part: impl Any + Send + Sync) -> Self {
        self.0.dispatcher.parts.insert(part);
        self
    }

    /// Adds the DHT.
    #[cfg(feature = "dht")]
    #[must_use]
    pub fn with_dht(self, dht: Option<DhtHandle>) -> Self {
        self.with_part(holdfast_peers::api::DhtApi::new(dht.clone()))
            .with_service(dht)
    }

    /// Adds member discovery.
    #[cfg(feature = "dht")]
    #[must_use]
    pub fn with_discovery(self, discovery: Option<DiscoveryHandle>) -> Self {
        self.with_service(discovery)
    }

    /// Adds blobs.
    #[cfg(feature = "blobs")]
    #[must_use]
    pub fn with_blobs(self, blobs: Option<NodeBlobs>) -> Self {
        let Some(blobs) = blobs else { return self };
        self.with_part(Arc::new(blobs.clone()) as Arc<dyn BlobSource>)
            .with_service(Some(blobs))
    }

    /// Adds Gnutella.
    #[cfg(feature = "gnutella")]
    #[must_use]
    pub fn with_gnutella(self, gnutella: Option<holdfast_gnutella_service::Gnutella>) -> Self {
        self.with_service(gnutella)
    }

    /// Adds the ledger.
    #[cfg(feature = "ledger")]
    #[must_use]
    pub fn with_ledger(self, ledger: Option<holdfast_ledger_service::LedgerHandle>) -> Self {
        let Some(ledger) = ledger else { return self };
        self.with_part(ledger)
    }

    #[cfg(feature = "dht")]
    fn with_service<S>(self, service: Option<S>) -> Self
    where
        S: holdfast_api::lifecycle::Lifecycle + Clone + Any,
    {
        let Some(service) = service else { return self };
        self.0.maintenance.register(Arc::new(service.clone()));
        self.with_part(service)
    }
}

impl Node {
    #[doc(hidden)]
    #[deprecated(note = "use `Node::launch`")]
    pub fn start(host: Host, config: NodeConfig) -> BoxFuture<'static, Result<Node, NodeError>> {
        Node::launch(host, config.into())
    }

    #[doc(hidden)]
    #[deprecated(note = "use `Node::launch_with`")]
    pub fn start_with(
        host: Host,
        config: NodeConfig,
        hooks: TestHooks,
    ) -> BoxFuture<'static, Result<Node, NodeError>> {
        Node::launch_with(host, config.into(), hooks)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `Node::reconfigure`")]
    pub fn reload<'a>(&'a self, config: &'a NodeConfig) -> BoxFuture<'a, ()> {
        self.reconfigure(&config.current())
    }

    #[doc(hidden)]
    #[deprecated(note = "use `Node::preflight`")]
    pub fn check<'a>(
        host: &'a Host,
        config: &'a NodeConfig,
    ) -> BoxFuture<'a, Result<Vec<String>, NodeError>> {
        Box::pin(async move { Node::preflight(host, &config.current()).await })
    }
}

#[cfg(feature = "links")]
impl crate::Embedded {
    #[doc(hidden)]
    #[deprecated(note = "use `Embedded::launch`")]
    pub fn start(host: Host, config: NodeConfig) -> BoxFuture<'static, Result<Self, NodeError>> {
        Self::launch(host, config.into())
    }
}

#[cfg(feature = "crawl")]
impl crate::LoneCrawler {
    #[doc(hidden)]
    #[deprecated(note = "use `LoneCrawler::launch`")]
    pub fn start(
        host: Host,
        config: NodeConfig,
        archives: holdfast_crawl::Archives,
    ) -> BoxFuture<'static, Result<Self, NodeError>> {
        Self::launch(host, config.into(), archives)
    }
}

#[doc(hidden)]
#[deprecated(note = "use `first_group_settings`")]
pub fn replica_settings(
    config: &NodeConfig,
    initial_members: &[u64],
    hooks: &TestHooks,
) -> holdfast_replica::Settings {
    crate::first_group_settings(&config.current(), initial_members, hooks)
}

#[cfg(feature = "dht")]
pub(crate) mod discovery {
    use super::{Host, NodeConfig};
    use crate::discovery::{DiscoveryError, with_members};

    #[doc(hidden)]
    #[deprecated(note = "`Node::launch` discovers the members itself")]
    pub async fn completed(host: &Host, config: NodeConfig) -> Result<NodeConfig, DiscoveryError> {
        Ok(
            with_members(host, config.into(), &holdfast_api::Planted::default())
                .await?
                .into(),
        )
    }
}

pub(crate) mod joining {
    use super::{Host, NodeConfig, NodeError};
    use crate::joining::{Welcome, probe_members};

    #[doc(hidden)]
    #[deprecated(note = "use `probe_members`")]
    pub async fn knock(host: &Host, config: &NodeConfig) -> Result<Welcome, NodeError> {
        probe_members(host, &config.current()).await
    }
}

pub(crate) mod etcd_members {
    use super::{Host, NodeConfig};
    use crate::{
        etcd_flags::{Flags, members},
        joining::Remembered,
    };

    #[doc(hidden)]
    #[deprecated(note = "use `configure_first_start`")]
    pub fn begin(flags: &Flags, config: &mut NodeConfig) -> Result<(), String> {
        config.update(|config| members::configure_first_start(flags, config))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `configure_restart`")]
    pub fn resume(
        flags: &Flags,
        config: &mut NodeConfig,
        remembered: Remembered,
    ) -> Result<(), String> {
        config.update(|config| members::configure_restart(flags, config, remembered))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `wait_for_cluster`")]
    pub async fn find_cluster(host: &Host, config: &NodeConfig) -> Result<(), String> {
        members::wait_for_cluster(host, &config.current()).await
    }
}

pub(crate) mod etcd_settings {
    use super::NodeConfig;
    use crate::{
        config::Setting,
        etcd_flags::{EtcdSettings, Flags},
    };

    #[deprecated(note = "use `EtcdSettings`")]
    #[derive(Debug)]
    pub struct Settings {
        pub config: NodeConfig,
        pub warnings: Vec<String>,
    }

    impl Settings {
        pub fn of(flags: &Flags, variables: &[Setting]) -> Result<Settings, String> {
            let EtcdSettings {
                mut config,
                mut warnings,
            } = EtcdSettings::of(flags, variables)?;
            // The release accepted etcd's default for `--host-whitelist`.
            if config.http.hosts.iter().any(|host| host == "*") {
                config.http.hosts.retain(|host| host != "*");
                warnings.push("--host-whitelist `*` has no effect: use `EtcdSettings`".into());
            }
            let config = NodeConfig::of(config)?;
            Ok(Settings { config, warnings })
        }
    }
}

pub(crate) mod etcd_flags_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Invocation`")]
    pub use crate::etcd_flags::Invocation as Asked;
}

pub(crate) mod backup_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `GroupPosition`")]
    pub use crate::backup::GroupPosition as Place;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `data_dir`")]
pub use crate::data_dir as folder;

impl Node {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `data_dir_lost`")]
    pub fn folder_lost(&self) -> BoxFuture<'static, String> {
        self.data_dir_lost()
    }
}
