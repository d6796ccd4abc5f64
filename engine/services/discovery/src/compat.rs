//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `Publisher`")]
pub use crate::Publisher as Keeper;
#[doc(hidden)]
#[deprecated(note = "renamed to `PublisherParts`")]
pub use crate::PublisherParts as KeeperParts;
