//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `FlagsError`")]
pub use crate::FlagsError as Refusal;
