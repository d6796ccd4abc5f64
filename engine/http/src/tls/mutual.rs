//! Mutual TLS 1.3, in which both peers prove cluster membership with a shared secret or with certificates.
//!
//! An Ed25519 key is derived from the secret and presented as a raw public key (RFC 7250). This gives a standard
//! handshake with forward secrecy, and no certificate that could expire.

use super::{
    CertificateFilter, HostTime, TlsError, TlsReason, certificates, private_key, provider,
};
use holdfast_host::Host;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    ServerConfig, SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        WebPkiSupportedAlgorithms, verify_tls13_signature, verify_tls13_signature_with_raw_key,
    },
    pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime},
    server::{
        AlwaysResolvesServerRawPublicKeys, ParsedCertificate,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::{CertifiedKey, SingleCertAndKey},
    version::TLS13,
};
use std::{sync::Arc, time::Duration};

/// Minimum length of a secret. Any peer that connects learns the public key and can use it to try to guess the secret.
pub const MIN_SECRET_CHARS: usize = 32;
/// The PKCS #8 header of an Ed25519 private key. The seed follows it (RFC 8410).
pub(super) const ED25519: &[u8] =
    b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
/// The domain separation label for deriving a key from a secret.
const PURPOSE: &[u8] = b"holdfast cluster key 1";

/// The client and server configurations for mutual TLS.
#[derive(Clone, Debug)]
pub struct Mutual {
    /// The configuration for outgoing connections.
    pub client: Arc<ClientConfig>,
    /// The configuration for incoming connections.
    pub server: Arc<ServerConfig>,
    trust: Arc<Trust>,
    /// The local certificate chain or raw public key.
    own: Vec<CertificateDer<'static>>,
}

impl Mutual {
    /// Creates a configuration that authenticates with the first secret in `text` and accepts all of them, one per
    /// line. Empty lines and lines that begin with `#` are ignored.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if there is no secret or a secret is too short.
    pub fn from_secrets(host: &Host, text: &str) -> Result<Mutual, TlsError> {
        let fault = |detail| TlsError::Pem {
            what: "cluster key",
            detail,
        };
        let mut keys = Vec::new();
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
            let secret = line.trim();
            if secret.is_empty() || secret.starts_with('#') {
                continue;
            }
            if secret.len() < MIN_SECRET_CHARS || !secret.bytes().all(|b| b.is_ascii_graphic()) {
                return Err(fault(format!(
                    "line {number} is not a valid key: expected at least {MIN_SECRET_CHARS} random letters and digits \
                     without spaces, as written by `engine cluster key FILE`"
                )));
            }
            keys.push(key_of(secret)?);
        }
        let trusted = Trusted::Keys(keys.iter().map(|key| key.cert[0].clone()).collect());
        let own = keys.into_iter().next();
        let own = own.ok_or_else(|| fault("the file has no key".to_owned()))?;
        Mutual::new(host, own, trusted)
    }

    /// Creates a configuration that presents `chain` and accepts the certificates in `roots` and those signed by them.
    /// The peer's certificate must also pass `filter`. Both peers present a server certificate.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the PEM texts cannot be parsed or do not match.
    pub fn from_filtered_certificates(
        host: &Host,
        [chain, key, roots]: [&str; 3],
        filter: CertificateFilter,
    ) -> Result<Mutual, TlsError> {
        let chain = certificates("certificate chain", chain)?;
        let own = CertifiedKey::from_der(chain, private_key(key)?, &provider())?;
        let pinned = certificates("roots", roots)?;
        let mut store = RootCertStore::empty();
        for root in &pinned {
            store.add(root.clone())?;
        }
        let trusted = Trusted::Certificates {
            store,
            pinned,
            filter,
        };
        Mutual::new(host, own, trusted)
    }

    fn new(host: &Host, own: CertifiedKey, trusted: Trusted) -> Result<Mutual, TlsError> {
        let trust = Arc::new(Trust {
            trusted,
            algorithms: provider().signature_verification_algorithms,
        });
        let client = ClientConfig::builder_with_details(provider(), HostTime::shared(host))
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(trust.clone());
        let server = ServerConfig::builder_with_details(provider(), HostTime::shared(host))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(trust.clone());
        let presented = own.cert.clone();
        let own = Arc::new(own);
        let (mut client, mut server) = if trust.is_raw() {
            let calling = AlwaysResolvesClientRawPublicKeys::new(own.clone());
            let called = AlwaysResolvesServerRawPublicKeys::new(own);
            (
                client.with_client_cert_resolver(Arc::new(calling)),
                server.with_cert_resolver(Arc::new(called)),
            )
        } else {
            let both = Arc::new(SingleCertAndKey::from(own));
            (
                client.with_client_cert_resolver(both.clone()),
                server.with_cert_resolver(both),
            )
        };
        // Session resumption would skip verification of the peer.
        client.resumption = Resumption::disabled();
        server.send_tls13_tickets = 0;
        Ok(Mutual {
            client: Arc::new(client),
            server: Arc::new(server),
            trust,
            own: presented,
        })
    }

    /// Verifies the local credentials as another member with the same settings would.
    ///
    /// # Errors
    /// Returns the reason that member would reject them.
    pub fn check_own(&self, host: &Host) -> Result<(), TlsReason> {
        self.check(host, &self.own)
            .map_err(|error| TlsReason::from(&error))
    }

    /// Verifies a peer's certificates or key as a handshake would at the current time.
    ///
    /// # Errors
    /// Fails if the peer is not trusted.
    pub fn check(&self, host: &Host, presented: &[CertificateDer<'_>]) -> Result<(), Error> {
        let (own, others) = presented
            .split_first()
            .ok_or(Error::NoCertificatesPresented)?;
        let now = Duration::from_nanos(host.unix_time().as_nanos());
        self.trust
            .check(own, others, UnixTime::since_unix_epoch(now))
    }
}

