//! Deprecated aliases for released names.

use crate::Gnutella;

impl Gnutella {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `warnings`")]
    pub fn troubles(&self) -> Vec<String> {
        self.warnings()
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `check_directories`")]
pub use crate::check_directories as check_folders;
