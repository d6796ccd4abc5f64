//! Unsigned variable-length integers (LEB128): seven bits per byte, least significant first. The high bit is the
//! continuation flag.

/// Appends a number.
#[inline]
pub fn write(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Consumes a number from the front of a slice. Returns `None` if it is truncated, or longer than ten bytes.
#[inline]
pub fn read(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_every_length_round_trip() {
        for number in (0..64).flat_map(|shift| [1 << shift, u64::MAX >> shift]) {
            let mut bytes = Vec::new();
            write(&mut bytes, number);
            assert_eq!(read(&mut &bytes[..]), Some(number));
            assert_eq!(read(&mut &bytes[..bytes.len() - 1]), None);
        }
        assert_eq!(read(&mut &[0x96, 0x01][..]), Some(150));
        assert_eq!(read(&mut &[0x80; 11][..]), None);
    }
}
