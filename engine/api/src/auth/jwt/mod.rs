//! JSON Web Tokens (RFC 7519), verified as RFC 8725 recommends and mapped to scopes.
//!
//! This uses `ring` directly, because the JWT libraries read the system clock.

mod keys;
mod signer;
mod source;

pub use keys::KeyError;
pub use signer::{SignMethod, TokenSigner, UserClaims};
pub use source::KeyLocation;

use super::{Access, invalid};
use crate::{
    auth::scope::{Grant, Grants},
    protocol::problem::{Problem, ProblemKind},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use holdfast_host::{Host, UnixTime};
use holdfast_secrets::api_key::KeyId;
use keys::Key;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use source::{KeySource, MAX_AGE, MIN_AGE};
use std::collections::{BTreeMap, BTreeSet};

/// The tolerated difference between the issuer's clock and this node's, in seconds.
const LEEWAY_SECONDS: f64 = 30.0;

/// The conditions that a token must meet, and the meaning of its claims.
#[derive(Clone, Debug, Default)]
pub struct TokenPolicy {
    /// The required `iss` claim.
    pub issuer: String,
    /// A value that the `aud` claim must contain.
    pub audience: String,
    /// The claim that lists scopes or roles. Dots select a nested claim.
    pub claim: String,
    /// The grants of each role. If empty, the claim's values are grants themselves.
    pub roles: BTreeMap<String, BTreeSet<Grant>>,
}

/// Verifies tokens.
pub struct TokenVerifier {
    host: Host,
    policy: TokenPolicy,
    source: KeySource,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// Whether the text has the form of a token.
pub(super) fn is_token(text: &str) -> bool {
    text.starts_with("ey") && text.bytes().filter(|byte| *byte == b'.').count() == 2
}

impl TokenVerifier {
    /// Creates a verifier with the keys at `location`.
    ///
    /// # Errors
    /// Fails if a file cannot be read or has no usable key.
    pub async fn open(
        host: &Host,
        policy: TokenPolicy,
        location: KeyLocation,
    ) -> Result<TokenVerifier, KeyError> {
        Ok(TokenVerifier {
            host: host.clone(),
            policy,
            source: KeySource::open(host, location).await?,
        })
    }

    pub(super) async fn verify(&self, token: &str) -> Result<(KeyId, Access), Problem> {
        let (signed, signature) = token.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| malformed())?;
        let header: Header = decode(header)?;
        if header.crit.is_some() {
            return Err(invalid("the token's `crit` header is not supported"));
        }

        let verifies = |key: &Key| {
            let is_named = key.id.is_none() || header.kid.is_none() || key.id == header.kid;
            is_named && key.verifies(&header.alg, signed.as_bytes(), &signature)
        };
        if !self.source.keys(MAX_AGE).await.iter().any(verifies) {
            // The issuer may have added a key.
            let keys = self.source.keys(MIN_AGE).await;
            if keys.is_empty() {
                let detail = "the keys of [jwt] cannot be loaded: see the node's log";
                return Err(Problem::new(ProblemKind::Unavailable, detail));
            }
            if !keys.iter().any(verifies) {
                return Err(invalid("the token's signature is not valid"));
            }
        }
        self.policy.admit(&decode(claims)?, self.host.unix_time())
    }
}

impl TokenPolicy {
    fn admit(&self, claims: &Value, now: UnixTime) -> Result<(KeyId, Access), Problem> {
        let now = now.as_nanos() as f64 / 1e9;
        let (Some(subject), Some(expires)) = (claims["sub"].as_str(), claims["exp"].as_f64())
        else {
            return Err(invalid("the token needs the claims `sub` and `exp`"));
        };
        if expires + LEEWAY_SECONDS <= now {
            return Err(invalid("the token has expired"));
        }
        let has_started = |start: f64| start - LEEWAY_SECONDS <= now;
        if !claims["nbf"].is_null() && !claims["nbf"].as_f64().is_some_and(has_started) {
            return Err(invalid("the token is not valid yet"));
        }
        if claims["iss"] != self.issuer {
            return Err(invalid("the token's issuer is not jwt.issuer"));
        }
        if !strings(&claims["aud"]).any(|audience| audience == self.audience) {
            return Err(invalid("the token's audience is not jwt.audience"));
        }

        let access = Access {
            grants: self.grants(claims),
            expires: Some(UnixTime::from_nanos((expires * 1e9) as u64)),
        };
        Ok((KeyId::of_subject(subject), access))
    }

    /// Values that are neither a role nor a scope, such as `openid`, grant nothing.
    fn grants(&self, claims: &Value) -> Grants {
        let nested = || self.claim.split('.').fold(claims, |of, name| &of[name]);
        let values: Vec<&str> = match claims.get(&self.claim).unwrap_or_else(nested) {
            Value::String(list) => list.split(' ').collect(),
            other => strings(other).collect(),
        };
        if self.roles.is_empty() {
            return values.iter().filter_map(|text| text.parse().ok()).collect();
        }
        let roles = values.iter().filter_map(|role| self.roles.get(*role));
        roles.flatten().cloned().collect()
    }
}

/// Iterates over a string, or over the strings in an array.
fn strings(value: &Value) -> impl Iterator<Item = &str> {
    let values = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str)
}

