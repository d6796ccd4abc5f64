//! Deprecated aliases for released names.

use crate::Tables;
use holdfast_host::{Disk, UnixTime};
use holdfast_sqlite::Error;

#[doc(hidden)]
#[deprecated(note = "renamed to `rejection`")]
pub mod refusal {
    pub use crate::rejection::*;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `CommandError`")]
    pub use crate::rejection::CommandError as Refusal;
}

impl Tables {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `find_corruption`")]
    pub fn damage(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<Option<String>, Error> {
        self.find_corruption(disk, now)
    }
}
