//! Who may ask for what: API keys and their scopes.
//!
//! A client sends its [`ApiKey`] with every request: as `Authorization: Bearer <key>` (RFC 6750) or `X-Api-Key: <key>`, as the
//! password of `Authorization: Basic`, or as `Authorization: ApiKey <key>`, where base64 of `id:key` is taken, too.
//! The [`Authenticator`] looks the key's id up in its [`KeyStore`]s, compares hashes, and says who asks
//! ([`Identity`]); an operation then asks for its [`Scope`]. Keys travel as they are: between machines, over TLS.
//!
//! There are two kinds of keys. Those that the configuration lists ([`ConfiguredKeys`]) are taken by the nodes whose
//! configuration it is; with them a cluster can be spoken to at all, and they end with a restart without them. All others
//! are made, listed and revoked through `/v1/keys`, kept in the replicated tables, and taken by every
//! node. A key made so has no scope that its creator has not. It may outlive its creator: who revokes a key looks at what
//! it made (`created_by`), too.
//!
//! A revoked key is refused at once by the node that was asked to revoke it, and by every other within
//! `auth.cache_ttl` after that node has applied the command. A watch that the
//! key opened ends within a second of that. A node that is cut off from the others learns of nothing, but can do nothing with the
//! key either than answer stale reads.
//!
//! The nodes of a cluster authenticate each other in another way: see [`PeerNetwork`](crate::PeerNetwork).

mod store;

pub use store::{CachedKeys, ConfiguredKeys, KeyStore, StoreError, StoredKey};

use crate::{ApiKey, Grant, KeyId, MalformedKey, Problem, ProblemKind, Scope, percent_decode};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::Host;
use http::{HeaderMap, HeaderValue, Method, Request, Uri, header};
use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The header that carries a key where `Authorization` is taken by something else.
pub const API_KEY_HEADER: &str = "x-api-key";
/// The parameter that carries a key where a client can send no headers.
const KEY: &str = "key";

/// Says who asks.
pub struct Authenticator {
    host: Host,
    /// Asked one after the other. `None`: nobody has to say who they are, and everybody may do everything.
    stores: Option<Vec<Arc<dyn KeyStore>>>,
    /// Set while a node without keys must not be open to everybody.
    is_locked: Arc<AtomicBool>,
}

/// Who asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// Nobody said.
    Anonymous,
    /// Who has this key.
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

/// Who asks, and what they may.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Who.
    pub actor: Actor,
    /// What. `None`: everything, since nobody has to say who they are.
    grants: Option<Arc<StoredKey>>,
    /// Nobody has to say who they are, but the node is [locked](Authenticator::locked_by).
    is_locked_out: bool,
}

impl Identity {
    /// The node itself, which may do everything.
    pub fn of_the_node() -> Identity {
        Identity {
            actor: Actor::Anonymous,
            grants: None,
            is_locked_out: false,
        }
    }

    fn check_lock(&self, scope: Scope) -> Result<(), Problem> {
        match self.is_locked_out && scope != Scope::STATUS_READ {
            true => Err(invalid(
                "etcd's authentication is on, so this interface needs an API key, too, and the node has none. Set auth.mode = \
                 \"keys\" (`engine keys new` makes a key), or run `etcdctl auth disable`",
            )),
            false => Ok(()),
        }
    }

    /// Refuses (403) who was not granted `scope`.
    pub fn check(&self, scope: Scope) -> Result<(), Problem> {
        self.check_lock(scope)?;
        match &self.grants {
            Some(key) if !key.grants.cover(scope) => Err(insufficient(
                scope.as_str(),
                format!("this asks for the scope {scope}, which the key was not granted"),
            )),
            _ => Ok(()),
        }
    }

    /// Refuses (403) a client that has `scope` for no key at all. The operation must then call
    /// [`check_keys`](Identity::check_keys).
    pub(crate) fn check_any_key(&self, scope: Scope) -> Result<(), Problem> {
        self.check_keys(scope, |_| true)
    }

    /// Refuses (403) a client unless it has `scope` for all keys, or for a prefix that `has_all` accepts.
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
        let detail =
            format!("the API key has the scope {scope} only for keys that begin with `{prefixes}`");
        Err(insufficient(scope.as_str(), detail))
    }

    /// Refuses (403) who may not do all that `grant` stands for, and so must not let others do it.
    pub fn check_grant(&self, grant: &Grant) -> Result<(), Problem> {
        match &self.grants {
            Some(key) if !key.grants.include(grant) => Err(insufficient(
                grant.as_str(),
                format!("a key cannot grant {grant}, which it was not granted itself"),
            )),
            _ => Ok(()),
        }
    }
}

impl Authenticator {
    /// Lets everybody do everything.
    pub fn open(host: &Host) -> Authenticator {
        Authenticator {
            host: host.clone(),
            stores: None,
            is_locked: Arc::default(),
        }
    }

    /// Takes keys that one of `stores` knows.
    pub fn with_stores(host: &Host, stores: Vec<Arc<dyn KeyStore>>) -> Authenticator {
        Authenticator {
            host: host.clone(),
            stores: Some(stores),
            is_locked: Arc::default(),
        }
    }

    /// While `is_locked` is set, a node without keys tells only its status. etcd's users would otherwise be passed by.
    #[must_use]
    pub fn locked_by(self, is_locked: Arc<AtomicBool>) -> Authenticator {
        Authenticator { is_locked, ..self }
    }

