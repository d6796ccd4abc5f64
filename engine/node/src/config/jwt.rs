use super::auth::parse_grant;
use holdfast_api::{
    ConfigError, Grant,
    auth::{KeyError, KeyLocation, TokenPolicy, TokenVerifier},
};
use holdfast_host::Host;
use serde::{Deserialize, Deserializer, de};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::PathBuf,
    sync::Arc,
};

/// `[jwt]`: JSON Web Tokens that clients may send in place of an API key. It requires `auth.mode = "keys"`, and one of
/// `jwks_url`, `key_file` and `secret_file`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JwtSection {
    /// The required `iss` claim.
    pub issuer: String,
    /// A value that the `aud` claim must contain.
    pub audience: String,
    /// The URL of the issuer's JSON Web Key Set. It must use `https`, unless its host is loopback.
    pub jwks_url: Option<String>,
    /// A PEM file with the certificates to trust for `jwks_url`, instead of the public roots.
    pub jwks_ca: Option<PathBuf>,
    /// A file with a JSON Web Key Set, or with public keys in PEM.
    pub key_file: Option<PathBuf>,
    /// A file with a shared secret of at least 32 bytes, for HS256, HS384 and HS512.
    pub secret_file: Option<PathBuf>,
    /// The claim that lists scopes or roles, as an array or separated by spaces. Dots select a nested claim.
    pub claim: String,
    /// The scopes of each value of that claim, such as `{ editor = ["documents:*:team/"] }`. If this is empty, the values
    /// are scopes themselves.
    #[serde(deserialize_with = "roles")]
    pub roles: BTreeMap<String, BTreeSet<Grant>>,
}

impl Default for JwtSection {
    fn default() -> Self {
        JwtSection {
            issuer: String::new(),
            audience: String::new(),
            jwks_url: None,
            jwks_ca: None,
            key_file: None,
            secret_file: None,
            claim: "scope".to_owned(),
            roles: BTreeMap::new(),
        }
    }
}

fn roles<'de, D: Deserializer<'de>>(de: D) -> Result<BTreeMap<String, BTreeSet<Grant>>, D::Error> {
    let parse = |(role, scopes): (String, Vec<String>)| {
        let grants = scopes
            .iter()
            .map(|scope| parse_grant(scope).map_err(de::Error::custom));
        Ok((role, grants.collect::<Result<_, _>>()?))
    };
    BTreeMap::deserialize(de)?.into_iter().map(parse).collect()
}

impl JwtSection {
    fn locations(&self) -> Vec<KeyLocation> {
        let all = [
            self.jwks_url
                .clone()
                .map(|url| KeyLocation::Url(url, self.jwks_ca.clone())),
            self.key_file.clone().map(KeyLocation::PublicFile),
            self.secret_file.clone().map(KeyLocation::SecretFile),
        ];
        all.into_iter().flatten().collect()
    }

    /// Loads the keys. Returns `None` if the section is not in use.
    pub(crate) async fn verifier(
        &self,
        host: &Host,
    ) -> Result<Option<Arc<TokenVerifier>>, KeyError> {
        let Some(location) = self.locations().pop() else {
            return Ok(None);
        };
        let policy = TokenPolicy {
            issuer: self.issuer.clone(),
            audience: self.audience.clone(),
            claim: self.claim.clone(),
            roles: self.roles.clone(),
        };
        Ok(Some(Arc::new(
            TokenVerifier::open(host, policy, location).await?,
        )))
    }

    pub(super) fn validate(&self, has_keys: bool) -> Result<(), ConfigError> {
        let message = if *self == JwtSection::default() {
            return Ok(());
        } else if !has_keys {
            "[jwt] requires auth.mode = \"keys\": otherwise no client is asked for a token"
        } else if self.locations().len() != 1 {
            "[jwt] requires exactly one of jwt.jwks_url, jwt.key_file and jwt.secret_file"
        } else if self.issuer.is_empty() || self.audience.is_empty() {
            "jwt.issuer and jwt.audience are required, so that tokens for other applications are rejected"
        } else if self.jwks_ca.is_some() && self.jwks_url.is_none() {
            "jwt.jwks_ca requires jwt.jwks_url"
        } else if self
            .jwks_url
            .as_deref()
            .is_some_and(|url| !is_protected(url))
        {
            "jwt.jwks_url must be an https URL, or an http URL on loopback"
        } else {
            return Ok(());
        };
        Err(ConfigError::new(message))
    }
}

/// Whether nothing on the network can alter the response from this URL.
fn is_protected(url: &str) -> bool {
    let Ok(url) = url.parse::<http::Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost"
        || host
            .parse()
            .is_ok_and(|address: IpAddr| address.is_loopback());
    url.scheme_str() == Some("https") || url.scheme_str() == Some("http") && is_loopback
}
