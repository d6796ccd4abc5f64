//! The QueryHit message.

use super::{Cursor, Extensions, WireError, ggep, write_address};
use crate::{Guid, Sha1};
use std::net::SocketAddrV4;

/// One file in a hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HitFile<'a> {
    /// The file index at the servent.
    pub index: u32,
    /// The file size, if it fits; see [`HitFile::size`].
    pub short_size: u32,
    /// The file name.
    pub name: &'a [u8],
    /// The file's hash and other extensions, which contain no NUL byte.
    pub extensions: Extensions<'a>,
}

impl HitFile<'_> {
    /// The size from which the GGEP extension `LF` carries the file size, since some servents read the 32-bit size as
    /// signed.
    const LARGE: u64 = 1 << 31;

    /// Returns the file size.
    pub fn size(&self) -> u64 {
        match self.extensions.ggep("LF") {
            Some(bytes) if (1..=8).contains(&bytes.len()) => bytes
                .iter()
                .rfold(0, |size, byte| size << 8 | u64::from(*byte)),
            _ => self.short_size.into(),
        }
    }

    /// Returns the 32-bit size field and the extensions for a file.
    pub fn describe(size: u64, sha1: Sha1) -> (u32, Vec<u8>) {
        let mut extensions = sha1.urn().into_bytes();
        if size < Self::LARGE {
            return (size as u32, extensions);
        }
        extensions.push(Extensions::SEPARATOR);
        let length = size.ilog2() as usize / 8 + 1;
        ggep::write(&[("LF", &size.to_le_bytes()[..length])], &mut extensions);
        (u32::MAX, extensions)
    }
}

/// The payload of a hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryHit<'a> {
    /// The address for downloads.
    pub address: SocketAddrV4,
    /// The servent's speed, in kilobits per second.
    pub speed: u32,
    /// The files, at most 255.
    pub files: Vec<HitFile<'a>>,
    /// The vendor code, open data length, open data and private data. Older servents omit the trailer.
    pub trailer: &'a [u8],
    /// The servent's id.
    pub servent: Guid,
}

impl<'a> QueryHit<'a> {
    /// The trailer of a Holdfast servent that accepts incoming connections.
    pub const OPEN: &'static [u8] = b"HOLD\x02\x00\x01";
    /// The trailer of a Holdfast servent that needs a push.
    pub const FIREWALLED: &'static [u8] = b"HOLD\x02\x01\x01";

    /// Decodes a payload.
    ///
    /// # Errors
    /// Fails if the payload is truncated.
    pub fn read(payload: &'a [u8]) -> Result<QueryHit<'a>, WireError> {
        Self::try_read(payload).ok_or(WireError::Malformed("query hit"))
    }

    fn try_read(payload: &'a [u8]) -> Option<QueryHit<'a>> {
        let (body, servent) = payload.split_last_chunk()?;
        let mut rest = Cursor(body);
        let count = rest.u8()?;
        let address = rest.address()?;
        let speed = rest.u32()?;
        let file = |_| {
            Some(HitFile {
                index: rest.u32()?,
                short_size: rest.u32()?,
                name: rest.until_zero()?,
                extensions: Extensions(rest.until_zero()?),
            })
        };
        let files = (0..count).map(file).collect::<Option<_>>()?;
        Some(QueryHit {
            address,
            speed,
            files,
            trailer: rest.0,
            servent: Guid(*servent),
        })
    }

    /// Encodes the payload.
    ///
    /// # Panics
    /// Panics if there are more than 255 files.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![u8::try_from(self.files.len()).expect("at most 255 files")];
        write_address(self.address, &mut bytes);
        bytes.extend(self.speed.to_le_bytes());
        for file in &self.files {
            bytes.extend(file.index.to_le_bytes());
            bytes.extend(file.short_size.to_le_bytes());
            for text in [file.name, file.extensions.0] {
                bytes.extend_from_slice(text);
                bytes.push(0);
            }
        }
        bytes.extend_from_slice(self.trailer);
        bytes.extend(self.servent.0);
        bytes
    }

    /// Returns whether the servent reports being firewalled. The first byte of the open data holds the push flag, and
    /// the second indicates whether that flag is meaningful.
    pub fn is_firewalled(&self) -> bool {
        matches!(self.trailer, [_, _, _, _, 2..=255, flag, counts, ..] if flag & counts & 1 != 0)
    }
}
