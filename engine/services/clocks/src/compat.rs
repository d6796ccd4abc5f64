//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `ClocksError`")]
pub use crate::ClocksError as Refusal;
