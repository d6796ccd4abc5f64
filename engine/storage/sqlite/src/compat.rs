//! Deprecated aliases for released names.

use crate::Database;
use crate::Error;
use holdfast_host::Disk;
use holdfast_host::UnixTime;

impl Database {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_integrity`")]
    pub fn damage(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<Option<String>, Error> {
        self.check_integrity(disk, now)
    }
}
