//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `TigerBeetleServer`")]
pub use crate::server::TigerBeetleServer as Door;
