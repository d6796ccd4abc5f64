//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupCreator`")]
pub use holdfast_api::GroupCreator as Founder;
