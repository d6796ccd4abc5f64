//! The size limits and the checksum of frames in TigerBeetle's client protocol.

use aegis::aegis128l::Aegis128L;

/// The size of a header, in bytes.
pub const HEADER_BYTES: usize = 256;
/// Maximum size of a request or reply body, in bytes.
pub const MAX_BODY_BYTES: usize = (1 << 20) - HEADER_BYTES;

/// Computes the protocol's checksum: the AEGIS-128L tag with a zero key and nonce, an empty message, and `bytes` as
/// associated data.
pub fn checksum(bytes: &[u8]) -> u128 {
    let tag = Aegis128L::<16>::new(&[0; 16], &[0; 16]).encrypt_in_place(&mut [], bytes);
    u128::from_le_bytes(tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_match_the_protocol_test_vectors() {
        let of = |bytes: &[u8]| checksum(bytes).to_le_bytes();
        let empty = 0x83cc_600d_c4e3_e7e6_2d40_5582_6174_f149_u128.to_be_bytes();
        assert_eq!(of(&[]), empty);
        let zeros = 0xf72a_d48d_d05d_d165_6133_101c_d4be_3a26_u128.to_be_bytes();
        assert_eq!(of(&[0; 16]), zeros);
    }
}
