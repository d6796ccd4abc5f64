//! The permissions of WebSocket clients, and the short-lived tokens that grant one user access to one document.
//!
//! A token is `hfd_`, its claims, a dot and their HMAC-SHA256, in base64url. The key is in the tables, so every node can verify a
//! token, and issue one, without a quorum.

use crate::{
    Rooms,
    api::{READS, WRITES},
    extended::{Extended, ExtendedCommand},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use holdfast_api::{
    Consistency, Problem, ProblemKind,
    auth::{Actor, Identity},
};
use holdfast_tables::CallError;
use http::{HeaderMap, HeaderValue, header};
use rand_chacha::rand_core::RngCore;
use ring::hmac;
use serde::{Deserialize, Serialize};

const PREFIX: &str = "hfd_";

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
    let claims = postcard::from_bytes::<Claims>(&claims)
        .ok()
        .filter(|_| is_signed);
    let claims = claims.ok_or_else(|| invalid("the token's signature is not valid"))?;

    if claims.expires_at <= rooms.backend().host.unix_time().as_nanos() {
        return Err(invalid("the token has expired"));
    }
    if claims.document != name {
        return Err(Problem::new(
            ProblemKind::InsufficientScope,
            "the token is for another document",
        ));
    }
    Ok(Access {
        may_write: claims.may_write,
        user: Some(claims.user),
    })
}

/// Signs a token. The cluster's first token needs a quorum, to create the key.
pub(crate) async fn issue(rooms: &Rooms, claims: &Claims) -> Result<String, Problem> {
    let backend = rooms.backend();
    let key = loop {
        if let Some(key) = key(rooms).await? {
            break key;
        }
        if !rooms.journal().is_active().await {
            return Err(backend.not_carried_out(CallError::NotUpgraded));
        }
        let mut secret = [0; 32];
        backend.host.rng("document-secret").fill_bytes(&mut secret);
        let proposed = backend
            .tables
            .propose::<Extended>(None, &ExtendedCommand::CreateSecret(secret))
            .await;
        proposed.map_err(|error| backend.not_carried_out(error))?;
    };

    let claims = postcard::to_stdvec(claims).expect("plain data encodes");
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
