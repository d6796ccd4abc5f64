use super::JwtSection;
use crate::services::OFFERED;
use holdfast_api::{
    ConfigError, Grant, UnknownScope,
    auth::{Authenticator, StoredKey},
    launch::{LaunchError, Launcher, NodeSettings, Setup, Step},
    parse_rfc3339,
    table::scopes,
};
use holdfast_host::{Host, UnixTime};
use holdfast_runtime::ApiKeys;
use holdfast_secrets::api_key::{KeyHash, KeyId};
use holdfast_tables::TablesHandle;
use serde::{Deserialize, Deserializer, de};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub cache_ttl: Duration,
}

impl Default for AuthSection {
    fn default() -> Self {
        AuthSection {
            mode: AuthMode::default(),
            keys: Vec::new(),
            cache_ttl: ApiKeys::default().cache_ttl,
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
        let keys = self.api_keys();
        if self.is_on() {
            keys.warn_without_admin_key(host);
        }
        keys.authenticator(host, tables)
            .required_while(Arc::new(self.is_on().into()))
    }

    pub(super) fn api_keys(&self) -> ApiKeys {
        let configured = self.keys.iter().map(|key| {
            let stored = StoredKey {
                hash: key.hash.clone(),
                grants: key.scopes.iter().cloned().collect(),
                expires: key.expires,
                is_revoked: false,
            };
            (key.id, stored)
        });
        ApiKeys {
            configured: configured.collect(),
            cache_ttl: self.cache_ttl,
        }
    }

    fn validate(&self, has_tokens: bool) -> Result<(), ConfigError> {
        if !self.is_on() && !self.keys.is_empty() {
            return Err(ConfigError::new(
                "auth.keys lists keys, but auth.mode is none: no client would be asked for a key",
            ));
        }
        if self.is_on() && self.keys.is_empty() && !has_tokens {
            return Err(ConfigError::new(
                "auth.mode is keys, but auth.keys lists none: the cluster's first key could not be created. Generate \
                 one with `engine keys new` and add its output to the configuration",
            ));
        }
        if self.cache_ttl > MAX_CACHE_TTL {
            return Err(ConfigError::new(
                "auth.cache_ttl must be at most 10m: a revoked key may be accepted for that long",
            ));
        }

        let mut ids = BTreeSet::new();
        for key in &self.keys {
            let id = key.id;
            if key.scopes.is_empty() {
                return Err(ConfigError::new(format!(
                    "auth.keys: the key {id} has no scopes, so it grants no access"
                )));
            }
            if !ids.insert(id) {
                return Err(ConfigError::new(format!(
                    "auth.keys lists the key {id} twice"
                )));
            }
        }
        Ok(())
    }
}

/// Validates `[auth]` and `[jwt]`, and gives the runtime the verifier of tokens.
pub(super) struct Authentication<'a> {
    pub auth: &'a AuthSection,
    pub jwt: &'a JwtSection,
}

impl Launcher for Authentication<'_> {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        let has_tokens = *self.jwt != JwtSection::default();
        self.auth.validate(has_tokens)?;
        self.jwt.validate(self.auth.is_on())
    }

    fn load<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            let verifier = self.jwt.verifier(&setup.host).await;
            if let Some(verifier) = verifier.map_err(LaunchError::service)? {
                setup.resources.insert(verifier);
            }
            Ok(())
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
