use data_encoding::HEXLOWER_PERMISSIVE;
use holdfast_kademlia::Id;
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// A blob's ID: the SHA-256 of its contents (FIPS 180-4). Formatted as 64 lower-case hexadecimal digits, like the
/// output of `sha256sum`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobId(pub [u8; 32]);

/// The error for an invalid blob ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid blob ID: expected a SHA-256 hash of 64 hexadecimal digits")]
pub struct MalformedBlobId;

impl BlobId {
    /// Computes the ID of these bytes.
    pub fn of(bytes: &[u8]) -> BlobId {
        BlobId(Sha256::digest(bytes).into())
    }

    /// Returns the DHT key of the blob's providers: the ID truncated to the key size of 20 bytes. Finding a collision
    /// takes 2^80 attempts and is harmless: it only yields providers that do not have this blob.
    pub fn key(self) -> Id {
        let (first, _) = self.0.split_first_chunk::<20>().expect("it has 32");
        Id::new(*first)
    }
}

impl fmt::Display for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", HEXLOWER_PERMISSIVE.encode_display(&self.0))
    }
}

impl fmt::Debug for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for BlobId {
    type Err = MalformedBlobId;

    fn from_str(text: &str) -> Result<BlobId, MalformedBlobId> {
        let digits = HEXLOWER_PERMISSIVE.decode(text.as_bytes());
        let id = digits.ok().and_then(|id| id.try_into().ok());
        id.map(BlobId).ok_or(MalformedBlobId)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blob_id_matches_sha256sum() {
        let id = BlobId::of(b"abc");
        // FIPS 180-2, appendix B.1.
        let text = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(id.to_string(), text);
        assert_eq!(text.parse(), Ok(id));
        assert_eq!(text.to_uppercase().parse(), Ok(id));
        assert_eq!(id.key().to_string(), text[..40]);
        for bad in ["", &text[1..], &text.replace('b', "g")] {
            assert_eq!(bad.parse::<BlobId>(), Err(MalformedBlobId), "{bad}");
        }
    }
}
