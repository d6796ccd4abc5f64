//! Node ids and storage keys, and the XOR distance between them.

use rand::RngExt;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{fmt, str::FromStr};
use thiserror::Error;

/// A 160-bit identifier of a node, torrent or item (BEP 5, "Overview"). Ids are ordered as big-endian numbers.
///
/// It is displayed, parsed and, in human-readable formats, serialized as 40 hexadecimal digits.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
#[repr(transparent)]
pub struct Id([u8; Id::LEN]);

impl Id {
    /// The length of an id in bytes.
    pub const LEN: usize = 20;
    /// The length of an id in bits.
    pub const BITS: u32 = 160;
    /// The smallest id.
    pub const ZERO: Id = Id([0; Id::LEN]);
    /// The largest id.
    pub const MAX: Id = Id([0xff; Id::LEN]);

    /// Creates an id from its bytes.
    pub const fn new(bytes: [u8; Id::LEN]) -> Id {
        Id(bytes)
    }

    /// Creates an id from a slice, or returns `None` unless it is 20 bytes long.
    pub fn from_slice(bytes: &[u8]) -> Option<Id> {
        bytes.try_into().ok().map(Id)
    }

    /// Returns the bytes, most significant first.
    pub const fn as_bytes(&self) -> &[u8; Id::LEN] {
        &self.0
    }

    /// Generates a uniformly random id.
    pub fn random(rng: &mut impl RngExt) -> Id {
        let mut bytes = [0; Id::LEN];
        rng.fill_bytes(&mut bytes);
        Id(bytes)
    }

    /// Returns a random id that shares its first `bits` bits with `self`. Returns `self` if `bits` is 160 or more.
    ///
    /// All ids in a bucket share such a prefix, so a bucket refresh uses this to choose its target (BEP 5, "Routing
    /// Table").
    pub fn random_with_prefix(self, bits: u32, rng: &mut impl RngExt) -> Id {
        let random = Id::random(rng);
        let mut bytes = self.0;
        for (i, byte) in bytes.iter_mut().enumerate() {
            let prefix_bits = bits.saturating_sub(i as u32 * 8).min(8);
            // Mask the first `prefix_bits` bits of the byte. Use `u16`, because a shift by eight would overflow `u8`.
            let mask = (0xff00_u16 >> prefix_bits) as u8;
            *byte = (*byte & mask) | (random.0[i] & !mask);
        }
        Id(bytes)
    }

    /// Returns a random id that shares exactly its first `bits` bits with `self` and differs in the next. Returns
    /// `None` if `bits` is 160 or more.
    pub fn random_at_depth(self, bits: u32, rng: &mut impl RngExt) -> Option<Id> {
        (bits < Id::BITS).then(|| self.with_flipped(bits).random_with_prefix(bits + 1, rng))
    }

    /// Returns bit `index`, where 0 is the most significant.
    ///
    /// # Panics
    ///
    /// Panics if `index` is 160 or more.
    pub fn bit(self, index: u32) -> bool {
        assert!(index < Id::BITS, "bit index must be less than 160");
        self.0[index as usize / 8] & (0x80 >> (index % 8)) != 0
    }

    /// Returns this id with bit `index` flipped.
    ///
    /// # Panics
    ///
    /// Panics if `index` is 160 or more.
    pub fn with_flipped(mut self, index: u32) -> Id {
        assert!(index < Id::BITS, "bit index must be less than 160");
        self.0[index as usize / 8] ^= 0x80 >> (index % 8);
        self
    }

    /// Returns the distance between two ids: their XOR, interpreted as a number (BEP 5, "Overview").
    pub fn distance(self, other: Id) -> Distance {
        let a = self.words();
        let b = other.words();
        Distance(a.0 ^ b.0, a.1 ^ b.1, a.2 ^ b.2)
    }

    /// Returns the length of the common prefix in bits, which is 160 for equal ids.
    pub fn shared_bits(self, other: Id) -> u32 {
        self.distance(other).leading_zeros()
    }

    /// Returns the id as three big-endian words, which can be compared and combined in a few instructions.
    fn words(self) -> (u64, u64, u32) {
        let [a, b, c, d, e, f, g, h, rest @ ..] = self.0;
        let high = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        let [a, b, c, d, e, f, g, h, low @ ..] = rest;
        let middle = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        (high, middle, u32::from_be_bytes(low))
    }
}

impl Ord for Id {
    fn cmp(&self, other: &Id) -> std::cmp::Ordering {
        self.words().cmp(&other.words())
    }
}

impl PartialOrd for Id {
    fn partial_cmp(&self, other: &Id) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl From<[u8; Id::LEN]> for Id {
    fn from(bytes: [u8; Id::LEN]) -> Id {
        Id(bytes)
    }
}

impl AsRef<[u8]> for Id {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", crate::hex::Hex(&self.0))
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error returned when a string is not a valid id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid id: expected 40 hexadecimal digits")]
pub struct IdError;

impl FromStr for Id {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Id, IdError> {
        crate::hex::decode(text.as_bytes()).map(Id).ok_or(IdError)
    }
}

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Id, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?
                .parse()
                .map_err(de::Error::custom)
        } else {
            <[u8; Id::LEN]>::deserialize(deserializer).map(Id)
        }
    }
}

/// The XOR distance between two ids. Distances are ordered numerically; smaller is closer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Distance(u64, u64, u32);

impl Distance {
    /// The distance from an id to itself.
    pub const ZERO: Distance = Distance(0, 0, 0);
    /// The maximum distance.
    pub const MAX: Distance = Distance(u64::MAX, u64::MAX, u32::MAX);

    /// Returns the number of leading zero bits, from 0 to 160, which is the length of the two ids' common prefix.
    pub fn leading_zeros(self) -> u32 {
        match self {
            Distance(0, 0, low) => 128 + low.leading_zeros(),
            Distance(0, middle, _) => 64 + middle.leading_zeros(),
            Distance(high, _, _) => high.leading_zeros(),
        }
    }

    /// Returns the id at this distance from `id`.
    pub fn from(self, id: Id) -> Id {
        let (high, middle, low) = id.words();
        let mut bytes = [0; Id::LEN];
        bytes[..8].copy_from_slice(&(high ^ self.0).to_be_bytes());
        bytes[8..16].copy_from_slice(&(middle ^ self.1).to_be_bytes());
        bytes[16..].copy_from_slice(&(low ^ self.2).to_be_bytes());
        Id(bytes)
    }

    /// Returns the distance as a fraction of the id space, at least 0 and below 1, with `f64` precision. Used to
    /// estimate the network size.
    pub fn fraction(self) -> f64 {
        // The top 53 bits convert exactly; the lower bits are ignored.
        (self.0 >> 11) as f64 / (1_u64 << 53) as f64
    }
}
