//! The on-disk format of a routing table: a checksum followed by bencode. A corrupt file is rejected entirely, and the
//! node then starts with a new id and an empty table.

use crate::{
    Id,
    bencode::{self, Decoder, Value},
    krpc::{Contact, ContactV4, ContactV6, Contacts, Endpoint},
};
use holdfast_planted::planted;
use thiserror::Error;

/// The file prefix: name, format version and a newline.
const MAGIC: &[u8; 8] = b"hfdht 1\n";
/// The size of the header before the bencode: the magic, then a big-endian CRC-32C of the rest.
const HEAD: usize = MAGIC.len() + 4;
/// The maximum file size in bytes, enough for several thousand contacts.
pub const SAVED_LIMIT_BYTES: usize = 256 << 10;

/// The state that a node persists across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// The node id.
    pub id: Id,
    /// The verified IPv4 contacts.
    pub v4: Vec<ContactV4>,
    /// The verified IPv6 contacts.
    pub v6: Vec<ContactV6>,
}

/// An error from decoding a saved routing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SavedError {
    /// The file does not start with a valid header.
    #[error("not a saved DHT table")]
    NotOne,
    /// The file exceeds the size limit.
    #[error("longer than {SAVED_LIMIT_BYTES} bytes")]
    TooLong,
    /// The checksum does not match, due to a torn write or disk corruption.
    #[error("the checksum does not match")]
    Corrupt,
    /// The checksum matches, but the contents are not a valid table.
    #[error("{0} is missing or malformed")]
    Malformed(&'static str),
}

impl Saved {
    /// Encodes the file contents.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&[0; 4]);
        bencode::write_dictionary(&mut out, |top| {
            top.bytes(b"id", self.id.as_bytes());
            top.bytes_with(b"nodes", self.v4.len() * ContactV4::LEN, |out| {
                self.v4.iter().for_each(|contact| contact.write(out));
            });
            top.bytes_with(b"nodes6", self.v6.len() * ContactV6::LEN, |out| {
                self.v6.iter().for_each(|contact| contact.write(out));
            });
        });
        let sum = crc32c::crc32c(&out[HEAD..]);
        out[MAGIC.len()..HEAD].copy_from_slice(&sum.to_be_bytes());
        out
    }

    /// Decodes the file contents.
    pub fn decode(bytes: &[u8]) -> Result<Saved, SavedError> {
        if bytes.len() > SAVED_LIMIT_BYTES {
            return Err(SavedError::TooLong);
        }
        let (head, body) = bytes.split_at_checked(HEAD).ok_or(SavedError::NotOne)?;
        let sum = head.strip_prefix(MAGIC).ok_or(SavedError::NotOne)?;
        let is_right = sum == crc32c::crc32c(body).to_be_bytes();
        if !is_right && !planted!("table-unchecked") {
            return Err(SavedError::Corrupt);
        }
        let malformed = |_| SavedError::Malformed("the dictionary");
        let mut decoder = Decoder::new(body);
        decoder.dictionary().map_err(malformed)?;
        let mut id = None;
        let mut v4 = Vec::new();
        let mut v6 = Vec::new();
        while let Some(key) = decoder.key().map_err(malformed)? {
            match (key, decoder.value().map_err(malformed)?) {
                (b"id", Value::Bytes(bytes)) => id = Id::from_slice(bytes),
                (b"nodes", Value::Bytes(bytes)) => v4 = contacts(bytes),
                (b"nodes6", Value::Bytes(bytes)) => v6 = contacts(bytes),
                _ => {}
            }
        }
        decoder.finish().map_err(malformed)?;
        let id = id.ok_or(SavedError::Malformed("id"))?;
        Ok(Saved { id, v4, v6 })
    }
}

fn contacts<A: Endpoint>(bytes: &[u8]) -> Vec<Contact<A>> {
    Contacts::compact(bytes).iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};

    fn saved() -> Saved {
        let id = |byte| Id::new([byte; 20]);
        let v4 = (1..=9).map(|n| Contact {
            id: id(n),
            address: SocketAddrV4::new(Ipv4Addr::new(1, 2, 3, n), 6881),
        });
        let v6 = (1..=3).map(|n| Contact {
            id: id(n),
            address: SocketAddrV6::new(
                Ipv6Addr::new(0x2001, 0, 0, 0, 0, 0, 0, n.into()),
                6881,
                0,
                0,
            ),
        });
        Saved {
            id: id(7),
            v4: v4.collect(),
            v6: v6.collect(),
        }
    }

    #[test]
    fn saved_state_round_trips() {
        assert_eq!(Saved::decode(&saved().encode()), Ok(saved()));
    }

    #[test]
    fn truncated_corrupt_or_oversized_state_is_rejected() {
        let intact = saved().encode();
        for length in 0..intact.len() {
            assert!(
                Saved::decode(&intact[..length]).is_err(),
                "{length} bytes of it"
            );
        }
        for index in 0..intact.len() {
            for bit in 0..8 {
                let mut other = intact.clone();
                other[index] ^= 1 << bit;
                assert!(Saved::decode(&other).is_err(), "byte {index}, bit {bit}");
            }
        }
        let long = vec![0; SAVED_LIMIT_BYTES + 1];
        assert_eq!(Saved::decode(&long), Err(SavedError::TooLong));
    }
}
