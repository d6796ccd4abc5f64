//! DHT items (BEP 44): immutable values stored under their hash, and mutable values that a key holder can update.
//!
//! Hashing, signing and storage use a value's exact received bytes, never a re-encoded copy.

use crate::Id;
use crate::bencode::{self, Raw};
use crate::hex::{self, Hex};
use crate::krpc::{KEY_LEN, MutablePut, SIGNATURE_LEN};
use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};
use sha1::{Digest, Sha1};
use sha2::Sha512;
use std::fmt;
use thiserror::Error;

pub use crate::krpc::query::{SALT_LIMIT_BYTES, VALUE_LIMIT_BYTES};

/// An error from validating an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ItemError {
    /// A value is longer than [`VALUE_LIMIT_BYTES`].
    #[error("value is {0} bytes long; the maximum is {VALUE_LIMIT_BYTES}")]
    ValueTooLong(usize),
    /// A salt is longer than [`SALT_LIMIT_BYTES`].
    #[error("salt is {0} bytes long; the maximum is {SALT_LIMIT_BYTES}")]
    SaltTooLong(usize),
    /// A value is not canonical bencode.
    #[error("the value is not canonical bencode")]
    NotCanonical,
    /// A sequence number is negative.
    #[error("sequence number is negative")]
    NegativeSequence,
    /// The value or key does not hash to the requested target.
    #[error("item does not match the requested target")]
    WrongTarget,
    /// The key is not a valid curve point, or is a weak key whose signatures can be forged.
    #[error("invalid or weak public key")]
    UnusableKey,
    /// The signature does not verify for this key, salt, sequence number and value.
    #[error("invalid signature")]
    WrongSignature,
    /// The response contains no item or an incomplete one.
    #[error("{0} is missing")]
    Missing(&'static str),
}

/// Returns the target of an immutable item: the SHA-1 of its value.
pub fn immutable_target(value: Raw<'_>) -> Id {
    Id::new(Sha1::digest(value.bytes()).into())
}

/// Returns the target of a mutable item: the SHA-1 of its key concatenated with its salt.
pub fn mutable_target(key: &[u8; KEY_LEN], salt: &[u8]) -> Id {
    Id::new(
        Sha1::new()
            .chain_update(key)
            .chain_update(salt)
            .finalize()
            .into(),
    )
}

/// Appends the signed bytes of a mutable item: the salt if any, the sequence number and the value, encoded as
/// dictionary entries without the enclosing dictionary (BEP 44, "Signature Verification").
pub fn write_signed(out: &mut Vec<u8>, salt: &[u8], sequence: i64, value: Raw<'_>) {
    if !salt.is_empty() {
        bencode::write_bytes(out, b"salt");
        bencode::write_bytes(out, salt);
    }
    bencode::write_bytes(out, b"seq");
    bencode::write_integer(out, sequence);
    bencode::write_bytes(out, b"v");
    out.extend_from_slice(value.bytes());
}

/// Checks that a value is canonical bencode of at most [`VALUE_LIMIT_BYTES`].
pub fn check_value(value: Raw<'_>) -> Result<(), ItemError> {
    let length = value.bytes().len();
    if length > VALUE_LIMIT_BYTES {
        return Err(ItemError::ValueTooLong(length));
    }
    if !value.is_canonical() {
        return Err(ItemError::NotCanonical);
    }
    Ok(())
}

/// A mutable item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct MutableItem<'a> {
    /// The publisher's ed25519 public key.
    pub key: &'a [u8; KEY_LEN],
    /// The salt, which distinguishes items with the same key. An empty salt is equivalent to none.
    pub salt: &'a [u8],
    /// The sequence number, which increases with every update.
    pub sequence: i64,
    /// The value.
    pub value: Raw<'a>,
    /// The signature over the salt, sequence number and value.
    pub signature: &'a [u8; SIGNATURE_LEN],
}

impl<'a> MutableItem<'a> {
    /// Returns the item carried by a `put` query.
    pub fn of_put(put: MutablePut<'a>, value: Raw<'a>) -> MutableItem<'a> {
        MutableItem {
            key: put.key,
            salt: put.salt,
            sequence: put.sequence,
            value,
            signature: put.signature,
        }
    }

    /// Returns the target under which the item is stored.
    pub fn target(&self) -> Id {
        mutable_target(self.key, self.salt)
    }

    /// Verifies the item's size limits, encoding and signature.
    ///
    /// Verification follows RFC 8032, section 5.1.7, without the cofactor. It rejects small-order keys, for which some
    /// signatures are valid for any value.
    pub fn verify(&self) -> Result<(), ItemError> {
        check_value(self.value)?;
        check_salt(self.salt)?;
        if self.sequence < 0 {
            return Err(ItemError::NegativeSequence);
        }
        let key = VerifyingKey::from_bytes(self.key).map_err(|_| ItemError::UnusableKey)?;
        if key.is_weak() {
            return Err(ItemError::UnusableKey);
        }
        let mut signed = Vec::with_capacity(SIGNED_LIMIT_BYTES);
        write_signed(&mut signed, self.salt, self.sequence, self.value);
        let signature = Signature::from_bytes(self.signature);
        key.verify_strict(&signed, &signature)
            .map_err(|_| ItemError::WrongSignature)
    }
}