fn key_of(secret: &str) -> Result<CertifiedKey, TlsError> {
    let purpose = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, PURPOSE);
    let seed = ring::hmac::sign(&purpose, secret.as_bytes());
    let der = PrivatePkcs8KeyDer::from([ED25519, seed.as_ref()].concat());
    let key = provider().key_provider.load_private_key(der.into())?;
    let public = key.public_key().expect("Ed25519 keys have one").to_vec();
    Ok(CertifiedKey::new(vec![public.into()], key))
}

/// The peer verifier for both clients and servers.
#[derive(Debug)]
struct Trust {
    trusted: Trusted,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
enum Trusted {
    Keys(Vec<CertificateDer<'static>>),
    Certificates {
        store: RootCertStore,
        pinned: Vec<CertificateDer<'static>>,
        filter: CertificateFilter,
    },
}

impl Trust {
    fn is_raw(&self) -> bool {
        matches!(self.trusted, Trusted::Keys(_))
    }

    fn check(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let (store, pinned, filter) = match &self.trusted {
            Trusted::Keys(keys) if keys.contains(own) => return Ok(()),
            Trusted::Keys(_) => return Err(CertificateError::UnknownIssuer.into()),
            Trusted::Certificates {
                store,
                pinned,
                filter,
            } => (store, pinned, filter),
        };
        let parsed = ParsedCertificate::try_from(own)?;
        let all = self.algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&parsed, store, others, now, all) {
            // Common tools mark self-signed certificates as CA certificates. webpki has already checked the validity
            // period at this point.
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::Other(_),
            )) if pinned.contains(own) => {}
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if super::der::is_self_signed(own) =>
            {
                return Err(CertificateError::UnknownIssuer.into());
            }
            signed => signed?,
        }
        filter.check(own, others)
    }

    fn check_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.algorithms;
        if self.is_raw() {
            verify_tls13_signature_with_raw_key(message, &own[..].into(), signed, algorithms)
        } else {
            verify_tls13_signature(message, own, signed, algorithms)
        }
    }
}

/// Defines the methods common to the client and server verifiers.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("only TLS 1.3 is supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.check_signature(message, own, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }

        fn requires_raw_public_keys(&self) -> bool {
            self.is_raw()
        }
    };
}

impl ServerCertVerifier for Trust {
    signatures!();

    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(own, others, now)
            .map(|()| ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for Trust {
    signatures!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(own, others, now)
            .map(|()| ClientCertVerified::assertion())
    }
}
