//! The frames of TigerBeetle's client protocol: a header of 256 bytes, then a body.

use aegis::aegis128l::Aegis128L;
use std::ops::Range;

/// The size of a header, in bytes.
pub const HEADER_BYTES: usize = 256;

/// A field of a header.
pub type Field = Range<usize>;

/// The fields that all headers have.
#[allow(missing_docs, reason = "the names are TigerBeetle's")]
pub mod common {
    use super::Field;

    pub const CHECKSUM: Field = 0..16;
    pub const CHECKSUM_BODY: Field = 32..48;
    pub const CLUSTER: Field = 80..96;
    pub const SIZE: Field = 96..100;
    pub const RELEASE: Field = 108..112;
    pub const COMMAND: Field = 114..115;
}

/// A frame.
#[derive(Clone, Debug)]
pub struct Frame {
    /// The header.
    pub header: [u8; HEADER_BYTES],
    /// The body.
    pub body: Vec<u8>,
}

impl Frame {
    /// Creates a frame with these fields, and with the size and checksums that they imply.
    pub fn new(fields: &[(Field, u128)], body: Vec<u8>) -> Frame {
        let mut frame = Frame {
            header: [0; HEADER_BYTES],
            body,
        };
        for (field, value) in fields {
            frame.set(field.clone(), *value);
        }
        frame.set(common::SIZE, (HEADER_BYTES + frame.body.len()) as u128);
        frame.set(common::CHECKSUM_BODY, checksum(&frame.body));
        frame.set(common::CHECKSUM, checksum(&frame.header[16..]));
        frame
    }

    /// Returns a field.
    pub fn get(&self, field: Field) -> u128 {
        let bytes = self.header[field].iter().rev();
        bytes.fold(0, |number, byte| number << 8 | u128::from(*byte))
    }

    fn set(&mut self, field: Field, value: u128) {
        let length = field.len();
        self.header[field].copy_from_slice(&value.to_le_bytes()[..length]);
    }

    /// Returns whether both checksums are correct.
    pub fn is_intact(&self) -> bool {
        self.get(common::CHECKSUM) == checksum(&self.header[16..])
            && self.get(common::CHECKSUM_BODY) == checksum(&self.body)
    }
}

fn checksum(bytes: &[u8]) -> u128 {
    let cipher = Aegis128L::<16>::new(&[0; 16], &[0; 16]);
    u128::from_le_bytes(cipher.encrypt_in_place(&mut [], bytes))
}
