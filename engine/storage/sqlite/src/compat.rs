//! Deprecated aliases for released names.

use crate::{Database, Error};
use holdfast_host::{Disk, UnixTime};

impl Database {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_integrity`")]
    pub fn damage(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<Option<String>, Error> {
        self.check_integrity(disk, now)
    }
}
