//! The keys that verify a token's signature (RFC 7515, 7517 and 7518).

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::{
    hmac,
    signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey},
};
use serde::Deserialize;

/// The minimum length of a shared secret (RFC 7518, section 3.2).
const MIN_SECRET_BYTES: usize = 32;

/// The error for a file or response without a usable key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KeyError(pub(super) String);

/// A verification key.
pub(super) struct Key {
    pub id: Option<String>,
    /// The only algorithm that it may be used with, if it names one.
    algorithm: Option<String>,
    material: Material,
}

enum Material {
    /// Only for HMAC, so that a public key can never serve as a secret.
    Secret(Vec<u8>),
    Rsa {
        n: Vec<u8>,
        e: Vec<u8>,
    },
    /// A `subjectPublicKey`: an RSA key in DER, a curve point or an Ed25519 key.
    Public(Vec<u8>),
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<WebKey>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WebKey {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

impl WebKey {
    /// Returns `None` for a key that is not for signatures, or is of an unsupported type.
    fn into_key(self) -> Option<Key> {
        let bytes = |text: &str| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let number = |text| {
            Some(
                bytes(text)?
                    .into_iter()
                    .skip_while(|byte| *byte == 0)
                    .collect(),
            )
        };
        if self.usage.is_some_and(|usage| usage != "sig") {
            return None;
        }
        let material = match (self.kty.as_str(), self.crv.as_str()) {
            ("RSA", _) => Material::Rsa {
                n: number(&self.n)?,
                e: number(&self.e)?,
            },
            ("EC", "P-256" | "P-384") => {
                Material::Public([vec![4], bytes(&self.x)?, bytes(&self.y)?].concat())
            }
            ("OKP", "Ed25519") => Material::Public(bytes(&self.x)?),
            _ => return None,
        };
        Some(Key {
            id: self.kid,
            algorithm: self.alg,
            material,
        })
    }
}

impl Key {
    fn unnamed(material: Material) -> Key {
        Key {
            id: None,
            algorithm: None,
            material,
        }
    }

    /// Parses a shared secret. Surrounding whitespace is not part of it.
    pub fn from_secret(secret: &[u8]) -> Result<Vec<Key>, KeyError> {
        let secret = secret.trim_ascii();
        if secret.starts_with(b"-----BEGIN") || secret.starts_with(b"{") {
            return Err(KeyError("this is a key, not a secret: use key_file".into()));
        }
        if secret.len() < MIN_SECRET_BYTES {
            let message = format!("a secret must have at least {MIN_SECRET_BYTES} bytes");
            return Err(KeyError(message));
        }
        Ok(vec![Key::unnamed(Material::Secret(secret.to_vec()))])
    }

    /// Parses a JSON Web Key Set, or public keys in PEM.
    pub fn from_public(text: &[u8]) -> Result<Vec<Key>, KeyError> {
        let text = String::from_utf8_lossy(text);
        let keys: Vec<Key> = if text.trim_start().starts_with('{') {
            let set: KeySet = serde_json::from_str(&text)
                .map_err(|error| KeyError(format!("invalid JSON Web Key Set: {error}")))?;
            set.keys.into_iter().filter_map(WebKey::into_key).collect()
        } else {
            let blocks = text.split("-----BEGIN PUBLIC KEY-----").skip(1);
            blocks.filter_map(Key::from_pem_block).collect()
        };
        if keys.is_empty() {
            let message = "expected a JSON Web Key Set or a PEM `PUBLIC KEY`, with an RSA, P-256, P-384 or Ed25519 key";
            return Err(KeyError(message.into()));
        }
        Ok(keys)
    }

    fn from_pem_block(block: &str) -> Option<Key> {
        let encoded: String = block.split("-----").next()?.split_whitespace().collect();
        let der = STANDARD.decode(encoded).ok()?;
        let key = holdfast_http::tls::subject_public_key(&der)?;
        Some(Key::from_subject_key(key))
    }

    pub fn from_subject_key(key: &[u8]) -> Key {
        Key::unnamed(Material::Public(key.to_vec()))
    }

    /// Returns whether `signature` is valid for `message` under this key and algorithm.
    pub fn verifies(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        if self.algorithm.as_ref().is_some_and(|own| own != algorithm) {
            return false;
        }
        let verified = match &self.material {
            Material::Secret(secret) => hmac_algorithm(algorithm)
                .map(|hash| hmac::verify(&hmac::Key::new(hash, secret), message, signature)),
            Material::Rsa { n, e } => rsa_algorithm(algorithm)
                .map(|rsa| RsaPublicKeyComponents { n, e }.verify(rsa, message, signature)),
            Material::Public(key) => public_algorithm(algorithm)
                .map(|scheme| UnparsedPublicKey::new(scheme, key).verify(message, signature)),
        };
        verified.is_some_and(|result| result.is_ok())
    }
}

fn hmac_algorithm(name: &str) -> Option<hmac::Algorithm> {
    match name {
        "HS256" => Some(hmac::HMAC_SHA256),
        "HS384" => Some(hmac::HMAC_SHA384),
        "HS512" => Some(hmac::HMAC_SHA512),
        _ => None,
    }
}

fn rsa_algorithm(name: &str) -> Option<&'static RsaParameters> {
    match name {
        "RS256" => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
        "RS384" => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
        "RS512" => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
        "PS256" => Some(&signature::RSA_PSS_2048_8192_SHA256),
        "PS384" => Some(&signature::RSA_PSS_2048_8192_SHA384),
        "PS512" => Some(&signature::RSA_PSS_2048_8192_SHA512),
        _ => None,
    }
}

fn public_algorithm(name: &str) -> Option<&'static dyn signature::VerificationAlgorithm> {
    match name {
        "ES256" => Some(&signature::ECDSA_P256_SHA256_FIXED),
        "ES384" => Some(&signature::ECDSA_P384_SHA384_FIXED),
        "EdDSA" | "Ed25519" => Some(&signature::ED25519),
        _ => Some(rsa_algorithm(name)?),
    }
}
