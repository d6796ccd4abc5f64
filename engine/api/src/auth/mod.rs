//! Authentication and authorization: API keys and their scopes.
//!
//! A client sends its [`ApiKey`] with every request: as `Authorization: Bearer <key>` (RFC 6750) or `X-Api-Key: <key>`,
//! as the password of `Authorization: Basic`, or as `Authorization: ApiKey <key>`, which also accepts `id:key` in
//! base64. The [`Authenticator`] looks up the key's id in its [`KeyStore`]s, compares hashes, and returns an
//! [`Identity`]; the operation then checks its required [`Scope`]. Keys are sent in plain text, so use TLS between
//! machines.
//!
//! There are two kinds of keys. Keys in the configuration ([`ConfiguredKeys`]) are accepted only by nodes with that
//! configuration; they provide initial access to a cluster and are removed by restarting without them. All other keys
//! are created, listed and revoked through `/v1/keys`, stored in the replicated tables, and accepted by every node.
//! Such a key cannot have a scope that its creator lacks, and cannot expire later. Revoking a key does not revoke the keys
//! that it created (`created_by`). A [`TokenVerifier`] adds JSON Web Tokens, which are sent in place of a key.
//!
//! A revoked key is rejected immediately by the node that handled the revocation, and by every other node within
//! `auth.cache_ttl` of applying the command. A watch opened with the key ends within a further second. A partitioned
//! node does not learn of the revocation, but it can only serve stale reads.
//!
//! Cluster nodes authenticate each other differently: see [`PeerNetwork`](crate::PeerNetwork).

mod jwt;
pub(crate) mod scope;
mod store;

pub use jwt::{KeyError, KeyLocation, TokenPolicy, TokenVerifier};
pub use jwt::{SignMethod, TokenSigner, UserClaims};
pub use store::{CachedKeys, ConfiguredKeys, KeyStore, StoreError, StoredKey};

use crate::{
    auth::scope::{Grant, Grants, Scope},
    protocol::{
        problem::{Problem, ProblemKind},
        query::percent_decode,
    },
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::{Host, UnixTime};
use holdfast_secrets::api_key::{ApiKey, KeyId, MalformedKey};
use http::{HeaderMap, HeaderValue, Method, Request, Uri, header};
use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The header for the API key when `Authorization` is used for something else.
pub const API_KEY_HEADER: &str = "x-api-key";
/// The query parameter for the API key, for clients that cannot send headers.
const KEY: &str = "key";
/// The same for a JSON Web Token (RFC 6750, section 2.3).
const ACCESS_TOKEN: &str = "access_token";

/// Authenticates requests.
pub struct Authenticator {
    host: Host,
    /// The key stores, queried in order.
    stores: Vec<Arc<dyn KeyStore>>,
    tokens: Option<Arc<TokenVerifier>>,
    signer: Option<Arc<TokenSigner>>,
    /// While this is not set, every request is allowed.
    is_required: Arc<AtomicBool>,
    /// Set while a node without API keys must deny anonymous access.
    is_locked: Arc<AtomicBool>,
}

/// The originator of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// An unauthenticated client.
    Anonymous,
    /// The holder of this API key.
    Key(KeyId),
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Actor::Anonymous => f.write_str("anonymous"),
            Actor::Key(id) => write!(f, "{id}"),
        }
    }
}

/// The permissions of a key or token.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Access {
    grants: Grants,
    expires: Option<UnixTime>,
}

/// A client's identity and permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The originator of the request.
    pub actor: Actor,
    /// `None` allows everything, because authentication is disabled.
    grants: Option<Arc<Access>>,
    /// Whether authentication is disabled but the node is [locked](Authenticator::locked_by).
    is_locked_out: bool,
}

impl Identity {
    /// Returns the node's own identity, which has all permissions.
    pub fn of_the_node() -> Identity {
        Identity {
            actor: Actor::Anonymous,
            grants: None,
            is_locked_out: false,
        }
    }

    fn of(id: KeyId, access: Access) -> Identity {
        Identity {
            actor: Actor::Key(id),
            grants: Some(Arc::new(access)),
            is_locked_out: false,
        }
    }

    /// Returns the expiry time of the client's key or token, if it has one.
    pub fn expires(&self) -> Option<UnixTime> {
        self.grants.as_ref()?.expires
    }

    /// Returns the name prefixes to which `scope` is limited. It is empty if the client has the scope for all names or for
    /// none.
    pub fn prefixes(&self, scope: Scope) -> Vec<&str> {
        let limited = self.grants.iter().filter(|key| !key.grants.cover(scope));
        limited
            .flat_map(|key| key.grants.prefixes_for(scope))
            .collect()
    }

