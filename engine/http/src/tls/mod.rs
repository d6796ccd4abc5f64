//! rustls configurations that explicitly use the ring provider and validate certificates against the host's wall clock.
//!
//! Certificate verification cannot be disabled. Tests supply their own root.

mod der;
mod mutual;
mod policy;
mod reason;
mod self_signed;
mod verifier;

pub use der::{common_name, subject_public_key};
pub use mutual::{MIN_SECRET_CHARS, Mutual};
pub use policy::{CertificateFilter, Protocols, REVOCATION_LIST, crl_to_pem};
pub use reason::TlsReason;
pub use self_signed::self_signed;

use holdfast_host::{Clock, Host};
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier,
    client::WebPkiServerVerifier,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::WebPkiClientVerifier,
    sign::{CertifiedKey, SingleCertAndKey},
    time_provider::TimeProvider,
};
use std::{fmt, sync::Arc, time::Duration};
use thiserror::Error;
use verifier::Verifier;

/// The ALPN identifiers of HTTP/2 and HTTP/1.1 (RFC 7301), in order of preference.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The label for a server's private key in [`TlsError::Pem`].
const PRIVATE_KEY: &str = "private key";

/// The root certificates that an [`https`](crate::Client) client trusts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Roots {
    /// Mozilla's root certificates, bundled at build time.
    #[default]
    Bundled,
    /// Only the certificates in this PEM text.
    Pem(String),
}

/// An error from building a TLS configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TlsError {
    /// The text is not valid PEM, or contains no certificate or key.
    #[error("the {what} cannot be read: {detail}")]
    Pem {
        /// The input that failed: the roots, certificate chain or private key.
        what: &'static str,
        /// A description of the error.
        detail: String,
    },
    /// The input was parsed but cannot be used.
    #[error("invalid TLS configuration: {0}")]
    Unusable(String),
}

impl TlsError {
    /// Returns whether the error concerns the private key.
    pub fn is_of_key(&self) -> bool {
        matches!(
            self,
            TlsError::Pem {
                what: PRIVATE_KEY,
                ..
            }
        )
    }
}

impl From<rustls::Error> for TlsError {
    fn from(error: rustls::Error) -> Self {
        TlsError::Unusable(match error {
            rustls::Error::InconsistentKeys(_) => {
                "the private key does not match the certificate".to_owned()
            }
            rustls::Error::General(message) if message.contains("private key") => {
                return TlsError::Pem {
                    what: PRIVATE_KEY,
                    detail: "it must be RSA with 2048 to 4096 bits, ECDSA on P-256 or P-384, or Ed25519".to_owned(),
                };
            }
            error if error.to_string().contains("UnsupportedCertVersion") => {
                "the certificate is X.509 version 1; create a version 3 certificate with `openssl req -x509`, or with \
                 `openssl x509 -req` and -extfile".to_owned()
            }
            error => error.to_string(),
        })
    }
}

/// Builds a client configuration that trusts `roots` and offers HTTP/2 and HTTP/1.1.
///
/// # Errors
/// Returns a [`TlsError`] if the roots cannot be parsed.
pub fn client(host: &Host, roots: &Roots) -> Result<Arc<ClientConfig>, TlsError> {
    let mut store = RootCertStore::empty();
    let mut trusted = Vec::new();
    match roots {
        Roots::Bundled => store.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
        Roots::Pem(text) => {
            for certificate in certificates("roots", text)? {
                store.add(certificate.clone())?;
                trusted.push(certificate);
            }
        }
    }
    let provider = provider();
    let verifier = WebPkiServerVerifier::builder_with_provider(store.into(), provider.clone())
        .build()
        .map_err(|error| TlsError::Unusable(error.to_string()))?;
    let builder = ClientConfig::builder_with_details(provider, HostTime::shared(host));
    let mut config = with_versions(builder)?
        // This verifier also accepts a server that presents a trusted certificate directly, and reports self-signed
        // certificates separately.
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::new(verifier, trusted)))
        .with_no_client_auth();
    config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
    Ok(Arc::new(config))
}

/// Makes a client present a certificate, given its PEM chain (leaf first) and private key.
///
/// # Errors
/// Returns a [`TlsError`] if the chain or key cannot be parsed, or if they do not match.
pub fn present_certificate(
    config: &mut ClientConfig,
    chain: &str,
    key: &str,
) -> Result<(), TlsError> {
    let chain = certificates("certificate chain", chain)?;
    let own = CertifiedKey::from_der(chain, private_key(key)?, &provider())?;
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
    Ok(())
}

