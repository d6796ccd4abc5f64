//! API keys, their ids and their hashes.

use data_encoding::HEXLOWER;
use rand_chacha::rand_core::Rng;
use ring::digest::{SHA256, digest};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, fmt, str::FromStr};

/// The prefix of every key, by which secret scanners can detect leaked keys.
pub const PREFIX: &str = "hf_";
/// Crockford's base 32 in lower case: no letter can be mistaken for a digit, and a double click selects the whole key.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// The length of an id in characters (60 bits). The chance of a collision among a million keys is one in two million; a
/// configuration with duplicate ids is rejected.
const ID_LEN: usize = 12;
/// The length of a secret in characters: 256 bits, padded with 4 zero bits.
const SECRET_LEN: usize = 52;
/// The length of the checksum in characters: CRC-32C, padded with 3 zero bits.
const CHECKSUM_LEN: usize = 7;
/// The length of a key in characters.
const KEY_LEN: usize = PREFIX.len() + ID_LEN + 1 + SECRET_LEN + CHECKSUM_LEN;

/// The public part of an API key, which identifies it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeyId([u8; ID_LEN]);

impl KeyId {
    /// Returns the id that stands for a token's subject: the start of the subject's SHA-256 hash.
    pub fn of_subject(subject: &str) -> KeyId {
        let hash = HEXLOWER.encode(digest(&SHA256, subject.as_bytes()).as_ref());
        hash[..ID_LEN]
            .parse()
            .expect("hexadecimal digits are in the alphabet")
    }

    /// Returns the id as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("key ids are ASCII")
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The error for an invalid key id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid key id: expected {ID_LEN} letters and digits, as printed by `engine keys new`")]
pub struct MalformedId;

impl FromStr for KeyId {
    type Err = MalformedId;

    fn from_str(text: &str) -> Result<KeyId, MalformedId> {
        let letters = text.as_bytes().try_into().map_err(|_| MalformedId)?;
        if text.bytes().all(|letter| ALPHABET.contains(&letter)) {
            Ok(KeyId(letters))
        } else {
            Err(MalformedId)
        }
    }
}

impl JsonSchema for KeyId {
    fn schema_name() -> Cow<'static, str> {
        "ApiKeyId".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "The id of an API key: the part between `hf_` and the secret.";
        json_schema!({"type": "string", "pattern": "^[0-9a-hj-km-np-tv-z]{12}$", "description": about})
    }
}

impl From<KeyId> for String {
    fn from(id: KeyId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for KeyId {
    type Error = MalformedId;

    fn try_from(text: String) -> Result<KeyId, MalformedId> {
        text.parse()
    }
}

/// An API key: `hf_<id>_<secret and checksum>`.
///
/// A key is a bearer credential, so it is shown only once, at creation, and nodes store only its [`KeyHash`]. The
/// checksum distinguishes a mistyped key from an unknown one, and avoids store lookups for garbage.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey {
    id: KeyId,
    text: String,
}

impl ApiKey {
    /// The prefix of every key.
    pub const PREFIX: &str = PREFIX;

    /// Generates a new key. `rng` must come from a host: in production that is a ChaCha stream with a 256-bit seed from
    /// the operating system.
    pub fn generate(rng: &mut impl Rng) -> ApiKey {
        let mut bytes = [0; 40];
        rng.fill_bytes(&mut bytes);
        let (id, secret) = bytes.split_at(8);
        let id = encode(id, ID_LEN);
        let secret = encode(secret, SECRET_LEN);
        let payload = format!("{PREFIX}{id}_{secret}");
        let text = format!("{payload}{}", checksum(&payload));
        ApiKey {
            id: id.parse().expect("a generated id is valid"),
            text,
        }
    }

    /// Returns the public id.
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the full key, including the secret. Anyone who reads it gains its owner's access.
    pub fn reveal(&self) -> &str {
        &self.text
    }

