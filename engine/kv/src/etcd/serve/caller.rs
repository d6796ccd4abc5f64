//! Authenticates callers: etcd users by token or certificate, and API key holders.
//!
//! A simple token is `etcd.<name>.<issue time in seconds>.<signature>`, signed with the user's password hash, so any member
//! can verify it without keeping a list. A member accepts it for `etcd.token_ttl` after it was issued or last used on
//! that member. With `[etcd_jwt]`, only JSON Web Tokens are issued and accepted.

use super::{Etcd, locked};
use crate::etcd::{
    check::{Op, Requirement},
    users::{Principal, User, Users},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use holdfast_api::{
    ClientName, ProblemKind, Scope,
    auth::{API_KEY_HEADER, Actor, Identity, UserClaims},
};
use holdfast_etcd::{Code, Error, Method, messages::PermissionType};
use holdfast_host::{
    Moment,
    race::{First, first},
};
use holdfast_kv_core::{KeyRange, Kv};
use holdfast_planted::planted;
use http::{HeaderMap, HeaderValue, header};
use ring::hmac;
use std::{collections::BTreeMap, sync::Arc};

const BEGIN: &str = "etcd.";
/// The maximum number of tokens whose last use is tracked.
const MAX_TOKENS: usize = 100_000;

/// The client of a call.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(super) principal: Principal,
    /// The identity of an API key. If set, the node checks its scopes, and `principal` is the node itself.
    pub(super) identity: Option<Identity>,
    /// The API key, kept so that a stream can revalidate it.
    pub(super) key: Option<Arc<HeaderMap>>,
    /// Whether the call fails instead of waiting when the node has no leader.
    pub(super) needs_leader: bool,
    /// Whether the client is anonymous because its certificate names a user that does not exist.
    pub(super) has_unknown_name: bool,
}

/// The last use of each token on this node.
pub(super) type Tokens = BTreeMap<String, Moment>;

impl Caller {
    pub(super) const fn of(principal: Principal) -> Caller {
        Caller {
            principal,
            identity: None,
            key: None,
            needs_leader: false,
            has_unknown_name: false,
        }
    }

    /// Creates the caller for a REST API client.
    pub fn of_identity(identity: Identity) -> Caller {
        Caller {
            identity: Some(identity),
            ..Caller::of(Principal::Node)
        }
    }

    /// Whether the caller's API key, if any, has the scope for all of `keys`.
    pub(super) fn has_scope(&self, kind: PermissionType, keys: &KeyRange) -> bool {
        let scope = match kind {
            PermissionType::READ => Scope::KV_READ,
            _ => Scope::KV_WRITE,
        };
        let identity = self.identity.as_ref();
        identity.is_none_or(|caller| caller.check_keys(scope, |p| keys.is_under(p)).is_ok())
    }

    /// Rejects an API key that does not have `scope` for any key.
    pub(super) fn check_some(&self, scope: Scope) -> Result<(), Error> {
        match &self.identity {
            Some(caller) if caller.check_keys(scope, |_| true).is_err() => {
                Err(Error::PERMISSION_DENIED)
            }
            _ => Ok(()),
        }
    }

    /// Rejects an API key that lacks a permission. The store checks the permissions of etcd users.
    pub(super) fn check_scope(&self, store: &Kv, need: Requirement<'_>) -> Result<(), Error> {
        if store.has_right(need, &|kind, keys| self.has_scope(kind, keys)) {
            Ok(())
        } else {
            Err(Error::PERMISSION_DENIED)
        }
    }

    /// Rejects an etcd user or API key that lacks any permission that a request requires.
    pub(super) fn check_all(&self, store: &Kv, op: Op<'_>) -> Result<(), Error> {
        store.allow_all(&self.principal, op)?;
        match self.identity {
            Some(_) => op.needs(&mut |need| self.check_scope(store, need)),
            None => Ok(()),
        }
    }

    /// Rejects a client that is not root and does not have the `admin` scope.
    pub(super) fn check_admin(&self, users: &Users) -> Result<(), Error> {
        match &self.identity {
            Some(caller) => caller
                .check(Scope::ADMIN)
                .map_err(|_| Error::PERMISSION_DENIED),
            None => users.check_root(&self.principal),
        }
    }
}

fn signer(user: &User) -> Option<hmac::Key> {
    let secret = [&user.password.as_ref()?.hash[..], &user.epoch.to_le_bytes()].concat();
    Some(hmac::Key::new(hmac::HMAC_SHA256, &secret))
}

