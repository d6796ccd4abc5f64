use holdfast_api::ConfigError;
use serde::Deserialize;
use std::path::PathBuf;

/// `[peer_tls]`: a cluster key, or certificates. The files are reloaded when they change.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PeerTlsSection {
    /// A file with the secret shared by all members. This node authenticates with the secret on the first line, and
    /// accepts the secret on any line.
    pub cluster_key: Option<PathBuf>,
    /// A PEM file with this node's certificate and its chain.
    pub cert: Option<PathBuf>,
    /// A PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// A PEM file with the members' certificates or those of their issuers.
    pub ca: Option<PathBuf>,
    /// A name that every member's certificate must contain, for when `ca` also signs other certificates.
    pub name: Option<String>,
    /// If false, peers without TLS are accepted, for a rolling migration of a running cluster.
    pub required: bool,
}

impl Default for PeerTlsSection {
    fn default() -> Self {
        PeerTlsSection {
            cluster_key: None,
            cert: None,
            key: None,
            ca: None,
            name: None,
            required: true,
        }
    }
}

impl PeerTlsSection {
    /// Whether connections between members are encrypted.
    pub fn is_on(&self) -> bool {
        self.cluster_key.is_some() || self.cert.is_some()
    }

    /// Validates the section. An error names its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let present = [&self.cert, &self.key, &self.ca].map(Option::is_some);
        let has_any = present.contains(&true) || self.name.is_some();
        if self.cluster_key.is_some() && has_any {
            return Err(ConfigError::new(
                "peer_tls has both a cluster_key and certificate settings: use only one of them",
            ));
        }
        if has_any && present.contains(&false) {
            return Err(ConfigError::new(
                "peer certificates require peer_tls.cert, peer_tls.key and peer_tls.ca. If all members share one \
             self-signed certificate, use it as the ca too",
            ));
        }
        Ok(())
    }
}
