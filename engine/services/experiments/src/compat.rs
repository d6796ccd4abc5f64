//! Deprecated aliases for released names.

use crate::ExperimentsHandle;

#[doc(hidden)]
#[deprecated(note = "renamed to `ExperimentsHandle`")]
pub use crate::handle::ExperimentsHandle as Lab;

impl ExperimentsHandle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `warnings`")]
    pub fn troubles(&self) -> Vec<String> {
        self.warnings()
    }
}
