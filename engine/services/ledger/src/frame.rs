//! Frames of TigerBeetle's client protocol: a header of 256 bytes, then a body.

pub(crate) use holdfast_ledger_books::frame::HEADER_BYTES;
use holdfast_ledger_books::frame::{MAX_BODY_BYTES, checksum};
use std::ops::Range;

/// The offset of the command-specific fields.
const OWN_FIELDS: usize = 128;

/// The commands between clients and servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Command {
    Ping = 3,
    Pong = 4,
    Request = 5,
    Reply = 8,
    Eviction = 18,
}

/// The header of a frame from a client.
pub(crate) struct Header([u8; HEADER_BYTES]);

impl Header {
    /// Validates a header. Returns `None` if it is malformed or is for another cluster.
    pub fn parse(bytes: [u8; HEADER_BYTES], cluster: u64) -> Option<Header> {
        let header = Header(bytes);
        let size = header.word(96) as usize;
        let is_good = header.checksum() == checksum(&bytes[16..])
            && (HEADER_BYTES..=HEADER_BYTES + MAX_BODY_BYTES).contains(&size)
            && header.long(80) == cluster.into();
        is_good.then_some(header)
    }

    pub fn body_bytes(&self) -> usize {
        self.word(96) as usize - HEADER_BYTES
    }

    pub fn fits(&self, body: &[u8]) -> bool {
        self.long(32) == checksum(body)
    }

    /// Returns whether all reserved bytes are 0.
    pub fn is_clean(&self, unused: &[Range<usize>]) -> bool {
        let everywhere = [16..32, 48..80, 116..128];
        let mut unused = everywhere.iter().chain(unused);
        unused.all(|range| self.0[range.clone()].iter().all(|byte| *byte == 0))
    }

    pub fn command(&self) -> u8 {
        self.0[114]
    }

    pub fn checksum(&self) -> u128 {
        self.long(0)
    }

    /// Returns the client's version: major, minor and patch, from the high bits to the low.
    pub fn release(&self) -> u32 {
        self.word(108)
    }

    pub fn byte(&self, at: usize) -> u8 {
        self.0[at]
    }

    pub fn word(&self, at: usize) -> u32 {
        u32::from_le_bytes(self.0[at..at + 4].try_into().expect("four bytes"))
    }

    pub fn number(&self, at: usize) -> u64 {
        u64::from_le_bytes(self.0[at..at + 8].try_into().expect("eight bytes"))
    }

    pub fn long(&self, at: usize) -> u128 {
        u128::from_le_bytes(self.0[at..at + 16].try_into().expect("sixteen bytes"))
    }
}

/// The cluster, view and leader that a reply reports.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    pub cluster: u64,
    /// A number that increases with each leader. Modulo the member count, it is the leader's index.
    pub view: u32,
    pub leader: u8,
}

/// A frame for a client.
pub(crate) struct Frame {
    bytes: Vec<u8>,
}

impl Frame {
    pub fn new(origin: Origin, command: Command, release: u32) -> Frame {
        let mut frame = Frame {
            bytes: vec![0; HEADER_BYTES],
        };
        frame.put(80, &u128::from(origin.cluster).to_le_bytes());
        frame.put(104, &origin.view.to_le_bytes());
        frame.put(108, &release.to_le_bytes());
        frame.put(114, &[command as u8, origin.leader]);
        frame
    }

    /// Writes a field.
    pub fn put(&mut self, at: usize, value: &[u8]) {
        self.bytes[at..at + value.len()].copy_from_slice(value);
    }

    /// Adds the body and the checksums.
    pub fn with(mut self, body: &[u8]) -> Vec<u8> {
        assert!(
            body.len() <= MAX_BODY_BYTES,
            "frame body too large: {} bytes",
            body.len()
        );
        let size = (HEADER_BYTES + body.len()) as u32;
        self.put(96, &size.to_le_bytes());
        self.put(32, &checksum(body).to_le_bytes());
        let sum = checksum(&self.bytes[16..]);
        self.put(0, &sum.to_le_bytes());
        self.bytes.extend(body);
        self.bytes
    }
}

/// The offsets of a request's fields.
pub(crate) mod request {
    pub const PARENT: usize = super::OWN_FIELDS;
    pub const CLIENT: usize = 160;
    pub const SESSION: usize = 176;
    pub const NUMBER: usize = 192;
    pub const OPERATION: usize = 196;
    /// Reserved bytes. These include the timestamp, which only the server assigns.
    pub const UNUSED: [std::ops::Range<usize>; 4] = [144..160, 184..192, 197..200, 204..256];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_frames_and_wrong_cluster_ids_are_rejected() {
        let origin = Origin {
            cluster: 7,
            ..Origin::default()
        };
        let bytes = Frame::new(origin, Command::Request, 9).with(b"body");
        let (head, body) = bytes.split_first_chunk().expect("a header");
        let header = Header::parse(*head, 7).expect("it is good");
        assert_eq!((header.body_bytes(), header.release()), (4, 9));
        assert!(header.fits(body) && !header.fits(b"bodi"));
        assert!(Header::parse(*head, 8).is_none());
        for at in 0..HEADER_BYTES {
            let mut corrupted = *head;
            corrupted[at] ^= 1;
            assert!(Header::parse(corrupted, 7).is_none(), "byte {at}");
        }
    }
}
