//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `KeysError`")]
pub use crate::KeysError as Refusal;
