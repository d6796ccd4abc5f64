//! Generates a self-signed Ed25519 certificate (RFC 5280 and RFC 8410).

use super::{TlsError, mutual::ED25519};
use holdfast_host::Host;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ED25519, date_time_ymd};
use rustls::pki_types::PrivatePkcs8KeyDer;
use std::time::Duration;

const DAY_SECONDS: u64 = 86_400;
/// The last time that a certificate can hold, the end of the year 9999, in Unix seconds.
const MAX_SECONDS: u64 = 253_402_300_799;

/// Returns a new certificate for these host names and IP addresses, and its private key, both in PEM. It is valid from a
/// day ago, for clients whose clocks are behind.
///
/// # Errors
/// Fails if the validity would end after the year 9999, or if a name is not ASCII.
pub fn self_signed(host: &Host, names: &[&str], years: u16) -> Result<[String; 2], TlsError> {
    let unusable = |error: rcgen::Error| TlsError::Unusable(error.to_string());
    let now = host.unix_time().as_nanos() / 1_000_000_000;
    let end = now + u64::from(years) * 365 * DAY_SECONDS;
    if end > MAX_SECONDS {
        return Err(TlsError::Unusable(
            "the certificate's validity is too long".to_owned(),
        ));
    }

    // The key and the times come from the host, so that simulations are deterministic.
    let seed = host.rng("certificate key").get_seed();
    let key = PrivatePkcs8KeyDer::from([ED25519, &seed].concat());
    let key = KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ED25519).map_err(unusable)?;

    let names = Vec::from_iter(names.iter().map(ToString::to_string));
    let mut params = CertificateParams::new(names).map_err(unusable)?;
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + Duration::from_secs(now.saturating_sub(DAY_SECONDS));
    params.not_after = epoch + Duration::from_secs(end);
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "etcd");

    let certificate = params.self_signed(&key).map_err(unusable)?;
    Ok([certificate.pem(), key.serialize_pem()])
}
