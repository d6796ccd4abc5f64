use serde::Deserialize;
use std::path::PathBuf;

/// `[peer_tls]`: a cluster key, or certificates. The files are read again when they change.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PeerTlsSection {
    /// A file with the secret that all members have. This node proves that of the first line, and accepts those of all lines.
    pub cluster_key: Option<PathBuf>,
    /// A PEM file with this node's certificate and its chain.
    pub cert: Option<PathBuf>,
    /// A PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// A PEM file with the members' certificates, or with those that have signed them.
    pub ca: Option<PathBuf>,
    /// A name that every member's certificate must have, where `ca` signs for others, too.
    pub name: Option<String>,
    /// False lets peers without TLS in, while a running cluster is changed node by node.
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

    /// Returns the first error, naming its key.
    #[doc(hidden)]
    pub fn fault(&self) -> Option<String> {
        let given = [&self.cert, &self.key, &self.ca].map(Option::is_some);
        let has_any = given.contains(&true) || self.name.is_some();
        if self.cluster_key.is_some() && has_any {
            return Some(
                "peer_tls has a cluster_key and settings for certificates: keep one of the two"
                    .into(),
            );
        }
        (has_any && given.contains(&false)).then(|| {
            "certificates for peers need peer_tls.cert, peer_tls.key and peer_tls.ca. Where all members share one self-signed \
             certificate, it is also their ca"
                .into()
        })
    }
}