    /// Returns the hash that nodes store.
    pub fn hash(&self) -> KeyHash {
        let hash = digest(&SHA256, self.text.as_bytes());
        KeyHash(hash.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

/// Omits the secret, because debug output ends up in logs.
impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ApiKey({PREFIX}{}_...)", self.id)
    }
}

/// The error for an invalid API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedKey {
    /// The text does not have the format of a key.
    #[error("invalid API key: expected {KEY_LEN} characters starting with {PREFIX}")]
    Form,
    /// The checksum does not match: a character is missing or wrong.
    #[error("invalid API key: checksum mismatch (mistyped or truncated)")]
    Checksum,
}

impl FromStr for ApiKey {
    type Err = MalformedKey;

    fn from_str(text: &str) -> Result<ApiKey, MalformedKey> {
        let is_key = text.len() == KEY_LEN && text.is_ascii();
        let rest = text.strip_prefix(PREFIX).filter(|_| is_key);
        let (id, secret) = rest
            .and_then(|rest| rest.split_once('_'))
            .ok_or(MalformedKey::Form)?;
        let id = id.parse().map_err(|_| MalformedKey::Form)?;
        if !secret.bytes().all(|letter| ALPHABET.contains(&letter)) {
            return Err(MalformedKey::Form);
        }
        let (payload, sum) = text.split_at(KEY_LEN - CHECKSUM_LEN);
        if checksum(payload) != sum {
            return Err(MalformedKey::Checksum);
        }
        Ok(ApiKey {
            id,
            text: text.to_owned(),
        })
    }
}

/// The stored form of a key: the SHA-256 of its text, written as `sha256:` and 64 hexadecimal digits.
///
/// A fast hash is sufficient because the secret is 256 random bits, which cannot be brute-forced; for the same reason
/// there is no salt. A slow password hash would open a denial-of-service vector.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeyHash([u8; 32]);

impl KeyHash {
    /// Whether this is the hash of `key`. The comparison takes constant time.
    pub fn is_of(&self, key: &ApiKey) -> bool {
        let other = key.hash();
        let pairs = self.0.iter().zip(&other.0);
        // The barrier stops the compiler from exiting early at the first differing byte.
        let differing = pairs.fold(0, |all, (a, b)| std::hint::black_box(all | (a ^ b)));
        differing == 0
    }
}

impl fmt::Display for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", HEXLOWER.encode_display(&self.0))
    }
}

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// The error for an invalid key hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid key hash: expected `sha256:` and 64 lower-case hexadecimal digits, as printed by `engine keys new`"
)]
pub struct MalformedHash;

impl FromStr for KeyHash {
    type Err = MalformedHash;

    fn from_str(text: &str) -> Result<KeyHash, MalformedHash> {
        let digits = text.strip_prefix("sha256:").ok_or(MalformedHash)?;
        let hash = HEXLOWER
            .decode(digits.as_bytes())
            .map_err(|_| MalformedHash)?;
        hash.try_into().map(KeyHash).map_err(|_| MalformedHash)
    }
}

impl From<KeyHash> for String {
    fn from(hash: KeyHash) -> String {
        hash.to_string()
    }
}

impl TryFrom<String> for KeyHash {
    type Error = MalformedHash;

    fn try_from(text: String) -> Result<KeyHash, MalformedHash> {
        text.parse()
    }
}

fn checksum(text: &str) -> String {
    encode(&crc32c::crc32c(text.as_bytes()).to_be_bytes(), CHECKSUM_LEN)
}

