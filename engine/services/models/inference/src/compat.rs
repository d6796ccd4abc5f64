//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `RequestedOutput`")]
pub use crate::RequestedOutput as Wanted;
