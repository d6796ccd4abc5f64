//! Hexadecimal encoding of ids, keys and salts.

use data_encoding::HEXLOWER_PERMISSIVE;
use std::fmt;

/// Decodes `text` if it has exactly two hexadecimal digits, in either case, for each byte.
pub(crate) fn decode<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    HEXLOWER_PERMISSIVE.decode(text).ok()?.try_into().ok()
}

/// Displays bytes as lower-case hexadecimal.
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
