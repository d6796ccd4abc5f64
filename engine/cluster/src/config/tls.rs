use holdfast_api::ConfigError;
use holdfast_http::tls::Protocols;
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
    /// A certificate revocation list in PEM or DER. Clients with a listed serial number cannot connect. Reloaded when it
    /// changes.
    pub client_crl: Option<PathBuf>,
    /// Host names or IP addresses. If set, a client's certificate must be valid for one of them.
    pub client_names: Vec<String>,
    /// Whether the common name of a client's certificate is its etcd user, in gRPC calls without a token. A
    /// change applies to new connections.
    pub client_users: bool,
    /// The oldest version that clients may use: `TLS1.2`, the default, or `TLS1.3`.
    pub min_version: Option<String>,
    /// The newest version that clients may use: `TLS1.2`, or `TLS1.3`, the default.
    pub max_version: Option<String>,
    /// The IANA names of the TLS 1.2 cipher suites that clients may use. Empty allows all with ECDHE and an AEAD cipher.
    pub cipher_suites: Vec<String>,
    /// Like `client_crl`, for the certificates of members. Requires `peer_tls.cert`.
    pub peer_crl: Option<PathBuf>,
    /// If set, a member's certificate must have one of these common names. Requires `peer_tls.cert`.
    pub peer_common_names: Vec<String>,
}

impl TlsConfig {
    /// Whether clients connect with TLS.
    pub fn is_on(&self) -> bool {
        self.cert.is_some()
    }

    /// Returns the versions and cipher suites of the client port.
    pub fn protocols(&self) -> Protocols {
        Protocols {
            min_version: self.min_version.clone(),
            max_version: self.max_version.clone(),
            cipher_suites: self.cipher_suites.clone(),
        }
    }

    /// Returns an error if there are conditions on members' certificates, but members have none.
    pub fn validate_peers(&self, peers: &super::PeerTlsSection) -> Result<(), ConfigError> {
        let has_conditions = self.peer_crl.is_some() || !self.peer_common_names.is_empty();
        if has_conditions && peers.cert.is_none() {
            return Err(ConfigError::new(
                "tls.peer_crl and tls.peer_common_names require peer_tls.cert",
            ));
        }
        Ok(())
    }

    /// Validates the section. An error names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if let Err(error) = self.protocols().validate() {
            return Err(ConfigError::new(format!(
                "tls.min_version, tls.max_version, tls.cipher_suites: {error}"
            )));
        }
        if self.client_ca.is_none() && (self.client_crl.is_some() || !self.client_names.is_empty())
        {
            return Err(ConfigError::new(
                "tls.client_crl and tls.client_names require tls.client_ca",
            ));
        }
        if self.client_ca.is_none() && self.client_users {
            return Err(ConfigError::new("tls.client_users requires tls.client_ca"));
        }
        match (&self.cert, &self.key) {
            (Some(_), None) => Err(ConfigError::new(
                "tls.cert requires tls.key, the certificate's private key",
            )),
            (None, Some(_)) => Err(ConfigError::new(
                "tls.key requires tls.cert, the key's certificate",
            )),
            (None, None) if self.client_ca.is_some() => Err(ConfigError::new(
                "tls.client_ca requires tls.cert and tls.key",
            )),
            _ => Ok(()),
        }
    }
}
