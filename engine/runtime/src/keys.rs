//! The API keys that a node accepts.

use holdfast_api::{
    Grant, Scope,
    auth::{Authenticator, CachedKeys, ConfiguredKeys, KeyStore, StoredKey},
};
use holdfast_host::Host;
use holdfast_keys::ReplicatedKeys;
use holdfast_secrets::api_key::{ApiKey, KeyId};
use holdfast_tables::TablesHandle;
use std::{sync::Arc, time::Duration};

/// Maximum number of the cluster's API keys that a node caches.
const CACHED_KEYS: usize = 10_000;

/// The keys of a node's configuration. The node also accepts those that are stored in the cluster.
#[derive(Clone)]
pub struct ApiKeys {
    /// The configured keys.
    pub configured: Vec<(KeyId, StoredKey)>,
    /// The time for which a key stored in the cluster is cached.
    pub cache_ttl: Duration,
}

impl Default for ApiKeys {
    fn default() -> Self {
        ApiKeys {
            configured: Vec::new(),
            cache_ttl: Duration::from_secs(5),
        }
    }
}

impl ApiKeys {
    /// Adds a key that never expires.
    pub fn add(&mut self, key: &ApiKey, grants: impl IntoIterator<Item = Grant>) {
        let stored = StoredKey {
            hash: key.hash(),
            grants: grants.into_iter().collect(),
            expires: None,
            is_revoked: false,
        };
        self.configured.push((key.id(), stored));
    }

    /// Returns an authenticator that accepts these keys and those in the cluster's tables.
    pub fn authenticator(&self, host: &Host, tables: &TablesHandle) -> Authenticator {
        let configured: ConfiguredKeys = self.configured.iter().cloned().collect();
        let replicated = ReplicatedKeys::new(host, tables.clone());
        let cached = CachedKeys::new(host, replicated, self.cache_ttl, CACHED_KEYS);
        let stores: [Arc<dyn KeyStore>; 2] = [Arc::new(configured), Arc::new(cached)];
        Authenticator::with_stores(host, stores.into())
    }

    /// Logs a warning if losing the cluster's keys would lock the operator out.
    pub fn warn_without_admin_key(&self, host: &Host) {
        let creates_keys = |(_, key): &(KeyId, StoredKey)| {
            let is_valid = key.expires.is_none_or(|expires| expires > host.unix_time());
            is_valid && key.grants.cover(Scope::KEYS_WRITE)
        };
        if !self.configured.iter().any(creates_keys) {
            tracing::warn!(
                "no unexpired key in auth.keys can create other keys: if the cluster's keys are lost, generate one \
                 with `engine keys new --scope '*'` and add it to the configuration"
            );
        }
    }
}
