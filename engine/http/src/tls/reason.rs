//! Human-readable and machine-readable reasons for TLS failures.

use super::verifier::SelfSigned;
use rustls::{CertificateError, Error};
use thiserror::Error;

/// The message for a server certificate that is a CA certificate. webpki rejects it before checking any signature.
const CA_AS_SERVER_CERTIFICATE: &str = "it is a CA certificate, not a server certificate; recreate it with `-addext basicConstraints=CA:FALSE`";

/// The reason for a TLS failure.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TlsReason {
    /// The certificate has expired.
    #[error("the certificate has expired")]
    Expired,
    /// The certificate is not valid yet.
    #[error("the certificate is not valid yet")]
    NotYetValid,
    /// The certificate is not valid for the requested host.
    #[error(
        "the certificate is not valid for this host; it covers {}",
        format_names(names)
    )]
    WrongHost {
        /// The names in the certificate, if available.
        names: Vec<String>,
    },
    /// The certificate is self-signed and not trusted.
    #[error("the certificate is self-signed")]
    SelfSigned,
    /// The issuer is not trusted, or an intermediate certificate is missing.
    #[error("the certificate's issuer is unknown")]
    UnknownIssuer,
    /// A signature is invalid.
    #[error("a signature does not match")]
    BadSignature,
    /// The certificate was revoked.
    #[error("the certificate was revoked")]
    Revoked,
    /// The certificate cannot be used for another reason.
    #[error("the certificate cannot be used: {0}")]
    BadCertificate(String),
    /// The server sent a fatal alert.
    #[error("the server sent the fatal alert {0}")]
    Alert(String),
    /// The client and server have no protocol version, cipher suite or other required parameter in common.
    #[error("the server is incompatible: {0}")]
    Incompatible(String),
    /// The server sent data that is not TLS, or an unexpected message.
    #[error("the server violated the protocol: {0}")]
    Protocol(String),
    /// The connection closed during the handshake.
    #[error("the server closed the connection during the handshake")]
    Closed,
}

fn format_names(names: &[String]) -> String {
    if names.is_empty() {
        "no names".to_owned()
    } else {
        names.join(", ")
    }
}

impl TlsReason {
    /// Returns a stable, machine-readable name in kebab case.
    pub fn name(&self) -> &'static str {
        match self {
            TlsReason::Expired => "certificate-expired",
            TlsReason::NotYetValid => "certificate-not-yet-valid",
            TlsReason::WrongHost { .. } => "certificate-wrong-host",
            TlsReason::SelfSigned => "certificate-self-signed",
            TlsReason::UnknownIssuer => "certificate-unknown-issuer",
            TlsReason::BadSignature => "certificate-bad-signature",
            TlsReason::Revoked => "certificate-revoked",
            TlsReason::BadCertificate(_) => "certificate-unusable",
            TlsReason::Alert(_) => "alert",
            TlsReason::Incompatible(_) => "incompatible",
            TlsReason::Protocol(_) => "protocol-error",
            TlsReason::Closed => "closed-in-handshake",
        }
    }
}

impl From<&Error> for TlsReason {
    fn from(error: &Error) -> Self {
        match error {
            Error::InvalidCertificate(error) => error.into(),
            Error::AlertReceived(alert) => TlsReason::Alert(format!("{alert:?}")),
            Error::PeerIncompatible(_) | Error::NoApplicationProtocol => {
                TlsReason::Incompatible(error.to_string())
            }
            _ => TlsReason::Protocol(error.to_string()),
        }
    }
}

impl From<&CertificateError> for TlsReason {
    fn from(error: &CertificateError) -> Self {
        use CertificateError as E;
        match error {
            E::Expired | E::ExpiredContext { .. } => TlsReason::Expired,
            E::NotValidYet | E::NotValidYetContext { .. } => TlsReason::NotYetValid,
            E::NotValidForName => TlsReason::WrongHost { names: Vec::new() },
            E::NotValidForNameContext { presented, .. } => TlsReason::WrongHost {
                names: presented.iter().map(|name| bare(name)).collect(),
            },
            E::UnknownIssuer => TlsReason::UnknownIssuer,
            E::BadSignature => TlsReason::BadSignature,
            E::Revoked => TlsReason::Revoked,
            E::Other(other) if other.0.downcast_ref::<SelfSigned>().is_some() => {
                TlsReason::SelfSigned
            }
            E::Other(other) if format!("{other:?}").contains("CaUsedAsEndEntity") => {
                TlsReason::BadCertificate(CA_AS_SERVER_CERTIFICATE.to_owned())
            }
            _ => TlsReason::BadCertificate(error.to_string()),
        }
    }
}

/// Converts rustls's `DnsName("a.test")` to `a.test` for display.
fn bare(name: &str) -> String {
    match name.split_once('(') {
        Some((_, inner)) => inner.trim_end_matches(')').trim_matches('"').to_owned(),
        None => name.to_owned(),
    }
}