    /// Fails with 403 unless the client has `scope` for the object with this name.
    pub fn check_name(&self, scope: Scope, name: impl AsRef<[u8]>) -> Result<(), Problem> {
        self.check_keys(scope, |prefix| name.as_ref().starts_with(prefix))
    }

    fn check_lock(&self, scope: Scope) -> Result<(), Problem> {
        if self.is_locked_out && scope != Scope::STATUS_READ {
            Err(invalid(
                "etcd authentication is enabled, so this API also requires an API key, but the node has none. Set \
                 auth.mode = \"keys\" (`engine keys new` generates a key), or run `etcdctl auth disable`",
            ))
        } else {
            Ok(())
        }
    }

    /// Fails with 403 unless the client has `scope`.
    pub fn check(&self, scope: Scope) -> Result<(), Problem> {
        self.check_lock(scope)?;
        match &self.grants {
            Some(key) if !key.grants.cover(scope) => Err(insufficient(
                scope.as_str(),
                format!("the API key lacks the required scope {scope}"),
            )),
            _ => Ok(()),
        }
    }

    /// Fails with 403 unless the client has `scope` for at least some keys. The operation must then call
    /// [`check_keys`](Identity::check_keys).
    pub(crate) fn check_any_key(&self, scope: Scope) -> Result<(), Problem> {
        self.check_keys(scope, |_| true)
    }

    /// Fails with 403 unless the client has `scope` for all keys, or for a prefix that `has_all` accepts.
    pub fn check_keys(&self, scope: Scope, has_all: impl Fn(&[u8]) -> bool) -> Result<(), Problem> {
        let Some(key) = &self.grants else {
            return self.check_lock(scope);
        };
        let prefixes = || key.grants.prefixes_for(scope);
        if prefixes().any(|prefix| has_all(prefix.as_bytes())) {
            return Ok(());
        }
        if prefixes().next().is_none() {
            return self.check(scope);
        }
        let prefixes = prefixes().collect::<Vec<_>>().join("`, `");
        let objects = if scope.area() == "kv" {
            "keys"
        } else {
            "names"
        };
        let detail = format!(
            "the API key has the scope {scope} only for {objects} with the prefix `{prefixes}`"
        );
        Err(insufficient(scope.as_str(), detail))
    }

    /// Fails with 403 unless the client holds all of `grant`, which is required to delegate it.
    pub fn check_grant(&self, grant: &Grant) -> Result<(), Problem> {
        match &self.grants {
            Some(key) if !key.grants.include(grant) => Err(insufficient(
                grant.as_str(),
                format!("the API key cannot grant {grant}: it does not have this scope itself"),
            )),
            _ => Ok(()),
        }
    }
}

impl Authenticator {
    /// Creates an authenticator that allows every request.
    pub fn open(host: &Host) -> Authenticator {
        Authenticator::with_stores(host, Vec::new()).required_while(Arc::default())
    }

    /// Creates an authenticator that accepts keys from any of `stores`.
    pub fn with_stores(host: &Host, stores: Vec<Arc<dyn KeyStore>>) -> Authenticator {
        Authenticator {
            host: host.clone(),
            stores,
            tokens: None,
            signer: None,
            is_required: Arc::new(true.into()),
            is_locked: Arc::default(),
        }
    }

    /// Also accepts the JSON Web Tokens that `tokens` verifies.
    #[must_use]
    pub fn with_tokens(self, tokens: Option<Arc<TokenVerifier>>) -> Authenticator {
        Authenticator { tokens, ..self }
    }

    /// Sets the key with which the etcd API issues JSON Web Tokens to its users.
    #[must_use]
    pub fn with_signer(self, signer: Option<Arc<TokenSigner>>) -> Authenticator {
        Authenticator { signer, ..self }
    }

    /// Returns the key for the tokens of etcd users, if they get JSON Web Tokens.
    pub fn signer(&self) -> Option<&Arc<TokenSigner>> {
        self.signer.as_ref()
    }

    /// Requires a key only while `is_required` is set, and otherwise allows every request.
    #[must_use]
    pub fn required_while(self, is_required: Arc<AtomicBool>) -> Authenticator {
        Authenticator {
            is_required,
            ..self
        }
    }