fn decode<T: DeserializeOwned>(part: &str) -> Result<T, Problem> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| malformed())?;
    serde_json::from_slice(&json).map_err(|_| malformed())
}

fn malformed() -> Problem {
    invalid("the token is malformed")
}

#[cfg(test)]
#[allow(
    clippy::disallowed_methods,
    reason = "these tests run on the tokio host"
)]
mod tests {
    use super::*;
    use crate::auth::scope::Scope;
    use holdfast_host::tokio_host;
    use proptest::prelude::*;
    use ring::{
        hmac,
        signature::{Ed25519KeyPair, KeyPair},
    };
    use serde_json::json;

    fn policy() -> TokenPolicy {
        TokenPolicy {
            issuer: "issuer".into(),
            audience: "holdfast".into(),
            claim: "scope".into(),
            roles: BTreeMap::new(),
        }
    }

    fn claims() -> Value {
        json!({"iss": "issuer", "aud": ["web", "holdfast"], "sub": "a", "exp": 9e9, "scope": "openid kv:read"})
    }

    fn token(algorithm: &str, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
        let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(json!({"alg": algorithm})), part(claims()));
        let signature = URL_SAFE_NO_PAD.encode(sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }

    #[tokio::test]
    async fn only_tokens_signed_by_the_configured_key_are_accepted() {
        let directory = tempfile::tempdir().unwrap();
        let host = tokio_host::host(directory.path().into(), tokio::runtime::Handle::current());
        let [own, other] =
            [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        let x = URL_SAFE_NO_PAD.encode(own.public_key());
        let set = json!({"keys": [{"kty": "EC", "crv": "P-521"}, {"kty": "OKP", "crv": "Ed25519", "x": x}]});
        let write = host.blocking(move |disk| {
            holdfast_host::write_durably(disk, "".as_ref(), "keys", set.to_string().as_bytes())
        });
        write.await.unwrap();
        let location = KeyLocation::PublicFile("keys".into());
        let verifier = TokenVerifier::open(&host, policy(), location)
            .await
            .unwrap();

        let by = |key: &Ed25519KeyPair| token("EdDSA", |message| key.sign(message).as_ref().into());
        let (_, access) = verifier.verify(&by(&own)).await.unwrap();
        assert!(access.grants.cover(Scope::KV_READ) && !access.grants.cover(Scope::KV_WRITE));

        let public_as_secret = hmac::Key::new(hmac::HMAC_SHA256, own.public_key().as_ref());
        let confused = token("HS256", |message| {
            hmac::sign(&public_as_secret, message).as_ref().into()
        });
        for forged in [by(&other), token("none", |_| Vec::new()), confused] {
            let problem = verifier.verify(&forged).await.unwrap_err();
            assert_eq!(problem.kind, ProblemKind::Unauthenticated);
        }
    }

    #[test]
    fn every_claim_is_checked() {
        let now = UnixTime::from_nanos(1_000_000_000_000);
        assert!(policy().admit(&claims(), now).is_ok());
        for (name, value) in [
            ("iss", json!("other")),
            ("aud", json!("web")),
            ("aud", json!(null)),
            ("sub", json!(null)),
            ("exp", json!(970)),
            ("exp", json!(null)),
            ("nbf", json!(1031)),
            ("nbf", json!("now")),
        ] {
            let mut claims = claims();
            claims[name] = value;
            assert!(policy().admit(&claims, now).is_err(), "{claims}");
        }
    }

    #[test]
    fn role_mapping_ignores_raw_scopes_in_the_claim() {
        let policy = TokenPolicy {
            claim: "realm.roles".into(),
            roles: [("reader".into(), ["kv:read".parse().unwrap()].into())].into(),
            ..policy()
        };
        let grants = policy.grants(&json!({"realm": {"roles": ["reader", "admin", "*"]}}));
        assert_eq!(
            Vec::from_iter(grants.iter().map(Grant::as_str)),
            ["kv:read"]
        );
    }

    proptest! {
        #[test]
        fn arbitrary_key_files_do_not_panic(der in prop::collection::vec(prop_oneof![0..5_u8, Just(0x30), any::<u8>()], 0..40)) {
            let encoded = base64::engine::general_purpose::STANDARD.encode(der);
            let pem = format!("-----BEGIN PUBLIC KEY-----\n{encoded}\n-----END PUBLIC KEY-----");
            for key in Key::from_public(pem.as_bytes()).unwrap_or_default() {
                prop_assert!(!key.verifies("ES256", b"message", &[1; 64]));
            }
        }
    }
}
