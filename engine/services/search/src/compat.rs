//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupCreator`")]
pub use holdfast_api::GroupCreator as Founder;

#[doc(hidden)]
#[deprecated(note = "renamed to `run_maintenance`")]
pub use crate::run_maintenance as keep_up;
