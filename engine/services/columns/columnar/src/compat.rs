//! Deprecated aliases for released names.

use crate::Schema;

#[doc(hidden)]
#[deprecated(note = "renamed to `MergePolicy`")]
pub use crate::MergePolicy as Urge;

impl Schema {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `column_indexes`")]
    pub fn places(&self, ids: &[u32]) -> Vec<usize> {
        self.column_indexes(ids)
    }
}
