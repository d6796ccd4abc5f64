use data_encoding::HEXLOWER_PERMISSIVE;
use holdfast_kademlia::Id;
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// What a blob is called: the SHA-256 of its bytes (FIPS 180-4). Written as 64 hexadecimal digits in lower case, as
/// `sha256sum` writes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobId(pub [u8; 32]);

/// What is no blob's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid blob ID: expected a SHA-256 hash of 64 hexadecimal digits")]
pub struct MalformedBlobId;

impl BlobId {
    /// That of these bytes.
    pub fn of(bytes: &[u8]) -> BlobId {
        BlobId(Sha256::digest(bytes).into())
    }

    /// Under which key of the DHT its providers are: its first 20 bytes, which is all that a key has room for. That two
    /// blobs share them takes 2^80 attempts, and does no harm: a provider of the other is one that has not got this
    /// one.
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
    fn a_name_is_what_sha256sum_says() {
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
