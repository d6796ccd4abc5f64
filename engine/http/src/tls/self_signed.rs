//! Generates a self-signed Ed25519 certificate (RFC 5280 and RFC 8410).

use super::{TlsError, mutual::ED25519};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::Host;
use jiff::Timestamp;
use ring::signature::{Ed25519KeyPair, KeyPair};
use std::net::IpAddr;

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
/// The `AlgorithmIdentifier` of Ed25519.
const ALGORITHM: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70";
/// The issuer and subject, `O=etcd`.
const NAME: &[u8] = b"\x30\x0f\x31\x0d\x30\x0b\x06\x03\x55\x04\x0a\x0c\x04etcd";
const VERSION_3: &[u8] = b"\xa0\x03\x02\x01\x02";
const SUBJECT_ALT_NAME: &[u8] = b"\x06\x03\x55\x1d\x11";
const DAY_SECONDS: i64 = 86_400;

/// Returns a new certificate for these host names and IP addresses, and its private key, both in PEM. It is valid from a
/// day ago, for clients whose clocks are behind.
///
/// # Errors
/// Fails if the validity would end after the year 9999.
pub fn self_signed(host: &Host, names: &[&str], years: u16) -> Result<[String; 2], TlsError> {
    let seed = host.rng("certificate key").get_seed();
    let key = Ed25519KeyPair::from_seed_unchecked(&seed).expect("the seed has 32 bytes");
    let public = key.public_key().as_ref();
    let now = (host.unix_time().as_nanos() / 1_000_000_000) as i64;
    let end = now + i64::from(years) * 365 * DAY_SECONDS;

    let names = Vec::from_iter(names.iter().flat_map(|name| match name.parse() {
        Ok(IpAddr::V4(address)) => element(0x87, &[&address.octets()]),
        Ok(IpAddr::V6(address)) => element(0x87, &[&address.octets()]),
        Err(_) => element(0x82, &[name.as_bytes()]),
    }));
    let names = element(0x04, &[&element(SEQUENCE, &[&names])]);
    let extension = element(SEQUENCE, &[SUBJECT_ALT_NAME, &names]);
    let serial = element(0x02, &[&[1], &public[..16]]);
    let validity = element(SEQUENCE, &[&time(now - DAY_SECONDS)?, &time(end)?]);
    let key_info = element(
        SEQUENCE,
        &[ALGORITHM, &element(BIT_STRING, &[&[0], public])],
    );
    let extensions = element(0xa3, &[&element(SEQUENCE, &[&extension])]);

    let fields = [
        VERSION_3,
        &serial,
        ALGORITHM,
        NAME,
        &validity,
        NAME,
        &key_info,
        &extensions,
    ];
    let signed = element(SEQUENCE, &fields);
    let signature = element(BIT_STRING, &[&[0], key.sign(&signed).as_ref()]);
    let certificate = element(SEQUENCE, &[&signed, ALGORITHM, &signature]);
    Ok([
        pem("CERTIFICATE", &certificate),
        pem("PRIVATE KEY", &[ED25519, &seed].concat()),
    ])
}

fn time(second: i64) -> Result<Vec<u8>, TlsError> {
    let time = Timestamp::from_second(second)
        .map_err(|_| TlsError::Unusable("the certificate's validity is too long".to_owned()))?;
    let text = time.strftime("%Y%m%d%H%M%SZ").to_string();
    // Years before 2050 must have two digits.
    Ok(match text.as_str() {
        text if text < "2050" => element(0x17, &[&text.as_bytes()[2..]]),
        text => element(0x18, &[text.as_bytes()]),
    })
}

/// Encodes a DER element whose contents are the concatenation of `parts`.
fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let mut encoded = vec![tag];
    if contents.len() < 0x80 {
        encoded.push(contents.len() as u8);
    } else {
        let length = &contents.len().to_be_bytes()[contents.len().leading_zeros() as usize / 8..];
        encoded.push(0x80 | length.len() as u8);
        encoded.extend(length);
    }
    encoded.extend(contents);
    encoded
}

pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let lines = Vec::from_iter(der.chunks(48).map(|line| BASE64.encode(line))).join("\n");
    format!("-----BEGIN {label}-----\n{lines}\n-----END {label}-----\n")
}