/// Verifies a token's signature. Returns its user and its issue time in seconds.
fn verified(token: &str, users: &Users) -> Option<(Principal, u64)> {
    let (signed, signature) = token.rsplit_once('.')?;
    let (name, issued) = signed.strip_prefix(BEGIN)?.split_once('.')?;
    let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
    let user = users.users.get(&name).filter(|_| users.is_on)?;
    let signature = BASE64.decode(signature).ok()?;
    hmac::verify(&signer(user)?, signed.as_bytes(), &signature).ok()?;
    Some((Principal::User(name, user.epoch), issued.parse().ok()?))
}

/// Returns the user of a JSON Web Token, unless it was issued before the user's tokens were last invalidated.
fn user_of(claims: &UserClaims, users: &Users) -> Option<Principal> {
    let user = users.users.get(&claims.username).filter(|_| users.is_on)?;
    // An epoch is the auth revision just before its change. A future revision would outlive a password change.
    (user.epoch < claims.revision && claims.revision <= users.revision())
        .then(|| Principal::User(claims.username.clone(), user.epoch))
}

impl Etcd {
    pub(super) fn second(&self) -> u64 {
        self.host.unix_time().as_nanos() / 1_000_000_000
    }

    /// Issues a token for a user who has a password.
    pub(super) fn issue(&self, name: &str, user: &User) -> Option<String> {
        let signed = format!("{BEGIN}{}.{}", BASE64.encode(name), self.second());
        let signature = hmac::sign(&signer(user)?, signed.as_bytes());
        let token = format!("{signed}.{}", BASE64.encode(signature));
        self.is_alive(&token, self.second());
        Some(token)
    }

    /// Returns whether a token is unexpired, and records its use.
    fn is_alive(&self, token: &str, issued: u64) -> bool {
        let ttl = self.parts.config.token_ttl;
        let now = self.host.now();
        let mut tokens = locked(&self.tokens);
        if let Some(used) = tokens
            .get_mut(token)
            .filter(|used| now.since(**used) <= ttl)
        {
            *used = now;
            return true;
        }
        if self.second().abs_diff(issued) > ttl.as_secs() {
            return false;
        }
        if tokens.len() >= MAX_TOKENS {
            // Evict the least recently used half. Those clients authenticate again.
            let mut times: Vec<Moment> = tokens.values().copied().collect();
            let middle = *times.select_nth_unstable(MAX_TOKENS / 2).1;
            tokens.retain(|_, used| *used > middle);
        }
        tokens.insert(token.to_owned(), now);
        true
    }

    pub(super) async fn identify(
        &self,
        method: Method,
        headers: &HeaderMap,
        name: Option<&ClientName>,
    ) -> Result<Caller, Error> {
        let token = headers.get("token").or(headers.get(header::AUTHORIZATION));
        let token = token.filter(|token| !token.is_empty());
        let has_keys = self.parts.backend.authenticator.asks_for_keys();
        let has_key = has_keys && headers.contains_key(API_KEY_HEADER);
        let name = name.filter(|name| !name.0.is_empty() && !has_key);
        let mut caller = if method == Method::Authenticate {
            Caller::of(Principal::Anonymous)
        } else {
            match (token, name) {
                (None, Some(name)) => Box::pin(self.identify_by_name(method, &name.0)).await?,
                (None, None) if !has_keys => Caller::of(Principal::Anonymous),
                _ => match Box::pin(self.identify_by(token, headers)).await {
                    // As in etcd, the stream opens but each watcher is rejected, since no user has this name.
                    Err(error) if method == Method::Watch && error == Error::INVALID_TOKEN => {
                        Caller::of(Principal::User(String::new(), 0))
                    }
                    caller => caller?,
                },
            }
        };
        caller.needs_leader = headers
            .get("hasleader")
            .is_some_and(|value| value == "true");
        Ok(caller)
    }

    /// Authenticates the common name of a verified certificate.
    async fn identify_by_name(&self, method: Method, name: &str) -> Result<Caller, Error> {
        let mut users = self.parts.pulse.users();
        // The user may not have replicated here yet. These two methods need no user, and must work without a quorum.
        let needs_user = !matches!(method, Method::Status | Method::MemberList);
        if users.is_on && needs_user && !users.users.contains_key(name) {
            users = self.current().await?.metadata.users;
        }

        match users.users.get(name).filter(|_| users.is_on) {
            Some(user) => Ok(Caller::of(Principal::User(name.to_owned(), user.epoch))),
            None if self.parts.backend.authenticator.asks_for_keys() => Err(Error::USER_EMPTY),
            None => Ok(Caller {
                has_unknown_name: users.is_on,
                ..Caller::of(Principal::Anonymous)
            }),
        }
    }

