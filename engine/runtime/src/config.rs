//! A node's configuration: validation, default sizes and shared settings.

use crate::{ApiKeys, ServiceList, Services, catalog};
use holdfast_api::{ConfigError, budget::Capacity};
use holdfast_cluster::{
    agreement::{AUTH_MODE, Settings},
    config::Config,
};
use std::ops::{Deref, DerefMut};

/// A node's configuration. It dereferences to the sections that belong to no service.
///
/// The default is a single-node cluster that listens on loopback, with only the key-value store and API keys.
pub struct NodeConfig {
    /// The sections that belong to no service.
    pub base: Config,
    /// The API keys that the node accepts.
    pub keys: ApiKeys,
    /// The services and their sections.
    pub services: Box<dyn Services>,
}

impl Default for NodeConfig {
    fn default() -> Self {
        NodeConfig {
            base: Config::default(),
            keys: ApiKeys::default(),
            services: Box::new(ServiceList::new(&catalog::MINIMAL)),
        }
    }
}

impl Deref for NodeConfig {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.base
    }
}

impl DerefMut for NodeConfig {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.base
    }
}

/// Lists keys of a configuration with their values, as [`Services::shared_settings`] returns them. A key may be preceded
/// by the Cargo feature that includes it.
#[macro_export]
macro_rules! settings {
    ($config:ident: $($($feature:literal =>)? $section:ident.$key:ident,)+) => {
        ::std::collections::BTreeMap::from([$(
            $(#[cfg(feature = $feature)])?
            (concat!(stringify!($section), ".", stringify!($key)).to_owned(), format!("{:?}", $config.$section.$key))
        ),+])
    };
}

impl NodeConfig {
    /// Replaces the services.
    pub fn set_services(&mut self, services: impl Services + 'static) {
        self.services = Box::new(services);
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// The first error, which names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.node.data.as_os_str().is_empty() {
            return Err(ConfigError::new(
                "node.data is empty: specify a directory, or omit the key",
            ));
        }
        self.validate_members()?;
        self.validate_exposure()?;
        self.http.validate(self.has_auth)?;
        self.etcd.validate()?;

        let node = self.settings();
        for launcher in self.services.launchers(self) {
            launcher.validate(&node)?;
        }

        self.scrub.validate()?;
        self.backup.validate()?;
        self.s3.validate()?;
        self.telemetry.validate()?;
        self.tls.validate()?;
        self.peer_tls.validate()?;
        self.tls.validate_peers(&self.peer_tls)?;
        self.validate_times()?;
        self.validate_sizes()
    }

    /// Lowers default sizes on a small machine. Together with the services' fractions, these keep caches and buffers
    /// within a quarter of the memory, and the Raft logs and one merge within the disk reserve.
    pub(crate) fn fit(&mut self, capacity: Capacity) {
        let Config { raft, kv, .. } = Config::default();
        // Each size with its divisors of the memory and the disk.
        capacity.fit(
            &mut self.raft.snapshot_bytes,
            raft.snapshot_bytes,
            (128, 64),
        );
        capacity.fit(&mut self.raft.segment_bytes, raft.segment_bytes, (0, 64));
        capacity.fit(&mut self.kv.memory_bytes, kv.memory_bytes, (16, 16));
        self.services.fit(capacity);
    }

    /// Returns the settings that must be equal on all members.
    pub(crate) fn shared_settings(&self) -> Settings {
        let mut settings = settings!(self:
            raft.election_timeout,
            raft.lease_reads,
            raft.check_quorum,
            raft.max_clock_drift_ppm,
        );
        let auth_mode = if self.has_auth { "keys" } else { "none" };
        settings.insert(AUTH_MODE.to_owned(), auth_mode.to_owned());
        let client_ca = self.tls.client_ca.as_ref().map_or("unset", |_| "set");
        settings.insert("tls.client_ca".to_owned(), client_ca.to_owned());

        settings.extend(reloadable_settings(self));
        settings.extend(self.services.shared_settings());
        settings
    }
}

/// Returns the shared settings that a running node can change.
pub(crate) fn reloadable_settings(config: &Config) -> Settings {
    settings!(config: kv.quota_bytes, kv.history_versions, kv.history_bytes, kv.history_age,)
}
