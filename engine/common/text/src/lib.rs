//! Detects and decodes text encodings, and compares words.
//!
//! [`decode`] takes a whole file, and [`Window`] a stream. Both choose the same encoding, and reject invalid bytes.
//! [`decode_lossy`] replaces them instead.

mod detect;
mod encoding;
mod window;
mod words;

pub use encoding::{
    Charset, DecodeError, Decoded, decode, decode_lossy, decode_owned, encoding_for,
};
pub use encoding_rs::{Encoding, UTF_8};
pub use window::{Ending, Window};
pub use words::{Vocabulary, is_invisible, key, words};
