//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `CrawlError`")]
pub use crate::CrawlError as Refusal;
