//! Encodes clocks as opaque tokens that clients send back.

use crate::Clock;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use serde::{Serialize, de::DeserializeOwned};

/// The format version. A token is the base64url encoding of the version, the postcard-encoded clock, a CRC-32C of both,
/// and a CRC-32C of the key.
const VERSION: u8 = 1;
/// The maximum token length.
const MAX_TOKEN_LEN: usize = 64 << 10;

/// An error from decoding a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is truncated or modified.
    #[error("the context is corrupt; send it back exactly as received")]
    Corrupt,
    /// The token belongs to a different key.
    #[error("the context came from a read of another key")]
    OtherKey,
    /// The token has an unsupported format version.
    #[error("unsupported context format version {0} (expected {VERSION}); read the key again")]
    Version(u8),
}

/// Encodes a clock as a token for `key`.
pub fn encode<N: Ord + Clone + Serialize>(key: &[u8], clock: &Clock<N>) -> String {
    let mut bytes = vec![VERSION];
    postcard::to_extend(clock, &mut bytes).expect("a clock encodes");
    let sum = crc32c::crc32c(&bytes);
    bytes.extend(sum.to_le_bytes());
    bytes.extend(crc32c::crc32c(key).to_le_bytes());
    BASE64.encode(bytes)
}

/// Decodes a token that was issued for `key`.
pub fn decode<N: Ord + DeserializeOwned>(key: &[u8], token: &str) -> Result<Clock<N>, TokenError> {
    if token.len() > MAX_TOKEN_LEN {
        return Err(TokenError::Corrupt);
    }

    let bytes = BASE64.decode(token).map_err(|_| TokenError::Corrupt)?;
    let (bytes, of_key) = bytes.split_last_chunk::<4>().ok_or(TokenError::Corrupt)?;
    let (bytes, sum) = bytes.split_last_chunk::<4>().ok_or(TokenError::Corrupt)?;
    if crc32c::crc32c(bytes) != u32::from_le_bytes(*sum) {
        return Err(TokenError::Corrupt);
    }
    let is_of_key = crc32c::crc32c(key) == u32::from_le_bytes(*of_key);
    match bytes {
        [VERSION, clock @ ..] if is_of_key => {
            postcard::from_bytes(clock).map_err(|_| TokenError::Corrupt)
        }
        [VERSION, ..] => Err(TokenError::OtherKey),
        [version, ..] => Err(TokenError::Version(*version)),
        [] => Err(TokenError::Corrupt),
    }
}
