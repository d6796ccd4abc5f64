//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `CorruptionReason`")]
pub use crate::CorruptionReason as DamageReason;
