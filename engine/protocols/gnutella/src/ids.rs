//! Identifiers of messages, servents and files.

use data_encoding::{BASE32_NOPAD, HEXLOWER, HEXLOWER_PERMISSIVE};
use rand::Rng;
use std::{fmt, str::FromStr};

/// A message or servent GUID.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid(pub [u8; 16]);

impl Guid {
    /// Generates a random GUID with the two marker bytes of Gnutella 0.6.
    pub fn random(rng: &mut dyn Rng) -> Guid {
        let mut bytes = [0; 16];
        rng.fill_bytes(&mut bytes);
        bytes[8] = 0xff;
        bytes[15] = 0;
        Guid(bytes)
    }

    /// Parses 32 hexadecimal digits.
    pub fn from_hex(text: &str) -> Option<Guid> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?;
        Some(Guid(bytes.try_into().ok()?))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The SHA-1 hash of a file, displayed in base32.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sha1(pub [u8; 20]);

/// The error returned when a string is not a valid SHA-1 hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid SHA-1: expected 32 base32 characters or 40 hexadecimal digits, optionally prefixed with `urn:sha1:`"
)]
pub struct MalformedSha1;

impl Sha1 {
    /// Returns the hash as a `urn:sha1:` URN.
    pub fn urn(&self) -> String {
        format!("urn:sha1:{self}")
    }
}

impl FromStr for Sha1 {
    type Err = MalformedSha1;

    fn from_str(text: &str) -> Result<Sha1, MalformedSha1> {
        let text = text.trim().to_ascii_uppercase();
        let digits = match text.strip_prefix("URN:BITPRINT:") {
            // The Tiger tree root follows the dot.
            Some(both) => both.split('.').next().unwrap_or(both),
            None => text.strip_prefix("URN:SHA1:").unwrap_or(&text),
        };
        let bytes = match digits.len() {
            40 => HEXLOWER_PERMISSIVE.decode(digits.as_bytes()),
            _ => BASE32_NOPAD.decode(digits.as_bytes()),
        };
        let bytes = bytes.ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Sha1).ok_or(MalformedSha1)
    }
}

impl fmt::Display for Sha1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE32_NOPAD.encode(&self.0))
    }
}

impl fmt::Debug for Sha1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
