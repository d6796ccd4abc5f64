//! Deprecated aliases for released names.

use crate::{Nanos, RoundTrips};

#[doc(hidden)]
#[deprecated(note = "renamed to `MAX_REPLACEMENTS`")]
pub use crate::table::MAX_REPLACEMENTS as MAX_SPARES;

impl RoundTrips {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `soft_timeout`")]
    pub fn patience(&self, deviations: u32) -> Option<Nanos> {
        self.soft_timeout(deviations)
    }
}
