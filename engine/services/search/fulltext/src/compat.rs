//! Deprecated aliases for released names.

use crate::{Address, Error, Key, Search};

#[doc(hidden)]
#[deprecated(note = "renamed to `with_cancellation`")]
pub use crate::with_cancellation as while_wanted;

#[doc(hidden)]
#[deprecated(note = "renamed to `QueryBuilder`")]
pub use crate::QueryBuilder as Asking;

#[doc(hidden)]
#[deprecated(note = "renamed to `FieldStrategy`")]
pub use crate::FieldStrategy as Spread;

impl<'a> Search<'a> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `top_counts`")]
    pub fn most_frequent(
        self,
        name: &str,
        documents: &[Address],
        size: usize,
    ) -> Result<(Vec<(Key, u64)>, u64), Error> {
        self.top_counts(name, documents, size)
    }
}
