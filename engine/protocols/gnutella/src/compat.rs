//! Deprecated aliases for released names.

use crate::{Config, wire::Query};

#[doc(hidden)]
#[deprecated(note = "renamed to `SearchError`")]
pub use crate::SearchError as Refused;

#[doc(hidden)]
#[deprecated(note = "renamed to `SearchCriteria`")]
pub use crate::SearchCriteria as Wanted;

impl Config {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `target_ultrapeers`")]
    pub fn wanted_ultrapeers(&self) -> usize {
        self.target_ultrapeers()
    }
}

impl<'a> Query<'a> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `requested_results`")]
    pub fn wanted(&self) -> Option<u8> {
        self.requested_results()
    }
}