/// Builds a server configuration that offers HTTP/2 and HTTP/1.1, from a PEM certificate chain (leaf first) and private
/// key.
///
/// # Errors
/// Returns a [`TlsError`] if the chain or key cannot be parsed, or if they do not match.
pub fn server(host: &Host, chain: &str, key: &str) -> Result<Arc<ServerConfig>, TlsError> {
    server_verifying(host, chain, key, None)
}

/// Like [`server`]. With `client_roots`, every client must present a certificate that one of them has signed.
///
/// # Errors
/// Also returns a [`TlsError`] if the roots cannot be parsed.
pub fn server_verifying(
    host: &Host,
    chain: &str,
    key: &str,
    client_roots: Option<&str>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let clients = client_roots.map(|roots| (roots, CertificateFilter::default()));
    server_restricted(host, [chain, key], clients, &Protocols::default())
}

/// Like [`server_verifying`], with a filter on the clients' certificates and a choice of protocols.
///
/// # Errors
/// Also returns a [`TlsError`] if `protocols` is invalid.
pub fn server_restricted(
    host: &Host,
    [chain, key]: [&str; 2],
    clients: Option<(&str, CertificateFilter)>,
    protocols: &Protocols,
) -> Result<Arc<ServerConfig>, TlsError> {
    let mut verifier = WebPkiClientVerifier::no_client_auth();
    if let Some((roots, filter)) = clients {
        let mut store = RootCertStore::empty();
        for root in certificates("roots", roots)? {
            store.add(root)?;
        }
        let built = WebPkiClientVerifier::builder_with_provider(store.into(), provider()).build();
        let built = built.map_err(|error| TlsError::Unusable(error.to_string()))?;
        verifier = Arc::new(policy::Filtered(built, filter));
    }

    let chain = certificates("certificate chain", chain)?;
    let key = private_key(key)?;
    let builder = ServerConfig::builder_with_details(protocols.provider()?, HostTime::shared(host));
    let mut config = builder
        .with_protocol_versions(protocols.versions()?)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
    // All of a node's listeners share this configuration. PostgreSQL clients send this ALPN identifier since version
    // 17.
    config.alpn_protocols.push(b"postgresql".to_vec());
    Ok(Arc::new(config))
}

/// Returns the expiry time of the first certificate in this PEM text, in RFC 3339 format.
pub fn valid_until(chain: &str) -> Option<String> {
    der::valid_until(&CertificateDer::from_pem_slice(chain.as_bytes()).ok()?)
}

/// Returns the earliest expiry time of all certificates in this PEM text, in RFC 3339 format.
pub fn all_valid_until(text: &str) -> Option<String> {
    let all = CertificateDer::pem_slice_iter(text.as_bytes()).flatten();
    all.filter_map(|certificate| der::valid_until(&certificate))
        .min()
}

fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| TlsError::Pem {
        what: PRIVATE_KEY,
        detail: if text.contains("ENCRYPTED") {
            "it is protected by a passphrase; `openssl pkey -in FILE` prints it without one"
                .to_owned()
        } else {
            error.to_string()
        },
    })
}

#[expect(
    deprecated,
    reason = "the post-quantum provider has entropy that the simulator cannot supply"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn with_versions<S: rustls::ConfigSide>(
    builder: ConfigBuilder<S, rustls::WantsVersions>,
) -> Result<ConfigBuilder<S, WantsVerifier>, TlsError> {
    Ok(builder.with_safe_default_protocol_versions()?)
}

fn certificates(what: &'static str, text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|error| TlsError::Pem {
        what,
        detail: error.to_string(),
    })?;
    if found.is_empty() {
        Err(TlsError::Pem {
            what,
            detail: "it contains no certificate".to_owned(),
        })
    } else {
        Ok(found)
    }
}

/// The time source for certificate validation: the host's wall clock.
struct HostTime(Arc<dyn Clock>);

impl HostTime {
    fn shared(host: &Host) -> Arc<dyn TimeProvider> {
        Arc::new(HostTime(host.clock.clone()))
    }
}

impl fmt::Debug for HostTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HostTime")
    }
}

impl TimeProvider for HostTime {
    fn current_time(&self) -> Option<UnixTime> {
        let now = Duration::from_nanos(self.0.unix_time().as_nanos());
        Some(UnixTime::since_unix_epoch(now))
    }
}