impl fmt::Debug for MutableItem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MutableItem")
            .field("key", &Hex(self.key))
            .field("salt", &Hex(self.salt))
            .field("sequence", &self.sequence)
            .field("value", &self.value)
            .field("signature", &Hex(self.signature))
            .finish()
    }
}

/// An item from a `get` response that was verified against the requested target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found<'a> {
    /// A value that hashes to the target.
    Immutable(Raw<'a>),
    /// A signed item whose key and salt hash to the target.
    Mutable(MutableItem<'a>),
}

impl<'a> Found<'a> {
    /// Verifies the item in a response (BEP 44 requires the requester to check the hash, key and signature). Responses
    /// omit the salt, so the requester supplies `salt`, which is empty if there is none.
    pub fn verify(
        item: &crate::krpc::Item<'a>,
        target: Id,
        salt: &'a [u8],
    ) -> Result<Found<'a>, ItemError> {
        let value = item.value.ok_or(ItemError::Missing("v"))?;
        let (key, signature) = match (item.key, item.signature) {
            (None, None) => {
                check_value(value)?;
                return if immutable_target(value) == target {
                    Ok(Found::Immutable(value))
                } else {
                    Err(ItemError::WrongTarget)
                };
            }
            (Some(key), Some(signature)) => (key, signature),
            (None, Some(_)) => return Err(ItemError::Missing("k")),
            (Some(_), None) => return Err(ItemError::Missing("sig")),
        };
        let item = MutableItem {
            key,
            salt,
            sequence: item.sequence.ok_or(ItemError::Missing("seq"))?,
            value,
            signature,
        };
        // Check the target first: it is about 100 times cheaper than verifying the signature.
        if item.target() != target {
            return Err(ItemError::WrongTarget);
        }
        item.verify().map(|()| Found::Mutable(item))
    }
}

/// The signing key for mutable items. The secret is zeroized on drop and never displayed.
pub struct SecretKey {
    secret: ExpandedSecretKey,
    public: VerifyingKey,
}

impl SecretKey {
    /// Derives a key from a 32-byte seed (RFC 8032, section 5.1.5), which must be random and kept secret.
    pub fn from_seed(seed: &[u8; 32]) -> SecretKey {
        let key = SigningKey::from_bytes(seed);
        SecretKey {
            secret: ExpandedSecretKey::from(key.as_bytes()),
            public: key.verifying_key(),
        }
    }

    /// Derives a key from a seed in key file format: 64 hexadecimal digits.
    pub fn from_seed_text(text: &[u8]) -> Option<SecretKey> {
        hex::decode(text.trim_ascii()).map(|seed| SecretKey::from_seed(&seed))
    }

    /// Creates a key from the 64-byte expanded form of a seed, which DHT clients store and the BEP 44 test vectors use.
    ///
    /// The second half must be as secret and as random as the first, because signature nonces are derived from it.
    pub fn from_expanded(bytes: &[u8; 64]) -> SecretKey {
        let secret = ExpandedSecretKey::from_bytes(bytes);
        let public = VerifyingKey::from(&secret);
        SecretKey { secret, public }
    }

    /// Returns the public key in its wire format.
    pub fn public(&self) -> &[u8; KEY_LEN] {
        self.public.as_bytes()
    }

    /// Signs a mutable item. Signing is deterministic.
    pub fn sign(
        &self,
        salt: &[u8],
        sequence: i64,
        value: Raw<'_>,
    ) -> Result<[u8; SIGNATURE_LEN], ItemError> {
        check_value(value)?;
        check_salt(salt)?;
        if sequence < 0 {
            return Err(ItemError::NegativeSequence);
        }
        let mut signed = Vec::with_capacity(SIGNED_LIMIT_BYTES);
        write_signed(&mut signed, salt, sequence, value);
        Ok(raw_sign::<Sha512>(&self.secret, &signed, &self.public).to_bytes())
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({})", Hex(self.public()))
    }
}

/// The maximum size of the signed bytes: `4:salt64:` and the salt, `3:seqi`, 19 digits and `e`, `1:v` and the value.
const SIGNED_LIMIT_BYTES: usize = 9 + SALT_LIMIT_BYTES + 26 + 3 + VALUE_LIMIT_BYTES;

pub(crate) fn check_salt(salt: &[u8]) -> Result<(), ItemError> {
    match salt.len() {
        length if length > SALT_LIMIT_BYTES => Err(ItemError::SaltTooLong(length)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_text_must_be_64_hex_digits() {
        let digits = "00ff".repeat(16);
        let read = SecretKey::from_seed_text(format!("{digits}\n").as_bytes());
        let seed: Vec<u8> = [0, 0xff].repeat(16);
        let seed = seed.try_into().expect("32 bytes");
        let expected = SecretKey::from_seed(&seed);
        assert_eq!(read.map(|key| *key.public()), Some(*expected.public()));
        for bad in ["", "00", &"0".repeat(63), &"g".repeat(64)] {
            assert!(
                SecretKey::from_seed_text(bad.as_bytes()).is_none(),
                "{bad:?}"
            );
        }
    }
}
