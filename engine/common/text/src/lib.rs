//! Detects and decodes text encodings, and compares words.
//!
//! Unless the caller names an encoding, a byte order mark decides, then the zero bytes of UTF-16. Any other text is UTF-8, with
//! Windows-1252 for the lines that are not. [`decode`] and [`decode_as`] take a whole buffer, and [`Window`] a stream.

mod encoding;
mod window;
mod words;

pub use encoding::{DecodeError, decode, decode_as, decode_unicode, encoding_for, guess};
pub use encoding_rs::{Encoding, UTF_8};
pub use window::{Ending, Window};
pub use words::{Vocabulary, is_invisible, key, words};
