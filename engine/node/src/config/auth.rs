use crate::{
    auth::{
        Authenticator, CachedKeys, ConfiguredKeys, Grant, KeyHash, KeyId, KeyStore, ReplicatedKeys,
        StoredKey, UnknownScope,
    },
    http::{Scope, parse_rfc3339, table::scopes, units},
    services::OFFERED,
};
use holdfast_host::{Host, UnixTime};
use holdfast_tables::TablesHandle;
use serde::{Deserialize, Deserializer, de};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// Maximum number of the cluster's API keys that a node caches.
const CACHED_KEYS: usize = 10_000;
/// Maximum value of `auth.cache_ttl`.
const MAX_CACHE_TTL: Duration = Duration::from_secs(600);

/// `[auth]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuthSection {
    /// The client authentication mode: `none`, or `keys` to require an API key.
    pub mode: AuthMode,
    /// `[[auth.keys]]`: keys that this node accepts in addition to those stored in the cluster. At least one is
    /// required, so that access never depends on the tables; it is used to create the cluster's first key
    /// (`engine keys create`). Store it safely, and use other keys for daily work.
    pub keys: Vec<AuthKey>,
    /// Time for which a key stored in the cluster is cached. This node may accept a key for this long after applying
    /// its revocation. At most 10 minutes. A node that is partitioned from the quorum does not learn of revocations.
    #[serde(deserialize_with = "units::duration")]
    pub cache_ttl: Duration,
}

impl Default for AuthSection {
    fn default() -> Self {
        AuthSection {
            mode: AuthMode::default(),
            keys: Vec::new(),
            cache_ttl: Duration::from_secs(5),
        }
    }
}

/// The client authentication mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuthMode {
    /// No authentication: every client has full access.
    #[default]
    None,
    /// Clients must send an API key.
    Keys,
}

/// `[[auth.keys]]`: an entry as printed by `engine keys new`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthKey {
    /// The key's ID: the part between `hf_` and the secret.
    pub id: KeyId,
    /// The hash of the key.
    pub hash: KeyHash,
    /// The scopes granted to the key.
    #[serde(deserialize_with = "grants")]
    pub scopes: BTreeSet<Grant>,
    /// The expiry time, such as `2027-01-01T00:00:00Z`.
    #[serde(default, deserialize_with = "expiry")]
    pub expires: Option<UnixTime>,
    /// A human-readable name, such as the key's owner. Informational only.
    #[serde(default)]
    pub name: String,
}

fn grants<'de, D: Deserializer<'de>>(de: D) -> Result<BTreeSet<Grant>, D::Error> {
    let texts = Vec::<String>::deserialize(de)?;
    let grants = texts
        .iter()
        .map(|text| parse_grant(text).map_err(de::Error::custom));
    grants.collect()
}

/// Parses a scope grant. Rejects scopes that no operation requires.
pub fn parse_grant(text: &str) -> Result<Grant, UnknownScope> {
    Grant::parse_known(text, &scopes(OFFERED))
}

fn expiry<'de, D: Deserializer<'de>>(de: D) -> Result<Option<UnixTime>, D::Error> {
    let text = String::deserialize(de)?;
    let time = parse_rfc3339(&text).ok_or_else(|| {
        de::Error::custom(format!(
            "`{text}` is not a valid time: expected a value such as 2027-01-01T00:00:00Z"
        ))
    })?;
    Ok(Some(time))
}

impl AuthSection {
    /// Whether clients are authenticated.
    pub fn is_on(&self) -> bool {
        self.mode == AuthMode::Keys
    }

    /// Returns the authenticator for this section. It accepts the keys listed here and those stored in the cluster's
    /// tables.
    pub fn authenticator(&self, host: &Host, tables: &TablesHandle) -> Authenticator {
        let makes_keys = |key: &&AuthKey| {
            let is_taken = key.expires.is_none_or(|expires| expires > host.unix_time());
            is_taken
                && key
                    .scopes
                    .iter()
                    .any(|grant| grant.covers(Scope::KEYS_WRITE))
        };
        if self.is_on() && !self.keys.iter().any(|key| makes_keys(&key)) {
            tracing::warn!(
                "no unexpired key in auth.keys can create other keys: if the cluster's keys are lost, generate one \
                 with `engine keys new --scope '*'` and add it to the configuration"
            );
        }
        let keys = self.keys.iter().map(|key| {
            let stored = StoredKey {
                hash: key.hash.clone(),
                grants: key.scopes.iter().cloned().collect(),
                expires: key.expires,
                is_revoked: false,
            };
            (key.id, stored)
        });
        let replicated = ReplicatedKeys::new(tables.clone());
        let stores: [Arc<dyn KeyStore>; 2] = [
            Arc::new(keys.collect::<ConfiguredKeys>()),
            Arc::new(CachedKeys::new(
                host,
                replicated,
                self.cache_ttl,
                CACHED_KEYS,
            )),
        ];
        Authenticator::with_stores(host, stores.into())
            .required_while(Arc::new(self.is_on().into()))
    }

    pub(super) fn validation_error(&self, has_tokens: bool) -> Option<String> {
        if !self.is_on() && !self.keys.is_empty() {
            return Some(
                "auth.keys lists keys, but auth.mode is none: no client would be asked for a key"
                    .into(),
            );
        }
        if self.is_on() && self.keys.is_empty() && !has_tokens {
            return Some(
                "auth.mode is keys, but auth.keys lists none: the cluster's first key could not be created. Generate \
                 one with `engine keys new` and add its output to the configuration"
                    .into(),
            );
        }
        if self.cache_ttl > MAX_CACHE_TTL {
            return Some(
                "auth.cache_ttl must be at most 10m: a revoked key may be accepted for that long"
                    .into(),
            );
        }
        let mut ids = BTreeSet::new();
        self.keys.iter().find_map(|key| {
            if key.scopes.is_empty() {
                return Some(format!(
                    "auth.keys: the key {} has no scopes, so it grants no access",
                    key.id
                ));
            }
            (!ids.insert(key.id)).then(|| format!("auth.keys lists the key {} twice", key.id))
        })
    }
}

/// `[audit]`
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditSection {
    /// Log a line with the target `audit` for every requested change, including failed ones. By default this is enabled
    /// only when clients are authenticated, because an anonymous line costs as much and is of little use.
    pub log: Option<bool>,
}
