//! Deprecated aliases for released names.

use crate::{table::SheetError, table::Table};

impl Table {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `reject_duplicate`")]
    pub fn refuse_twin(&self, column: usize) -> Result<(), SheetError> {
        self.reject_duplicate(column)
    }
}
