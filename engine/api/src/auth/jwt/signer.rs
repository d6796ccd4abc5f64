//! Issues and verifies the JSON Web Tokens of etcd users.

use super::{
    Header, decode,
    keys::{Key, KeyError},
    source::{error_at, read},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use holdfast_host::Host;
use ring::{
    rand::SystemRandom,
    signature::{self, RsaEncoding, RsaKeyPair},
};
use serde::{Deserialize, Serialize};
use std::{path::Path, str::FromStr, time::Duration};
use tokio_rustls::rustls::{
    pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer, pem::PemObject},
    server::ParsedCertificate,
};

/// A signature algorithm. PSS and ECDSA are absent because `ring` cannot take their randomness from the host.
#[derive(Clone, Copy)]
pub struct SignMethod {
    name: &'static str,
    encoding: &'static dyn RsaEncoding,
}

impl FromStr for SignMethod {
    type Err = KeyError;

    fn from_str(name: &str) -> Result<SignMethod, KeyError> {
        let (name, encoding): (_, &'static dyn RsaEncoding) = match name {
            "RS256" => ("RS256", &signature::RSA_PKCS1_SHA256),
            "RS384" => ("RS384", &signature::RSA_PKCS1_SHA384),
            "RS512" => ("RS512", &signature::RSA_PKCS1_SHA512),
            _ => {
                let message =
                    format!("the sign method `{name}` is not supported: use RS256, RS384 or RS512");
                return Err(KeyError(message));
            }
        };
        Ok(SignMethod { name, encoding })
    }
}

/// The claims of etcd's tokens, in the order in which it writes them.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserClaims {
    /// The expiry, in seconds since the Unix epoch.
    pub exp: u64,
    /// The auth revision at login.
    pub revision: u64,
    /// The user's name.
    pub username: String,
}

/// The key pair for the tokens of etcd users.
pub struct TokenSigner {
    method: SignMethod,
    private_key: RsaKeyPair,
    public_key: Key,
    /// The lifetime of a new token.
    pub ttl: Duration,
}

impl TokenSigner {
    /// Reads an RSA private key in PEM.
    ///
    /// # Errors
    /// Fails if a file is unusable, or if `public_file` has a different key.
    pub async fn open(
        host: &Host,
        method: SignMethod,
        private_file: &Path,
        public_file: Option<&Path>,
        ttl: Duration,
    ) -> Result<TokenSigner, KeyError> {
        let private_key = parse_private(&read(host, private_file).await?).ok_or_else(|| {
            let reason = "expected an unencrypted RSA private key in PEM, with 2048 to 4096 bits";
            error_at(private_file.display(), reason)
        })?;
        let public_key = private_key.public().as_ref();
        if let Some(file) = public_file
            && parse_public(&read(host, file).await?).as_deref() != Some(public_key)
        {
            let private_file = private_file.display();
            let reason =
                format!("expected a PEM `PUBLIC KEY` or certificate that matches {private_file}");
            return Err(error_at(file.display(), reason));
        }

        Ok(TokenSigner {
            method,
            public_key: Key::from_subject_key(public_key),
            private_key,
            ttl,
        })
    }

    /// Returns a token with these claims. It takes milliseconds of CPU time.
    pub fn sign(&self, claims: &UserClaims) -> String {
        let header = format!(r#"{{"alg":"{}","typ":"JWT"}}"#, self.method.name);
        let claims = serde_json::to_vec(claims).expect("the claims encode");
        let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));

        let mut signature = vec![0; self.private_key.public().modulus_len()];
        // PKCS #1 v1.5 is deterministic: `ring` requires a generator, but does not use it.
        let unused = SystemRandom::new();
        self.private_key
            .sign(
                self.method.encoding,
                &unused,
                signed.as_bytes(),
                &mut signature,
            )
            .expect("the buffer has the size of the modulus");
        format!("{signed}.{}", BASE64.encode(signature))
    }

    /// Returns the claims of a token that was signed with this key and method. The caller must check them.
    pub fn verify(&self, token: &str) -> Option<UserClaims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: Header = decode(header).ok()?;
        let signature = BASE64.decode(signature).ok()?;
        let is_valid = header.alg == self.method.name
            && header.crit.is_none()
            && self
                .public_key
                .verifies(self.method.name, signed.as_bytes(), &signature);
        if !is_valid {
            return None;
        }
        decode(claims).ok()
    }
}

fn parse_private(pem: &[u8]) -> Option<RsaKeyPair> {
    match PrivateKeyDer::from_pem_slice(pem).ok()? {
        PrivateKeyDer::Pkcs1(key) => RsaKeyPair::from_der(key.secret_pkcs1_der()).ok(),
        key => RsaKeyPair::from_pkcs8(key.secret_der()).ok(),
    }
}

/// Returns the `subjectPublicKey` of a certificate or public key.
fn parse_public(pem: &[u8]) -> Option<Vec<u8>> {
    let info = match CertificateDer::from_pem_slice(pem) {
        Ok(certificate) => ParsedCertificate::try_from(&certificate)
            .ok()?
            .subject_public_key_info(),
        Err(_) => SubjectPublicKeyInfoDer::from_pem_slice(pem).ok()?,
    };
    holdfast_http::tls::subject_public_key(&info).map(<[u8]>::to_vec)
}
