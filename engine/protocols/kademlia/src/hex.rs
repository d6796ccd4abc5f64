//! Hexadecimal digits, as ids, keys and salts are written.

use data_encoding::HEXLOWER_PERMISSIVE;
use std::fmt;

/// The bytes that `text` writes, if it has exactly two digits of either case for each.
pub(crate) fn decode<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    HEXLOWER_PERMISSIVE.decode(text).ok()?.try_into().ok()
}

/// Shows bytes as lower-case digits.
pub(crate) struct Hex<'a>(pub &'a [u8]);

impl fmt::Display for Hex<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", HEXLOWER_PERMISSIVE.encode_display(self.0))
    }
}

impl fmt::Debug for Hex<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