/// Encodes `bytes` as `letters` base-32 characters, most significant bit first, padding with zero bits.
fn encode(bytes: &[u8], letters: usize) -> String {
    let bit = |at: usize| bytes.get(at / 8).map_or(0, |byte| byte >> (7 - at % 8) & 1);
    let letter = |at: usize| {
        let value = (0..5).fold(0, |value, n| value << 1 | bit(at * 5 + n));
        char::from(ALPHABET[usize::from(value)])
    };
    (0..letters).map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
    use std::collections::BTreeSet;

    fn key(seed: u64) -> ApiKey {
        ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(seed))
    }

    /// RFC 4648, §10, with Crockford's letters in the place of its own.
    #[test]
    fn base32_matches_rfc_4648_vectors_in_the_crockford_alphabet() {
        for (bytes, rfc) in [("f", "MY"), ("fo", "MZXQ"), ("foobar", "MZXW6YTBOI")] {
            let index_of = |letter: &u8| {
                b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
                    .iter()
                    .position(|l| l == letter)
            };
            let expected = rfc.as_bytes().iter().map(index_of);
            let expected: String = expected
                .map(|at| char::from(ALPHABET[at.expect("a letter")]))
                .collect();
            assert_eq!(encode(bytes.as_bytes(), rfc.len()), expected);
        }
    }

    #[test]
    fn generated_keys_and_hashes_round_trip() {
        let mut seen = BTreeSet::new();
        for seed in 0..200 {
            let generated = key(seed);
            let text = generated.reveal();
            assert_eq!(text.len(), KEY_LEN);
            assert_eq!(text.parse::<ApiKey>(), Ok(generated.clone()));
            assert_eq!(&text[3..15], generated.id().as_str());
            assert!(seen.insert(generated.id()) && generated.hash().is_of(&generated));
            assert!(!generated.hash().is_of(&key(seed + 1)));
            let hash = generated.hash();
            assert_eq!(hash.to_string().parse(), Ok(hash));
            let shown = format!("{generated:?}");
            assert!(!shown.contains(&text[20..]), "{shown}");
        }
    }

    /// `printf %s KEY | sha256sum` makes the line of the configuration.
    #[test]
    fn the_hash_is_sha_256_of_the_text() {
        let text = "hf_000000000000_0000000000000000000000000000000000000000000000000000";
        let key: ApiKey = format!("{text}{}", checksum(text)).parse().expect("a key");
        assert_eq!(key.reveal(), HASHED);
        assert_eq!(key.hash().to_string(), HASH);
    }

    const HASHED: &str =
        "hf_000000000000_0000000000000000000000000000000000000000000000000000ba7h8mr";
    const HASH: &str = "sha256:21b5cac4b8f0cc30e40312bcbec05cf5e9936299eb11aefcd4a32d1a77be9d12";

    #[test]
    fn mistyped_keys_are_rejected() {
        let good = key(1).reveal().to_owned();
        for at in 0..good.len() {
            for letter in *b"01z_A " {
                let mut bad = good.clone().into_bytes();
                if bad[at] == letter {
                    continue;
                }
                bad[at] = letter;
                let bad = String::from_utf8(bad).expect("ASCII");
                assert!(bad.parse::<ApiKey>().is_err(), "{bad}");
            }
        }
        let cut = &good[..good.len() - 1];
        let longer = format!("{good}0");
        for bad in ["", "hf_", cut, &longer, &good.to_uppercase()] {
            assert_eq!(bad.parse::<ApiKey>(), Err(MalformedKey::Form), "{bad}");
        }
    }

    #[test]
    fn ids_and_hashes_are_read_strictly() {
        for bad in [
            "",
            "00000000000",
            "0000000000000",
            "00000000000l",
            "00000000000A",
            "0000000000é",
        ] {
            assert_eq!(bad.parse::<KeyId>(), Err(MalformedId), "{bad}");
        }
        let digits = "0".repeat(64);
        let of = |text: String| text.parse::<KeyHash>();
        assert!(of(format!("sha256:{digits}")).is_ok());
        for bad in [
            digits.clone(),
            format!("sha1:{digits}"),
            format!("sha256:{}", &digits[1..]),
            format!("sha256:{}+", &digits[1..]),
            format!("sha256:{}A", &digits[1..]),
            format!("sha256:{}é", &digits[2..]),
        ] {
            assert_eq!(of(bad.clone()), Err(MalformedHash), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn parsers_do_not_panic_on_arbitrary_text(text in "(hf_)?(sha256:)?[0-9a-z_]{0,80}\\PC{0,4}") {
            let _ = (text.parse::<ApiKey>(), text.parse::<KeyId>(), text.parse::<KeyHash>());
        }
    }
}