    /// Whether clients must present a key.
    pub fn asks_for_keys(&self) -> bool {
        self.stores.is_some()
    }

    /// Who asks, by the key among a request's headers.
    ///
    /// # Errors
    /// 401 when there is no key or none that is taken, 400 when there are two, 503 when a store does not answer.
    pub async fn identify(&self, headers: &HeaderMap) -> Result<Identity, Problem> {
        let Some(stores) = &self.stores else {
            return Ok(Identity {
                actor: Actor::Anonymous,
                grants: None,
                is_locked_out: self.is_locked.load(Ordering::Relaxed),
            });
        };
        let key = presented(headers)?;
        for store in stores {
            let found = store
                .find(key.id())
                .await
                .map_err(|error| Problem::new(ProblemKind::Unavailable, error.to_string()))?;
            if let Some(stored) = found {
                self.check_key(&key, &stored)?;
                return Ok(Identity {
                    actor: Actor::Key(key.id()),
                    grants: Some(stored),
                    is_locked_out: false,
                });
            }
        }
        Err(invalid("no such API key"))
    }

    /// Something about a key has changed by what this node did: the next request with it is judged anew.
    pub fn forget(&self, id: KeyId) {
        for store in self.stores.iter().flatten() {
            store.forget(id);
        }
    }

    fn check_key(&self, key: &ApiKey, stored: &StoredKey) -> Result<(), Problem> {
        // Who does not have the secret is not told whether there is a key of this id.
        if !stored.hash.is_of(key) {
            return Err(invalid("no such API key"));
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

/// Takes the API key out of the query of a GET request, and puts it into its headers. Browsers' WebSockets and event streams can
/// send none, nor can some client libraries.
pub fn take_from_query<B>(request: &mut Request<B>) {
    if request.method() != Method::GET {
        return;
    }
    if let Some((uri, key)) = without_key(request.uri()) {
        *request.uri_mut() = uri;
        let headers = request.headers_mut();
        headers.entry(header::AUTHORIZATION).or_insert(key);
    }
}

/// The target without the API key, and the header that says the same. Some routes have a parameter `key` of their own.
fn without_key(uri: &Uri) -> Option<(Uri, HeaderValue)> {
    let key_in = |part: &str| {
        let (_, value) = part.split_once('=').filter(|(name, _)| *name == KEY)?;
        let key = String::from_utf8(percent_decode(value).ok()?.into()).ok()?;
        (key.parse::<ApiKey>() != Err(MalformedKey::Form)).then_some(key)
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

/// The key that a request carries.
fn presented(headers: &HeaderMap) -> Result<ApiKey, Problem> {
    let bearer = headers
        .get_all(header::AUTHORIZATION)
        .iter()
        .map(|value| (true, value));
    let named = headers
        .get_all(API_KEY_HEADER)
        .iter()
        .map(|value| (false, value));
    let mut given = bearer.chain(named);
    let Some((is_bearer, value)) = given.next() else {
        return Err(Problem::new(
            ProblemKind::Unauthenticated,
            "this asks for an API key: send `Authorization: Bearer <key>` or `X-Api-Key: <key>`; clients that can send no \
             headers put it into the parameter `key` of a GET request",
        )
        .with_header(
            header::WWW_AUTHENTICATE,
            challenge_value("Bearer realm=\"holdfast\""),
        ));
    };
    if given.next().is_some() {
        return Err(Problem::bad_request("give one API key, once"));
    }
    let text = value.to_str().unwrap_or("");
    match is_bearer {
        true => authorized(text),
        false => parse(text),
    }
}

fn parse(text: &str) -> Result<ApiKey, Problem> {
    text.parse()
        .map_err(|error: MalformedKey| invalid(error.to_string()))
}

/// Reads the key in the header `Authorization`. Clients of other systems send it as a password, or in base64 behind an id.
fn authorized(text: &str) -> Result<ApiKey, Problem> {
    // Unleash's client libraries have no scheme.
    match text.parse() {
        Err(MalformedKey::Form) => {}
        key => return key.map_err(|error: MalformedKey| invalid(error.to_string())),
    }
    // The scheme is case-insensitive (RFC 9110, §11.1).
    let (scheme, credentials) = text.split_once(' ').unwrap_or((text, ""));
    let credentials = credentials.trim_matches(' ');
    // `name:password`, or `id:key`.
    let pair = BASE64.decode(credentials).ok();
    let pair = pair.and_then(|bytes| String::from_utf8(bytes).ok());
    let second = pair.as_deref().and_then(|pair| pair.split_once(':'));
    match (scheme.to_ascii_lowercase().as_str(), second) {
        ("bearer", _) | ("apikey", None) => parse(credentials),
        ("basic" | "apikey", Some((_, key))) => parse(key),
        _ => Err(invalid(
            "the header Authorization must be `Bearer <key>`, `ApiKey <key>`, or `Basic` with the key as the password",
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
    fn a_key_is_taken_from_wherever_clients_can_put_it() {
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
            assert!(authorized(&text).is_ok(), "{text}");
        }
        for other in ["/a?keys=1", "/v1/kv/watch?key=a1", "/v1/kv/watch?key=hf_x"] {
            assert!(without_key(&uri(other.to_owned())).is_none(), "{other}");
        }
    }
}
