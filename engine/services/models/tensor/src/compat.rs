//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `ModelError`")]
pub use crate::model::ModelError as Unfit;
