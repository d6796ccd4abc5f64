//! Deprecated aliases for released names.

use crate::Gnutella;

impl Gnutella {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `warnings`")]
    pub fn troubles(&self) -> Vec<String> {
        self.warnings()
    }
}
