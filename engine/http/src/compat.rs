//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `GateError`")]
pub use crate::chain::GateError as Refusal;
