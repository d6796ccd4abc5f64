use serde::Deserialize;
use std::path::PathBuf;

/// `[tls]`
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TlsConfig {
    /// A PEM file with the node's certificate, followed by its intermediate certificates. If this and `key` are set,
    /// clients must connect with TLS. Reloaded when it changes.
    pub cert: Option<PathBuf>,
    /// A PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// A PEM file with CA certificates. If set, every client must present a certificate that one of them has signed.
    /// Reloaded when it changes.
    pub client_ca: Option<PathBuf>,
}

impl TlsConfig {
    /// Whether clients connect with TLS.
    pub fn is_on(&self) -> bool {
        self.cert.is_some()
    }

    /// Returns the first error, naming its key.
    #[doc(hidden)]
    pub fn validation_error(&self) -> Option<String> {
        match (&self.cert, &self.key) {
            (Some(_), None) => {
                Some("tls.cert requires tls.key, the certificate's private key".into())
            }
            (None, Some(_)) => Some("tls.key requires tls.cert, the key's certificate".into()),
            (None, None) if self.client_ca.is_some() => {
                Some("tls.client_ca requires tls.cert and tls.key".into())
            }
            _ => None,
        }
    }
}