    /// Restricts a node without API keys to status requests while `is_locked` is set. Otherwise this API would bypass
    /// etcd authentication.
    #[must_use]
    pub fn locked_by(self, is_locked: Arc<AtomicBool>) -> Authenticator {
        Authenticator { is_locked, ..self }
    }

    /// Whether clients must present a key.
    pub fn asks_for_keys(&self) -> bool {
        self.is_required.load(Ordering::Relaxed)
    }

    /// Authenticates a request by the API key in its headers.
    ///
    /// # Errors
    /// 401 if the key is missing or rejected, 400 if there is more than one, 503 if a store is unavailable.
    pub async fn identify(&self, headers: &HeaderMap) -> Result<Identity, Problem> {
        if !self.asks_for_keys() {
            return Ok(Identity {
                actor: Actor::Anonymous,
                grants: None,
                is_locked_out: self.is_locked.load(Ordering::Relaxed),
            });
        }
        let credential = presented(headers)?;
        if let Some(tokens) = self.tokens.as_ref().filter(|_| jwt::is_token(&credential)) {
            let (id, access) = Box::pin(tokens.verify(&credential)).await?;
            return Ok(Identity::of(id, access));
        }

        let key = parse(&credential)?;
        let stored = self.find(key.id()).await?;
        let stored = stored.ok_or_else(|| invalid("unknown API key"))?;
        self.check_key(&key, &stored)?;
        let grants = stored.grants.clone();
        let expires = stored.expires;
        Ok(Identity::of(key.id(), Access { grants, expires }))
    }

    /// Returns whether the API key with this id is known to be revoked.
    ///
    /// # Errors
    /// 503 if a store is unavailable.
    pub async fn is_revoked(&self, id: KeyId) -> Result<bool, Problem> {
        Ok(self.find(id).await?.is_some_and(|stored| stored.is_revoked))
    }

    async fn find(&self, id: KeyId) -> Result<Option<Arc<StoredKey>>, Problem> {
        for store in &self.stores {
            let unavailable =
                |error: StoreError| Problem::new(ProblemKind::Unavailable, error.to_string());
            if let Some(stored) = store.find(id).await.map_err(unavailable)? {
                return Ok(Some(stored));
            }
        }
        Ok(None)
    }

    /// Invalidates a cached key after this node has changed it, so that the next request looks it up again.
    pub fn forget(&self, id: KeyId) {
        for store in &self.stores {
            store.forget(id);
        }
    }

    fn check_key(&self, key: &ApiKey, stored: &StoredKey) -> Result<(), Problem> {
        // Do not reveal whether the id exists to a client that lacks the secret.
        if !stored.hash.is_of(key) {
            return Err(invalid("unknown API key"));
        }
        if stored.is_revoked {
            return Err(invalid("the API key was revoked"));
        }
        match stored.expires {
            Some(expires) if expires <= self.host.unix_time() => {
                Err(invalid("the API key has expired"))
            }
            _ => Ok(()),
        }
    }
}

/// Moves the API key from the query of a GET request into its headers. Browser WebSockets, event streams and some
/// client libraries cannot send headers.
pub fn take_from_query<B>(request: &mut Request<B>) {
    // GrowthBook's SDK has one setting for the targets of its event stream and of this request, which changes nothing.
    if request.method() != Method::GET && !request.uri().path().starts_with("/api/eval/") {
        return;
    }
    if let Some((uri, key)) = without_key(request.uri()) {
        *request.uri_mut() = uri;
        let headers = request.headers_mut();
        headers.entry(header::AUTHORIZATION).or_insert(key);
    }
}

/// Returns the target without the API key, and the equivalent header. Some routes have their own `key` parameter, which
/// is preserved.
fn without_key(uri: &Uri) -> Option<(Uri, HeaderValue)> {
    let key_in = |part: &str| {
        let (name, value) = part
            .split_once('=')
            .filter(|(name, _)| [KEY, ACCESS_TOKEN].contains(name))?;
        let key = String::from_utf8(percent_decode(value).ok()?.into()).ok()?;
        (has_key_form(&key) || name == ACCESS_TOKEN && jwt::is_token(&key)).then_some(key)
    };
    let query = uri.query()?;
    let key = query.split('&').find_map(key_in)?;
    let rest = query.split('&').filter(|part| key_in(part).is_none());
    let uri = match rest.collect::<Vec<_>>().join("&") {
        rest if rest.is_empty() => uri.path().to_owned(),
        rest => format!("{}?{rest}", uri.path()),
    };
    let header = HeaderValue::from_str(&format!("Bearer {key}")).ok()?;
    Some((uri.parse().ok()?, header))
}

