//! Deprecated aliases for released names.

use crate::Server;

impl Server {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `warnings`")]
    pub fn troubles(&self) -> Vec<String> {
        self.warnings()
    }
}
