//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `LinksError`")]
pub use crate::LinksError as Refusal;