fn has_key_form(text: &str) -> bool {
    text.parse::<ApiKey>() != Err(MalformedKey::Form)
}

/// Extracts the API key or token from the request headers.
fn presented(headers: &HeaderMap) -> Result<String, Problem> {
    let bearer = headers
        .get_all(header::AUTHORIZATION)
        .iter()
        .map(|value| (true, value));
    let named = headers
        .get_all(API_KEY_HEADER)
        .iter()
        .map(|value| (false, value));
    let mut credentials = bearer.chain(named);
    let Some((is_bearer, value)) = credentials.next() else {
        return Err(Problem::new(
            ProblemKind::Unauthenticated,
            "an API key is required: send `Authorization: Bearer <key>` or `X-Api-Key: <key>`; clients that cannot \
             send headers can use the query parameter `key` in GET requests",
        )
        .with_header(
            header::WWW_AUTHENTICATE,
            challenge_value("Bearer realm=\"holdfast\""),
        ));
    };
    if credentials.next().is_some() {
        return Err(Problem::bad_request(
            "more than one API key in the request; send exactly one",
        ));
    }
    let text = value.to_str().unwrap_or("");
    if is_bearer {
        authorized(text)
    } else {
        Ok(text.to_owned())
    }
}

fn parse(text: &str) -> Result<ApiKey, Problem> {
    text.parse()
        .map_err(|error: MalformedKey| invalid(error.to_string()))
}

/// Extracts the key from the `Authorization` header. Third-party clients send it as a password, or as `id:key` in base64.
fn authorized(text: &str) -> Result<String, Problem> {
    // Unleash client libraries send the key without a scheme.
    if has_key_form(text) || jwt::is_token(text) {
        return Ok(text.to_owned());
    }
    // The scheme is case-insensitive (RFC 9110, §11.1).
    let (scheme, credentials) = text.split_once(' ').unwrap_or((text, ""));
    let credentials = credentials.trim_matches(' ');
    // `name:password`, or `id:key`.
    let pair = BASE64.decode(credentials).ok();
    let pair = pair.and_then(|bytes| String::from_utf8(bytes).ok());
    let second = pair.as_deref().and_then(|pair| pair.split_once(':'));
    match (scheme.to_ascii_lowercase().as_str(), second) {
        ("bearer", _) | ("apikey", None) => Ok(credentials.to_owned()),
        ("basic" | "apikey", Some((_, key))) => Ok(key.to_owned()),
        _ => Err(invalid(
            "the Authorization header must be `Bearer <key>`, `ApiKey <key>`, or `Basic` with the key as the password",
        )),
    }
}

fn insufficient(scope: &str, detail: String) -> Problem {
    let challenge =
        format!("Bearer realm=\"holdfast\", error=\"insufficient_scope\", scope=\"{scope}\"");
    Problem::new(ProblemKind::InsufficientScope, detail)
        .with("scope", scope)
        .with_header(header::WWW_AUTHENTICATE, challenge_value(&challenge))
}

fn invalid(detail: impl Into<String>) -> Problem {
    let challenge = "Bearer realm=\"holdfast\", error=\"invalid_token\"";
    Problem::new(ProblemKind::Unauthenticated, detail)
        .with_header(header::WWW_AUTHENTICATE, challenge_value(challenge))
}

fn challenge_value(challenge: &str) -> HeaderValue {
    HeaderValue::from_str(challenge).expect("challenges are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

    #[test]
    fn api_key_is_extracted_from_query_or_authorization_header() {
        let key = ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(1));
        let key = key.reveal();
        let uri = |text: String| text.parse::<Uri>().expect("a URI");
        let watch = uri(format!("/v1/kv/watch?prefix=a&key={key}&from=3"));
        let (rest, header) = without_key(&watch).expect("a key");
        assert_eq!(rest, "/v1/kv/watch?prefix=a&from=3");
        assert_eq!(header, format!("Bearer {key}").as_str());
        let (rest, _) = without_key(&uri(format!("/api/features/a?key={key}"))).expect("a key");
        assert_eq!(rest, "/api/features/a");
        for text in [
            key.to_owned(),
            format!("bearer {key}"),
            format!("ApiKey {key}"),
        ] {
            assert_eq!(authorized(&text).as_deref(), Ok(key));
        }
        for other in ["/a?keys=1", "/v1/kv/watch?key=a1", "/v1/kv/watch?key=hf_x"] {
            assert!(without_key(&uri(other.to_owned())).is_none(), "{other}");
        }
    }
}
