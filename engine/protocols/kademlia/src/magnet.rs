//! Updatable torrents via mutable items (BEP 46): the magnet link that identifies such an item, and the value that
//! points to a torrent.

use crate::Id;
use crate::bencode::{self, Decoder, Raw, Value};
use crate::hex::{self, Hex};
use crate::item::{SALT_LIMIT_BYTES, mutable_target};
use crate::krpc::KEY_LEN;
use data_encoding::HEXLOWER_PERMISSIVE;
use std::{fmt, str::FromStr};
use thiserror::Error;

/// The maximum length of a link, in bytes.
pub const MAGNET_LIMIT_BYTES: usize = 8_192;

const SCHEME: &str = "magnet:?";
const URN: &str = "urn:btpk:";

/// An error from parsing a BEP 46 magnet link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum MagnetError {
    /// The link is longer than [`MAGNET_LIMIT_BYTES`].
    #[error("link is longer than {MAGNET_LIMIT_BYTES} bytes")]
    TooLong,
    /// The link does not start with `magnet:?`.
    #[error("not a magnet link")]
    NotMagnet,
    /// The link has no `xs=urn:btpk:` parameter.
    #[error("missing public key (xs=urn:btpk:)")]
    NoKey,
    /// The link has more than one public key or salt.
    #[error("duplicate parameter {0}")]
    Duplicate(&'static str),
    /// The public key is not 64 hexadecimal digits.
    #[error("invalid public key: expected 64 hexadecimal digits")]
    MalformedKey,
    /// The salt is not an even number of hexadecimal digits.
    #[error("invalid salt: expected an even number of hexadecimal digits")]
    MalformedSalt,
    /// The salt is longer than [`SALT_LIMIT_BYTES`].
    #[error("the salt is longer than {SALT_LIMIT_BYTES} bytes")]
    SaltTooLong,
    /// A percent sign is not followed by two hexadecimal digits.
    #[error("malformed percent-encoding")]
    MalformedEscape,
}

/// A link to a mutable item that points to a torrent: `magnet:?xs=urn:btpk:KEY&s=SALT`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Magnet {
    key: [u8; KEY_LEN],
    salt: Vec<u8>,
}

impl Magnet {
    /// Creates the link for a key and salt. An empty salt means none.
    pub fn new(key: [u8; KEY_LEN], salt: &[u8]) -> Result<Magnet, MagnetError> {
        if salt.len() <= SALT_LIMIT_BYTES {
            Ok(Magnet {
                key,
                salt: salt.to_vec(),
            })
        } else {
            Err(MagnetError::SaltTooLong)
        }
    }

    /// Returns the item's public key.
    pub fn key(&self) -> &[u8; KEY_LEN] {
        &self.key
    }

    /// Returns the salt, which is empty if there is none.
    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Returns the target under which the item is stored.
    pub fn target(&self) -> Id {
        mutable_target(&self.key, &self.salt)
    }
}

impl fmt::Display for Magnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}xs={URN}{}", Hex(&self.key))?;
        if self.salt.is_empty() {
            Ok(())
        } else {
            write!(f, "&s={}", Hex(&self.salt))
        }
    }
}

impl fmt::Debug for Magnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Magnet {
    type Err = MagnetError;

    /// Parses a link, ignoring other parameters, such as `dn`, and other sources (`xs`).
    fn from_str(text: &str) -> Result<Magnet, MagnetError> {
        if text.len() > MAGNET_LIMIT_BYTES {
            return Err(MagnetError::TooLong);
        }
        let query = strip_prefix(text.as_bytes(), SCHEME).ok_or(MagnetError::NotMagnet)?;
        let mut key = None;
        let mut salt = None;
        for parameter in query.split(|byte| *byte == b'&') {
            let mut halves = parameter.splitn(2, |byte| *byte == b'=');
            let name = halves.next().unwrap_or_default();
            let value = halves.next().unwrap_or_default();
            if name.eq_ignore_ascii_case(b"xs") {
                let value = unescape(value)?;
                let Some(digits) = strip_prefix(&value, URN) else {
                    continue;
                };
                let read = hex::decode(digits).ok_or(MagnetError::MalformedKey)?;
                if key.replace(read).is_some() {
                    return Err(MagnetError::Duplicate("xs"));
                }
            } else if name.eq_ignore_ascii_case(b"s") {
                let digits = unescape(value)?;
                if digits.len() > 2 * SALT_LIMIT_BYTES {
                    return Err(MagnetError::SaltTooLong);
                }
                let read = HEXLOWER_PERMISSIVE
                    .decode(&digits)
                    .map_err(|_| MagnetError::MalformedSalt)?;
                if salt.replace(read).is_some() {
                    return Err(MagnetError::Duplicate("s"));
                }
            }
        }
        let key = key.ok_or(MagnetError::NoKey)?;
        let salt = salt.unwrap_or_default();
        Ok(Magnet { key, salt })
    }
}

/// Strips `prefix`, ignoring ASCII case.
fn strip_prefix<'a>(text: &'a [u8], prefix: &str) -> Option<&'a [u8]> {
    let (start, rest) = text.split_at_checked(prefix.len())?;
    start
        .eq_ignore_ascii_case(prefix.as_bytes())
        .then_some(rest)
}

/// Percent-decodes (RFC 3986, section 2.1).
fn unescape(text: &[u8]) -> Result<Vec<u8>, MagnetError> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, after @ ..] = rest {
        rest = after;
        if *first != b'%' {
            bytes.push(*first);
            continue;
        }
        let (digits, after) = rest
            .split_at_checked(2)
            .ok_or(MagnetError::MalformedEscape)?;
        let [byte] = hex::decode(digits).ok_or(MagnetError::MalformedEscape)?;
        bytes.push(byte);
        rest = after;
    }
    Ok(bytes)
}

/// Appends a value that points to a torrent: a dictionary with the infohash under `ih`.
pub fn write_pointer(out: &mut Vec<u8>, info_hash: Id) {
    bencode::write_dictionary(out, |value| value.bytes(b"ih", info_hash.as_bytes()));
}

/// Returns the infohash that a value points to, if it has exactly one valid `ih` entry.
pub fn read_pointer(value: Raw<'_>) -> Option<Id> {
    let mut decoder: Decoder<'_> = value.decoder();
    decoder.dictionary().ok()?;
    let mut info_hash = None;
    while let Some(key) = decoder.key().ok()? {
        let value = decoder.value().ok()?;
        if key == b"ih" && info_hash.replace(value).is_some() {
            return None;
        }
    }
    match info_hash? {
        Value::Bytes(bytes) => Id::from_slice(bytes),
        _ => None,
    }
}
