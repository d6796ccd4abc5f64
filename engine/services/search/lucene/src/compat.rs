//! Deprecated aliases for released names.

use crate::{Query, Test};

#[doc(hidden)]
#[deprecated(note = "renamed to `TermSlot`")]
pub use crate::TermSlot as Place;

impl Query {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `for_each_positive_test`")]
    pub fn wanted<'a>(&'a self, visit: &mut dyn FnMut(&'a str, &'a Test)) {
        self.for_each_positive_test(visit)
    }
}
