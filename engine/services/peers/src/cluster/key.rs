//! A cluster's key, and the name of its item in the DHT.

use data_encoding::HEXLOWER_PERMISSIVE;
use holdfast_kademlia::{
    Id,
    item::{SecretKey, mutable_target},
};
use serde::{Deserialize, Deserializer, de};
use std::{fmt, str::FromStr};

/// The ed25519 public key trusted to sign a cluster's member addresses (BEP 44). Formatted as 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ClusterKey(pub [u8; 32]);

/// The error for an invalid key or seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cluster key: expected 64 hexadecimal digits")]
pub struct MalformedClusterKey;

impl FromStr for ClusterKey {
    type Err = MalformedClusterKey;

    fn from_str(text: &str) -> Result<ClusterKey, MalformedClusterKey> {
        digits(text.as_bytes()).map(ClusterKey)
    }
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", HEXLOWER_PERMISSIVE.encode_display(&self.0))
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<'de> Deserialize<'de> for ClusterKey {
    fn deserialize<D: Deserializer<'de>>(de: D) -> Result<ClusterKey, D::Error> {
        String::deserialize(de)?.parse().map_err(de::Error::custom)
    }
}

/// A cluster's secret key, stored in its file as a seed (RFC 8032, section 5.1.5). Never printed.
pub struct ClusterSecret {
    key: SecretKey,
}

impl ClusterSecret {
    /// Parses a key file: 64 hexadecimal digits, ignoring surrounding whitespace.
    pub fn parse(text: &[u8]) -> Result<ClusterSecret, MalformedClusterKey> {
        let seed = digits(text.trim_ascii())?;
        Ok(ClusterSecret::from_seed(&seed))
    }

    /// Derives the secret key from 32 random bytes.
    pub fn from_seed(seed: &[u8; 32]) -> ClusterSecret {
        ClusterSecret {
            key: SecretKey::from_seed(seed),
        }
    }

    /// Returns the public key.
    pub fn public(&self) -> ClusterKey {
        ClusterKey(*self.key.public())
    }

    /// Returns the signing key.
    pub fn secret(&self) -> &SecretKey {
        &self.key
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterSecret({})", self.public())
    }
}

/// Formats a seed as hexadecimal digits for its key file.
pub fn seed_digits(seed: &[u8; 32]) -> String {
    HEXLOWER_PERMISSIVE.encode(seed)
}

fn digits(text: &[u8]) -> Result<[u8; 32], MalformedClusterKey> {
    let bytes = HEXLOWER_PERMISSIVE.decode(text).ok();
    bytes
        .and_then(|bytes| bytes.try_into().ok())
        .ok_or(MalformedClusterKey)
}

/// The name of a cluster's item: its key, and a salt derived from the cluster's identity. Many clusters can share one
/// key without mistaking each other's items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemName {
    /// The public key that verifies the item.
    pub key: ClusterKey,
    /// The salt, as text.
    pub salt: String,
}

impl ItemName {
    /// Returns the item name for the cluster with this identity.
    pub fn new(key: ClusterKey, cluster: u64) -> ItemName {
        ItemName {
            key,
            salt: format!("holdfast.members.{cluster:016x}"),
        }
    }

    /// Returns the DHT target under which the item is stored.
    pub fn target(&self) -> Id {
        mutable_target(&self.key.0, self.salt.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_seeds_are_64_digits() {
        let seed = [0xa5; 32];
        let text = format!("\n{}\n", seed_digits(&seed));
        let secret = ClusterSecret::parse(text.as_bytes()).expect("a seed");
        let public = secret.public();
        assert_eq!(public, ClusterSecret::from_seed(&seed).public());
        assert_eq!(public.to_string().parse(), Ok(public));
        assert!(!format!("{secret:?}").contains("a5a5"));
        for bad in ["", "00", &"0".repeat(63), &"0".repeat(65), &"g".repeat(64)] {
            assert_eq!(bad.parse::<ClusterKey>(), Err(MalformedClusterKey));
            assert!(ClusterSecret::parse(bad.as_bytes()).is_err());
        }
    }

    #[test]
    fn clusters_sharing_a_key_have_distinct_dht_targets() {
        let key = ClusterSecret::from_seed(&[1; 32]).public();
        let names = [1, 2].map(|cluster| ItemName::new(key, cluster));
        assert_ne!(names[0].target(), names[1].target());
        assert!(names[0].salt.len() <= holdfast_kademlia::item::SALT_LIMIT_BYTES);
    }
}
