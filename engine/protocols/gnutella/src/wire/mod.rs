//! The wire format. Decoders borrow from their input and never allocate based on an untrusted length.

pub mod ggep;
mod hit;
mod query;
mod small;
mod stream;

pub use hit::{HitFile, QueryHit};
pub use query::Query;
pub use small::{Bye, Pong, Push, Vendor};
pub(crate) use stream::Deflater;
pub use stream::Reader;

use crate::Guid;
use std::{
    borrow::Cow,
    net::{Ipv4Addr, SocketAddrV4},
};

/// The size of a message header.
pub const HEADER_BYTES: usize = 23;
/// The maximum payload size.
pub const MAX_PAYLOAD_BYTES: usize = 64 << 10;
/// The maximum sum of a query's TTL and hops.
pub const MAX_LIFE: u8 = 7;

/// The message payload types.
pub mod kind {
    /// Requests host addresses.
    pub const PING: u8 = 0x00;
    /// Advertises a host.
    pub const PONG: u8 = 0x01;
    /// Announces that the link is closing.
    pub const BYE: u8 = 0x02;
    /// Resets or patches a QRP table.
    pub const TABLE: u8 = 0x30;
    /// Carries a vendor extension.
    pub const VENDOR: u8 = 0x31;
    /// Carries a standardized vendor extension.
    pub const STANDARD_VENDOR: u8 = 0x32;
    /// Requests an outgoing connection from a firewalled servent.
    pub const PUSH: u8 = 0x40;
    /// Searches for files.
    pub const QUERY: u8 = 0x80;
    /// Lists the files that match a query.
    pub const HIT: u8 = 0x81;
}

/// An error from decoding a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// A header declares a payload that is too long. The rest of the stream cannot be decoded.
    #[error("a message of {0} bytes; the limit is {MAX_PAYLOAD_BYTES}")]
    TooLong(u32),
    /// The compressed stream is corrupt or has trailing data.
    #[error("the compressed stream is corrupt")]
    Deflate,
    /// A payload of the named type is truncated or malformed.
    #[error("a malformed {0}")]
    Malformed(&'static str),
}

/// A message header, without the payload length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The message id. A response has the id of its request.
    pub id: Guid,
    /// One of [`kind`].
    pub kind: u8,
    /// The number of hops remaining.
    pub ttl: u8,
    /// The number of hops taken so far.
    pub hops: u8,
}

impl Header {
    /// Creates the header of a single-hop message.
    pub fn direct(id: Guid, kind: u8) -> Header {
        Header {
            id,
            kind,
            ttl: 1,
            hops: 0,
        }
    }

    /// Returns the header for forwarding the message with this TTL.
    pub fn onward(self, ttl: u8) -> Header {
        Header {
            ttl,
            hops: self.hops.saturating_add(1),
            ..self
        }
    }

    /// Encodes the header for a payload of this length.
    #[inline]
    pub fn to_bytes(self, payload: usize) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..16].copy_from_slice(&self.id.0);
        bytes[16..19].copy_from_slice(&[self.kind, self.ttl, self.hops]);
        bytes[19..].copy_from_slice(&(payload as u32).to_le_bytes());
        bytes
    }

    /// Encodes a complete message.
    pub fn message(self, payload: &[u8]) -> Vec<u8> {
        [&self.to_bytes(payload.len()), payload].concat()
    }
}

/// Returns the header and payload of the first message in `bytes`, or `None` if it is incomplete.
///
/// # Errors
/// Returns [`WireError::TooLong`] as soon as an oversized message's header is available.
#[inline]
pub fn split(bytes: &[u8]) -> Result<Option<(Header, &[u8])>, WireError> {
    let Some((head, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Ok(None);
    };
    let [id @ .., kind, ttl, hops, a, b, c, d] = *head;
    let length = u32::from_le_bytes([a, b, c, d]);
    if length as usize > MAX_PAYLOAD_BYTES {
        return Err(WireError::TooLong(length));
    }
    let header = Header {
        id: Guid(id),
        kind,
        ttl,
        hops,
    };
    Ok(rest.get(..length as usize).map(|payload| (header, payload)))
}

/// Decodes text as UTF-8, falling back to Latin-1, which older servents send.
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => bytes.iter().map(|byte| char::from(*byte)).collect(),
    }
}

/// Truncates untrusted text and strips control characters, so that it is safe to display and log.
pub(crate) fn printable(text: &str) -> String {
    let line = text.lines().next().unwrap_or("");
    line.chars()
        .filter(|letter| !letter.is_control())
        .take(120)
        .collect()
}

/// The unread part of a payload.
pub(crate) struct Cursor<'a>(pub &'a [u8]);

impl<'a> Cursor<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    /// Reads a port followed by an IP address.
    pub fn address(&mut self) -> Option<SocketAddrV4> {
        let port = self.u16()?;
        Some(SocketAddrV4::new(Ipv4Addr::from(self.array::<4>()?), port))
    }

    /// Returns the bytes before the next NUL and consumes the NUL.
    pub fn until_zero(&mut self) -> Option<&'a [u8]> {
        let bytes = self.take(self.0.iter().position(|byte| *byte == 0)?)?;
        self.take(1).map(|_| bytes)
    }
}

fn write_address(address: SocketAddrV4, to: &mut Vec<u8>) {
    to.extend(address.port().to_le_bytes());
    to.extend(address.ip().octets());
}

/// The extensions of a query or of a file in a hit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extensions<'a>(pub &'a [u8]);

impl<'a> Extensions<'a> {
    /// The separator between extensions.
    const SEPARATOR: u8 = 0x1c;

    /// Returns the text extensions and the GGEP block that follows them.
    fn parts(self) -> (&'a [u8], &'a [u8]) {
        let begins = |at: &usize| {
            self.0[*at] == ggep::MAGIC && (*at == 0 || self.0[at - 1] == Self::SEPARATOR)
        };
        self.0
            .split_at((0..self.0.len()).find(begins).unwrap_or(self.0.len()))
    }

    /// Returns the data of a GGEP extension.
    pub fn ggep(self, name: &str) -> Option<Cow<'a, [u8]>> {
        ggep::find(self.parts().1, name)
    }

    /// Returns the SHA-1 from a URN or from the GGEP extension `H`.
    pub fn sha1(self) -> Option<crate::Sha1> {
        let texts = self
            .parts()
            .0
            .split(|byte| matches!(*byte, Self::SEPARATOR | 0));
        let mut urns = texts.filter(|text| {
            text.get(..4)
                .is_some_and(|start| start.eq_ignore_ascii_case(b"urn:"))
        });
        urns.find_map(|urn| str::from_utf8(urn).ok()?.parse().ok())
            .or_else(|| {
                // Type 1 is a SHA-1. Type 2 is a SHA-1 followed by a Tiger tree root.
                let data = self.ggep("H")?;
                let (1 | 2, hash) = data.split_first()? else {
                    return None;
                };
                hash.first_chunk().copied().map(crate::Sha1)
            })
    }
}