    async fn identify_by(
        &self,
        token: Option<&HeaderValue>,
        headers: &HeaderMap,
    ) -> Result<Caller, Error> {
        let has_keys = self.parts.backend.authenticator.asks_for_keys();
        let text = token.and_then(|token| token.to_str().ok()).unwrap_or("");
        let text = text.strip_prefix("Bearer ").unwrap_or(text);
        let signer = self.parts.backend.authenticator.signer();
        let claims = signer.and_then(|signer| signer.verify(text));
        let is_simple = signer.is_none() && text.starts_with(BEGIN);
        if has_keys && !is_simple && claims.is_none() {
            let named = headers.get(API_KEY_HEADER);
            return self.holder(token.or(named).ok_or(Error::USER_EMPTY)?).await;
        }

        let claims = claims.filter(|claims| self.second() < claims.exp);
        let find = |users: &Users| match &claims {
            Some(claims) => user_of(claims, users),
            None if is_simple => {
                let (principal, issued) = verified(text, users)?;
                self.is_alive(text, issued).then_some(principal)
            }
            None => None,
        };
        let mut users = self.parts.pulse.users();
        let mut found = find(&users);
        if found.is_none() && (claims.is_some() || is_simple && verified(text, &users).is_none()) {
            // Another member may have issued the token for a user that has not replicated here yet.
            users = self.current().await?.metadata.users;
            found = find(&users);
        }
        if let Some(principal) = found {
            Ok(Caller::of(principal))
        } else if !users.is_on && !has_keys {
            Ok(Caller::of(Principal::Anonymous))
        } else {
            Err(Error::INVALID_TOKEN)
        }
    }

    /// Authenticates an API key.
    pub(super) async fn holder(&self, key: &HeaderValue) -> Result<Caller, Error> {
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, key.clone())]);
        match self.parts.backend.authenticator.identify(&headers).await {
            Ok(identity) => Ok(Caller {
                key: Some(Arc::new(headers)),
                ..Caller::of_identity(identity)
            }),
            Err(problem) if problem.kind == ProblemKind::Unavailable => {
                Err(Error::new(Code::Unavailable, problem.detail))
            }
            Err(_) => Err(Error::INVALID_TOKEN),
        }
    }

    /// Returns whether the caller's API key has been revoked or has expired.
    async fn has_invalid_key(&self, caller: &Caller) -> bool {
        let (Some(key), Some(identity)) = (&caller.key, &caller.identity) else {
            return false;
        };
        let authenticator = &self.parts.backend.authenticator;
        if planted!("watch-ignores-revocation") {
            let now = self.host.unix_time();
            return identity.expires().is_some_and(|expires| expires <= now);
        }
        if planted!("watch-ignores-expiry")
            && let Actor::Key(id) = identity.actor
        {
            return authenticator.is_revoked(id).await.unwrap_or(false);
        }

        let identified = authenticator.identify(key).await;
        identified.is_err_and(|problem| problem.kind == ProblemKind::Unauthenticated)
    }

    /// Completes when a stream must end: the node is stopping or was removed, the API key was revoked, or the caller
    /// requires a leader and there has been none for three election timeouts.
    pub(super) async fn end_of(&self, caller: &Caller) -> Error {
        let mut closing = self.parts.backend.listeners.closing();
        let closed = closing.wait_for(|closing| *closing);
        let looking = async {
            if !caller.needs_leader && caller.key.is_none() {
                return std::future::pending().await;
            }
            let mut leaderless = 0;
            loop {
                self.host.sleep(self.parts.election_timeout).await;
                leaderless = if self.has_leader() { 0 } else { leaderless + 1 };
                if caller.needs_leader && leaderless >= 3 {
                    return Error::NO_LEADER;
                }
                if self.has_invalid_key(caller).await {
                    return Error::INVALID_TOKEN;
                }
            }
        };
        let closed = async { closed.await.is_ok() };
        match first(closed, looking).await {
            First::One(_) => Error::STOPPED,
            First::Other(error) => error,
        }
    }

    /// Runs `work` until it or [`end_of`](Etcd::end_of) completes.
    pub(super) async fn while_allowed<T>(
        &self,
        caller: &Caller,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match first(self.end_of(caller), work).await {
            First::One(error) => Err(error),
            First::Other(result) => result,
        }
    }
}
