//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `DocumentsError`")]
pub use crate::DocumentsError as Refusal;
