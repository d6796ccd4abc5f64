//! Deprecated aliases for released names.

use crate::{Budget, Result, TableRules};

impl TableRules {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `column_indexes`")]
    pub fn places<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Result<Vec<usize>> {
        self.column_indexes(names)
    }
}

impl Budget {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `limit`")]
    pub fn most(&self) -> usize {
        self.limit()
    }
}
