//! The permissions of WebSocket clients, and the short-lived tokens that grant one user access to one document.
//!
//! A token is `hfd_`, its claims, a dot and their HMAC-SHA256, in base64url. The key is in the tables, so every node can verify a
//! token, and issue one, without a quorum. A node rejects a token once it has applied its revocation, or that of its issuer.

use crate::{
    Rooms,
    extended::{Extended, ExtendedCommand},
    lifecycle,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use holdfast_api::{
    Consistency, Problem, ProblemKind, Scope,
    auth::{Actor, Identity},
};
use holdfast_host::Execution;
use holdfast_planted::planted;
use http::{HeaderMap, HeaderValue, header};
use rand_chacha::rand_core::Rng;
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(crate) const READS: Scope = Scope::new("documents:read");

pub(crate) const WRITES: Scope = Scope::new("documents:write");

const PREFIX: &str = "hfd_";
/// The time for which a node waits to learn of the latest revocations before it issues a token.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(1);

/// A client's access to one document.
#[derive(Clone)]
pub(crate) struct Access {
    pub may_write: bool,
    /// The name under which its edits are recorded.
    pub user: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Claims {
    pub document: String,
    pub user: String,
    pub may_write: bool,
    /// Nanoseconds since the epoch.
    pub expires_at: u64,
}

/// The claims that decide whether a token is revoked. They follow the others. Earlier releases ignore them, and omit them.
#[derive(Default, Serialize, Deserialize)]
struct Origin {
    /// The id of the API key that requested the token.
    issuer: Option<String>,
    /// The latest revocation before the token. Unlike a time, it does not depend on the nodes' clocks.
    last_revocation: i64,
}

/// Returns the author of a client's edits: the id of its API key.
pub(crate) fn user_of(identity: &Identity) -> Option<String> {
    (identity.actor != Actor::Anonymous).then(|| identity.actor.to_string())
}

impl Access {
    pub fn of_identity(identity: &Identity, name: &str) -> Result<Access, Problem> {
        identity.check_name(READS, name)?;
        Ok(Access {
            may_write: identity.check_name(WRITES, name).is_ok(),
            user: user_of(identity),
        })
    }

    /// Authenticates a document token, an API key or a JSON Web Token. `credential` is empty if the client has none.
    pub async fn of_credential(
        rooms: &Rooms,
        credential: &str,
        name: &str,
    ) -> Result<Access, Problem> {
        if let Some(token) = credential.strip_prefix(PREFIX) {
            return verify(rooms, token, name).await;
        }

        let mut headers = HeaderMap::new();
        if let Ok(bearer) = HeaderValue::from_str(&format!("Bearer {credential}"))
            && !credential.is_empty()
        {
            headers.insert(header::AUTHORIZATION, bearer);
        }
        Access::of_identity(
            &rooms.backend().authenticator.identify(&headers).await?,
            name,
        )
    }
}

async fn verify(rooms: &Rooms, token: &str, name: &str) -> Result<Access, Problem> {
    let invalid = |detail| {
        let challenge =
            HeaderValue::from_static("Bearer realm=\"holdfast\", error=\"invalid_token\"");
        Problem::new(ProblemKind::Unauthenticated, detail)
            .with_header(header::WWW_AUTHENTICATE, challenge)
    };
    let parts = token.split_once('.');
    let parts = parts.and_then(|(claims, signature)| {
        Some((BASE64.decode(claims).ok()?, BASE64.decode(signature).ok()?))
    });
    let (claims, signature) = parts.ok_or_else(|| invalid("the token is malformed"))?;
    let is_signed = key(rooms)
        .await?
        .is_some_and(|key| hmac::verify(&key, &claims, &signature).is_ok());
    let claims = postcard::take_from_bytes::<Claims>(&claims)
        .ok()
        .filter(|_| is_signed);
    let (claims, rest) = claims.ok_or_else(|| invalid("the token's signature is not valid"))?;
    let origin: Origin = postcard::from_bytes(rest).unwrap_or_default();

    if claims.expires_at <= rooms.backend().host.unix_time().as_nanos() {
        return Err(invalid("the token has expired"));
    }
    if claims.document != name {
        return Err(Problem::new(
            ProblemKind::InsufficientScope,
            "the token is for another document",
        ));
    }
    if is_revoked(rooms, &claims, origin).await? {
        return Err(invalid(
            "the token, or the API key that issued it, was revoked",
        ));
    }
    Ok(Access {
        may_write: claims.may_write,
        user: Some(claims.user),
    })
}

async fn is_revoked(rooms: &Rooms, claims: &Claims, origin: Origin) -> Result<bool, Problem> {
    let backend = rooms.backend();
    if let Some(issuer) = origin.issuer.and_then(|id| id.parse().ok())
        && !planted!("issuer-not-checked")
        && backend.authenticator.is_revoked(issuer).await?
    {
        return Ok(true);
    }

    let name = claims.document.clone();
    let user = claims.user.clone();
    let read = backend.read_tables_as(Execution::Inline, Consistency::Stale, move |reader| {
        lifecycle::is_revoked(reader, &name, &user, origin.last_revocation)
    });
    read.await
}

/// Returns the latest revocation. If a node without a quorum misses one, its tokens count as issued before it.
async fn last_revocation(rooms: &Rooms) -> Result<i64, Problem> {
    let backend = rooms.backend();
    let read = |consistency| backend.read_tables(consistency, lifecycle::last_revocation);
    if rooms.journal().has_leader() {
        let latest = read(Consistency::Linearizable);
        if let Ok(Ok(number)) = backend.host.timeout(REVOCATION_TIMEOUT, latest).await {
            return Ok(number);
        }
    }
    read(Consistency::Stale).await
}

/// Signs a token. The cluster's first token needs a quorum, to create the key.
pub(crate) async fn issue(
    rooms: &Rooms,
    issuer: Actor,
    claims: &Claims,
) -> Result<String, Problem> {
    let backend = rooms.backend();
    if planted!("local-token-key") && !rooms.journal().has_leader() {
        let secret = backend.host.rng("document-secret").next_u64();
        rooms.secret().get_or_init(|| secret.to_le_bytes().into());
    }
    let key = loop {
        if let Some(key) = key(rooms).await? {
            break key;
        }
        rooms.journal().require_active().await?;
        let mut secret = [0; 32];
        backend.host.rng("document-secret").fill_bytes(&mut secret);
        let proposed = backend
            .tables
            .propose::<Extended>(None, &ExtendedCommand::CreateSecret(secret))
            .await;
        proposed.map_err(|error| backend.not_applied(error))?;
    };

    let origin = Origin {
        issuer: (issuer != Actor::Anonymous).then(|| issuer.to_string()),
        last_revocation: last_revocation(rooms).await?,
    };
    let claims = postcard::to_vec(&(claims, origin)).expect("plain data encodes");
    let signature = hmac::sign(&key, &claims);
    Ok(format!(
        "{PREFIX}{}.{}",
        BASE64.encode(&claims),
        BASE64.encode(signature)
    ))
}

async fn key(rooms: &Rooms) -> Result<Option<hmac::Key>, Problem> {
    // The key never changes, but this node may not have applied its creation yet.
    for consistency in [Consistency::Stale, Consistency::Linearizable] {
        if rooms.secret().get().is_none() {
            let read = rooms.backend().read_tables(consistency, |reader| {
                reader.first("SELECT secret FROM document_secret", [], |row| row.get(0))
            });
            if let Some(secret) = read.await? {
                rooms.secret().get_or_init(|| secret);
            }
        }
    }
    Ok(rooms
        .secret()
        .get()
        .map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret)))
}
