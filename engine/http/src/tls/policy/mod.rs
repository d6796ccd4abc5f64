//! Restrictions on a port's TLS versions, cipher suites and accepted certificates.

use super::{TlsError, der, provider};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use rustls::{
    CertificateError, CipherSuite, DigitallySignedStruct, DistinguishedName, Error,
    SignatureScheme, SupportedProtocolVersion,
    client::{danger::HandshakeSignatureValid, verify_server_name},
    crypto::CryptoProvider,
    pki_types::{
        CertificateDer, CertificateRevocationListDer, ServerName, UnixTime, pem::PemObject,
    },
    server::{
        ParsedCertificate,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    version::{TLS12, TLS13},
};
use std::{collections::BTreeSet, sync::Arc};

/// The label for a certificate revocation list in [`TlsError::Pem`].
pub const REVOCATION_LIST: &str = "certificate revocation list";

static VERSIONS: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];

/// The cipher suites that Go knows and rustls does not. Allowing one of them allows nothing.
const LEGACY_SUITES: [&str; 16] = [
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

/// The TLS versions and cipher suites that a server negotiates. The default allows all that are implemented.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protocols {
    /// `TLS1.2` or `TLS1.3`.
    pub min_version: Option<String>,
    /// `TLS1.2` or `TLS1.3`.
    pub max_version: Option<String>,
    /// The IANA names of the allowed TLS 1.2 suites. Empty allows all.
    pub cipher_suites: Vec<String>,
}

impl Protocols {
    /// Checks the settings.
    ///
    /// # Errors
    /// Fails if a name is unknown, or if the settings contradict each other.
    pub fn validate(&self) -> Result<(), TlsError> {
        self.versions().and(self.provider()).map(drop)
    }

    pub(super) fn versions(&self) -> Result<&[&'static SupportedProtocolVersion], TlsError> {
        let position = |name: &Option<String>, default| match name.as_deref() {
            None => Ok(default),
            Some("TLS1.2") => Ok(0),
            Some("TLS1.3") => Ok(1),
            Some(other) => Err(TlsError::Unusable(format!(
                "unknown TLS version `{other}`: expected TLS1.2 or TLS1.3"
            ))),
        };
        let min = position(&self.min_version, 0)?;
        let max = position(&self.max_version, 1)?;
        let reason = if min > max {
            "the minimum TLS version is greater than the maximum"
        } else if min == 1 && !self.cipher_suites.is_empty() {
            "cipher suites cannot be configured when only TLS1.3 is enabled"
        } else {
            return Ok(&VERSIONS[min..=max]);
        };
        Err(TlsError::Unusable(reason.to_owned()))
    }

    pub(super) fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut provider = Arc::unwrap_or_clone(provider());
        let suites = &mut provider.cipher_suites;
        let mut allowed = Vec::new();
        for name in &self.cipher_suites {
            // Go also accepts the ChaCha20 suites without their hash.
            let names = [name.clone(), format!("{name}_SHA256")];
            let names = &names[..=usize::from(name.ends_with("_WITH_CHACHA20_POLY1305"))];
            let mut known = suites.iter().map(|suite| suite.suite());
            match known.find(|suite| names.contains(&iana_name(*suite))) {
                Some(suite) => allowed.push(suite),
                None if LEGACY_SUITES.contains(&name.as_str()) => {}
                None => return Err(TlsError::Unusable(format!("unknown cipher suite `{name}`"))),
            }
        }

        if !self.cipher_suites.is_empty() {
            if allowed.is_empty() {
                let reason = "none of the cipher suites is implemented: add one with ECDHE and GCM or CHACHA20";
                return Err(TlsError::Unusable(reason.to_owned()));
            }
            suites.retain(|suite| suite.tls13().is_some() || allowed.contains(&suite.suite()));
        }
        Ok(Arc::new(provider))
    }
}

fn iana_name(suite: CipherSuite) -> String {
    format!("{suite:?}").replace("TLS13_", "TLS_")
}

/// Conditions on a certificate, in addition to a trusted issuer. The default has none.
#[derive(Clone, Debug, Default)]
pub struct CertificateFilter {
    revoked_serials: BTreeSet<Vec<u8>>,
    names: Vec<ServerName<'static>>,
    common_names: Vec<String>,
}

impl CertificateFilter {
    /// Requires one of `names` as a subject alternative name and one of `common_names`, unless that list is empty.
    /// Rejects a chain with a serial number that the PEM text `crl` lists. As in etcd, the issuer, signature and dates of
    /// the list are not checked, so none of them can turn a revocation off.
    ///
    /// # Errors
    /// Fails if a name or the list cannot be parsed.
    pub fn new(
        names: &[String],
        common_names: &[String],
        crl: Option<&str>,
    ) -> Result<CertificateFilter, TlsError> {
        let names = names.iter().map(|name| {
            ServerName::try_from(name.clone())
                .map_err(|_| TlsError::Unusable(format!("`{name}` is not a valid host name")))
        });
        let revoked = crl.map_or(Some(BTreeSet::new()), revoked_serials);
        Ok(CertificateFilter {
            revoked_serials: revoked.ok_or_else(|| TlsError::Pem {
                what: REVOCATION_LIST,
                detail: "expected X.509 CRLs in PEM, or one in DER".to_owned(),
            })?,
            names: names.collect::<Result<_, _>>()?,
            common_names: common_names.to_vec(),
        })
    }

    pub(super) fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        for certificate in intermediates.iter().chain([leaf]) {
            if der::serial(certificate).is_some_and(|serial| self.revoked_serials.contains(serial))
            {
                return Err(CertificateError::Revoked.into());
            }
        }

        let parsed = ParsedCertificate::try_from(leaf)?;
        if let Some((last, others)) = self.names.split_last()
            && !others
                .iter()
                .any(|name| verify_server_name(&parsed, name).is_ok())
        {
            verify_server_name(&parsed, last)?;
        }
        let is_own = |name: &String| der::common_name(leaf) == Some(name.as_bytes());
        if !self.common_names.is_empty() && !self.common_names.iter().any(is_own) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(())
    }
}

fn revoked_serials(text: &str) -> Option<BTreeSet<Vec<u8>>> {
    let lists = CertificateRevocationListDer::pem_slice_iter(text.as_bytes());
    let lists: Vec<_> = lists.collect::<Result<_, _>>().ok()?;
    let mut serials = BTreeSet::new();
    for list in &lists {
        serials.extend(der::revoked_serials(list)?.into_iter().map(<[u8]>::to_vec));
    }
    (!lists.is_empty()).then_some(serials)
}

/// Converts a certificate revocation list from DER to PEM. Returns `None` for anything else.
pub fn crl_to_pem(bytes: &[u8]) -> Option<String> {
    der::revoked_serials(bytes)?;
    let lines = Vec::from_iter(bytes.chunks(48).map(|line| BASE64.encode(line))).join("\n");
    Some(format!(
        "-----BEGIN X509 CRL-----\n{lines}\n-----END X509 CRL-----\n"
    ))
}

/// A verifier of client certificates that also applies a filter.
#[derive(Debug)]
pub(super) struct Filtered(pub Arc<dyn ClientCertVerifier>, pub CertificateFilter);

impl ClientCertVerifier for Filtered {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.0.verify_client_cert(leaf, intermediates, now)?;
        self.1.check(leaf, intermediates).map(|()| verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests;
