//! Detects and decodes text encodings, and compares words.
//!
//! Unless the caller specifies an encoding, it is detected from the byte order mark, then from the zero bytes of
//! UTF-16. Any other text is read as UTF-8, falling back to Windows-1252 for invalid lines. [`decode`] and
//! [`decode_as`] take a whole buffer, and [`Window`] a stream.

mod encoding;
mod window;
mod words;

pub use encoding::{DecodeError, decode, decode_as, decode_unicode, encoding_for, guess};
pub use encoding_rs::{Encoding, UTF_8};
pub use window::{Ending, Window};
pub use words::{Vocabulary, is_invisible, key, words};
